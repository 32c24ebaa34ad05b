"""X.509 signatures in the whole pipeline: Notary Project referrers, cosign annotations and revocation checks."""

import asyncio
import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from controller.base.settings import Limits
from controller.gate.decision.report import Report, Verdict
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import OCI_MANIFEST
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.drivers.gates import Clock, RunningGate, codes, local
from tests.support.scenes.notation import cosign, notarize, target, trust
from tests.support.signers.notation import FORMATS, EnvelopeSpec, envelope
from tests.support.signers.pki import NOW, Issued, Responder, StatusSpec, intermediate, ocsp_response, revocation_list, root
from tests.support.signers.pki import signer as issue_signer
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

CLOCK = TimestampAuthority("company clock")


@pytest.fixture
async def responder() -> AsyncIterator[Responder]:
    async with Responder() as running:
        yield running


@pytest.fixture
async def gate(registry: EmbeddedRegistry) -> AsyncIterator[RunningGate]:
    async with RunningGate(local(registry.host), Clock(NOW)) as running:
        yield running


@pytest.mark.parametrize("form", FORMATS)
class TestReferrers:
    async def test_a_trusted_signature_is_admitted(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer, form: str
    ) -> None:
        image = images.image("shop/web", "1")
        notarize(signer, image, form)
        report = await gate.evaluate(image.reference, trust())
        assert report.verdict is Verdict.ALLOW
        assert "CN=release" in report.policies[0].requirements[0].checks[-1].signer

    async def test_a_signature_of_an_index_is_admitted(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer, form: str
    ) -> None:
        image = images.index("shop/multi", "1")
        notarize(signer, image, form)
        assert (await gate.evaluate(image.reference, trust())).verdict is Verdict.ALLOW

    @pytest.mark.parametrize(
        ("anchor", "by", "wanted", "code"),
        [
            (root("Evil"), None, {}, "CertificateUntrusted"),
            (None, issue_signer("somebody"), {}, "WrongSubject"),
            (None, issue_signer(end=NOW - 1), {}, "OutsideValidity"),
            (None, None, {"expiry": NOW - 1}, "SignatureExpired"),
            (None, None, {"artifact": {"size": 1}}, "WrongDigest"),
            (None, None, {"scheme": notation.SIGNING_AUTHORITY}, "CertificateUntrusted"),
        ],
    )
    async def test_a_single_change_is_denied(
        self,
        gate: RunningGate,
        images: ImageBuilder,
        signer: Signer,
        form: str,
        anchor: Issued | None,
        by: Issued | None,
        wanted: dict[str, Any],
        code: str,
    ) -> None:
        image = images.image("shop/web", "1")
        artifact = target(image, **wanted.get("artifact", {}))
        notarize(signer, image, form, by, EnvelopeSpec(**{**wanted, "artifact": artifact}))
        report = await gate.evaluate(image.reference, trust(anchor))
        assert (report.verdict, codes(report)) == (Verdict.DENY, [code])

    async def test_a_signature_copied_to_another_image_is_denied(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer, form: str
    ) -> None:
        good, bad = images.image("shop/web", "1", content=b"good"), images.image("shop/web", "2", content=b"bad")
        notarize(signer, good, form)
        signer.copy(good, bad)
        assert codes(await gate.evaluate(bad.reference, trust())) == ["WrongDigest"]

    async def test_a_signature_is_found_without_the_referrers_api(self, form: str) -> None:
        async with EmbeddedRegistry(referrers_api=False) as registry, RunningGate(local(registry.host), Clock(NOW)) as gate:
            image = ImageBuilder(registry).image("shop/web", "1")
            notarize(Signer(registry), image, form)
            assert (await gate.evaluate(image.reference, trust())).verdict is Verdict.ALLOW

    async def test_a_manifest_with_its_artifact_type_in_the_config_is_accepted(
        self, gate: RunningGate, registry: EmbeddedRegistry, images: ImageBuilder, form: str
    ) -> None:
        image = images.image("shop/web", "1")
        put(
            registry, image, [(form, envelope(form, issue_signer(), EnvelopeSpec(artifact=target(image))))], artifact_type=""
        )
        assert (await gate.evaluate(image.reference, trust())).verdict is Verdict.ALLOW

    async def test_a_manifest_with_two_layers_is_malformed(
        self, gate: RunningGate, registry: EmbeddedRegistry, images: ImageBuilder, form: str
    ) -> None:
        image = images.image("shop/web", "1")
        good = envelope(form, issue_signer(), EnvelopeSpec(artifact=target(image)))
        put(registry, image, [(form, good), (form, good)])
        report = await gate.evaluate(image.reference, trust())
        assert report.verdict is Verdict.DENY
        assert "Malformed" in json.dumps(str(report))


