"""cosign signatures with a certificate of a company's PKI, its chain, and the anchors of the policy."""

import json
import math

import pytest
from cryptography import x509
from cryptography.x509.oid import AuthorityInformationAccessOID

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Claim, Evidence
from controller.base.model.verified import NeedsStatus, Verified
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGNATURE, DSSE, SIMPLE_SIGNING
from controller.verify import certificates
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level, Revocation
from controller.verify.authorities.x509_trust import TrustAnchors
from tests.support.builders.evidence import IMAGE, OTHER, attachment, single_evidence, statement
from tests.support.scenes.company_pki import (
    ACME,
    CERTIFICATE,
    beside,
    certified_signature,
    company_verifier,
    signing_key_of,
    usual,
)
from tests.support.signers.authorities import b64
from tests.support.signers.pki import DAY, NOW, Issued, ca_spec, intermediate, issue, name, root, signer
from tests.support.signers.sigstore import STAMP
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

SPDX = "https://spdx.dev/Document"


def verified_fact(found: Evidence, by: X509Authority | None = None, now: float = NOW) -> Verified:
    (fact,) = (by or company_verifier()).verify(found, IMAGE, now)
    return fact


def refusal(found: Evidence, by: X509Authority | None = None, now: float = NOW) -> Refused:
    with pytest.raises(Refused) as caught:
        verified_fact(found, by, now)
    return caught.value


def test_signature() -> None:
    fact = verified_fact(usual())
    assert (fact.claim, fact.digest) == (Claim.SIGNATURE, IMAGE)
    assert fact.signer.name == "CN=release,O=Acme,ST=Berlin,C=DE (under CN=Root,O=Acme,ST=Berlin,C=DE)"
    assert fact.valid_until == signer().read.window.end


def test_chain_without_its_root() -> None:
    assert verified_fact(certified_signature(signer(), intermediate())).claim is Claim.SIGNATURE


def test_no_chain_under_the_issuer() -> None:
    assert (
        verified_fact(certified_signature(signer()), company_verifier(TrustAnchors(ca=(intermediate().read,)))).claim
        is Claim.SIGNATURE
    )


def test_attestation() -> None:
    envelope = payloads.encode(payloads.envelope(statement(SPDX, {"name": "bill"}), signing_key_of(signer())))
    fact = verified_fact(single_evidence(attachment(DSSE, envelope, beside(signer(), *signer().chain[1:]))))
    assert (fact.claim, fact.predicate_type, fact.predicate) == (Claim.ATTESTATION, SPDX, {"name": "bill"})


def test_signatures_and_attestations_have_the_same_signer() -> None:
    envelope = payloads.encode(payloads.envelope(statement(SPDX), signing_key_of(signer())))
    attested = verified_fact(single_evidence(attachment(DSSE, envelope, beside(signer(), *signer().chain[1:]))))
    assert attested.signer == verified_fact(usual()).signer


def test_an_untrusted_root_in_the_chain_is_refused() -> None:
    evil = signer("release", issuer=intermediate("Evil"))
    error = refusal(usual(evil))
    assert error.reason.code is Code.ROOT_IN_CHAIN
    assert error.reason.expected == root().read.subject


def test_an_untrusted_root_with_the_name_of_a_trusted_root_is_refused() -> None:
    copy = issue(ca_spec(f"{ACME}, CN=Root", key="another"))
    evil = signer("release", issuer=issue(ca_spec(f"{ACME}, CN=Intermediate", key="another too"), copy))
    reason = refusal(usual(evil)).reason
    assert reason.code is Code.ROOT_IN_CHAIN
    alone = refusal(certified_signature(signer("release", issuer=copy))).reason
    assert alone.code is Code.CERTIFICATE_UNTRUSTED
    assert alone.found == f"issuer {alone.expected}, another CA of the same name"


def renewed(subject: str, issuer: Issued | None = None) -> tuple[Issued, Issued]:
    """Return the expired and the current certificate of a CA; both have the same name and key."""
    ends = (NOW - DAY, NOW + 1000 * DAY)
    old, new = (issue(ca_spec(subject, key=subject, end=end), issuer) for end in ends)
    return old, new


