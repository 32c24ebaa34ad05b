"""`--context` selects the cluster and the namespace."""

import logging
import os
from pathlib import Path

import pytest
import yaml

from tests.support.drivers.commandline import run, sigward
from tests.support.scenes.cluster_policies import QuickstartCluster
from tests.support.scenes.cluster_policies import world as world  # noqa: PLC0414 - a fixture


def other_kubeconfig(folder: Path) -> Path:
    """Write a kubeconfig without a server in its current context."""
    document = {
        "current-context": "gone",
        "contexts": [{"name": "gone", "context": {"cluster": "gone"}}],
        "clusters": [{"name": "gone", "cluster": {"server": "http://127.0.0.1:1"}}],
    }
    path = folder / "other"
    path.write_text(yaml.safe_dump(document), encoding="utf-8")
    return path


async def test_a_context_is_found_in_any_listed_file(
    world: QuickstartCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", f"{other_kubeconfig(tmp_path)}{os.pathsep}{world.kubeconfig}")
    assert (await sigward("verify", world.name("shop/web:1"))).code == 3
    ran = await sigward("verify", world.name("shop/web:1"), "--context", "here", "-o", "json")
    assert (ran.code, ran.document["cluster"]) == (0, {"context": "here", "server": world.api.url, "namespaces": ["shop"]})


async def test_a_kubeconfig_without_a_current_context_needs_the_flag(world: QuickstartCluster) -> None:
    document = yaml.safe_load(world.kubeconfig.read_bytes())
    del document["current-context"]
    world.kubeconfig.write_text(yaml.safe_dump(document), encoding="utf-8")
    assert "expected --context with one of here" in (await world.ask("verify", world.name("shop/web:1"))).err
    assert (await world.ask("verify", world.name("shop/web:1"), "--context", "here")).code == 0


@pytest.mark.parametrize(
    "command",
    ["status", "check", "history", "suggest", "tree 127.0.0.1:1/web:1", "verify --running"],
)
async def test_an_unknown_context_is_never_replaced_by_the_current_one(command: str, tmp_path: Path) -> None:
    ran = await sigward(*command.split(), "--kubeconfig", other_kubeconfig(tmp_path), "--context", "prod")
    assert (ran.code, "found no context 'prod'" in ran.err) == (2, True), ran.err


async def test_a_context_without_a_kubeconfig_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    ran = await sigward("status", "--context", "prod")
    assert (ran.code, "--context: needs a kubeconfig" in ran.err) == (2, True)


@pytest.mark.parametrize("command", ["serve --tls-secret tls", "operate", "serve-signing", "recheck"])
def test_the_servers_use_the_context(command: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logging.getLogger(), "handlers", [])  # a server sets up its own log
    monkeypatch.setattr(logging.getLogger(), "level", logging.getLogger().level)
    ports = [] if command == "recheck" else ["--metrics-host", "127.0.0.1", "--metrics-port", "0"]
    if command.startswith("serve"):
        ports += ["--host", "127.0.0.1", "--port", "0"]
    ran = run(*command.split(), *ports, "--namespace", "x", "--kubeconfig", other_kubeconfig(tmp_path), "--context", "prod")
    assert (ran.code, "found no context 'prod'" in ran.err) == (2, True), ran.err
