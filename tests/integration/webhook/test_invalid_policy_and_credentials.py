"""A template is not left to its Pods if an invalid policy denies it (ADR 0098)."""

from pathlib import Path

import pytest

from controller.tools.demo.images import ImageBuilder
from tests.support.builders.pullsecrets import SHOP, account, of
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import reasons
from tests.support.drivers.webhook_in_cluster import QUICK, put, webhook_in_cluster
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key


@pytest.mark.parametrize("is_valid", [True, False])
async def test_a_policy_that_denies_only_for_its_revocations(api: ApiServer, tmp_path: Path, *, is_valid: bool) -> None:
    """Such a policy has the reason `Unauthorized`, whether it is valid or not."""
    trusted = authority("release", signing_key("release")) if is_valid else {"name": "release", "keys": [{"pem": "x"}]}
    put(
        api,
        account(),
        policy(mode="Warn", authorities=[trusted], revoked={"digests": [f"sha256:{'0' * 64}"], "requireAccess": True}),
    )
    async with (
        FaultyRegistry(authentication=TokenAuthentication(SHOP)) as closed,
        webhook_in_cluster(api, tmp_path, local(closed.host, limits=QUICK)) as webhook,
    ):
        image = ImageBuilder(closed).image("shop/web", "1")
        template = workload("Deployment", pod_spec(str(image.reference), imagePullSecrets=of("absent")))
        response = await webhook.validate(review(template))
        assert (response.allowed, set(reasons(webhook, response))) == (is_valid, {"Unauthorized"})
