"""The status of a certificate comes over plain HTTP: one forged response denied a genuine signature until a restart."""

from typing import Final

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import rsa

from controller.base.errors import Code, Refused
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.authorities.x509_options import Revocation
from controller.verify.keys.work import limit_work
from tests.support.drivers.gates import Clock, RunningGate, codes, local
from tests.support.scenes.certificate_urls import fetching_policies, image_signed_by, inside
from tests.support.scenes.revocation import OCSP, by_ocsp, checking_verifier, resumed, status_request
from tests.support.signers.pki import (
    DAY,
    NOW,
    Issued,
    Responder,
    StatusSpec,
    ca_spec,
    issue,
    moment,
    name,
    ocsp_response,
    private_key,
)
from tests.support.signers.pki import signer as issued

__all__ = ["inside"]

UNTRUSTED: Final = issue(ca_spec("CN=nobody"))


def certificate_with_costly_key() -> Issued:
    """A certificate with a key that is slow to verify with. Sigward must not use it."""
    number = private_key("odd", "RSA 2048").public_key().public_numbers().n  # type: ignore[union-attr] # RSA
    key = rsa.RSAPublicNumbers(2**32 - 5, number).public_key()
    builder = x509.CertificateBuilder(UNTRUSTED.parsed.subject, name("CN=odd"), key, 1)
    window = builder.not_valid_before(moment(NOW - DAY)).not_valid_after(moment(NOW + DAY))
    return Issued(window.sign(UNTRUSTED.key, hashes.SHA256()), UNTRUSTED.key, UNTRUSTED)


async def test_a_forged_answer_is_ignored_and_not_cached(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, inside: Responder
) -> None:
    by = issued(ocsp=(inside.url("/ocsp"),))
    image = image_signed_by(images, signer, by)
    inside.answers["/ocsp"] = ocsp_response(by, StatusSpec(by=UNTRUSTED, embedded=(certificate_with_costly_key(),)))
    async with RunningGate(local(registry.host, revocation_hosts=(inside.host,)), Clock(NOW)) as running_gate:
        report = await running_gate.evaluate(image.reference, fetching_policies())
        assert (report.verdict, codes(report), report.undecided) == (Verdict.DENY, [Code.REVOCATION_UNKNOWN], True)
        inside.answers["/ocsp"] = ocsp_response(by)
        assert (await running_gate.evaluate(image.reference, fetching_policies())).verdict is Verdict.ALLOW


def test_an_answer_over_the_verification_limit_does_not_count_as_an_unknown_status() -> None:
    """`Soft` accepts an unknown status, but the part that was not verified may say "revoked"."""
    needs = status_request(by_ocsp(), checking_verifier(Revocation.SOFT))
    with limit_work(0), pytest.raises(Refused) as caught:
        resumed(needs, {OCSP: ocsp_response(by_ocsp(), StatusSpec("revoked"))})
    assert caught.value.reason.code is Code.LIMIT_EXCEEDED
