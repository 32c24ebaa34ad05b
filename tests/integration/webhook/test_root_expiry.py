"""A replica exports when a built-in trusted root expires, if a policy names it and it is never refreshed."""

import base64
import json

import pytest
from cryptography import x509

from controller.base.settings import Limits, RootSettings
from controller.base.telemetry import Telemetry
from controller.gate.root_refresh.refreshed_roots import RefreshedRoots
from controller.verify.roots.builtin import BUILT_IN, shipped
from tests.support.scenes.trusted_root_refresh import Cluster, cluster, mirror  # noqa: F401 - fixtures


def exported(telemetry: Telemetry) -> dict[str, float]:
    return {sample.labels["root"]: sample.value for metric in telemetry.root_expiry.collect() for sample in metric.samples}


@pytest.mark.parametrize("name", BUILT_IN)
def test_the_expiry_is_that_of_the_newest_authorities_while_the_root_is_in_use(name: str) -> None:
    document = json.loads(shipped(name, "trusted_root"))
    newest = [document[kind][-1] for kind in ("certificateAuthorities", "timestampAuthorities")]
    chains = [base64.b64decode(each["rawBytes"]) for authority in newest for each in authority["certChain"]["certificates"]]
    expected = min(x509.load_der_x509_certificate(der).not_valid_after_utc.timestamp() for der in chains)
    telemetry = Telemetry()
    roots = RefreshedRoots(RootSettings(refresh=0), Limits(), telemetry)
    roots.set_refreshed([name])
    assert exported(telemetry) == {name: expected}
    roots.set_refreshed([])
    assert exported(telemetry) == {}


async def test_a_refreshed_root_has_no_expiry(cluster: Cluster) -> None:  # noqa: F811 - the fixture
    async with cluster.webhook() as webhook:
        await cluster.mirror.next_refresh()
        assert exported(webhook.app.telemetry) == {}
