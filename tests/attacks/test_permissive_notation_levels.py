"""Attack 25: rollback, expired and revoked signatures under permissive levels (CVE-2024-23332, CVE-2024-56138).

Level Strict rejects them. Another level accepts them and records a warning in the fact. Every level enforces integrity. A
policy that denies images cannot use the level that trusts every signer.
"""

from typing import Any

import pytest

from controller.base.errors import Code, Invalid, Refused
from controller.base.model.evidence import Evidence
from controller.base.model.verified import NeedsStatus, Verified
from controller.policy.compile import compile_policy
from controller.verify import certificates
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level, Revocation
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import notation
from controller.verify.pki import subject as certificate_subject
from tests.support.builders.evidence import IMAGE, OTHER
from tests.support.builders.policies import LIMITS, policy_document, spec
from tests.support.signers.notation import FORMATS, EnvelopeSpec, envelope_evidence
from tests.support.signers.pki import DAY, NOW, StatusSpec, ocsp_response, root, signer
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

OCSP = "http://ocsp.acme.example/"
CLOCK = TimestampAuthority("clock")
LOUD = [Level.PERMISSIVE, Level.AUDIT]


def authority_with(level: Level = Level.STRICT, revocation: Revocation | None = None, **options: Any) -> X509Authority:
    clock = certificates.parse(CLOCK.root.der, "clock", limit=LIMITS.certificate_bytes)
    identities = certificate_subject.parse_all(["C=DE, ST=Berlin, O=Acme"])
    stores = TrustAnchors(ca=(root().read,), tsa=(clock,))
    return X509Authority("pki", stores, identities, level=level, revocation=revocation, **options)


def verified(found: Evidence, by: X509Authority, response: bytes = b"") -> Verified:
    try:
        (fact,) = by.verify(found, IMAGE, NOW)
    except NeedsStatus as needs:
        (fact,) = needs.resume(dict.fromkeys(needs.requests, response))
    return fact


def code(found: Evidence, by: X509Authority, response: bytes = b"") -> Code:
    with pytest.raises(Refused) as caught:
        verified(found, by, response)
    return caught.value.reason.code


def warned(found: Evidence, by: X509Authority, response: bytes = b"") -> list[Code]:
    return [reason.code for reason in verified(found, by, response).warnings]


def stamped_now(signature: bytes) -> bytes:
    return CLOCK.token(signature, NOW - 3600, TimestampSpec(embedded=(CLOCK.signer.der,)))


@pytest.mark.parametrize("form", FORMATS)
def test_a_missing_timestamp_is_rejected_or_reported(form: str) -> None:
    """The holder of a stolen key with an expired certificate leaves out the timestamp, and so can any late signer."""
    found = envelope_evidence(form, signer())
    assert code(found, authority_with()) is Code.TIME_NOT_PROVEN
    assert [warned(found, authority_with(level)) for level in LOUD] == [[Code.TIME_NOT_PROVEN]] * 2
    assert warned(envelope_evidence(form, signer(), EnvelopeSpec(stamp=stamped_now)), authority_with()) == []


@pytest.mark.parametrize("form", FORMATS)
def test_an_expired_signature_is_rejected_or_reported(form: str) -> None:
    found = envelope_evidence(form, signer(), EnvelopeSpec(expiry=NOW - 1, stamp=stamped_now))
    assert code(found, authority_with()) is Code.SIGNATURE_EXPIRED
    assert [warned(found, authority_with(level)) for level in LOUD] == [[Code.SIGNATURE_EXPIRED]] * 2


@pytest.mark.parametrize("form", FORMATS)
def test_a_revoked_certificate_is_rejected_or_reported(form: str) -> None:
    found = envelope_evidence(form, signer(ocsp=(OCSP,)), EnvelopeSpec(stamp=stamped_now))
    response = ocsp_response(signer(ocsp=(OCSP,)), StatusSpec("revoked"))
    assert code(found, authority_with(), response) is Code.CERTIFICATE_REVOKED
    assert [warned(found, authority_with(level), response) for level in LOUD] == [[Code.CERTIFICATE_REVOKED]] * 2
    assert [code(found, authority_with(level, Revocation.SOFT), response) for level in LOUD] == [
        Code.CERTIFICATE_REVOKED
    ] * 2