@pytest.mark.parametrize("order", [1, -1], ids=["old first", "new first"])
class TestRenewedCertificates:
    """A renewed CA keeps its key, and for some time both certificates are in use."""

    def test_root(self, order: int) -> None:
        old, new = renewed(f"{ACME}, CN=Renewed root")
        by = signer(issuer=issue(ca_spec(f"{ACME}, CN=Below"), old))
        both = company_verifier(TrustAnchors(ca=tuple(one.read for one in (old, new)[::order])))
        assert verified_fact(certified_signature(by, *by.chain[1:]), both).claim is Claim.SIGNATURE
        assert (
            refusal(certified_signature(by, *by.chain[1:]), company_verifier(TrustAnchors(ca=(old.read,)))).reason.code
            is Code.OUTSIDE_VALIDITY
        )

    def test_intermediate(self, order: int) -> None:
        old, new = renewed(f"{ACME}, CN=Renewed", root())
        by = signer(issuer=old)
        assert verified_fact(certified_signature(by, *(old, new)[::order])).claim is Claim.SIGNATURE
        assert refusal(certified_signature(by, old)).reason.code is Code.OUTSIDE_VALIDITY

    def test_both(self, order: int) -> None:
        """Four certificates have a single valid chain."""
        roots = renewed(f"{ACME}, CN=Renewed root")
        between = renewed(f"{ACME}, CN=Renewed", roots[0])
        by = signer(issuer=between[0])
        brought = (*between, *roots)[::order]
        both = company_verifier(TrustAnchors(ca=tuple(one.read for one in roots[::order])))
        assert verified_fact(certified_signature(by, *brought), both).claim is Claim.SIGNATURE

    def test_revoked_by_the_policy(self, order: int) -> None:
        """A revoked certificate is not part of a chain; its renewal is another certificate."""
        first, second = (issue(ca_spec(f"{ACME}, CN=Twice", key="twice", end=NOW + end * DAY), root()) for end in (5, 9))
        by = signer(issuer=first)
        brought = certified_signature(by, *(first, second)[::order])
        assert verified_fact(brought, company_verifier(revoked=frozenset({first.read.sha256}))).claim is Claim.SIGNATURE
        keys = frozenset({first.read.key.spki_sha256})
        assert refusal(brought, company_verifier(revoked=keys)).reason.code is Code.REVOKED


def test_a_critical_extension_with_distribution_points_is_accepted() -> None:
    """A critical extension requires that the revocation lists are read; company CAs often mark it so."""
    point = x509.DistributionPoint([x509.UniformResourceIdentifier("http://crl.example.com/1")], None, None, None)
    found = usual(signer(extensions=((x509.CRLDistributionPoints([point]), True),)))
    assert verified_fact(found, company_verifier(revocation=Revocation.SKIP)).claim is Claim.SIGNATURE
    with pytest.raises(NeedsStatus) as caught:
        company_verifier().verify(found, IMAGE, NOW)
    assert [question.url for question in caught.value.requests] == ["http://crl.example.com/1"]


def test_name_constraints_of_a_ca_are_enforced() -> None:
    own = x509.NameConstraints([x509.DirectoryName(name(f"{ACME}, OU=Release"))], None)
    by = issue(ca_spec(f"{ACME}, CN=Constrained", extensions=((own, True),)), root())
    assert verified_fact(usual(signer(subject=f"{ACME}, OU=Release, CN=ci", issuer=by))).claim is Claim.SIGNATURE
    assert refusal(usual(signer(subject=f"{ACME}, CN=ci", issuer=by))).reason.code is Code.CERTIFICATE_INVALID


def test_a_missing_intermediate_makes_the_certificate_untrusted() -> None:
    assert refusal(certified_signature(signer())).reason.code is Code.CERTIFICATE_UNTRUSTED


def test_another_identity() -> None:
    assert refusal(usual(), company_verifier(identity=f"{ACME}, CN=other")).reason.code is Code.WRONG_SUBJECT


def test_another_image() -> None:
    payload = payloads.claim(OTHER, "registry.example.com/shop/web")
    assert refusal(usual(payload=payload)).reason.code is Code.WRONG_DIGEST


def test_signed_by_another_key() -> None:
    assert refusal(usual(signed_by=signer(key="thief"))).reason.code is Code.SIGNATURE_INVALID


def test_bare_key() -> None:
    content = payloads.claim(IMAGE, "x")
    plain = single_evidence(
        attachment(SIMPLE_SIGNING, content, {COSIGN_SIGNATURE: payloads.signature(content, signing_key_of(signer()))})
    )
    assert refusal(plain).reason.code is Code.NO_CERTIFICATE
    hints = {
        COSIGN_SIGNATURE: payloads.signature(content, signing_key_of(signer())),
        CERTIFICATE: signing_key_of(signer()).public_pem,
    }
    assert refusal(single_evidence(attachment(SIMPLE_SIGNING, content, hints))).reason.code is Code.NO_CERTIFICATE


def test_expired_certificate_and_intermediate() -> None:
    assert refusal(usual(signer(end=NOW - 1))).reason.code is Code.OUTSIDE_VALIDITY
    middle = issue(ca_spec(f"{ACME}, CN=Old", start=NOW - 9 * DAY, end=NOW - DAY), root())
    assert refusal(usual(signer(issuer=middle))).reason.code is Code.OUTSIDE_VALIDITY
    error = refusal(usual(signer(start=NOW + DAY)))
    assert (error.reason.code, error.until) == (Code.OUTSIDE_VALIDITY, NOW + DAY)


