"""How many failed logins an expired password causes in its first three minutes, on a fake clock and with default times."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

import pytest

from controller.base.settings import Limits
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.pullsecrets import SHOP, failed_logins, of, pull_secret
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.clocks import FakeClock
from tests.support.drivers.cluster import operating, running_pod
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import named, put, until, webhook_in_cluster
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import Account, BasicAuthentication, TokenAuthentication
from tests.support.signers.keys import signing_key

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("without_lag")]

LIMITS: Final = Limits(lame_duck=0, lease_retry=60, lease_renew_deadline=120, lease_duration=180)


@pytest.fixture(params=[TokenAuthentication, BasicAuthentication], ids=["token", "Basic"])
async def closed(request: pytest.FixtureRequest, api: ApiServer) -> AsyncIterator[EmbeddedRegistry]:
    async with EmbeddedRegistry(authentication=request.param(SHOP)) as running:
        put(api, policy(authorities=[authority("release", signing_key("release"))]))
        put(api, named("default", "shop", "ServiceAccount"), pull_secret("pull", running.host, Account("shop", "expired")))
        api.put("namespaces", {"metadata": {"name": "shop"}})
        yield running


@pytest.mark.parametrize("by_tag", [True, False], ids=["tag", "digest"])
async def test_a_pod_that_its_controller_sends_again_and_again(
    api: ApiServer, closed: EmbeddedRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, by_tag: bool
) -> None:
    clock, image = FakeClock(monkeypatch), ImageBuilder(closed).image("shop/web", "1")
    pod = workload("Pod", pod_spec(str(image.reference if by_tag else image.pinned), imagePullSecrets=of("pull")))
    async with webhook_in_cluster(api, tmp_path, local(closed.host, limits=LIMITS), clock=clock) as replica:
        for attempt in range(16):
            await replica.mutate(review(pod))
            assert "rejected the credentials" in (await replica.validate(review(pod))).message
            await clock.wait(0.005 * 2**attempt if attempt < 15 else 0)
    assert 0 < failed_logins(closed) <= 12


async def test_the_operator_with_twenty_images(
    api: ApiServer, closed: EmbeddedRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    clock = FakeClock(monkeypatch)
    for number in range(20):
        pod = running_pod(f"web-{number}", str(ImageBuilder(closed).image(f"shop/web-{number}", "1").pinned))
        pod["spec"]["imagePullSecrets"] = of("pull")
        api.put("pods", pod)
    async with operating(api, tmp_path, local(closed.host, limits=LIMITS), clock=clock):
        await until(lambda: failed_logins(closed))
        await clock.wait(179)
    assert 20 < failed_logins(closed) <= 35
