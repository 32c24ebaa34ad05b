"""`hashivault://KEY/*` in the whole pipeline: deadlines, and more versions than `limits.verifications` allows."""

import pytest

from controller.base.settings import Limits
from controller.gate.decision.report import DeadlineCause, Verdict
from controller.policy.api.files import Document
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.key_versions import ALL_VERSIONS, vault_listing, version
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.drivers.gates import authority, codes, policy
from tests.support.scenes.deadlines import World
from tests.support.signers.keys import signing_key

ALL = {"kms": ALL_VERSIONS}


@pytest.mark.parametrize(("number", "expected"), [(1, (DeadlineCause.SIGNER_EXPIRY, 3)), (2, None)])
async def test_the_end_of_one_version_is_the_deadline_of_its_images(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, number: int, expected: object
) -> None:
    world = World(registry, images.image("shop/web", "1"))
    signer.sign(world.image, version(number))
    keys = [ALL, {"kms": "hashivault://release/1", "notAfter": world.end(3)}]
    world.documents += [Document(policy(authorities=[{"name": "release", "keys": keys}])), *vault_listing(1, 2)]
    assert await world.deadline() == expected


@pytest.mark.parametrize(("number", "expected"), [(20, (Verdict.ALLOW, [])), (1, (Verdict.DENY, ["LimitExceeded"]))])
async def test_beyond_the_limit_only_the_oldest_versions_are_refused(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, number: int, expected: object
) -> None:
    world = World(registry, images.image("shop/web", "1"), limits=Limits(verifications=10))
    signer.sign(world.image, version(number))
    signer.attest(world.image, signing_key("scanner"), predicate_type=CYCLONEDX, predicate=syft_cyclonedx("koa@2.0.0"))
    authorities = [{"name": "release", "keys": [ALL]}, authority("scanner", signing_key("scanner"))]
    require = [
        {"name": "signed", "signature": {"of": ["release"]}},
        {"name": "sbom", "sbom": {"of": ["release", "scanner"], "select": "All"}},
    ]
    world.documents += [Document(policy(authorities=authorities, require=require)), *vault_listing(*range(1, 21))]
    report = await world.report()
    assert (report.verdict, codes(report)) == expected
