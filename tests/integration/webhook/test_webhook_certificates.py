"""X.509 signatures in the webhook, by Notary Project and cosign: admitted, and denied after a single change.

More tests of cosign signatures are in `test_webhook_logged.py`.
"""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import CacheSettings, Limits
from controller.base.structs import replace
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook import Response, Webhook, reasons
from tests.support.scenes.notation import cosign
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.notation import FORMATS, EnvelopeSpec, envelope
from tests.support.signers.pki import DAY, NOW, Issued, Responder, StatusSpec, intermediate, ocsp_response, root
from tests.support.signers.pki import signer as issue
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

STORE = {"ca": {"pem": root().pem.decode()}}
IDENTITIES = ["C=DE, ST=Berlin, O=Acme, CN=release"]
PKI = {"name": "pki", "x509": {"stores": STORE, "identities": IDENTITIES}}
CLOCK, UNTRUSTED = TimestampAuthority("clock"), TimestampAuthority("untrusted")


def trust(webhook: Webhook, **stores: Any) -> None:
    """Write the policy again with additional trust stores."""
    x509 = {"stores": {**STORE, **stores}, "identities": IDENTITIES}
    webhook.write_policy("corp", policy(authorities=[{"name": "pki", "x509": x509}]))


@pytest.fixture
async def responder() -> AsyncIterator[Responder]:
    async with Responder() as running:
        yield running


@pytest.fixture
async def webhook(tmp_path: Path, registry: EmbeddedRegistry, responder: Responder) -> AsyncIterator[Webhook]:
    settings = local(
        registry.host,
        limits=Limits(lame_duck=0),
        cache=CacheSettings(tag_ttl=0, refusal_ttl=0),
        revocation_hosts=(responder.host,),
    )
    async with Webhook(tmp_path / "app", {"corp": policy(authorities=[PKI])}, settings) as running:
        yield running


async def validated(webhook: Webhook, image: Image) -> Response:
    return await webhook.validate(review(pod(str(image.reference))))


def notarize(signer: Signer, image: Image, form: str, by: Issued, wanted: EnvelopeSpec | None = None) -> None:
    """Attach a signature. `wanted.artifact` changes the signed description of the image."""
    what, described = wanted or EnvelopeSpec(), image.descriptor()
    artifact = {**{name: described[name] for name in ("mediaType", "digest", "size")}, **what.artifact}
    signer.refer(image, notation.ARTIFACT, envelope(form, by, replace(what, artifact=artifact)), {}, layer_type=form)


