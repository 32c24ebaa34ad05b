import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.interop.conftest import missing
from tests.interop.producers import buildkit, sigstore
from tests.interop.producers.buildkit import BuildKit
from tests.interop.producers.processes import own_network, server
from tests.interop.producers.sigstore import RealSigstore
from tests.interop.producers.verdicts import REGISTRY, REGISTRY_PORT
from tests.nodes import commands
from tests.nodes.commands import Shell


def _need(*programs: str) -> None:
    if absent := commands.missing(*programs):
        missing(f"{', '.join(absent)}: run `make tools` and .ci/node-tools")


@pytest.fixture(scope="package")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("producers")


@pytest.fixture(scope="package")
def shell(home: Path) -> Iterator[Shell]:
    """A network of its own, with a registry."""
    if os.geteuid() != 0:
        missing("the real Sigstore and BuildKit run in namespaces, which need root")
    _need("unshare", "nsenter", "ip", "runc")
    storage = {"filesystem": {"rootdirectory": str(home / "registry")}}
    (home / "registry.json").write_text(json.dumps({"version": "0.1", "storage": storage, "http": {"addr": REGISTRY}}))
    with (
        own_network(home) as inside,
        server(inside, home / "registry.log", REGISTRY_PORT, "registry", "serve", home / "registry.json"),
    ):
        yield inside


@pytest.fixture(scope="package")
def instance(shell: Shell, home: Path) -> Iterator[RealSigstore]:
    _need(*sigstore.PROGRAMS)
    with sigstore.running(shell, home / "sigstore") as running:
        yield running


@pytest.fixture(scope="package")
def builder(shell: Shell, home: Path) -> Iterator[BuildKit]:
    _need(*buildkit.PROGRAMS)
    with buildkit.running(shell, home / "buildkit", REGISTRY) as running:
        running.commit("main", package="express", build_package="event-stream")
        running.commit("unreviewed", package="event-stream")
        yield running