def put(registry: EmbeddedRegistry, image: Image, layers: list[tuple[str, bytes]], artifact_type: str | None = None) -> None:
    """Store a referrer with the given layers."""
    kind = notation.ARTIFACT if artifact_type is None else artifact_type

    def blob(media_type: str, content: bytes) -> dict[str, Any]:
        digest = registry.put_blob(image.path, content)
        return {"mediaType": media_type, "digest": str(digest), "size": len(content)}

    manifest = {
        "schemaVersion": 2,
        "mediaType": OCI_MANIFEST,
        "config": blob(notation.ARTIFACT, b"{}"),
        "layers": [blob(media_type, content) for media_type, content in layers],
        "subject": image.descriptor(),
        **({"artifactType": kind} if kind else {}),
    }
    registry.put_manifest(image.path, payloads.encode(manifest))


@pytest.mark.parametrize("form", FORMATS)
class TestTimestamps:
    """A policy with a store `tsa` (trust-store-trust-policy.md, "Validate Authentic Timestamp")."""

    async def test_a_policy_with_a_tsa_store_requires_a_timestamp_by_default(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer, form: str
    ) -> None:
        def stamp(signature: bytes) -> bytes:
            return CLOCK.token(signature, NOW - 3600, TimestampSpec(embedded=(CLOCK.signer.der,)))

        plain, stamped = (images.image("shop/web", tag, content=tag.encode()) for tag in ("plain", "stamped"))
        notarize(signer, plain, form)
        notarize(signer, stamped, form, wanted=EnvelopeSpec(artifact=target(stamped), stamp=stamp))
        stores = {"ca": {"pem": root().pem.decode()}, "tsa": {"pem": CLOCK.root.pem.decode()}}
        cases: list[tuple[Image, dict[str, Any], list[str]]] = [
            (plain, {}, ["TimeNotProven"]),
            (plain, {"verifyTimestamp": "Always"}, ["TimeNotProven"]),
            (plain, {"verifyTimestamp": "AfterCertExpiry"}, []),
            (stamped, {}, []),
        ]
        for number, (image, fields, expected) in enumerate(cases, 1):
            report = await gate.evaluate(image.reference, trust(number=number, stores=stores, **fields))
            assert (report.verdict, codes(report)) == (Verdict.DENY if expected else Verdict.ALLOW, expected)


