"""Attack 22: namespaces fill the listing of policies with labels, so that a new replica can load no policy.

Labels and annotations are limited when a policy is written. If they are stored anyway, the listing uses pages of fewer
objects, and they do not use up the limit of the listing.
"""

import json
from pathlib import Path
from typing import Any

from controller.base.errors import Code
from controller.base.settings import Limits
from controller.base.units import KIB
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.policies import policy_document as written
from tests.support.builders.policies import spec
from tests.support.builders.reviews import pod, review
from tests.support.drivers.cluster import replica
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Response, Webhook
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

OWN: dict[str, Any] = dict(written(spec(), "own", namespace="shop").value)


def _labels(count: int) -> dict[str, str]:
    return {f"{'a' * 60}{number}/{'b' * 60}": "c" * 63 for number in range(count)}


def _with(**metadata: Any) -> dict[str, Any]:
    return {**OWN, "metadata": {**OWN["metadata"], **metadata}}


async def test_metadata_is_limited_when_a_policy_is_written(tmp_path: Path) -> None:
    many, few = _with(labels=_labels(1000)), _with(labels=_labels(999))
    copied = {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(OWN)}
    fields = [{"manager": f"m{number}", "fieldsV1": {f"f:{'x' * 1000}": {}}} for number in range(200)]
    async with Webhook(tmp_path / "app", {"corp": policy(authorities=[authority("release", signing_key())])}) as webhook:

        async def applied(value: dict[str, Any], **more: Any) -> Response:
            return await webhook.apply(review(value, name="own", namespace="shop", **more))

        for response in (await applied(many), await applied(many, operation="UPDATE", old=few)):
            assert (response.allowed, response.response["auditAnnotations"]) == (False, {"code": Code.LIMIT_EXCEEDED})
            assert "TrustPolicy own: metadata: is too long: expected at most" in response.message
            assert "limits.trustPolicyMetadataBytes, 65536" in response.message
        for old in (many, _with(labels=_labels(1001))):
            assert (await applied(many, operation="UPDATE", old=old)).allowed
        for value in (_with(labels=_labels(100), annotations=copied), _with(managedFields=fields)):
            assert (await applied(value)).allowed
            assert (await applied(value, operation="UPDATE", old=OWN)).allowed


async def test_a_new_replica_lists_policies_however_much_metadata_is_stored(
    tmp_path: Path, images: ImageBuilder, registry: EmbeddedRegistry
) -> None:
    """Twelve policies of 40 KiB, most of it metadata. The listing is limited to 100 KiB, and a page to 64 KiB."""
    image = images.image("shop/web", "1")
    limits = Limits(lame_duck=0, drain=5, cluster_list_bytes=100 * KIB, cluster_page_bytes=64 * KIB)
    async with ApiServer() as api:
        api.put("namespaces", {"metadata": {"name": "shop"}})
        api.put("clustertrustpolicies", policy(authorities=[authority("release", signing_key("release"))]))
        for number in range(12):
            metadata = {"name": f"p{number}", "namespace": "evil", "annotations": {"x": "y" * 40 * KIB}}
            api.put("trustpolicies", {**OWN, "metadata": metadata})
        async with replica(api, tmp_path / "app", local(registry.host, limits=limits)) as webhook:
            await until(lambda: not webhook.app.not_ready())
            refused = await webhook.validate(review(pod(str(image.reference))))
        assert not refused.allowed
        assert Code.NO_EVIDENCE in str(webhook.audit_lines[-1])
        assert len(api.asked("trustpolicies", watch=False)) >= 12
