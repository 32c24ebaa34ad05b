"""Attack 28: a panic or an unusual exception in a verifier reads as success (CVE-2026-44310).

The tests make every function of the product that a verification calls fail, in turn, in every format.
"""

import os
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code, Refused, Undecided
from controller.base.model.attachments import Attachment
from controller.base.model.evidence import Evidence
from controller.base.model.verified import EvidenceVerifier, NeedsStatus
from controller.base.settings import CacheSettings, Limits
from controller.gate.decision.findings import VerificationResult
from controller.gate.pipeline.checks import check_threads
from controller.gate.pipeline.checks.check_threads import CheckKey, run_check
from controller.gate.pipeline.sources import evidence_parser
from controller.policy.api.predicate_types import CYCLONEDX
from controller.policy.predicates.content_check import ContentAuthority
from controller.policy.predicates.licenses.check import LicenseLists
from controller.policy.predicates.sbom.check import SbomRule
from controller.policy.predicates.sbom.packages import DeniedPackage
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import DSSE, SPDX
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify import certificates, formats
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import notation
from controller.verify.pki import subject as certificate_subject
from tests.support.builders import evidence as stored
from tests.support.builders.evidence import IMAGE
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.injected import NativePanicError, UnforeseenError, broken, called
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.scenes import company_pki as company
from tests.support.signers import openpgp, sigstore
from tests.support.signers.keys import signing_key
from tests.support.signers.notation import EnvelopeSpec
from tests.support.signers.notation import envelope_evidence as notarized
from tests.support.signers.pki import NOW, StatusSpec, ocsp_response, revocation_list, root
from tests.support.signers.pki import signer as issued
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

KEY, SIGSTORE, PGP, CLOCK = signing_key(), PrivateSigstore(), openpgp.openpgp_key(), TimestampAuthority("faults")
OCSP, LIST = "http://ocsp.acme.example/", "http://crl.acme.example/"
BILL = stored.bill(CYCLONEDX, supplier={"name": "OpenJS"}, licenses=[{"license": {"id": "MIT"}}])
SPDX_BILL = stored.bill(SPDX, supplier="Organization: OpenJS", licenseDeclared="MIT")


@dataclass(frozen=True, slots=True)
class VerifierCall:
    """A verification that passes. The tests make its functions fail."""

    verifier: EvidenceVerifier
    evidence: Evidence
    now: float
    answer: bytes = b""

    def __call__(self) -> VerificationResult | NeedsStatus:
        """As the pipeline asks."""
        key = CheckKey(self.evidence.id, self.verifier.fingerprint, IMAGE)
        answer = run_check(lambda: self.verifier.verify(self.evidence, IMAGE, self.now), self.verifier.name, key)
        if isinstance(answer, NeedsStatus):
            more = dict.fromkeys(answer.requests, self.answer)
            return run_check(partial(answer.resume, more), self.verifier.name, key)
        return answer


def pki() -> X509Authority:
    clock = certificates.parse(CLOCK.root.der, "clock", limit=1 << 16)
    return X509Authority("pki", TrustAnchors(ca=(root().read,), tsa=(clock,)), certificate_subject.parse_all([company.ACME]))


def verifier_calls() -> dict[str, VerifierCall]:
    keyed, keyless, release, now = stored.keyed_verifier(KEY), SIGSTORE.authority(), pki(), sigstore.NOW
    logged = KeyedAuthority("release", [stored.named_key(KEY)], root=SIGSTORE.root())
    rule = SbomRule(
        (DeniedPackage.parse("pkg:npm/left-pad", ""),),
        LicenseLists(deny=("gpl-*",)),
        requires_supplier=True,
        max_components=100,
    )
    cyclonedx, spdx = (ContentAuthority(keyed, [kind], [rule]) for kind in (CYCLONEDX, SPDX))
    stamped = EnvelopeSpec(stamp=lambda raw: CLOCK.token(raw, NOW - 60, TimestampSpec(embedded=(CLOCK.signer.der,))))
    by_ocsp, by_list = issued(ocsp=(OCSP,)), issued(lists=(LIST,))
    return {
        "cosign signature": VerifierCall(keyed, stored.signature(KEY), now),
        "CycloneDX": VerifierCall(cyclonedx, stored.attestation(stored.statement(CYCLONEDX, BILL), KEY), now),
        "SPDX": VerifierCall(spdx, stored.attestation(stored.statement(SPDX, SPDX_BILL), KEY), now),
        "bundle by key": VerifierCall(logged, stored.image_bundle(KEY), now),
        "keyless, Rekor 1": VerifierCall(keyless, sigstore.bundle_evidence(SIGSTORE.sign_statement(["dsse"])), now),
        "keyless, Rekor 2": VerifierCall(
            keyless, sigstore.bundle_evidence(SIGSTORE.sign_statement(["dsse 2"], stamps=1)), now
        ),
        "keyless, cosign signature": VerifierCall(keyless, sigstore.signature_layer(*SIGSTORE.sign_layer()), now),
        "Notary JWS, stamped": VerifierCall(release, notarized(notation.JWS, issued(), stamped), NOW),
        "Notary COSE, OCSP": VerifierCall(
            release, notarized(notation.COSE, by_ocsp, stamped), NOW, ocsp_response(by_ocsp, StatusSpec())
        ),
        "company, revocation list": VerifierCall(
            release, company.usual(by_list), NOW, revocation_list(by_list, StatusSpec())
        ),
        "OpenPGP": VerifierCall(openpgp.keyring_verifier(PGP), openpgp.claim_signature(PGP), time.time() + 60),
    }


