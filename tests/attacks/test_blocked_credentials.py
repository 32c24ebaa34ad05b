"""Attack 49: a tenant provokes a 401, so that Sigward stops sending valid credentials.

`onUnavailable: Warn` would then admit unsigned images. The credentials here are limited to one path, and every request
outside of it gets 401, including a login without a repository.
"""

from pathlib import Path

import pytest

from controller.tools.demo.images import ImageBuilder
from tests.support.builders.pullsecrets import SHOP, own_config
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import reasons
from tests.support.drivers.webhook_in_cluster import QUICK, named, put, webhook_in_cluster
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import SCHEMES_FOR_ONE_PATH
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key


@pytest.mark.parametrize("scheme", SCHEMES_FOR_ONE_PATH)
async def test_a_rejection_elsewhere_admits_no_unsigned_image(tmp_path: Path, scheme: str) -> None:
    async with ApiServer() as api, FaultyRegistry(authentication=SCHEMES_FOR_ONE_PATH[scheme](SHOP, "shop/*")) as registry:
        registry.inject(faults.status(401, {"WWW-Authenticate": 'Basic realm="tags"'}), path="/manifests/forbidden")
        put(api, policy(authorities=[authority("release", signing_key("release"))], onUnavailable="Warn"))
        put(api, named("default", "shop", "ServiceAccount"))
        settings = local(registry.host, limits=QUICK, docker_config=own_config(tmp_path, registry.host))
        async with webhook_in_cluster(api, tmp_path, settings) as webhook:

            async def verdict(image: object) -> tuple[bool, list[str]]:
                response = await webhook.validate(review(workload("Deployment", pod_spec(str(image)))))
                return response.allowed, reasons(webhook, response)

            # At first, the replica has never seen the credentials work. The second time, it has.
            for repository in ("shop/web", "shop/job"):
                for forbidden in ("bank/vault:1", "bank/other:1", f"{repository}:forbidden"):
                    assert await verdict(f"{registry.host}/{forbidden}") == (True, ["Unauthorized"])
                assert await verdict(ImageBuilder(registry).image(repository, "1").reference) == (False, ["NoEvidence"])
