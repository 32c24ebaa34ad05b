"""The suite shares a cluster and an installation. Tests have their own namespaces.

Without the required programs the tests are skipped, or fail if the suite is required.
"""

import itertools
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.background import Loop
from tests.e2e.cluster import PROGRAMS, Cluster, Own, running_cluster
from tests.e2e.objects import CUSTOM, definition
from tests.e2e.replicas import Installation, Replica
from tests.e2e.shop import Shop, namespace_shop
from tests.interop import tools
from tests.support.servers.registry import FaultyRegistry

_REQUIRED = os.environ.get("SIGWARD_REQUIRE_E2E", "") not in {"", "0"}
_NUMBERS = itertools.count(1)
_CRDS = Path(__file__).parents[2] / "charts" / "sigward" / "files" / "crds"
_PATIENT = {
    "objectTimeout": "7s",
    "connectTimeout": "7s",
    "reviewBodyTimeout": "7s",
    "deadlineMargin": "2s",
}
"""Limits for a busy machine, within the 10 seconds of a webhook call."""


def missing(reason: str) -> None:
    """Skip the test, or fail it if the suite is required."""
    if _REQUIRED:
        pytest.fail(f"SIGWARD_REQUIRE_E2E is set: {reason}")
    pytest.skip(reason)


def require(*programs: str) -> None:
    """Call `missing` if a program is not installed, or if this user cannot start replicas."""
    for name in programs:
        try:
            tools.find(name)
        except tools.ToolMissingError as error:
            missing(str(error))
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # other suites probe at the same time
        try:
            probe.bind(("127.95.0.1", 443))
        except OSError as error:
            missing(f"replicas listen on port 443 of loopback, which needs root on Linux: {error.strerror}")


@pytest.fixture(scope="session")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """The cluster with the resource definitions of Sigward and of the custom workload kinds."""
    require(*PROGRAMS)
    with running_cluster(tmp_path_factory.mktemp("cluster")) as running:
        running.kubectl("apply", "--server-side", "-f", str(_CRDS))
        running.apply(*(definition(kind) for kind in CUSTOM))
        running.wait_for_definitions()
        running.add_namespace("kube-system")
        yield running


@pytest.fixture
def own(cluster: Cluster) -> Own:
    """The process and the logs of the API server."""
    return cluster.own


@pytest.fixture
def namespace(cluster: Cluster) -> Iterator[str]:
    """A fresh namespace."""
    name = f"e2e-{os.getpid()}-{next(_NUMBERS)}"
    cluster.add_namespace(name)
    yield name
    cluster.kubectl("delete", "namespace", name, "--wait=false")


@pytest.fixture(scope="session")
def loop() -> Iterator[Loop]:
    """The event loop of registries and networks."""
    with Loop() as running:
        yield running


@pytest.fixture(scope="session")
def open_registry(loop: Loop) -> Iterator[FaultyRegistry]:
    """A registry without authentication."""
    found = FaultyRegistry()
    loop.run(found.start())
    yield found
    loop.run(found.stop())


@pytest.fixture
def registry(open_registry: FaultyRegistry) -> Iterator[FaultyRegistry]:
    """The open registry, without faults and recorded requests."""
    open_registry.requests.clear()
    yield open_registry
    open_registry.heal()


def settings(*hosts: str, **more: Any) -> dict[str, object]:
    """Settings for registries on this machine, without a tag cache."""
    reach = {"insecure": True, "privateAddress": True}
    paths = [{"group": group, "kind": kind, "template": "/spec/template"} for kind, group in CUSTOM.items()]
    more["limits"] = _PATIENT | more.get("limits", {})
    return {"registries": dict.fromkeys(hosts, reach), "cache": {"tagTtl": "0s"}, "imagePaths": paths, **more}


@pytest.fixture(scope="session")
def installation(
    cluster: Cluster, open_registry: FaultyRegistry, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Installation]:
    """A release of the chart, without a running replica."""
    made = Installation(cluster, tmp_path_factory.mktemp("sigward"), "sigward-system", settings(open_registry.host))
    made.install()
    yield made
    made.uninstall()


@pytest.fixture(scope="session")
def replica(installation: Installation) -> Iterator[Replica]:
    """A replica that the API server calls."""
    with installation.replica() as running:
        installation.configure()
        yield running
        installation.pause()


@pytest.fixture
def shop(cluster: Cluster, registry: FaultyRegistry, namespace: str, replica: Replica) -> Iterator[Shop]:
    """A namespace in which Pods are verified. Its policies are deleted afterwards."""
    with namespace_shop(cluster, registry, namespace, "sigward-system", replica) as shop:
        yield shop
