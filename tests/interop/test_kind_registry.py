"""The publisher of `make nodes` can push to a registry like kind's: at 127.0.0.1, and without TLS."""

from pathlib import Path

import pytest

from tests.interop.registry_client import Repository
from tests.interop.scenes.platform_documents import push_files
from tests.interop.tools import Product, RunningRegistry
from tests.nodes.cluster import Cluster, Object, Registry
from tests.nodes.commands import Shell
from tests.nodes.publisher import Publisher

pytestmark = pytest.mark.interop


class WithoutApiServer(Cluster):
    """The publisher asks its cluster only for the architecture of a node."""

    def items(self, *_: str) -> list[Object]:
        return [{"status": {"nodeInfo": {"architecture": "amd64"}}}]


def test_a_file_is_pushed(registries: dict[Product, RunningRegistry], tmp_path: Path) -> None:
    host, shell, file = registries[Product.DISTRIBUTION].host, Shell(), tmp_path / "advisories.feed"
    base = push_files(Repository(host, "kind/base"), {"empty": b""})["digest"]
    registry = Registry(pull=host, push=host, busybox=f"{host}/kind/base@{base}")
    publisher = Publisher(WithoutApiServer(shell, "kind", registry, tmp_path))
    file.write_text("advisories")
    pushed = publisher.push_file("kind/feed:latest", file, "application/vnd.sigward.advisories.v1")
    assert shell.run("crane", "digest", pushed.name) == pushed.digest
