"""OpenPGP signatures and `platforms: Each` in the webhook: admitted, and denied after a single change."""

import json
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from controller.base.settings import CacheSettings, Limits, RegistrySettings, Settings
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import SPDX
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, review
from tests.support.drivers import gates
from tests.support.drivers.gates import Clock, policy
from tests.support.drivers.webhook import Response, Webhook, reasons
from tests.support.servers.lookaside import LookasideServer
from tests.support.signers.keys import signing_key
from tests.support.signers.openpgp import armored, claim, gnupg, openpgp_key, revoked, signed_message

RELEASE = signing_key("release")
EXPIRING, LEFT = openpgp_key("expiring", days=1), openpgp_key("left")
RING = armored(openpgp_key(), EXPIRING, revoked(LEFT), gnupg("release.ring"))
VENDOR = {"name": "vendor", "openpgp": {"keyring": {"armored": RING}}}
POLICIES = {
    "vendor": policy("vendor", match={"images": ["*/vendor/**"]}, authorities=[VENDOR]),
    "each": policy(
        "each", match={"images": ["*/multi/**"]}, authorities=[gates.authority("release", RELEASE)], platforms="Each"
    ),
}


@pytest.fixture
async def lookaside() -> AsyncIterator[LookasideServer]:
    async with LookasideServer() as running:
        yield running


@pytest.fixture
def clock() -> Clock:
    return Clock(time.time())


@pytest.fixture
async def webhook(
    tmp_path: Path, registry: EmbeddedRegistry, lookaside: LookasideServer, clock: Clock
) -> AsyncIterator[Webhook]:
    own = RegistrySettings(insecure=True, private_address=True, lookaside=(lookaside.base,))
    settings = Settings(
        registries={registry.host: own}, limits=Limits(lame_duck=0), cache=CacheSettings(tag_ttl=0, refusal_ttl=0)
    )
    async with Webhook(tmp_path / "app", POLICIES, settings, clock) as running:
        yield running


async def validated(webhook: Webhook, image: object) -> Response:
    return await webhook.validate(review(pod(str(image))))


async def test_an_openpgp_signature_is_required_and_admitted(
    webhook: Webhook, images: ImageBuilder, lookaside: LookasideServer
) -> None:
    image = images.image("vendor/web", "1.4")
    missing = await validated(webhook, image.reference)
    assert not missing.allowed
    assert "policy vendor" in missing.message
    assert "skopeo copy --sign-by" in missing.message
    assert "skopeo copy --sign-by KEY" in missing.message
    lookaside.add(image, signed_message(claim(image.digest, str(image.reference)), openpgp_key()))
    assert (await validated(webhook, image.reference)).allowed


@pytest.mark.slow
@pytest.mark.parametrize(
    ("change", "code", "word"),
    [
        ("digest", "WrongDigest", "about another image"),
        ("name", "WrongIdentity", "for another image name"),
        ("key", "WrongKey", "only one by another key"),
        ("type", "WrongPayloadType", "not an image signature"),
        ("bytes", "SignatureInvalid", "is invalid"),
        ("time", "OutsideValidity", "has expired"),
        ("revocation", "Revoked", "revoked"),
    ],
)
async def test_an_openpgp_signature_is_denied_after_a_single_change(
    webhook: Webhook, images: ImageBuilder, lookaside: LookasideServer, clock: Clock, change: str, code: str, word: str
) -> None:
    image, other = images.image("vendor/web", "1.4"), images.image("vendor/other", "1.4")
    made = claim(
        other.digest if change == "digest" else image.digest,
        str(other.reference) if change == "name" else str(image.reference),
        **({"type": "cosign container image signature"} if change == "type" else {}),
    )
    by = {"key": openpgp_key("untrusted"), "time": EXPIRING, "revocation": LEFT}.get(change, openpgp_key())
    message = signed_message(made, by)
    lookaside.add(image, message.replace(b"podman 5", b"podman 6") if change == "bytes" else message)
    if change == "time":
        assert (await validated(webhook, image.reference)).allowed
        clock.pass_(2 * 86400)
    response = await validated(webhook, image.reference)
    assert (response.allowed, reasons(webhook, response)) == (False, [code])
    assert word in response.message + json.dumps(webhook.audit_lines[-1])  # the message is bounded, the audit line is not


async def test_every_platform_must_be_signed(webhook: Webhook, images: ImageBuilder, signer: Signer) -> None:
    index = images.index("multi/web", "1.4", attestations=[SPDX])
    signer.sign(index, RELEASE)
    signer.sign(index.platforms[0], RELEASE)
    response = await validated(webhook, index.reference)
    assert not response.allowed
    assert 'by "release" for linux/arm64/v8' in response.message
    signer.sign(index.platforms[1], RELEASE)
    assert (await validated(webhook, index.reference)).allowed


async def test_a_gnupg_signature_of_another_image_is_denied(
    webhook: Webhook, images: ImageBuilder, lookaside: LookasideServer
) -> None:
    """A valid signature by GnuPG for another image is denied, and the message names the cause."""
    assert time.time() > 1_795_388_000, "GnuPG signed in November 2026"
    image = images.image("vendor/web", "1.4")
    lookaside.add(image, gnupg("zip.sig"))
    response = await validated(webhook, image.reference)
    assert not response.allowed
    assert "about another image" in response.message
