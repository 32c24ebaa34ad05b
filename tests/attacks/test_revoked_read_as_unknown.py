"""A faulty response "revoked" counted as no response: with `revocation: Soft` the revoked signer's signature passed.

All faults are tried in responses about a revoked and about a good certificate. No fault hides a
revocation. The tables list the faults with which a response may still mean "good".
"""

from typing import Any, Final

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.x509.oid import ExtendedKeyUsageOID

from controller.base.errors import Code, Undecided
from controller.verify.authorities.x509_options import Revocation
from controller.verify.formats.notation import SIGNING_AUTHORITY
from tests.support.scenes.revocation import (
    LIST,
    OCSP,
    STOLEN,
    by_list,
    by_ocsp,
    checking_verifier,
    scope,
    status_refusal,
    unknown,
    verified_with_status,
)
from tests.support.signers.notation import EnvelopeSpec
from tests.support.signers.pki import (
    DAY,
    NOW,
    Issued,
    StatusSpec,
    ca_spec,
    issue,
    ocsp_response,
    revocation_list,
    root,
    signer,
)

RESPONDER: Final[dict[str, Any]] = {"purposes": (ExtendedKeyUsageOID.OCSP_SIGNING,)}
EXEMPT: Final = ((x509.OCSPNoCheck(), False),)
CRITICAL: Final = ((x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3.4"), b""), True),)
HERE: Final = x509.UniformResourceIdentifier("http://elsewhere.example/")


def delegated(**changes: Any) -> dict[str, Any]:
    by = signer("responder", **RESPONDER, **changes)
    return {"by": by, "embedded": (by,)}


def responder_with_the_name_of_the_issuer() -> dict[str, Any]:
    """RFC 6960 allows a responder any name, so the name alone does not identify the signer."""
    issuer = by_ocsp().issuer
    assert issuer
    subject = "C=DE, ST=Berlin, O=Acme, CN=Intermediate"
    by = signer("responder", subject=subject, key="responder of the same name", **RESPONDER, extensions=EXEMPT)
    return {"by": by, "embedded": (issuer, by), "by_name": True}


OCSP_FAULTS: Final[dict[str, tuple[dict[str, Any], bool]]] = {
    "a longer hash than the curve": ({"algorithm": hashes.SHA512()}, True),
    "no nextUpdate": ({"next": None, "this": NOW - 60}, True),
    "no nextUpdate, and old": ({"next": None, "this": NOW - DAY}, False),
    "out of date": ({"this": NOW - 2 * DAY, "next": NOW - DAY}, False),
    "made in the future": ({"this": NOW + DAY, "next": NOW + 2 * DAY}, False),
    "unknown critical extension": ({"extensions": CRITICAL}, False),
    "responder that cannot be checked": (delegated(), False),
    "responder that has expired": (delegated(end=NOW - 1, extensions=EXEMPT), False),
    "responder with the name of its issuer": (responder_with_the_name_of_the_issuer(), True),
    "critical nonce": ({"extensions": ((x509.OCSPNonce(b"somebody else's"), True),)}, True),
}
LIST_FAULTS: Final[dict[str, tuple[dict[str, Any], bool]]] = {
    "a longer hash than the curve": ({"algorithm": hashes.SHA384()}, True),
    "out of date": ({"this": NOW - 2 * DAY, "next": NOW - DAY}, False),
    "made in the future": ({"this": NOW + DAY, "next": NOW + 2 * DAY}, False),
    "unknown critical extension": ({"extensions": CRITICAL}, False),
    "named differently": ({"scope": scope(full_name=[HERE])}, False),
    "for some reasons only": ({"scope": scope(only_some_reasons=frozenset({STOLEN}))}, False),
    "for authorities only": ({"scope": scope(only_contains_ca_certs=True)}, False),
    "for several issuers": ({"scope": scope(indirect_crl=True)}, False),
    "a delta list": ({"base": 3}, False),
}


@pytest.mark.parametrize(("fault", "says_good"), OCSP_FAULTS.values(), ids=OCSP_FAULTS.keys())
def test_a_faulty_ocsp_answer_does_not_hide_a_revocation(fault: dict[str, Any], says_good: bool) -> None:  # noqa: FBT001
    of, soft = by_ocsp(), checking_verifier(Revocation.SOFT)
    assert (
        status_refusal(of, {OCSP: ocsp_response(of, StatusSpec("revoked", STOLEN, **fault))}, soft).reason.code
        is Code.CERTIFICATE_REVOKED
    )
    answer = {OCSP: ocsp_response(of, StatusSpec(**fault))}
    if says_good:
        assert verified_with_status(of, answer).warnings == ()
    else:
        assert unknown(of, answer).reason.code is Code.REVOCATION_UNKNOWN
        assert [reason.code for reason in verified_with_status(of, answer, soft).warnings] == [Code.REVOCATION_UNKNOWN]
    assert verified_with_status(of, {OCSP: ocsp_response(of)}).warnings == ()


@pytest.mark.parametrize(("fault", "says_good"), LIST_FAULTS.values(), ids=LIST_FAULTS.keys())
def test_a_faulty_crl_does_not_hide_a_revocation(fault: dict[str, Any], says_good: bool) -> None:  # noqa: FBT001
    of, soft = by_list(), checking_verifier(Revocation.SOFT)
    revoked = {LIST: revocation_list(of, StatusSpec("revoked", STOLEN, **fault))}
    assert status_refusal(of, revoked, soft).reason.code is Code.CERTIFICATE_REVOKED
    answer = {LIST: revocation_list(of, StatusSpec(**fault))}
    if says_good:
        assert verified_with_status(of, answer).warnings == ()
    else:
        assert unknown(of, answer).reason.code is Code.REVOCATION_UNKNOWN
    assert verified_with_status(of, {LIST: revocation_list(of)}).warnings == ()


def test_a_revocation_in_a_crl_by_a_ca_without_the_crl_sign_usage_counts() -> None:
    """openssl lets such a CA sign a CRL."""
    middle = issue(ca_spec("C=DE, ST=Berlin, O=Acme, CN=No lists", usage=("key_cert_sign",)), root())
    of = signer("list", lists=(LIST,), issuer=middle)
    revoked = {LIST: revocation_list(of, StatusSpec("revoked", STOLEN))}
    assert status_refusal(of, revoked, checking_verifier(Revocation.SOFT)).reason.code is Code.CERTIFICATE_REVOKED
    assert unknown(of, {LIST: revocation_list(of)}).reason.code is Code.REVOCATION_UNKNOWN


@pytest.mark.parametrize("by", [signer("thief"), root(), signer("responder", extensions=EXEMPT)])
def test_a_signer_without_authority_cannot_revoke_other_certificates(by: Issued) -> None:
    """Otherwise every signer of the company could block all signers."""
    of = by_ocsp()
    answer = {OCSP: ocsp_response(of, StatusSpec("revoked", STOLEN, by=by, embedded=(by,)))}
    assert unknown(of, answer).reason.code is Code.REVOCATION_UNKNOWN
    of = by_list()
    assert unknown(of, {LIST: revocation_list(of, StatusSpec("revoked", by=by))}).reason.code is Code.REVOCATION_UNKNOWN


class TestResponder:
    """A responder without id-pkix-ocsp-nocheck can state "good" only while its own certificate is not revoked."""

    by: Final = signer("responder", lists=(LIST,), **RESPONDER)

    def answers(self, status_spec: StatusSpec | None) -> dict[str, bytes]:
        own = {} if status_spec is None else {LIST: revocation_list(self.by, status_spec)}
        return {OCSP: ocsp_response(by_ocsp(), StatusSpec(by=self.by, embedded=(self.by,))), **own}

    def test_a_good_responder_is_accepted(self) -> None:
        fact = verified_with_status(by_ocsp(), self.answers(StatusSpec(next=NOW + 60)))
        assert (fact.warnings, fact.valid_until) == ((), NOW + 60)

    @pytest.mark.parametrize("status_spec", [None, StatusSpec("revoked", STOLEN), StatusSpec(next=NOW - 1)])
    def test_a_revoked_or_unknown_responder_is_not_accepted(self, status_spec: StatusSpec | None) -> None:
        assert unknown(by_ocsp(), self.answers(status_spec)).reason.code in {Code.REVOCATION_UNKNOWN, Code.UNREACHABLE}

    def test_a_responder_revoked_after_the_signature_is_not_accepted(self) -> None:
        """The timestamp of the image signature proves nothing about the response, which was signed today."""
        stolen = self.answers(StatusSpec("revoked", STOLEN, invalid_since=NOW - DAY))
        with pytest.raises(Undecided, match="responder that was revoked"):
            verified_with_status(by_ocsp(), stolen, wanted=EnvelopeSpec(scheme=SIGNING_AUTHORITY, time=NOW - 2 * DAY))
