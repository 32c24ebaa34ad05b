"""Registries count each `GET` of a manifest as a pull: in quotas, audit logs and notifications."""

from pathlib import Path

import pytest

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.cluster import running_pod
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import put
from tests.support.scenes.shared_evidence import ALL_GOOD, RELEASE, TYPE, Installation, coverage
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry


@pytest.mark.slow
@pytest.mark.parametrize("referrers_api", [True, False])
async def test_unchanged_images_cost_no_pull_after_the_first_round(
    api: ApiServer, tmp_path: Path, *, referrers_api: bool
) -> None:
    async with FaultyRegistry(referrers_api=referrers_api) as registry:
        site = Installation(api, registry, tmp_path)
        site.attest(good=True)
        require = [{"name": "signed", "signature": {}}, {"name": "good", "attestation": ALL_GOOD}]
        put(api, policy(authorities=[authority("release", RELEASE)], require=require))
        index = ImageBuilder(registry).index("shop/multi", "1")
        api.put("pods", running_pod("multi", f"{index.reference}@{index.digest}", owner="multi"))
        Signer(registry).sign(index, RELEASE, style=Style.BUNDLE)
        Signer(registry).attest(index, RELEASE, predicate_type=TYPE, predicate={"good": True}, style=Style.BUNDLE)
        async with site.operator() as operator:
            for _ in range(7):  # longer than the time after which the operator renews an image's stored manifest
                await site.next_round(operator)
                assert {request.method for request in registry.requests.of(Kind.MANIFEST)} == {"HEAD"}
            assert coverage(operator) == {"covered": 2}