VERIFIER_CALLS = verifier_calls()
LONG = bool(os.environ.get("SIGWARD_LONG"))
LEAST = 30
FAULTS = (UnforeseenError, NativePanicError)
CAUGHT = (ValueError, KeyError, TypeError, StopIteration) if LONG else (ValueError, StopIteration)
READS_EVERY_COMPONENT = {("candidates_by_source", KeyError), ("candidates_by_source", TypeError)}
"""After these faults, the filter skips no component, and the whole check decides."""


def code_of(answer: VerificationResult | NeedsStatus) -> Code | None:
    """The reason code of a failure; None if the verification passes."""
    if isinstance(answer, tuple):
        failing = {fact.problem.code if fact.problem else None for fact in answer}
        return failing.pop() if len(failing) == 1 else None
    assert isinstance(answer, Refused | Undecided), answer
    return answer.reason.code


@pytest.mark.parametrize("name", VERIFIER_CALLS)
def test_an_exception_in_any_called_function_fails_the_verification(name: str) -> None:
    verifier_call = VERIFIER_CALLS[name]
    assert code_of(verifier_call()) is None
    functions = [each for each in called(verifier_call) if each.co_filename != check_threads.__file__]
    assert len(functions) > LEAST
    # The two kinds of faults alternate between functions. The long run tries both for each function.
    faults = [(each, fault) for n, each in enumerate(functions) for fault in (FAULTS if LONG else FAULTS[n % 2 : n % 2 + 1])]
    answers = {(each.co_qualname, fault.__name__): code_of(broken(verifier_call, each, fault)) for each, fault in faults}
    assert {where: code for where, code in answers.items() if code is not Code.INTERNAL} == {}


@pytest.mark.parametrize("name", VERIFIER_CALLS)
def test_exceptions_that_the_code_handles_fail_the_verification_too(name: str) -> None:
    """Parser errors are translated near the parser. Raised elsewhere, they create no fact. Nor does StopIteration."""
    verifier_call = VERIFIER_CALLS[name]
    assert code_of(verifier_call()) is None  # also fills the caches, so that every later call enters the same functions
    functions = [each for each in called(verifier_call) if each.co_filename != check_threads.__file__]
    for each in functions:
        for fault in CAUGHT:
            if (each.co_name, fault) not in READS_EVERY_COMPONENT:
                assert code_of(broken(verifier_call, each, fault)), each.co_qualname


@pytest.mark.parametrize("fault", FAULTS)
async def test_a_crash_while_reading_one_piece_of_evidence_does_not_affect_the_others(
    fault: type[BaseException],
    tmp_path: Path,
    registry: EmbeddedRegistry,
    images: ImageBuilder,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Evidence that crashes its reader does not pass alone, and does not affect valid evidence."""
    image = images.image("shop/web", "1")
    signer = Signer(registry)

    def read(attachment: Attachment, limits: Limits) -> tuple[Evidence, ...]:
        if attachment.media_type == DSSE:
            raise fault
        return formats.read(attachment, limits)

    monkeypatch.setattr(evidence_parser, "read", read)
    settings = local(registry.host, limits=Limits(lame_duck=0), cache=CacheSettings(tag_ttl=0, refusal_ttl=0))
    async with Webhook(tmp_path / "app", {"corp": policy(authorities=[authority("release", KEY)])}, settings) as webhook:
        signer.attest(image, KEY, predicate_type=SPDX, predicate={})
        answer = await webhook.validate(review(pod(str(image.reference))))
        assert (answer.allowed, reasons(webhook, answer)) == (False, ["NoEvidence"])
        signer.sign(image, KEY)
        assert (await webhook.validate(review(pod(str(image.reference))))).allowed


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(
    "place",
    [
        "controller.gate.pipeline.loop.evaluation.Decision.of_policy",
        "controller.gate.pipeline.checks.verification.Verification.verify",
    ],
)
async def test_a_request_that_crashes_is_denied_with_its_uid(
    fault: type[BaseException],
    place: str,
    tmp_path: Path,
    registry: EmbeddedRegistry,
    images: ImageBuilder,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    image = images.image("shop/web", "1")
    Signer(registry).sign(image, KEY)

    def stop(*_: object, **__: object) -> None:
        raise fault

    settings = local(registry.host, limits=Limits(lame_duck=0))
    async with Webhook(tmp_path / "app", {"corp": policy(authorities=[authority("release", KEY)])}, settings) as webhook:
        with monkeypatch.context() as patched:
            patched.setattr(place, stop)
            answer = await webhook.validate(review(pod(str(image.reference))))
        assert (answer.status, answer.allowed) == (200, False)
        assert "internal error" in answer.message
        assert fault.__name__ not in answer.text
        assert (await webhook.validate(review(pod(str(image.reference))))).allowed


def test_each_authority_refuses_by_itself_after_an_unforeseen_error() -> None:
    """Commands such as `prune` call an authority without the pipeline's own guard."""
    not_evidence: Any = None
    for verifier in (stored.keyed_verifier(KEY), SIGSTORE.authority(), pki()):
        with pytest.raises(Refused) as refusal:
            verifier.verify(not_evidence, IMAGE, NOW)
        assert refusal.value.reason.code is Code.INTERNAL