@pytest.mark.parametrize("form", FORMATS)
class TestTimestamps:
    """CVE-2024-56138: the certificate of the timestamp authority must be valid, too."""

    def stamped(self, form: str, time: float = NOW - 45 * DAY, stamp_spec: TimestampSpec | None = None) -> Evidence:
        def stamp(signature: bytes) -> bytes:
            return CLOCK.token(signature, time, stamp_spec or TimestampSpec(embedded=(CLOCK.signer.der,)))

        expired = signer(start=NOW - 50 * DAY, end=NOW - 40 * DAY)
        return envelope_evidence(form, expired, EnvelopeSpec(time=NOW - 45 * DAY, stamp=stamp))

    def test_a_timestamp_within_the_validity_period_is_accepted(self, form: str) -> None:
        assert verified(self.stamped(form), authority_with()).warnings == ()

    @pytest.mark.parametrize("days", [51, 39])
    def test_a_timestamp_outside_the_validity_period_is_rejected_or_reported(self, form: str, days: int) -> None:
        found = self.stamped(form, NOW - days * DAY)
        assert code(found, authority_with()) is Code.OUTSIDE_VALIDITY
        assert [warned(found, authority_with(level)) for level in LOUD] == [[Code.OUTSIDE_VALIDITY]] * 2

    def test_both_ends_of_the_accuracy_must_be_within_the_validity_period(self, form: str) -> None:
        embedded = (CLOCK.signer.der,)
        edge = NOW - 40 * DAY - 5
        assert (
            verified(self.stamped(form, edge, TimestampSpec(accuracy=5, embedded=embedded)), authority_with()).warnings == ()
        )
        assert (
            code(self.stamped(form, edge, TimestampSpec(accuracy=6, embedded=embedded)), authority_with())
            is Code.OUTSIDE_VALIDITY
        )

    def test_a_timestamp_of_another_signature_is_rejected(self, form: str) -> None:
        other = CLOCK.token(b"another signature", NOW - 45 * DAY, TimestampSpec(embedded=(CLOCK.signer.der,)))
        expired = signer(start=NOW - 50 * DAY, end=NOW - 40 * DAY)
        found = envelope_evidence(form, expired, EnvelopeSpec(time=NOW - 45 * DAY, stamp=lambda _: other))
        assert code(found, authority_with()) is Code.TIMESTAMP_INVALID

    def test_a_timestamp_by_an_untrusted_authority_is_rejected(self, form: str) -> None:
        foreign = TimestampAuthority("foreign clock")

        def stamp(signature: bytes) -> bytes:
            return foreign.token(signature, NOW - 45 * DAY, TimestampSpec(embedded=(foreign.signer.der, foreign.root.der)))

        found = envelope_evidence(form, signer(), EnvelopeSpec(stamp=stamp))
        assert code(found, authority_with()) is Code.TIMESTAMP_UNTRUSTED

    def test_a_timestamp_by_an_authority_of_a_trust_root_is_rejected(self, form: str) -> None:
        """`trustRoot` is for cosign signatures. For Notary Project signatures only the authorities in store `tsa` count."""
        instance = PrivateSigstore()
        embedded = (instance.tsa.signer.der,)
        expired = signer(start=NOW - 50 * DAY, end=NOW - 40 * DAY)

        def stamp(signature: bytes) -> bytes:
            return instance.tsa.token(signature, NOW - 45 * DAY, TimestampSpec(embedded=embedded))

        found = envelope_evidence(form, expired, EnvelopeSpec(time=NOW - 45 * DAY, stamp=stamp))
        assert code(found, authority_with(root=instance.root())) is Code.TIMESTAMP_UNTRUSTED


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("level", Level)
def test_a_signature_of_another_image_is_rejected_at_every_level(form: str, level: Level) -> None:
    """CVE-2024-23332."""
    found = envelope_evidence(form, signer(), EnvelopeSpec(artifact={"digest": str(OTHER)}))
    assert code(found, authority_with(level, Revocation.SKIP)) is Code.WRONG_DIGEST


def test_an_enforcing_policy_cannot_use_the_audit_level() -> None:
    x509 = {
        "level": "Audit",
        "stores": {"ca": {"pem": root().pem.decode()}},
        "identities": ["C=DE, ST=Berlin, O=Acme"],
    }
    with pytest.raises(Invalid) as caught:
        compile_policy(policy_document(spec({"name": "pki", "x509": x509})), LIMITS)
    assert caught.value.field == "spec.authorities[0].x509.level"
    compiled = compile_policy(policy_document(spec({"name": "pki", "x509": x509}, mode="Audit")), LIMITS)
    foreign = envelope_evidence(notation.JWS, signer(issuer=root("Evil")))
    (fact,) = compiled.authorities[0].verifier.verify(foreign, IMAGE, NOW)
    assert [reason.code for reason in fact.warnings] == [Code.CERTIFICATE_UNTRUSTED]
