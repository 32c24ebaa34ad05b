"""A cluster without Sigward's resource definitions, for tests of the first installation."""

from collections.abc import Iterator

import pytest

from tests.e2e.cluster import PROGRAMS, Cluster, running_cluster
from tests.e2e.conftest import require


@pytest.fixture(scope="module")
def empty(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """A cluster without Sigward's resource definitions."""
    require(*PROGRAMS, "helm3")
    with running_cluster(tmp_path_factory.mktemp("empty")) as running:
        yield running
