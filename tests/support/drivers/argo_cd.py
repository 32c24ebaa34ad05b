"""What Argo CD does with the rendered chart, as observed with version 3.5.1, and the health check of the manual."""

import re
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

import yaml

from tests.support.drivers import chart

WAVE: Final = "argocd.argoproj.io/sync-wave"
POST_SYNC: Final = "PostSync"
LUA: Final = "lua5.1"
"""Argo CD's interpreter, gopher-lua, implements this version of Lua."""

_PAGE: Final = Path(__file__).parents[3] / "docs/guides/operations/gitops.md"


def sync_steps(documents: Iterable[chart.Document]) -> dict[str, list[chart.Document]]:
    """Return the objects of a full sync by step, in order: the waves by their numbers, and then `PostSync`.

    A step starts when the objects of the previous one are healthy. Helm's hooks `post-install` and `post-upgrade` run in
    every full sync, and its tests never.
    """
    waves: dict[int, list[chart.Document]] = {}
    hooks = []
    for each in documents:
        if not chart.hook(each):
            waves.setdefault(int(_annotation(each, WAVE) or 0), []).append(each)
        elif {"post-install", "post-upgrade"} & set(chart.hook(each).split(",")):
            hooks.append(each)
    return {str(wave): waves[wave] for wave in sorted(waves)} | ({POST_SYNC: hooks} if hooks else {})


def deletion_steps(documents: Iterable[chart.Document]) -> list[list[chart.Document]]:
    """Return the objects that go with their Application: the waves in reverse order, without those that Helm keeps."""
    waves = [objects for step, objects in sync_steps(documents).items() if step != POST_SYNC]
    return [[each for each in wave if _annotation(each, "helm.sh/resource-policy") != "keep"] for wave in reversed(waves)]


def health(lua: Path, resource: Mapping[str, Any]) -> tuple[str, str]:
    """Run the manual's health check with the interpreter `lua`, and return the status and the message."""
    (block,) = re.findall(
        r"^```yaml\n(resource\.customizations:.*?)^```", _PAGE.read_text("utf-8"), re.DOTALL | re.MULTILINE
    )
    script = yaml.safe_load(yaml.safe_load(block)["resource.customizations"])["sigward.dev/*"]["health.lua"]
    # By default, Argo CD gives a script few of Lua's libraries. This one gets none.
    program = f"""
        local check = assert(loadstring({_literal(script)}))
        local result = setfenv(check, {{obj = {_literal(resource)}, ipairs = ipairs}})()
        io.write(result.status, "\\n", result.message or "")
    """
    done = subprocess.run([lua, "-"], input=program, capture_output=True, encoding="utf-8", check=False)
    assert done.returncode == 0, done.stderr
    status, _, message = done.stdout.partition("\n")
    return status, message


def _annotation(document: chart.Document, key: str) -> str:
    return str(document["metadata"].get("annotations", {}).get(key, ""))


def _literal(value: object) -> str:
    """Write a JSON value in Lua."""
    match value:
        case Mapping():
            return "{" + ", ".join(f"[{_literal(key)}] = {_literal(item)}" for key, item in value.items()) + "}"
        case list():
            return "{" + ", ".join(map(_literal, value)) + "}"
        case str():
            return '"' + "".join(f"\\{byte}" for byte in value.encode()) + '"'
        case None:
            return "nil"
        case _:
            return str(value).lower()
