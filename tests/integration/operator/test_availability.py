"""The operator reports an API server that cannot reach the webhook, and replicas that are missing."""

from pathlib import Path

import pytest

from controller.base.settings import Settings
from controller.operator.process import OperatorProcess
from controller.operator.webhooks import reachability, replicas
from tests.support.drivers import cluster
from tests.support.drivers.cluster import CTP, QUICK, answer_checks, operating, replica_deployment, replica_pod
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key


def series(operator: OperatorProcess, name: str) -> dict[str, float]:
    """The values of a metric with a single label, by the start of that label."""
    samples = [sample for family in operator.telemetry.registry.collect() for sample in family.samples]
    return {label[:19]: sample.value for sample in samples if sample.name == name for label in sample.labels.values()}


@pytest.fixture(autouse=True)
def installed(api: ApiServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reachability, "PAUSE", 0.02)
    monkeypatch.setattr(replicas, "_POD_CHECK", 0.02)
    cluster.put_installation(api)
    api.put(CTP, policy(authorities=[authority("release", signing_key())]))


@pytest.mark.slow
@pytest.mark.parametrize(("grace", "reason"), [(0.05, "WebhookUnreachable"), (3600, "InForce")])
async def test_an_unreachable_webhook_shows_at_once_in_the_metric_and_later_in_the_policies(
    api: ApiServer, tmp_path: Path, grace: float, reason: str
) -> None:
    def state() -> tuple[dict[str, float], str | None]:
        return series(operator, "sigward_webhook_unreachable"), cluster.condition(api, CTP, "corp").get("reason")

    async def further_checks() -> None:
        enough = len(api.writes("trustpolicies")) + 5
        await until(lambda: len(api.writes("trustpolicies")) > enough)

    answer_checks(api)
    settings = Settings(limits=QUICK.model_copy(update={"webhook_grace": grace}))
    async with operating(api, tmp_path, settings, checks=True) as operator:
        await until(lambda: state() == ({"": 0}, "InForce"))
        answer_checks(api, "context deadline exceeded")
        await further_checks()
        await until(lambda: state() == ({"the port is blocked": 1}, reason))

        api.faults["trustpolicies"] = lambda request, _: 503 if request.method == "POST" else None
        await further_checks()
        assert state() == ({"the port is blocked": 1}, reason), "a check that cannot run ends no outage"

        answer_checks(api)
        await until(lambda: state() == ({"": 0}, "InForce"))
    assert series(operator, "sigward_webhook_unreachable") == {}, "only a leader has a result"


async def test_missing_replicas_have_the_reason_of_the_deployment_or_of_a_pod(api: ApiServer, tmp_path: Path) -> None:
    api.put("deployments", replica_deployment(wanted=3, ready=3))
    async with operating(api, tmp_path) as operator:
        await until(lambda: series(operator, "sigward_replicas") == {"wanted": 3, "ready": 3})
        assert series(operator, "sigward_replicas_missing") == {}

        api.put("deployments", replica_deployment(wanted=3, ready=1, failure="must specify limits.cpu"))
        await until(lambda: series(operator, "sigward_replicas_missing") == {"FailedCreate": 2})

        api.put("deployments", replica_deployment(wanted=3, ready=2))
        await until(lambda: series(operator, "sigward_replicas_missing") == {"Unknown": 1})
        api.put("pods", replica_pod("sigward-2", containerStatuses=[{"state": {"waiting": {"reason": "ImagePullBackOff"}}}]))
        await until(lambda: series(operator, "sigward_replicas_missing") == {"ImagePullBackOff": 1})

        api.put("deployments", replica_deployment(wanted=3, ready=3))
        await until(lambda: series(operator, "sigward_replicas_missing") == {})
