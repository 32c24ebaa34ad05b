"""Where the real scheduler puts the replicas in rollouts. The nodes are only objects, and the test marks Pods as ready."""

import json
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from tests.e2e.cluster import Cluster
from tests.e2e.conftest import require
from tests.e2e.processes import running, until
from tests.interop import tools
from tests.support.drivers import chart

pytestmark = pytest.mark.e2e

ZONE = "topology.kubernetes.io/zone"
ROLLOUTS = 3


@contextmanager
def nodes(cluster: Cluster, *zones: str) -> Iterator[None]:
    """Create a node per zone. Empty text stands for a node without the label."""
    names = [f"scheduled-{number}" for number in range(len(zones))]
    for name, zone in zip(names, zones, strict=True):
        labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", **({ZONE: zone} if zone else {})}
        status = {"allocatable": {"cpu": "64", "memory": "256Gi", "pods": "110"}}
        node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, "status": status}
        cluster.create(node).check_returncode()
    cluster.kubectl("taint", "nodes", *names, "node.kubernetes.io/not-ready-")
    try:
        yield
    finally:
        cluster.kubectl("delete", "nodes", *names)


class Replicas:
    """The chart's Deployment, for a scheduler that handles only this test's Pods."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self._cluster, self._namespace, self._revision = cluster, namespace, 0

    def roll_out(self, values: dict[str, Any], kube: str) -> Counter[str]:
        """Replace all Pods, and return their number per node."""
        self._revision += 1
        made = chart.one("Deployment", values={**values, "podLabels": {"revision": str(self._revision)}}, kube=kube)
        made["metadata"]["namespace"] = self._namespace
        made["spec"]["template"]["spec"] |= {"serviceAccountName": "default", "schedulerName": "spread"}
        self._cluster.apply(made)
        until(lambda: self._advance() == [str(self._revision)] * made["spec"]["replicas"], "the rollout")
        return Counter(pod["spec"]["nodeName"] for pod in self.pods())

    def pods(self) -> list[Any]:
        return list(self._cluster.get("-n", self._namespace, "pods")["items"])

    def _advance(self) -> list[str]:
        """Do the kubelet's part. Return the revision of every Pod, or empty text if it does not run."""
        found = []
        for pod in self.pods():
            own = ("-n", self._namespace, "pod", pod["metadata"]["name"])
            runs = pod["status"]["phase"] == "Running"
            if "deletionTimestamp" in pod["metadata"]:
                self._cluster.kubectl("delete", *own, "--force", "--ignore-not-found")
            elif "nodeName" in pod["spec"] and not runs:
                status = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}
                self._cluster.kubectl("patch", *own, "--subresource=status", "-p", json.dumps(status), check=False)
            found.append(pod["metadata"]["labels"]["revision"] if runs else "")
        return found


@pytest.fixture(scope="module", autouse=True)
def _scheduler(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    require("kube-scheduler")
    folder = tmp_path_factory.mktemp("scheduler")
    configuration = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": str(cluster.kubeconfig)},
        "leaderElection": {"leaderElect": False},
        "profiles": [{"schedulerName": "spread"}],
    }
    (folder / "config.json").write_text(json.dumps(configuration), encoding="utf-8")
    with running([str(tools.find("kube-scheduler")), f"--config={folder}/config.json", "--secure-port=0"], folder / "log"):
        yield


@pytest.fixture
def replicas(cluster: Cluster, namespace: str) -> Iterator[Replicas]:
    yield Replicas(cluster, namespace)
    cluster.kubectl("-n", namespace, "delete", "deployments,replicasets,pods", "--all", "--force")


@pytest.mark.parametrize("kube", [chart.NEWEST, "v1.26.15"])
def test_each_rollout_uses_every_node(cluster: Cluster, replicas: Replicas, kube: str) -> None:
    with nodes(cluster, "", "", ""):
        assert [len(replicas.roll_out({}, kube)) for _ in range(ROLLOUTS)] == [3] * ROLLOUTS


@pytest.mark.parametrize(("platform", "kube"), [("", chart.NEWEST), ("eks", "v1.27.16"), ("", "v1.26.15")])
def test_each_rollout_uses_every_zone(cluster: Cluster, replicas: Replicas, platform: str, kube: str) -> None:
    with nodes(cluster, "lonely", *["crowded"] * 8):
        for _ in range(ROLLOUTS):
            assert replicas.roll_out({"platform": platform, "replicaCount": 2}, kube)["scheduled-0"] == 1


def test_the_host_network_can_be_turned_on_and_off_with_a_replica_on_every_node(
    cluster: Cluster, replicas: Replicas
) -> None:
    with nodes(cluster, "", ""):
        for enabled in (True, True, False, True):
            assert len(replicas.roll_out({"replicaCount": 2, "webhook": {"hostNetwork": enabled}}, chart.NEWEST)) == 2
