"""The suite against a named context. The lab is this context, with its registry without TLS, as with kind."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.nodes import named_context
from tests.nodes.commands import Shell
from tests.nodes.lab.contents import BUSYBOX
from tests.nodes.lab.layout import PLAIN_REGISTRY
from tests.nodes.lab.machines import Lab
from tests.nodes.quickstart import NAMESPACE, SHOP

pytestmark = pytest.mark.release

QUICKSTART = "test_admission.py::test_an_image_with_a_signature_and_an_sbom_runs_and_an_unsigned_one_is_refused"
NEEDS_A_NODE = "test_availability.py::test_the_replicas_of_a_lost_node_are_replaced"


@pytest.fixture
def variables(lab: Lab, tmp_path: Path) -> dict[str, str]:
    values = tmp_path / "values.yaml"
    values.write_text(json.dumps({**lab.cluster.values, "settings": {"registries": {PLAIN_REGISTRY: {"insecure": True}}}}))
    return {
        named_context.CONTEXT: lab.cluster.context,
        named_context.REGISTRY: f"{PLAIN_REGISTRY}/borrowed",
        named_context.VALUES: str(values),
        named_context.BUSYBOX: BUSYBOX,
    }


def run_suite(lab: Lab, variables: dict[str, str], *tests: str) -> subprocess.CompletedProcess[str]:
    shell = Shell(lab.cluster.shell.prefix, {**lab.cluster.shell.environment, **variables})
    return shell.attempt(
        sys.executable, "-m", "pytest", "-p", "no:cacheprovider", *(f"tests/nodes/{test}" for test in tests)
    )


def test_a_cluster_with_sigward_is_not_touched(lab: Lab, variables: dict[str, str]) -> None:
    lab.cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    before = named_context.traces(lab.cluster)
    done = run_suite(lab, variables, QUICKSTART)
    assert done.returncode == 1
    assert "Expected a cluster without Sigward" in done.stdout
    assert set(named_context.traces(lab.cluster)) >= {name for name in before if SHOP not in name}


def test_a_named_context_runs_the_quickstart_skips_node_tests_and_is_left_clean(lab: Lab, variables: dict[str, str]) -> None:
    named_context.clear(lab.cluster)
    try:
        done = run_suite(lab, variables, QUICKSTART, NEEDS_A_NODE)
        assert "1 passed, 1 skipped" in done.stdout, done.stdout + done.stderr
        assert done.returncode == 0, done.stdout
        assert named_context.traces(lab.cluster) == []
    finally:
        named_context.clear(lab.cluster)


def test_a_skip_fails_if_nodes_are_required(lab: Lab, variables: dict[str, str]) -> None:
    done = run_suite(lab, {**variables, "SIGWARD_REQUIRE_NODES": "1"}, NEEDS_A_NODE)
    assert done.returncode == 1
    assert "SIGWARD_REQUIRE_NODES is set. Skipped: the test controls a node" in done.stdout
