"""`helm uninstall` leaves a cluster that starts any Pod."""

import pytest

from tests.nodes.cluster import TIMEOUT
from tests.nodes.commands import wait_until
from tests.nodes.installation import Installation
from tests.nodes.quickstart import NAMESPACE

pytestmark = pytest.mark.release

OF_SIGWARD = "--selector=app.kubernetes.io/part-of=sigward"


def test_uninstall_refuses_no_signed_pod_and_leaves_no_webhook(sigward: Installation, namespace: str) -> None:
    cluster = sigward.cluster
    configurations = ("validatingwebhookconfigurations,mutatingwebhookconfigurations", OF_SIGWARD)
    assert len(cluster.items(*configurations)) == 2

    with sigward.load() as load:
        cluster.helm("uninstall", "sigward", f"--namespace={NAMESPACE}", "--wait", TIMEOUT)
        running = ("pods", f"--namespace={NAMESPACE}", "--field-selector=status.phase=Running")
        wait_until("Sigward's Pods have ended", lambda: not cluster.items(*running))

    assert load.signed.denied + load.signed.errors == []
    assert cluster.items(*configurations) == []
    pod = sigward.run_pod(namespace, "unsigned", sigward.unsigned)
    assert pod["spec"]["containers"][0]["image"] == sigward.unsigned.name
