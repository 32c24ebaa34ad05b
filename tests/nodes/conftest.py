"""Chooses the cluster: a named context, else the lab (as root), else kind if `make nodes` asks for it.

Without the needed programs the suite is skipped. If SIGWARD_REQUIRE_NODES is set, every skip is a failure.
The loopback guard stays on: only kubectl, Helm, cosign, crane and Syft reach the cluster and its registry.
"""

import os
import tempfile
import uuid
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from tests.nodes import kind, named_context, quickstart
from tests.nodes.cluster import CLIENTS, ROOT, Cluster
from tests.nodes.commands import missing, wait_until
from tests.nodes.installation import Installation
from tests.nodes.lab import contents, machines
from tests.nodes.lab.machines import Lab
from tests.nodes.publisher import Publisher

_ARCHIVE = ROOT / ".build" / "image" / "sigward.tar"
_LOGS = ROOT / ".build" / "nodes-logs"
_FIRST_REFUSAL = pytest.StashKey[float]()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.skipped and os.environ.get("SIGWARD_REQUIRE_NODES", "") not in {"", "0"}:
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else report.longrepr
        report.outcome, report.longrepr = "failed", f"SIGWARD_REQUIRE_NODES is set. {reason}"
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if _FIRST_REFUSAL in config.stash:
        terminalreporter.write_line(f"From `helm install` to the first refusal: {config.stash[_FIRST_REFUSAL]:.0f} s")


def _need(*programs: str) -> None:
    if absent := missing(*programs):
        pytest.skip(f"neither in .build/tools nor on PATH: {', '.join(absent)} (see tests/nodes/README.md)")


def _uses_lab() -> bool:
    return os.geteuid() == 0 and not os.environ.get(named_context.CONTEXT)


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """For tests that control a node. The nodes do not have Sigward's image: the first installation pulls it."""
    if not _uses_lab():
        pytest.skip("the test controls a node, which needs root and the suite's own nodes")
    _need(*CLIENTS, "crane", "syft")
    if reason := machines.obstacle():
        pytest.skip(reason)
    if not _ARCHIVE.exists():
        pytest.skip(f"{_ARCHIVE.relative_to(ROOT)} is missing: run `make image-archive`")
    with machines.running(keep_logs=_LOGS) as running:
        contents.push_sigward(running.cluster, _ARCHIVE, running.files.registry_ca)
        yield running


@pytest.fixture(scope="session")
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    if _uses_lab():
        yield request.getfixturevalue("lab").cluster
        return
    named = bool(os.environ.get(named_context.CONTEXT))
    if not named and not os.environ.get(kind.REQUEST):
        pytest.skip("the test needs a cluster: `make nodes` creates one with your Docker and kind")
    _need(*(CLIENTS if named else kind.PROGRAMS))
    provide = named_context.borrowed if named else kind.temporary
    with tempfile.TemporaryDirectory() as folder, provide(Path(folder)) as provided:
        yield provided


@pytest.fixture(scope="session")
def publisher(cluster: Cluster) -> Publisher:
    return Publisher(cluster)


@pytest.fixture(scope="session")
def outcome(cluster: Cluster, publisher: Publisher, pytestconfig: pytest.Config) -> quickstart.Outcome:
    """The result of the first installation."""
    result = quickstart.run(cluster, publisher, print)
    pytestconfig.stash[_FIRST_REFUSAL] = result.seconds
    return result


@pytest.fixture
def sigward(cluster: Cluster, publisher: Publisher, outcome: quickstart.Outcome) -> Iterator[Installation]:
    """A working installation. The state of the cluster after the test appears in the report of a failure."""
    installation = Installation(cluster, publisher, outcome.signed, outcome.unsigned)
    installation.restore()
    yield installation
    for view in (("nodes,pods", "--output=wide"), ("events", "--field-selector=type=Warning")):
        print(cluster.attempt("get", "--all-namespaces", *view).stdout)  # noqa: T201 - pytest captures it


@pytest.fixture
def namespace(cluster: Cluster) -> Iterator[str]:
    name = f"{quickstart.SHOP}-{uuid.uuid4().hex[:8]}"
    cluster.kubectl("create", "namespace", name)
    wait_until("the namespace accepts Pods", lambda: cluster.kubectl("get", "serviceaccount/default", f"--namespace={name}"))
    yield name
    cluster.kubectl("delete", "namespace", name, "--wait=false")
