"""The chart under Helm 3, which deletes webhook configurations after everything else. The remaining tests use Helm 4.

They are skipped where no program `helm3` (`helm.sh/helm/v3/cmd/helm`) is in .build/tools or on PATH.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.e2e.background import Loop
from tests.e2e.cluster import Cluster, Own
from tests.e2e.conftest import require, settings
from tests.e2e.replicas import VALIDATING, Helm3Installation, Installation
from tests.e2e.scenes.helm import uninstall_under_load
from tests.e2e.shop import Shop, namespace_shop
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.e2e

NAME: Final = "sigward-helm3"


@pytest.fixture
def release(cluster: Cluster, open_registry: FaultyRegistry, tmp_path: Path) -> Installation:
    require("helm3")
    cluster.kubectl("wait", "--for=delete", f"namespace/{NAME}", "--timeout=90s", check=False)  # of the test before
    made = Helm3Installation(cluster, tmp_path, NAME, settings(open_registry.host))
    made.install()
    return made


@pytest.fixture
def shop(cluster: Cluster, registry: FaultyRegistry, namespace: str, release: Installation) -> Iterator[Shop]:
    with namespace_shop(cluster, registry, namespace, release.name) as shop:
        yield shop


def test_signed_images_are_admitted_while_helm_3_uninstalls(
    cluster: Cluster, release: Installation, shop: Shop, own: Own, loop: Loop
) -> None:
    uninstall_under_load(release, shop, own, loop)
    assert cluster.kubectl("get", VALIDATING, NAME, check=False).returncode != 0


def test_a_release_can_be_installed_again_after_an_uninstall(cluster: Cluster, release: Installation) -> None:
    release.helm.uninstall()
    assert cluster.kubectl("-n", NAME, "get", "service", NAME).returncode == 0
    release.install()
    release.uninstall()