class TestTimestampOfAnExpiredCertificate:
    """The refusal of an expired certificate names the signer of its timestamp and the expected signer."""

    @staticmethod
    def stamped(by: TimestampAuthority) -> Evidence:
        expired, content = signer(end=NOW - DAY), payloads.claim(IMAGE, "registry.example.com/shop/web")
        signed = signing_key_of(expired).sign(content)
        stamp = json.dumps({"SignedRFC3161Timestamp": b64(by.stamp(signed, NOW - 2 * DAY))})
        hints = {COSIGN_SIGNATURE: b64(signed), **beside(expired, *expired.chain[1:]), STAMP: stamp}
        return single_evidence(attachment(SIMPLE_SIGNING, content, hints))

    @staticmethod
    def trusting(*clocks: TimestampAuthority) -> X509Authority:
        anchors = tuple(certificates.parse(clock.signer.der, "clock", limit=1 << 16) for clock in clocks)
        return company_verifier(TrustAnchors(ca=(root().read,), tsa=anchors))

    def test_a_trusted_timestamp_makes_the_expired_certificate_valid(self) -> None:
        clock = TimestampAuthority("clock")
        assert verified_fact(self.stamped(clock), self.trusting(clock)).valid_until == math.inf

    def test_an_untrusted_timestamp_is_named(self) -> None:
        clock, other = TimestampAuthority("clock"), TimestampAuthority("other clock")
        reason = refusal(self.stamped(other), self.trusting(clock)).reason
        assert reason.code is Code.OUTSIDE_VALIDITY
        assert "the timestamp is not signed by an authority of the policy's stores" in reason.found
        assert f"expected {clock.signer.certificate.subject.rfc4514_string()}" in reason.found
        assert f"found a signer with certificate number {other.signer.certificate.serial_number:x}"[:80] in reason.found

    def test_a_timestamp_without_a_store_for_timestamp_authorities(self) -> None:
        reason = refusal(self.stamped(TimestampAuthority("clock"))).reason
        assert reason.code is Code.OUTSIDE_VALIDITY
        assert (
            "the timestamp is not signed by an authority of the policy's stores: expected no authority at all"
            in reason.found
        )

    def test_without_a_timestamp_the_refusal_mentions_none(self) -> None:
        assert "timestamp" not in refusal(usual(signer(end=NOW - 1))).reason.found


def test_levels_report_times_and_enforce_authenticity() -> None:
    fact = verified_fact(usual(signer(end=NOW - 1)), company_verifier(level=Level.PERMISSIVE))
    assert [reason.code for reason in fact.warnings] == [Code.OUTSIDE_VALIDITY]
    evil = usual(signer("release", issuer=intermediate("Evil")))
    assert refusal(evil, company_verifier(level=Level.AUDIT)).reason.code is Code.ROOT_IN_CHAIN


def test_the_revocation_status_is_requested() -> None:
    watched = usual(signer(ocsp=("http://ocsp.acme.example/",)))
    with pytest.raises(NeedsStatus) as caught:
        verified_fact(watched)
    assert [question.url for question in caught.value.requests] == ["http://ocsp.acme.example/"]
    assert verified_fact(watched, company_verifier(revocation=Revocation.SKIP)).claim is Claim.SIGNATURE


def test_the_revocation_status_of_the_timestamp_authority_is_requested() -> None:
    """This is the rule of Notary Project signatures. There is no request for an untrusted timestamp."""
    place = x509.AccessDescription(
        AuthorityInformationAccessOID.OCSP, x509.UniformResourceIdentifier("http://ocsp.clock.example/")
    )
    clock = TimestampAuthority("questionable", extensions=((x509.AuthorityInformationAccess([place]), False),))
    anchor = certificates.parse(clock.root.der, "clock", limit=1 << 16)
    by = signer(start=NOW - 9 * DAY, end=NOW - DAY)
    content = payloads.claim(IMAGE, "registry.example.com/shop/web")
    made = signing_key_of(by).sign(content)
    token = clock.token(made, NOW - 2 * DAY, TimestampSpec(embedded=(clock.signer.der,)))
    hints = {STAMP: json.dumps({"SignedRFC3161Timestamp": b64(token)}), COSIGN_SIGNATURE: b64(made)}
    found = single_evidence(attachment(SIMPLE_SIGNING, content, {**hints, **beside(by, *by.chain[1:])}))
    with pytest.raises(NeedsStatus) as caught:
        verified_fact(found, company_verifier(TrustAnchors(ca=(root().read,), tsa=(anchor,))))
    assert [question.url for question in caught.value.requests] == ["http://ocsp.clock.example/"]
    assert refusal(found).reason.code is Code.OUTSIDE_VALIDITY


def test_revoked_by_the_policy() -> None:
    for issued in signer().chain:
        by = company_verifier(revoked=frozenset({issued.read.sha256}))
        assert refusal(usual(), by).reason.code is Code.REVOKED


def test_log_required_without_a_root() -> None:
    assert refusal(usual(), company_verifier(log_required=True)).reason.code is Code.LOG_REQUIRED


def test_signing_authority_store_is_not_for_cosign() -> None:
    assert (
        refusal(usual(), company_verifier(TrustAnchors(signing_authority=(root().read,)))).reason.code is Code.ROOT_IN_CHAIN
    )
