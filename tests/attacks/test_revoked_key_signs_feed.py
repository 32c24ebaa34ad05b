"""Attack 45: the thief of a revoked key publishes a feed that is missing a record."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import bill
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.feeds import SECURITY, advisory_feed, naming, push_feed
from tests.support.signers.keys import signing_key


@pytest.mark.parametrize(
    ("fields", "applies"),
    [
        ({}, True),
        ({"mode": "Audit"}, True),
        ({"match": {"images": ["*/security/**"], "namespaceSelector": {"matchLabels": {"team": "other"}}}}, True),
        ({"match": {"images": ["*/shop/**"]}}, False),
        ({"match": {"images": ["*/**"], "excludeImages": ["*/security/**"]}}, False),
        ({"kind": "TrustPolicy", "namespace": "lab"}, False),
    ],
)
@pytest.mark.parametrize("field", ["keys", "digests"])
async def test_the_revocations_for_its_image_apply_to_a_feed(
    tmp_path: Path, registry: EmbeddedRegistry, field: str, fields: dict[str, Any], *, applies: bool
) -> None:
    image, release = ImageBuilder(registry).image("shop/web", "1"), signing_key("release")
    Signer(registry).attest(image, release, predicate_type=CYCLONEDX, predicate=bill(CYCLONEDX))
    feed = push_feed(registry, naming("harmless"))
    documents = [
        policy(authorities=[authority("release", release)], require=[{"name": "sbom", "sbom": {"advisories": ["daily"]}}]),
        advisory_feed(registry, onStale="Deny"),
        policy("leaked", revoked={field: [SECURITY.fingerprint if field == "keys" else str(feed.digest)]}, **fields),
    ]
    (file := tmp_path / "policies.yaml").write_text(yaml.safe_dump_all(documents), encoding="utf-8")
    ran = await sigward("verify", image.reference, "--policy", file, "--insecure-registry", registry.host, "-o", "json")
    assert ran.document["images"][0]["verdict"] == ("Deny" if applies else "Allow")
    assert ("FeedStale" in ran.out, "is revoked" in ran.out) == (applies, applies)
    assert "revoked by policy" not in " ".join(ran.out.split()), "the feed is not a policy"