@pytest.mark.parametrize("form", FORMATS)
class TestNotaryProject:
    @pytest.mark.slow
    @pytest.mark.parametrize(
        ("by", "wanted", "expected", "words"),
        [
            (issue(), EnvelopeSpec(), [], ""),
            (issue("other"), EnvelopeSpec(), ["WrongSubject"], "CN=release"),
            (issue(issuer=intermediate("Evil")), EnvelopeSpec(), ["CertificateUntrusted"], "does not chain to a CA"),
            (issue(end=NOW - 1), EnvelopeSpec(), ["OutsideValidity"], "which expired at"),
            (issue(), EnvelopeSpec(expiry=NOW - 1), ["SignatureExpired"], "its signature expired at"),
            (issue(), EnvelopeSpec(artifact={"size": 1}), ["WrongDigest"], "about another image"),
            (issue(), EnvelopeSpec(artifact={"mediaType": "application/json"}), ["WrongDigest"], "about another image"),
            (issue(), EnvelopeSpec(scheme=notation.SIGNING_AUTHORITY), ["CertificateUntrusted"], "signingAuthority"),
        ],
        ids=["good", "identity", "root", "time", "expiry", "size", "media type", "scheme"],
    )
    async def test_a_signature_is_admitted_and_denied_after_a_single_change(
        self,
        webhook: Webhook,
        images: ImageBuilder,
        signer: Signer,
        form: str,
        by: Issued,
        wanted: EnvelopeSpec,
        expected: list[str],
        words: str,
    ) -> None:
        image = images.image("shop/web", "1")
        assert not (await validated(webhook, image)).allowed
        notarize(signer, image, form, by, wanted)
        response = await validated(webhook, image)
        assert (response.allowed, reasons(webhook, response)) == (not expected, expected)
        assert words in response.message

    async def test_a_signature_copied_to_another_image_is_denied(
        self, webhook: Webhook, images: ImageBuilder, signer: Signer, form: str
    ) -> None:
        good, bad = (images.image("shop/web", tag, content=tag.encode()) for tag in ("good", "bad"))
        notarize(signer, good, form, issue())
        signer.copy(good, bad)
        response = await validated(webhook, bad)
        assert (response.allowed, reasons(webhook, response)) == (False, ["WrongDigest"])

    @pytest.mark.slow
    @pytest.mark.parametrize(
        ("stamped_by", "at", "expected"),
        [(CLOCK, NOW - DAY, []), (UNTRUSTED, NOW - DAY, ["TimestampUntrusted"]), (CLOCK, NOW, ["OutsideValidity"])],
        ids=["in time", "by an untrusted signer", "too late"],
    )
    async def test_an_expired_certificate_needs_a_trusted_timestamp(
        self,
        webhook: Webhook,
        images: ImageBuilder,
        signer: Signer,
        form: str,
        stamped_by: TimestampAuthority,
        at: float,
        expected: list[str],
    ) -> None:
        trust(webhook, tsa={"pem": CLOCK.signer.pem.decode()})
        assert await webhook.app.policies.refresh()
        image = images.image("shop/web", "1")
        wanted = EnvelopeSpec(
            time=at, stamp=lambda raw: stamped_by.token(raw, at, TimestampSpec(embedded=(stamped_by.signer.der,)))
        )
        notarize(signer, image, form, issue(end=NOW - 3600), wanted)
        response = await validated(webhook, image)
        assert (response.allowed, reasons(webhook, response)) == (not expected, expected)

    async def test_a_signing_authority_needs_its_own_trust_store(
        self, webhook: Webhook, images: ImageBuilder, signer: Signer, form: str
    ) -> None:
        """Its signing time is trusted if the policy has its store. Its certificate is not valid for the other scheme."""
        image, by = images.image("shop/web", "1"), issue(issuer=intermediate("Service"), end=NOW - DAY)
        trust(webhook, signingAuthority={"pem": root("Service").pem.decode()})
        assert await webhook.app.policies.refresh()
        notarize(signer, image, form, by, EnvelopeSpec(time=NOW - 2 * DAY))
        response = await validated(webhook, image)
        assert (response.allowed, reasons(webhook, response)) == (False, ["CertificateUntrusted"])
        notarize(signer, image, form, by, EnvelopeSpec(scheme=notation.SIGNING_AUTHORITY, time=NOW - 2 * DAY))
        response = await validated(webhook, image)
        assert (response.allowed, reasons(webhook, response)) == (True, [])

    async def test_a_signature_is_denied_if_the_policy_requires_a_log(
        self, webhook: Webhook, images: ImageBuilder, signer: Signer, form: str
    ) -> None:
        image = images.image("shop/web", "1")
        notarize(signer, image, form, issue())
        assert (await validated(webhook, image)).allowed
        webhook.write_policy("private", trust_root_of(PrivateSigstore("private")))
        authority = {**PKI, "trustRoot": "private", "transparencyLog": "Required"}
        webhook.write_policy("corp", policy(authorities=[authority]))
        assert await webhook.app.policies.refresh()
        response = await validated(webhook, image)
        assert (response.allowed, reasons(webhook, response)) == (False, ["LogRequired"])


async def test_a_certificate_of_the_company_ca_is_admitted(webhook: Webhook, images: ImageBuilder, signer: Signer) -> None:
    good, evil = images.image("shop/web", "1", content=b"good"), images.image("shop/web", "2", content=b"evil")
    cosign(signer, good, issue(), *issue().chain[1:])
    assert (await validated(webhook, good)).allowed
    foreign = issue(issuer=intermediate("Evil"))
    cosign(signer, evil, foreign, *foreign.chain[1:])
    response = await validated(webhook, evil)
    assert (response.allowed, reasons(webhook, response)) == (False, ["RootInChain"])
    assert "brings its own root certificate" in response.message


async def test_a_revoked_certificate_is_denied(
    webhook: Webhook, images: ImageBuilder, signer: Signer, responder: Responder
) -> None:
    by = issue(ocsp=(responder.url("/ocsp"),))
    responder.answers["/ocsp"] = ocsp_response(by, StatusSpec("revoked", next=NOW + 1e8))
    image = images.image("shop/web", "1")
    notarize(signer, image, notation.JWS, by)
    response = await validated(webhook, image)
    assert (response.allowed, reasons(webhook, response)) == (False, ["CertificateRevoked"])
    assert "was revoked" in response.message
