"""NOTICE names all copyleft code in the image's wheels, including the libraries that are compiled into them."""

import json
import re
from collections.abc import Iterator
from importlib.metadata import Distribution, distributions
from pathlib import Path

from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[3]
COPYLEFT = re.compile(r"GPL|MPL|EPL|CDDL|EUPL")
ONLY_FOR_THE_BUILD = {"pathspec"}


def licenses(wheel: Distribution) -> Iterator[tuple[str, str]]:
    """Yield each name with its license: that of the wheel, and those in its SBOMs (PEP 770)."""
    fields = wheel.metadata
    stated = [*fields.get_all("License-Expression", []), *(each[:80] for each in fields.get_all("License", []))]
    stated += [each for each in fields.get_all("Classifier", []) if each.startswith("License")]
    yield wheel.name, " ".join(stated)
    for file in wheel.files or ():
        if file.parent.name == "sboms":
            for component in json.loads(file.read_text()).get("components", ()):
                yield component["name"], json.dumps(component.get("licenses"))


def test_the_notice_names_every_copyleft_part() -> None:
    locked = set(re.findall(r"(?m)^([\w.-]+)==", (ROOT / "requirements.lock").read_text(encoding="utf-8")))
    wheels = [each for each in distributions() if canonicalize_name(each.name) in locked - ONLY_FOR_THE_BUILD]
    found = {
        name
        for wheel in wheels
        for name, license in licenses(wheel)
        if all(COPYLEFT.search(choice) for choice in license.split(" OR "))
    }
    assert "sequoia-openpgp" in found
    for page in ("NOTICE", "docs/guides/operations/installation.md"):
        text = (ROOT / page).read_text(encoding="utf-8")
        assert {name for name in found if name not in text} == set(), page
