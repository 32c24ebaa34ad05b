"""Verify Notary signatures with prepared OCSP responses and revocation lists."""

from collections.abc import Mapping
from typing import Any

import pytest
from cryptography import x509

from controller.base.errors import Code, Refused, Undecided
from controller.base.model.verified import NeedsStatus, Verified
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level, Revocation
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.certificates import Certificate
from controller.verify.formats import notation
from controller.verify.pki import subject as certificate_subject
from tests.support.builders.evidence import IMAGE
from tests.support.signers.notation import EnvelopeSpec, envelope_evidence
from tests.support.signers.pki import (
    NOW,
    Issued,
    root,
    signer,
)

OCSP = "http://ocsp.acme.example/"
LIST = "http://crl.acme.example/list.crl"
DELTA = "http://crl.acme.example/delta.crl"
HOLD = x509.ReasonFlags.certificate_hold
REMOVED = x509.ReasonFlags.remove_from_crl
STOLEN = x509.ReasonFlags.key_compromise
UNREACHABLE = Undecided(Code.UNREACHABLE, "no response within 2 s", source="ocsp.acme.example")
Responses = Mapping[str, bytes | Undecided]


def checking_verifier(
    revocation: Revocation | None = Revocation.STRICT, level: Level = Level.STRICT, tsa: tuple[Certificate, ...] = ()
) -> X509Authority:
    identities = certificate_subject.parse_all(["C=DE, ST=Berlin, O=Acme"])
    anchors = (root().read,)
    stores = TrustAnchors(ca=anchors, signing_authority=anchors, tsa=tsa)
    return X509Authority("pki", stores, identities, level=level, revocation=revocation)


def status_request(certificate: Issued, by: X509Authority, wanted: EnvelopeSpec | None = None) -> NeedsStatus:
    with pytest.raises(NeedsStatus) as caught:
        by.verify(envelope_evidence(notation.JWS, certificate, wanted), IMAGE, NOW)
    return caught.value


def resumed(needs: NeedsStatus, responses: Responses) -> tuple[Verified, ...]:
    """Respond to requests by their URLs. A URL without a response is unreachable."""
    for _ in range(4):
        try:
            return needs.resume({question: responses.get(question.url, UNREACHABLE) for question in needs.requests})
        except NeedsStatus as more:
            needs = more
    raise AssertionError("it never ends")


def verified_with_status(
    certificate: Issued, responses: Responses, by: X509Authority | None = None, wanted: EnvelopeSpec | None = None
) -> Verified:
    (fact,) = resumed(status_request(certificate, by or checking_verifier(), wanted), responses)
    return fact


def status_refusal(certificate: Issued, responses: Responses, by: X509Authority | None = None, **wanted: Any) -> Refused:
    with pytest.raises(Refused) as caught:
        verified_with_status(certificate, responses, by, EnvelopeSpec(**wanted))
    return caught.value


def unknown(certificate: Issued, responses: Responses, by: X509Authority | None = None) -> Undecided:
    with pytest.raises(Undecided) as caught:
        verified_with_status(certificate, responses, by)
    return caught.value


def by_ocsp() -> Issued:
    return signer("ocsp", ocsp=(OCSP,))


def by_list() -> Issued:
    return signer("list", lists=(LIST,))


def by_both() -> Issued:
    return signer("both", ocsp=(OCSP,), lists=(LIST,))


def scope(**changes: Any) -> x509.IssuingDistributionPoint:
    usual = {
        "full_name": None,
        "relative_name": None,
        "only_contains_user_certs": False,
        "only_contains_ca_certs": False,
        "only_some_reasons": None,
        "indirect_crl": False,
        "only_contains_attribute_certs": False,
    }
    return x509.IssuingDistributionPoint(**{**usual, **changes})
