"""`signature.minAge` and `signature.signedName`, with a running registry and the caches of a gate."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from controller.base.model.validity import format_time
from controller.base.structs import replace
from controller.gate.decision.report import Report, Verdict
from controller.policy.compile.compiled import Snapshot
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGN
from controller.tools.demo.signer import Signer, Style
from controller.tools.demo.signing_keys import SigningKey
from tests.support.drivers.gates import Clock, RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.authorities import T0
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import SigningParties, signature_bundle, signature_tag
from tests.support.signers.sigstore import PrivateSigstore

HOUR = 3600
SIGSTORE = PrivateSigstore()
ANN, BOB, EVE = (signing_key(name) for name in ("ann", "bob", "eve"))
NAMED = {"signedName": "Repository"}


class Shop:
    """An unsigned image, and a gate with its clock at `T0`."""

    def __init__(self, registry: FaultyRegistry, gate: RunningGate) -> None:
        self.registry, self.gate, self.signer = registry, gate, Signer(registry)
        self.image = ImageBuilder(registry).image("shop/web", "1")

    def sign(self, key: SigningKey, hours_ago: float, image: Image | None = None) -> None:
        signature_tag(self.signer, image or self.image, SigningParties(key, T0 - hours_ago * HOUR, SIGSTORE.rekor1))

    async def report(self, policies: Snapshot) -> Report:
        return await self.gate.evaluate(self.image.reference, policies)


@pytest.fixture
async def shop(faulty_registry: FaultyRegistry) -> AsyncIterator[Shop]:
    async with RunningGate(local(faulty_registry.host), Clock(T0)) as gate:
        yield Shop(faulty_registry, gate)


def requiring(platforms: str = "Index", **rule: Any) -> Snapshot:
    signers = {"ann": ANN, "bob": BOB, "eve": EVE}
    authorities = [authority(name, key, trustRoot="private", role=name) for name, key in signers.items()]
    require = [{"name": "signed", "signature": {"of": list(signers), **rule}}]
    return snapshot(policy(authorities=authorities, require=require, platforms=platforms), trust_root_of(SIGSTORE))


def found(report: Report) -> str:
    return " ".join(result.reason.found for result in report.policies[0].requirements if result.reason)


async def test_a_cached_refusal_ends_at_the_time_that_it_names(shop: Shop) -> None:
    shop.sign(ANN, hours_ago=1)
    policies = requiring(minAge="2h")
    shop.gate.clock.now = T0 + HOUR - 1
    refusal = await shop.report(policies)
    assert (codes(refusal), refusal.cached_until) == (["TooNew"], T0 + HOUR)
    assert format_time(T0 + HOUR) in found(refusal)
    shop.gate.clock.pass_(1)
    admitted = await shop.report(policies)
    assert admitted.verdict is Verdict.ALLOW
    assert admitted.policies[0].requirements[0].note == f"signed at {format_time(T0 - HOUR)}"


@pytest.mark.parametrize(
    ("rule", "hours_left"), [({"threshold": 2}, 1), ({"threshold": 3}, 2), ({"perRole": {"eve": 1}}, 2)]
)
async def test_each_needed_signer_must_be_old_enough(shop: Shop, rule: dict[str, Any], hours_left: int) -> None:
    for key, hours_ago in ((ANN, 4), (BOB, 2), (EVE, 1)):
        shop.sign(key, hours_ago)
    policies = requiring(minAge="3h", **rule)
    refusal = await shop.report(policies)
    assert codes(refusal) == ["TooNew"]
    assert format_time(T0 + hours_left * HOUR) in found(refusal)
    shop.gate.clock.pass_(hours_left * HOUR)
    assert (await shop.report(policies)).passed


async def test_signing_again_does_not_make_an_image_younger(shop: Shop) -> None:
    shop.sign(ANN, hours_ago=4)
    shop.sign(ANN, hours_ago=0)
    assert (await shop.report(requiring(minAge="3h"))).passed


async def test_no_time_is_promised_while_a_signer_is_missing(shop: Shop) -> None:
    shop.sign(ANN, hours_ago=1)
    assert codes(await shop.report(requiring(minAge="3h", threshold=2))) == ["ThresholdNotMet"]


async def test_a_time_that_the_signer_only_states_does_not_count(shop: Shop) -> None:
    shop.sign(ANN, hours_ago=4)
    shop.signer.sign(shop.image, BOB, annotations={"timestamp": 0, "created": "2001-01-01T00:00:00Z"})
    refusal = await shop.report(requiring(minAge="3h", threshold=2))
    assert (codes(refusal), found(refusal)) == (["TimeNotProven"], "no proven time for bob")


async def test_one_signature_must_have_both_the_age_and_the_name(shop: Shop) -> None:
    signature_bundle(shop.signer, shop.image, SigningParties(ANN, T0 - 4 * HOUR, SIGSTORE.rekor1))
    shop.sign(ANN, hours_ago=1)
    assert codes(await shop.report(requiring(minAge="3h", **NAMED))) == ["TooNew"]


@pytest.mark.parametrize("platforms", ["Each", "IndexOrEach"])
async def test_the_signatures_of_platforms_have_their_own_times(shop: Shop, platforms: str) -> None:
    shop.image = ImageBuilder(shop.registry).index("shop/multi", "1")
    for platform in shop.image.platforms:
        shop.sign(ANN, 1, platform)
    shop.gate.clock.now = T0 + HOUR - 1
    refusal = await shop.report(requiring(platforms, minAge="2h"))
    assert (codes(refusal), refusal.cached_until) == (["TooNew", "TooNew"], T0 + HOUR)


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("{host}/shop/web", []),
        ("{host}/shop/web:other-tag", []),
        ("{host}/shop/web-test", ["WrongIdentity"]),
        ("{host}/shop", ["WrongIdentity"]),
        ("other.example.com/shop/web", ["WrongIdentity"]),
        ("not a name", ["NameNotSigned"]),
    ],
)
@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
async def test_the_signed_name_must_be_the_repository(shop: Shop, style: Style, name: str, expected: list[str]) -> None:
    name = name.format(host=shop.registry.host)
    if style is Style.TAG:
        shop.signer.sign(shop.image, ANN, docker_reference=name)
    else:
        subjects = [payloads.subject(shop.image.digest, name)]
        shop.signer.attest(shop.image, ANN, predicate_type=COSIGN_SIGN, predicate={}, style=style, subjects=subjects)
    assert codes(await shop.report(requiring(**NAMED))) == expected
    assert (await shop.report(replace(requiring(), number=2))).passed, "without the field, no name is compared"


async def test_the_name_of_another_subject_does_not_count(shop: Shop) -> None:
    other = ImageBuilder(shop.registry).image("shop/web", "2")
    subjects = [payloads.subject(shop.image.digest), payloads.subject(other.digest, str(other.repository))]
    shop.signer.attest(shop.image, ANN, predicate_type=COSIGN_SIGN, predicate={}, style=Style.BUNDLE, subjects=subjects)
    assert codes(await shop.report(requiring(**NAMED))) == ["NameNotSigned"]


async def test_a_cached_signature_does_not_count_for_a_copy(shop: Shop) -> None:
    shop.signer.sign(shop.image, ANN)
    policies = requiring(**NAMED)
    assert (await shop.report(policies)).passed
    copy = ImageBuilder(shop.registry).image("shop/copy", "1", content=b"shop/web:1")
    shop.signer.copy(shop.image, copy)
    assert copy.digest == shop.image.digest
    assert codes(await shop.gate.evaluate(copy.reference, policies)) == ["WrongIdentity"]
