"""A weakened webhook configuration: the command from `sigward status` repairs it, `helm upgrade` does not."""

import os
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import nullcontext
from typing import Any, Final

import pytest
import yaml

from tests.e2e.cluster import Cluster
from tests.e2e.conftest import settings
from tests.e2e.helm import HelmError
from tests.e2e.replicas import MUTATING, VALIDATING, Installation
from tests.interop import tools
from tests.support.drivers.commandline import run
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.e2e

NAME: Final = "sigward-weakened"
GATE: Final = "validate.sigward.dev"
PODS: Final = {"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}
ADDED: Final[dict[str, dict[str, Any]]] = {
    "objectSelector": {"objectSelector": {"matchLabels": {"team.example/verified": "yes"}}},
    "matchConditions": {"matchConditions": [{"name": "mine", "expression": 'request.name != "it\'s"'}]},
}
"""Additions to the rendered configuration."""
CHANGED: Final[dict[str, dict[str, Any]]] = {
    "namespaceSelector": {"namespaceSelector": {"matchLabels": {"team.example/verified": "yes"}}},
    "failurePolicy": {"failurePolicy": "Ignore"},
    "matchPolicy": {"matchPolicy": "Exact"},
    "rules": {"rules": [{**PODS, "scope": "Namespaced"}]},
    "clientConfig": {"clientConfig": {"service": {"name": "other"}}},
}
"""Changed fields of the rendered configuration."""


@pytest.fixture(scope="module")
def release(
    cluster: Cluster, open_registry: FaultyRegistry, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Installation]:
    made = Installation(cluster, tmp_path_factory.mktemp("weakened"), NAME, settings(open_registry.host))
    made.install()
    yield made
    made.uninstall()


@pytest.fixture
def rendered(cluster: Cluster, release: Installation) -> Iterator[list[dict[str, Any]]]:
    """The webhooks of the validating configuration as they were installed."""
    release.pause()
    release.configure()
    assert differences(cluster) == {}
    yield cluster.get(VALIDATING, NAME)["webhooks"]
    release.pause()


def edit_webhook(cluster: Cluster, kind: str, webhook: str, fields: dict[str, Any]) -> None:
    """Edit a webhook with kubectl."""
    patch = yaml.safe_dump({"webhooks": [{"name": webhook, **fields}]})
    cluster.kubectl("patch", kind, NAME, "--type=strategic", "-p", patch)


def differences(cluster: Cluster) -> dict[str, str]:
    """The repair commands of `sigward status`, by difference."""
    done = run("status", "--kubeconfig", cluster.kubeconfig, "--namespace", NAME, "-o", "json")
    return {each["what"]: each["repair"] for each in done.document["letPast"]}


def run_in_shell(command: str) -> None:
    """Run a printed line in a shell, where `kubectl` names this suite's program."""
    path = f"{tools.find('kubectl').parent}{os.pathsep}{os.environ['PATH']}"
    with tempfile.TemporaryDirectory() as home:  # kubectl keeps a cache there
        environment = {"PATH": path, "HOME": home}
        done = subprocess.run(["bash", "-c", command], capture_output=True, text=True, check=False, env=environment)
    assert done.returncode == 0, f"{command}\n{done.stderr}"


@pytest.mark.parametrize("change", [*ADDED, *CHANGED])
def test_the_printed_command_undoes_an_edit(
    cluster: Cluster, release: Installation, rendered: list[dict[str, Any]], change: str
) -> None:
    edit_webhook(cluster, VALIDATING, GATE, {**ADDED, **CHANGED}[change])
    found = differences(cluster)
    assert list(found) == [change]
    shown = run("status", "--kubeconfig", cluster.kubeconfig, "--namespace", NAME)
    assert found[change] in shown.out
    run_in_shell(found[change])
    assert differences(cluster) == {}
    assert cluster.get(VALIDATING, NAME)["webhooks"] == rendered
    release.configure()  # the next upgrade has no conflict


@pytest.mark.usefixtures("rendered")
def test_the_printed_commands_undo_several_edits(cluster: Cluster) -> None:
    for fields in (*ADDED.values(), *CHANGED.values()):
        edit_webhook(cluster, VALIDATING, GATE, fields)
    edit_webhook(cluster, MUTATING, "mutate.sigward.dev", {"timeoutSeconds": 1, "reinvocationPolicy": "Never"})
    found = differences(cluster)
    assert set(found) == {*ADDED, *CHANGED, "timeoutSeconds", "reinvocationPolicy"}
    for command in found.values():
        run_in_shell(command)
    assert differences(cluster) == {}


@pytest.mark.usefixtures("rendered")
@pytest.mark.parametrize("change", [*ADDED, *CHANGED])
def test_an_upgrade_does_not_undo_an_edit(cluster: Cluster, release: Installation, change: str) -> None:
    """If a later version of Helm does, the documentation and the repair command can recommend it."""
    edit_webhook(cluster, VALIDATING, GATE, {**ADDED, **CHANGED}[change])
    with pytest.raises(HelmError, match="conflict") if change in CHANGED else nullcontext():
        release.configure()
    assert set(differences(cluster)) == {change}


@pytest.mark.usefixtures("rendered")
def test_an_upgrade_restores_a_missing_webhook(cluster: Cluster, release: Installation) -> None:
    empty = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": NAME}, "webhooks": []}
    cluster.kubectl("replace", "-f", "-", stdin=yaml.safe_dump({**empty, "kind": "ValidatingWebhookConfiguration"}))
    cluster.kubectl("delete", MUTATING, NAME)
    assert {repair.partition(",")[0] for repair in differences(cluster).values()} == {"run helm upgrade"}
    release.configure()
    assert differences(cluster) == {}
