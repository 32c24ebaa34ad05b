"""A real Prometheus fires the chart's alerts for outages that no replica can see, and `status` names their causes."""

import json
from collections.abc import Iterator

import pytest

from tests.nodes import prometheus as real_prometheus
from tests.nodes.commands import missing, wait_until
from tests.nodes.installation import Installation, pod_with
from tests.nodes.lab.layout import CONTROL_PLANE, UNPACKED
from tests.nodes.lab.machines import Lab
from tests.nodes.prometheus import Prometheus
from tests.nodes.quickstart import NAMESPACE, SHOP, Outcome, wait_for_answer

pytestmark = pytest.mark.release

DROP_CALLS = ("OUTPUT", "--protocol", "tcp", "--dport", "8443", "--jump", "DROP")


@pytest.fixture(scope="module")
def prometheus(lab: Lab, outcome: Outcome) -> Iterator[Prometheus]:
    """`outcome` installs Sigward."""
    if absent := missing("prometheus", "promtool"):
        pytest.skip(f"{', '.join(absent)} is missing: run `.ci/debian-tools .build/tools`")
    with real_prometheus.running(lab.cluster, lab.files.root / "prometheus") as running:
        yield running


def test_a_firewall_before_the_webhook_fires_alerts(lab: Lab, sigward: Installation, prometheus: Prometheus) -> None:
    alerts = {"SigwardWebhookUnreachable", "SigwardWebhookCallsFail"}  # from the operator's and the API server's metrics
    wait_until("the check has passed", lambda: prometheus.query("sigward_webhook_unreachable == 0"))
    assert "SigwardWebhookUnreachable" not in prometheus.firing()
    pod = json.dumps(pod_with(SHOP, "trial", sigward.signed))

    def have_fired() -> bool:
        sigward.cluster.attempt("create", "--dry-run=server", "--filename=-", stdin=pod)  # a call that can fail
        return alerts <= prometheus.firing()

    node, iptables = lab.shell(CONTROL_PLANE), str(UNPACKED / "bin" / "iptables")
    node.run(iptables, "--insert", *DROP_CALLS)
    try:
        wait_until("the alerts fire", have_fired)
        wait_until("the cause is known", lambda: prometheus.query('sigward_webhook_unreachable{cause=~".*firewall.*"}'))
    finally:
        node.run(iptables, "--delete", *DROP_CALLS)
    wait_until("the alert ends", lambda: "SigwardWebhookUnreachable" not in prometheus.firing())
    wait_for_answer(sigward.cluster, sigward.signed, "created")


def test_replicas_that_a_quota_forbids_fire_an_alert(sigward: Installation, prometheus: Prometheus) -> None:
    cluster, here = sigward.cluster, f"--namespace={NAMESPACE}"
    wait_until("no replica is missing", lambda: "SigwardReplicasMissing" not in prometheus.firing())
    cluster.kubectl("create", "quota", "small", "--hard=limits.cpu=8", here)  # the chart sets no such limit
    try:
        wait_until("the quota counts", lambda: cluster.get("quota/small", here)["status"].get("used"))
        cluster.kubectl("delete", "pods", "--wait=false", here, *(pod["metadata"]["name"] for pod in sigward.pods()[1:]))
        wait_until("the alert fires", lambda: "SigwardReplicasMissing" in prometheus.firing())
        wait_until("the reason is known", lambda: prometheus.query('sigward_replicas_missing{reason="FailedCreate"} == 2'))
        done = sigward.attempt_status()
    finally:
        cluster.kubectl("delete", "quota/small", here)
    text = " ".join(done.stdout.replace("│", " ").split())
    assert (done.returncode, "1 of 3 replicas are ready" in text, "must specify limits.cpu" in text) == (1, True, True), text
    # The controller of ReplicaSets waits longer after every failure. A change of the object makes it try at once.
    cluster.kubectl("annotate", "replicasets", "--all", "--overwrite", here, "example.com/retry=1")
    sigward.wait_for_rollout()
    wait_until("the alert ends", lambda: "SigwardReplicasMissing" not in prometheus.firing())
