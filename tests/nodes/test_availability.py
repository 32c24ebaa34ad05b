"""Admission continues, or comes back without help, when replicas and nodes go away."""

from collections.abc import Iterator

import pytest

from tests.nodes.cluster import TIMEOUT, Object
from tests.nodes.commands import wait_until
from tests.nodes.installation import Installation
from tests.nodes.lab.layout import CONTROL_PLANE, NODES, WORKER
from tests.nodes.lab.machines import Lab
from tests.nodes.quickstart import NAMESPACE, SHOP, wait_for_answer

pytestmark = pytest.mark.release

ROLLOUTS = 3
"""Where the replicas land is partly chance, so one rollout shows little."""


@pytest.fixture
def power(lab: Lab) -> Iterator[Lab]:
    """The lab. After the test, all nodes run again."""
    yield lab
    for node in NODES:
        lab.power_on(node)
    lab.wait_for_nodes()


def spread(sigward: Installation) -> None:
    """Put a replica on the worker. An earlier test may have driven them all away."""
    if WORKER.name not in sigward.nodes():
        sigward.roll()
    assert WORKER.name in sigward.nodes()


def test_rollouts_under_load_refuse_no_signed_pod_and_spread_the_replicas(sigward: Installation) -> None:
    placements = []
    with sigward.load() as load:
        for _ in range(ROLLOUTS):
            sigward.roll()
            placements.append(sigward.nodes())
    load.assert_undisturbed()
    assert all(len(set(nodes)) > 1 for nodes in placements), placements


def test_host_network_is_turned_on_and_rolled_back_while_every_node_has_a_replica(lab: Lab, sigward: Installation) -> None:
    cluster, level = sigward.cluster, ("label", "namespace", NAMESPACE, "--overwrite")
    cluster.kubectl(*level, "pod-security.kubernetes.io/enforce=privileged")
    with sigward.load() as load:
        try:
            sigward.upgrade("--set=webhook.hostNetwork=true", f"--set=replicaCount={len(NODES)}")
            assert sorted(pod["status"]["podIP"] for pod in sigward.pods()) == [node.address for node in NODES]
        finally:
            cluster.helm("rollback", "sigward", f"--namespace={NAMESPACE}", "--wait", TIMEOUT)
            sigward.wait_for_rollout()
            cluster.kubectl(*level, "pod-security.kubernetes.io/enforce=restricted")
    load.assert_undisturbed()
    assert [pod["spec"].get("hostNetwork", False) for pod in sigward.pods()] == [False] * 3


def test_a_drain_moves_the_replicas_and_refuses_no_signed_pod(lab: Lab, sigward: Installation) -> None:
    spread(sigward)
    try:
        with sigward.load() as load:
            # The selector leaves out the Pods of other tests.
            only_sigward = "--pod-selector=app.kubernetes.io/name=sigward"
            sigward.cluster.kubectl(
                "drain", WORKER.name, "--ignore-daemonsets", "--delete-emptydir-data", only_sigward, TIMEOUT
            )
            sigward.wait_for_rollout()
    finally:
        sigward.cluster.kubectl("uncordon", WORKER.name)
    load.assert_undisturbed()
    assert sigward.nodes() == [CONTROL_PLANE.name] * 3
    warning = f"all 3 ready replicas run on node {CONTROL_PLANE.name}"
    assert warning in " ".join(wait_until("`status` ends with 0", sigward.status).split())


def test_the_replicas_of_a_lost_node_are_replaced(power: Lab, sigward: Installation, namespace: str) -> None:
    spread(sigward)
    lost = [pod for pod in sigward.pods() if pod["spec"]["nodeName"] == WORKER.name]
    # Kubernetes notices the loss after 50 s. The Pods' tolerations decide how much longer it waits: 300 s by default.
    assert all(seconds_tolerated(pod) <= 30 for pod in lost)

    with sigward.load() as load:
        power.power_off(WORKER)
        wait_until("three replicas are ready on the other node", lambda: sigward.nodes() == [CONTROL_PLANE.name] * 3)

    load.assert_no_wrong_admission()
    evictions = sigward.cluster.items("events", f"--namespace={NAMESPACE}", "--field-selector=reason=TaintManagerEviction")
    assert {pod["metadata"]["name"] for pod in lost} <= {event["involvedObject"]["name"] for event in evictions}
    sigward.run_pod(namespace, "after", sigward.publisher.release("shop/after-loss:1"))


def seconds_tolerated(pod: Object) -> int:
    (toleration,) = (each for each in pod["spec"]["tolerations"] if each["key"] == "node.kubernetes.io/unreachable")
    return int(toleration["tolerationSeconds"])


def test_admission_comes_back_after_a_power_cut_of_all_nodes(power: Lab, sigward: Installation, namespace: str) -> None:
    def containers() -> set[str]:
        """The IDs of the ready containers. After the boot, the API server first reports the IDs from before the cut."""
        pods = sigward.pods() + sigward.pods("operator") + sigward.cluster.items("pods", f"--namespace={SHOP}")
        return {each["containerID"] for pod in pods for each in pod["status"].get("containerStatuses", ()) if each["ready"]}

    before = containers()
    with sigward.load() as load:
        for node in NODES:
            power.power_off(node)
        for node in NODES:
            power.power_on(node)
        wait_until("all containers run again", lambda: len(containers() - before) >= len(before))
        power.wait_for_nodes()
        wait_for_answer(sigward.cluster, sigward.signed, "created")

    load.assert_no_wrong_admission()
    sigward.run_pod(namespace, "after", sigward.publisher.release("shop/after-cut:1"))
    wait_for_answer(sigward.cluster, sigward.unsigned, 'no signature by "me"')
