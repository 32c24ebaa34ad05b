"""An existing test cluster, named by environment variables. tests/nodes/README.md describes them."""

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import yaml

from tests.nodes import quickstart
from tests.nodes.cluster import PUBLIC_BUSYBOX, TIMEOUT, Cluster, Registry
from tests.nodes.commands import CommandError, Shell
from tests.support.environment import of_the_user

CONTEXT: Final = "SIGWARD_NODES_CONTEXT"
REGISTRY: Final = "SIGWARD_NODES_REGISTRY"
VALUES: Final = "SIGWARD_NODES_VALUES"
BUSYBOX: Final = "SIGWARD_NODES_BUSYBOX"


@contextmanager
def borrowed(folder: Path) -> Iterator[Cluster]:
    """Use the cluster until the block ends, and then remove everything that the suite has created in it.

    Raises:
        CommandError: A variable is missing, or Sigward is installed already.
    """
    registry, values = os.environ.get(REGISTRY), os.environ.get(VALUES)
    if not registry:
        raise CommandError(f"{CONTEXT} needs {REGISTRY}: a registry that you may push to, and that the cluster can read")
    if not values:
        raise CommandError(f"{CONTEXT} needs {VALUES}: a file of chart values that names Sigward's image")
    cluster = Cluster(
        Shell(environment=of_the_user()),
        os.environ[CONTEXT],
        Registry(registry, registry, os.environ.get(BUSYBOX) or PUBLIC_BUSYBOX),
        folder,
        yaml.safe_load(Path(values).read_text(encoding="utf-8")) or {},
    )
    if found := traces(cluster):
        raise CommandError(f"Expected a cluster without Sigward, because the suite deletes it. Found: {', '.join(found)}")
    try:
        yield cluster
    finally:
        clear(cluster)


def traces(cluster: Cluster) -> list[str]:
    """Return the resource definitions and namespaces with names that the suite uses."""
    return [
        name
        for name in cluster.kubectl("get", "customresourcedefinitions,namespaces", "--output=name").split()
        if name.endswith((".sigward.dev", f"/{quickstart.NAMESPACE}")) or name.startswith(f"namespace/{quickstart.SHOP}")
    ]


def clear(cluster: Cluster) -> None:
    """Remove Sigward, its policies and the namespaces of the tests."""
    cluster.helm("uninstall", "sigward", f"--namespace={quickstart.NAMESPACE}", "--ignore-not-found", "--wait", TIMEOUT)
    if found := traces(cluster):
        cluster.kubectl("delete", "--ignore-not-found", TIMEOUT, *found)