class TestCosign:
    async def test_a_certificate_of_the_company_ca_is_admitted(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        cosign(signer, image, issue_signer(), *issue_signer().chain[1:])
        assert (await gate.evaluate(image.reference, trust())).verdict is Verdict.ALLOW

    async def test_a_chain_that_contains_its_own_root_is_denied(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        evil = issue_signer(issuer=intermediate("Evil"))
        cosign(signer, image, evil, *evil.chain[1:])
        assert codes(await gate.evaluate(image.reference, trust())) == ["RootInChain"]


class TestRevocation:
    @pytest.fixture
    async def checking(self, registry: EmbeddedRegistry, responder: Responder) -> AsyncIterator[RunningGate]:
        settings = local(registry.host, revocation_hosts=(responder.host,), limits=Limits(ocsp_timeout=60, crl_timeout=60))
        async with RunningGate(settings, Clock(NOW)) as running:
            yield running

    def watched(self, responder: Responder, **changes: Any) -> Issued:
        return issue_signer(**{"ocsp": (responder.url("/ocsp"),), "lists": (responder.url("/list"),), **changes})

    async def evaluate(self, gate: RunningGate, image: Image, within: float = 60.0, **fields: Any) -> Report:
        return await gate.evaluate(image.reference, trust(**fields), within=within)

    def image(self, images: ImageBuilder, signer: Signer, by: Issued, tag: str = "1") -> Image:
        image = images.image("shop/web", tag, content=tag.encode())
        notarize(signer, image, notation.JWS, by)
        return image

    async def test_a_good_status_is_admitted(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        by = self.watched(responder)
        responder.answers["/ocsp"] = ocsp_response(by)
        assert (await self.evaluate(checking, self.image(images, signer, by))).verdict is Verdict.ALLOW
        assert responder.asked == ["/ocsp"]

    async def test_a_revoked_certificate_is_denied(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        by = self.watched(responder)
        responder.answers["/ocsp"] = ocsp_response(by, StatusSpec("revoked"))
        assert codes(await self.evaluate(checking, self.image(images, signer, by))) == ["CertificateRevoked"]

    async def test_the_crl_and_its_delta_are_used_if_the_ocsp_responder_fails(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        by = self.watched(responder)
        responder.answers["/list"] = revocation_list(by, StatusSpec(freshest=responder.url("/delta")))
        responder.answers["/delta"] = revocation_list(by, StatusSpec(number=8, base=7))
        assert (await self.evaluate(checking, self.image(images, signer, by))).verdict is Verdict.ALLOW
        assert responder.asked == ["/ocsp", "/list", "/delta"]

    @pytest.mark.slow
    async def test_simultaneous_checks_share_a_request(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        by = self.watched(responder)
        responder.answers["/ocsp"] = ocsp_response(by)
        one, two = (self.image(images, signer, by, tag) for tag in ("1", "2"))
        reports = await asyncio.gather(*(self.evaluate(checking, image) for image in (one, two) * 50))
        assert {report.verdict for report in reports} == {Verdict.ALLOW}
        assert responder.asked == ["/ocsp"]

    async def test_a_valid_answer_is_cached_until_its_next_update(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        by = self.watched(responder)
        responder.answers["/ocsp"] = ocsp_response(by)
        for tag in ("1", "2"):
            assert (await self.evaluate(checking, self.image(images, signer, by, tag))).verdict is Verdict.ALLOW
        assert responder.asked == ["/ocsp"]
        checking.clock.pass_(3600)  # the response expires
        responder.answers["/ocsp"] = ocsp_response(by, StatusSpec("revoked", this=NOW + 60, next=NOW + 9000))
        for tag in ("1", "2"):
            assert codes(await self.evaluate(checking, self.image(images, signer, by, tag))) == ["CertificateRevoked"]

    async def test_an_untrusted_answer_is_not_cached(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        by = self.watched(responder, lists=())
        image = self.image(images, signer, by)
        responder.answers["/ocsp"] = ocsp_response(by, StatusSpec(by=issue_signer("thief")))
        assert codes(await self.evaluate(checking, image)) == ["RevocationUnknown"]
        responder.answers["/ocsp"] = ocsp_response(by)
        assert (await self.evaluate(checking, image)).verdict is Verdict.ALLOW

    async def test_soft_revocation_only_warns_about_an_unknown_status(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        image = self.image(images, signer, self.watched(responder))
        assert (await self.evaluate(checking, image)).verdict is Verdict.DENY
        assert (await self.evaluate(checking, image, revocation="Soft", number=2)).verdict is Verdict.WARN

    async def test_skip_sends_no_request(
        self, checking: RunningGate, responder: Responder, images: ImageBuilder, signer: Signer
    ) -> None:
        image = self.image(images, signer, self.watched(responder))
        assert (await self.evaluate(checking, image, revocation="Skip")).verdict is Verdict.ALLOW
        assert responder.asked == []

    @pytest.mark.parametrize(
        ("answer", "code"),
        [
            (500, "RevocationUnknown"),
            (302, "RevocationUnknown"),  # redirects are not followed
            (b"x" * (64 * 1024 + 1), "RevocationUnknown"),
            (b"", "RevocationUnknown"),
        ],
    )
    async def test_an_invalid_answer_is_undecided(
        self,
        checking: RunningGate,
        responder: Responder,
        images: ImageBuilder,
        signer: Signer,
        answer: bytes | int,
        code: str,
    ) -> None:
        by = self.watched(responder, lists=())
        responder.answers["/ocsp"] = answer
        report = await self.evaluate(checking, self.image(images, signer, by))
        assert (report.verdict, codes(report)) == (Verdict.DENY, [code])
        assert report.undecided
