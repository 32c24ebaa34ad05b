"""An X.509 authority and Notary Project signatures: each wrong field alone causes a refusal."""

import math
from typing import Any

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from controller.base.errors import Code, Invalid, Refused, Undecided
from controller.base.model.evidence import Claim, Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import Verified
from controller.base.structs import replace
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level, Revocation, VerifyTimestamp
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import cbor, notation
from controller.verify.formats.notation import AUTHENTIC_TIME, EXPIRY, SCHEME, SIGNING_AUTHORITY, SIGNING_TIME, TIMESTAMP
from controller.verify.pki import subject as certificate_subject
from tests.support.builders.evidence import IMAGE, OTHER
from tests.support.signers.notation import FORMATS, PLUGIN_HEADERS, EnvelopeSpec, envelope_evidence, payload
from tests.support.signers.pki import DAY, NOW, ca_spec, intermediate, issue, root, signer
from tests.support.signers.pki import CertificateSpec as WantedCertificate

ACME = "C=DE, ST=Berlin, O=Acme"
EVIL = x509.ObjectIdentifier("1.3.6.1.4.1.99999.1")


CLOCK = root("Clock")
BOTH = TrustAnchors(ca=(root().read,), signing_authority=(root().read,), tsa=(CLOCK.read,))


def pki_authority(stores: TrustAnchors | None = None, *identities: str, **options: Any) -> X509Authority:
    names = identities or (ACME,)
    return X509Authority("pki", stores or TrustAnchors(ca=(root().read,)), certificate_subject.parse_all(names), **options)


def verified(found: Evidence, by: X509Authority | None = None, now: float = NOW, digest: Digest = IMAGE) -> Verified:
    (fact,) = (by or pki_authority()).verify(found, digest, now)
    return fact


def refusal(found: Evidence, by: X509Authority | None = None, now: float = NOW, digest: Digest = IMAGE) -> Refused:
    with pytest.raises(Refused) as caught:
        verified(found, by, now, digest)
    return caught.value


@pytest.mark.parametrize("form", FORMATS)
class TestEnvelope:
    def test_signature(self, form: str) -> None:
        found = envelope_evidence(form, signer(), EnvelopeSpec(artifact={"annotations": {"env": "prod"}}))
        fact = verified(found)
        assert (fact.claim, fact.digest, fact.evidence) == (Claim.SIGNATURE, IMAGE, found.id)
        assert dict(fact.annotations) == {"env": "prod"}
        assert fact.signer.name == "CN=release,O=Acme,ST=Berlin,C=DE (under CN=Root,O=Acme,ST=Berlin,C=DE)"
        assert fact.valid_until == signer().read.window.end
        assert fact.warnings == ()

    def test_signing_authority(self, form: str) -> None:
        found = envelope_evidence(form, signer(), EnvelopeSpec(scheme=SIGNING_AUTHORITY, expiry=NOW + 60))
        fact = verified(found, pki_authority(TrustAnchors(signing_authority=(root().read,))))
        assert fact.valid_until == NOW + 60
        assert refusal(found).reason.code is Code.CERTIFICATE_UNTRUSTED

    @pytest.mark.parametrize("anchor", [root, intermediate, signer])
    def test_any_certificate_of_the_chain_can_be_the_anchor(self, form: str, anchor: Any) -> None:
        assert (
            verified(envelope_evidence(form, signer()), pki_authority(TrustAnchors(ca=(anchor().read,)))).claim
            is Claim.SIGNATURE
        )

    def test_one_signer_under_a_renewed_certificate(self, form: str) -> None:
        first, second = verified(envelope_evidence(form, signer())), verified(envelope_evidence(form, signer(key="renewed")))
        assert first.signer.id == second.signer.id
        assert verified(envelope_evidence(form, signer("other"))).signer.id != first.signer.id
        assert (
            verified(envelope_evidence(form, signer()), pki_authority(TrustAnchors(ca=(intermediate().read,)))).signer.id
            != first.signer.id
        )

    def test_self_signed_signer(self, form: str) -> None:
        alone = issue(WantedCertificate(f"{ACME}, CN=alone"))
        assert (
            verified(envelope_evidence(form, alone), pki_authority(TrustAnchors(ca=(alone.read,)))).claim is Claim.SIGNATURE
        )
        assert refusal(envelope_evidence(form, alone)).reason.code is Code.CERTIFICATE_UNTRUSTED

    @pytest.mark.parametrize(
        ("wanted", "code"),
        [
            (EnvelopeSpec(scheme="notary.x509.other"), Code.MALFORMED),
            (EnvelopeSpec(headers={SIGNING_TIME: None}), Code.MALFORMED),
            (EnvelopeSpec(headers={"cty": "application/json"}), Code.WRONG_PAYLOAD_TYPE),
            (EnvelopeSpec(headers={"cty": None}), Code.MALFORMED),
            (EnvelopeSpec(headers={"alg": None}), None),
            (EnvelopeSpec(headers={"com.example.x": "y"}, critical=(SCHEME, "com.example.x")), Code.UNKNOWN_CRITICAL),
            (EnvelopeSpec(critical=()), Code.MALFORMED),
            (EnvelopeSpec(critical=(SCHEME, SCHEME)), Code.MALFORMED),
            (EnvelopeSpec(critical=(SCHEME, EXPIRY)), Code.MALFORMED),
            (EnvelopeSpec(critical=("cty", SCHEME)), Code.UNKNOWN_CRITICAL),
            (EnvelopeSpec(expiry=NOW + 60, critical=(SCHEME,)), Code.MALFORMED),
            (EnvelopeSpec(expiry=NOW - 3601), Code.MALFORMED),
            (EnvelopeSpec(expiry=NOW), Code.SIGNATURE_EXPIRED),
            (EnvelopeSpec(headers=PLUGIN_HEADERS), Code.PLUGIN_REQUIRED),
            (EnvelopeSpec(headers={notation.PLUGIN + "MinVersion": "1.0.0"}), Code.PLUGIN_REQUIRED),
            (EnvelopeSpec(scheme=SIGNING_AUTHORITY, critical=(SCHEME,)), Code.MALFORMED),
            (EnvelopeSpec(scheme=SIGNING_AUTHORITY, headers={AUTHENTIC_TIME: None}, critical=(SCHEME,)), Code.MALFORMED),
            (EnvelopeSpec(algorithm="ES384"), Code.WRONG_ALGORITHM),
            (EnvelopeSpec(algorithm="PS256"), Code.WRONG_ALGORITHM),
            (EnvelopeSpec(spoil=lambda raw: raw[:-1] + bytes([raw[-1] ^ 1])), Code.SIGNATURE_INVALID),
            (EnvelopeSpec(spoil=lambda raw: raw[:-1]), Code.SIGNATURE_INVALID),
            (EnvelopeSpec(spoil=lambda raw: b"\0" + raw), Code.SIGNATURE_INVALID),
            (EnvelopeSpec(chain=()), Code.NO_CERTIFICATE),
            (EnvelopeSpec(chain=(b"x",)), Code.CERTIFICATE_INVALID),
            (EnvelopeSpec(payload=b"{}"), Code.MALFORMED),
            (EnvelopeSpec(payload=b"[]"), Code.MALFORMED),
            (EnvelopeSpec(payload=payload()[:-2] + b', "size": 1}}'), Code.AMBIGUOUS),
            (EnvelopeSpec(artifact={"digest": str(OTHER)}), Code.WRONG_DIGEST),
            (EnvelopeSpec(artifact={"size": 1}), Code.WRONG_DIGEST),
            (EnvelopeSpec(artifact={"size": True}), Code.MALFORMED),
            (EnvelopeSpec(artifact={"size": "76"}), Code.MALFORMED),
            (EnvelopeSpec(artifact={"mediaType": "application/vnd.oci.image.index.v1+json"}), Code.WRONG_DIGEST),
            (EnvelopeSpec(artifact={"annotations": {"a": 1}}), Code.MALFORMED),
            (EnvelopeSpec(unprotected={SCHEME: "notary.x509"}), Code.AMBIGUOUS),
        ],
    )
    def test_refused(self, form: str, wanted: EnvelopeSpec, code: Code | None) -> None:
        expected = code or (Code.MALFORMED if form == notation.JWS else Code.WRONG_ALGORITHM)
        assert refusal(envelope_evidence(form, signer(), wanted)).reason.code is expected

    def test_headers_of_the_other_scheme(self, form: str) -> None:
        time: Any = "2026-01-01T00:00:00Z" if form == notation.JWS else cbor.encode_tag(1, cbor.encode_integer(1))
        wanted = EnvelopeSpec(headers={AUTHENTIC_TIME: time}, critical=(SCHEME, AUTHENTIC_TIME))
        assert refusal(envelope_evidence(form, signer(), wanted)).reason.code is Code.MALFORMED

    def test_another_image(self, form: str) -> None:
        error = refusal(envelope_evidence(form, signer()), digest=OTHER)
        assert error.reason.code is Code.WRONG_DIGEST
        assert str(OTHER) in error.reason.expected
        assert str(IMAGE) in error.reason.found

    def test_without_the_manifest_the_result_is_unknown(self, form: str) -> None:
        with pytest.raises(Undecided) as caught:
            verified(envelope_evidence(form, signer(), target=None))
        assert caught.value.reason.code is Code.REGISTRY_ERROR

    def test_signed_by_another_key_than_the_certificates(self, form: str) -> None:
        wrong = EnvelopeSpec(chain=[one.der for one in signer().chain])
        assert refusal(envelope_evidence(form, signer(key="thief"), wrong)).reason.code is Code.SIGNATURE_INVALID

    def test_a_timestamp_without_a_store_is_ignored(self, form: str) -> None:
        assert (
            verified(envelope_evidence(form, signer(), EnvelopeSpec(stamp=lambda _: b"nonsense"))).claim is Claim.SIGNATURE
        )

    def test_an_ignored_timestamp_is_named_where_the_time_matters(self, form: str) -> None:
        expired = signer(end=NOW - 1)
        error = refusal(envelope_evidence(form, expired, EnvelopeSpec(stamp=lambda _: b"nonsense")))
        assert error.reason.code is Code.OUTSIDE_VALIDITY
        assert "there is a timestamp, but the policy has no store tsa" in error.reason.found
        assert "timestamp" not in refusal(envelope_evidence(form, expired)).reason.found

    def test_a_timestamp_must_be_valid_if_the_policy_has_a_tsa_store(self, form: str) -> None:
        stores = TrustAnchors(ca=(root().read,), tsa=(CLOCK.read,))
        found = envelope_evidence(form, signer(), EnvelopeSpec(stamp=lambda _: b"nonsense"))
        assert refusal(found, pki_authority(stores)).reason.code is Code.MALFORMED
        assert refusal(envelope_evidence(form, signer()), pki_authority(stores)).reason.code is Code.TIME_NOT_PROVEN
        assert (
            verified(envelope_evidence(form, signer(), EnvelopeSpec(scheme=SIGNING_AUTHORITY)), pki_authority(BOTH)).warnings
            == ()
        )

    def test_a_timestamp_may_be_required_only_after_the_certificate_expired(self, form: str) -> None:
        """notation-go ignores the timestamp before that, even an invalid timestamp."""
        stores = TrustAnchors(ca=(root().read,), tsa=(CLOCK.read,))
        by = pki_authority(stores, verify_timestamp=VerifyTimestamp.AFTER_CERT_EXPIRY)
        for stamp in (None, lambda _: b"nonsense"):
            fact = verified(envelope_evidence(form, signer(), EnvelopeSpec(stamp=stamp)), by)
            assert fact.valid_until == signer().read.window.end, "then it is checked again"
        assert refusal(envelope_evidence(form, signer(end=NOW - 1)), by).reason.code is Code.TIME_NOT_PROVEN
        assert refusal(envelope_evidence(form, signer(start=NOW + 1)), by).reason.code is Code.OUTSIDE_VALIDITY


@pytest.mark.parametrize(
    "changes",
    [
        {"usage": None},
        {"usage_critical": False},
        {"usage": ("content_commitment",)},
        {"usage": ("digital_signature", "key_encipherment")},
        {"usage": ("digital_signature", "data_encipherment")},
        {"usage": ("digital_signature", "key_agreement")},
        {"usage": ("digital_signature", "key_cert_sign")},
        {"usage": ("digital_signature", "crl_sign")},
        {"basic": True},
        {"purposes": (ExtendedKeyUsageOID.CODE_SIGNING, ExtendedKeyUsageOID.SERVER_AUTH)},
        {"purposes": (ExtendedKeyUsageOID.CLIENT_AUTH,)},
        {"purposes": (ExtendedKeyUsageOID.EMAIL_PROTECTION,)},
        {"purposes": (ExtendedKeyUsageOID.TIME_STAMPING,)},
        {"purposes": (ExtendedKeyUsageOID.OCSP_SIGNING,)},
        {"purposes": (ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE,)},
    ],
)
def test_an_invalid_signer_certificate_is_refused(changes: dict[str, Any]) -> None:
    assert refusal(envelope_evidence(notation.JWS, signer(**changes))).reason.code is Code.CERTIFICATE_INVALID


@pytest.mark.parametrize(
    "changes",
    [
        {"purposes": ()},
        {"usage": ("digital_signature", "content_commitment")},
        {"basic": False},
        {"basic": False, "basic_critical": False},
        {"extensions": ((x509.UnrecognizedExtension(EVIL, b"\5\0"), True),)},  # the specification ignores it
    ],
)
def test_a_valid_signer_certificate_is_accepted(changes: dict[str, Any]) -> None:
    assert verified(envelope_evidence(notation.JWS, signer(**changes))).claim is Claim.SIGNATURE


def test_weak_rsa() -> None:
    assert (
        refusal(envelope_evidence(notation.JWS, signer(key="weak", kind="RSA 1024"))).reason.code is Code.CERTIFICATE_INVALID
    )


@pytest.mark.parametrize(
    "order",
    [
        (0,),  # incomplete
        (0, 1),
        (0, 2, 1),
        (0, 1, 2, 2),  # the root twice
        (0, 1, 1, 2),
        (1, 2),
        (2,),
    ],
)
def test_an_incomplete_or_disordered_chain_is_refused(order: tuple[int, ...]) -> None:
    chain = [one.der for one in signer().chain]
    error = refusal(envelope_evidence(notation.JWS, signer(), EnvelopeSpec(chain=[chain[index] for index in order])))
    assert error.reason.code in {Code.CERTIFICATE_INVALID, Code.SIGNATURE_INVALID}


def test_an_unrelated_certificate_in_the_chain() -> None:
    chain = [one.der for one in (*signer().chain[:2], root("Evil"), root())]
    assert (
        refusal(envelope_evidence(notation.JWS, signer(), EnvelopeSpec(chain=chain))).reason.code is Code.CERTIFICATE_INVALID
    )


class TestTime:
    def test_expired_certificate(self) -> None:
        end = signer().read.window.end or 0
        assert verified(envelope_evidence(notation.JWS, signer()), now=end).valid_until == end
        error = refusal(envelope_evidence(notation.JWS, signer()), now=end + 1)
        assert (error.reason.code, error.until) == (Code.OUTSIDE_VALIDITY, math.inf)

    def test_a_certificate_that_is_not_yet_valid_is_refused_until_its_start(self) -> None:
        error = refusal(envelope_evidence(notation.JWS, signer(start=NOW + DAY)))
        assert (error.reason.code, error.until) == (Code.OUTSIDE_VALIDITY, NOW + DAY)

    def test_expired_intermediate(self) -> None:
        middle = issue(ca_spec(f"{ACME}, CN=Old", start=NOW - 9 * DAY, end=NOW - DAY), root())
        assert refusal(envelope_evidence(notation.JWS, signer(issuer=middle))).reason.code is Code.OUTSIDE_VALIDITY

    def test_the_certificate_must_be_valid_at_the_authentic_signing_time(self) -> None:
        stores = TrustAnchors(signing_authority=(root().read,))
        old = signer(start=NOW - 50 * DAY, end=NOW - 40 * DAY)
        inside = envelope_evidence(notation.JWS, old, EnvelopeSpec(scheme=SIGNING_AUTHORITY, time=NOW - 45 * DAY))
        assert verified(inside, pki_authority(stores)).valid_until == math.inf
        outside = envelope_evidence(notation.JWS, old, EnvelopeSpec(scheme=SIGNING_AUTHORITY, time=NOW - 39 * DAY))
        assert refusal(outside, pki_authority(stores)).reason.code is Code.OUTSIDE_VALIDITY

    def test_a_signing_time_without_a_timestamp_proves_nothing(self) -> None:
        old = signer(start=NOW - 50 * DAY, end=NOW - 40 * DAY)
        found = envelope_evidence(notation.JWS, old, EnvelopeSpec(time=NOW - 45 * DAY))
        assert refusal(found).reason.code is Code.OUTSIDE_VALIDITY


class TestLevels:
    """trust-store-trust-policy.md, "Signature Verification details": the table."""

    expired = EnvelopeSpec(expiry=NOW - 60)

    def test_expiry(self) -> None:
        found = envelope_evidence(notation.JWS, signer(), self.expired)
        assert refusal(found, pki_authority(level=Level.STRICT)).reason.code is Code.SIGNATURE_EXPIRED
        for level in (Level.PERMISSIVE, Level.AUDIT):
            assert [reason.code for reason in verified(found, pki_authority(level=level)).warnings] == [
                Code.SIGNATURE_EXPIRED
            ]

    def test_the_refusal_of_an_untrusted_root_says_that_a_trusted_one_has_the_same_name(self) -> None:
        copy = issue(ca_spec(f"{ACME}, CN=Root", key="another"))
        reason = refusal(envelope_evidence(notation.JWS, signer("release", issuer=copy))).reason
        assert reason.code is Code.CERTIFICATE_UNTRUSTED
        assert reason.found == f"{reason.expected}, another CA of the same name"

    def test_time(self) -> None:
        found = envelope_evidence(notation.JWS, signer(end=NOW - 60))
        assert refusal(found, pki_authority(level=Level.STRICT)).reason.code is Code.OUTSIDE_VALIDITY
        for level in (Level.PERMISSIVE, Level.AUDIT):
            assert [reason.code for reason in verified(found, pki_authority(level=level)).warnings] == [
                Code.OUTSIDE_VALIDITY
            ]

    @pytest.mark.parametrize(
        ("stores", "identity", "code"),
        [
            (TrustAnchors(ca=(root("Evil").read,)), ACME, Code.CERTIFICATE_UNTRUSTED),
            (None, f"{ACME}, CN=other", Code.WRONG_SUBJECT),
        ],
    )
    def test_authenticity(self, stores: TrustAnchors | None, identity: str, code: Code) -> None:
        found = envelope_evidence(notation.JWS, signer())
        for level in (Level.STRICT, Level.PERMISSIVE):
            assert refusal(found, pki_authority(stores, identity, level=level)).reason.code is code
        fact = verified(found, pki_authority(stores, identity, level=Level.AUDIT))
        assert [reason.code for reason in fact.warnings] == [code]
        assert fact.signer.id == "x509:unauthenticated", "all unauthenticated signers count as one"

    @pytest.mark.parametrize("level", Level)
    @pytest.mark.parametrize(
        "wanted",
        [
            EnvelopeSpec(artifact={"digest": str(OTHER)}),
            EnvelopeSpec(spoil=lambda raw: bytes(len(raw))),
            EnvelopeSpec(headers=PLUGIN_HEADERS),
            EnvelopeSpec(headers={"x": "y"}, critical=(SCHEME, "x")),
        ],
    )
    def test_integrity_at_every_level(self, level: Level, wanted: EnvelopeSpec) -> None:
        with pytest.raises(Refused):
            verified(envelope_evidence(notation.JWS, signer(), wanted), pki_authority(level=level))


@pytest.mark.parametrize("which", range(3))
def test_revoked_by_the_policy(which: int) -> None:
    for identifier in (signer().chain[which].read.sha256, signer().chain[which].read.key.spki_sha256):
        by = pki_authority(revoked=frozenset({identifier}))
        assert refusal(envelope_evidence(notation.JWS, signer()), by).reason.code is Code.REVOKED


def test_a_required_log_refuses_notary_project_signatures() -> None:
    assert (
        refusal(envelope_evidence(notation.JWS, signer()), pki_authority(log_required=True)).reason.code is Code.LOG_REQUIRED
    )


def test_every_signer_is_accepted_only_by_an_explicit_choice() -> None:
    stores = TrustAnchors(ca=(root().read,))
    fact = verified(envelope_evidence(notation.JWS, signer("anna")), X509Authority("pki", stores, None))
    assert fact.claim is Claim.SIGNATURE
    with pytest.raises(Invalid):
        X509Authority("pki", stores, ())
    with pytest.raises(Invalid):
        X509Authority("pki", TrustAnchors(tsa=(root().read,)), None)


def test_the_fingerprint_changes_only_with_the_trust_settings() -> None:
    base = pki_authority().fingerprint
    same = X509Authority(
        "other", TrustAnchors(ca=(root().read,)), certificate_subject.parse_all(["x509.subject: ST=Berlin,O=Acme,C=DE"])
    )
    assert same.fingerprint == base
    others = [
        pki_authority(TrustAnchors(ca=(intermediate().read,))),
        pki_authority(TrustAnchors(signing_authority=(root().read,))),
        pki_authority(TrustAnchors(ca=(root().read,), tsa=(root().read,))),
        pki_authority(
            TrustAnchors(ca=(root().read,), tsa=(root().read,)), verify_timestamp=VerifyTimestamp.AFTER_CERT_EXPIRY
        ),
        pki_authority(None, f"{ACME}, CN=x"),
        pki_authority(level=Level.PERMISSIVE),
        pki_authority(revocation=Revocation.SOFT),
        pki_authority(revoked=frozenset({"00"})),
        pki_authority(log_required=True),
        X509Authority("x", TrustAnchors(ca=(root().read,)), None),
    ]
    assert len({base, *(one.fingerprint for one in others)}) == len(others) + 1


def test_times_in_jws_are_rfc_3339() -> None:
    for good in ("2026-11-18T00:00:00Z", "2026-11-18T01:00:00.123456789+01:00"):
        verified(envelope_evidence(notation.JWS, signer(), EnvelopeSpec(headers={SIGNING_TIME: good})))
    for bad in ("2026-11-18", "2026-13-18T00:00:00Z", "20261118T000000Z", 1795000000, "2026-11-18T00:00:00", ""):
        error = refusal(envelope_evidence(notation.JWS, signer(), EnvelopeSpec(headers={SIGNING_TIME: bad})))
        assert error.reason.code is Code.MALFORMED


def test_times_in_cose_are_whole_seconds_under_tag_1() -> None:
    bad = (
        cbor.encode_integer(1),
        cbor.encode_tag(0, cbor.encode_text("2026-11-18T00:00:00Z")),
        cbor.encode_tag(1, cbor.encode_integer(-1)),
        cbor.encode_tag(1, cbor.encode_integer(1 << 40)),
    )
    for value in bad:
        error = refusal(envelope_evidence(notation.COSE, signer(), EnvelopeSpec(headers={SIGNING_TIME: value})))
        assert error.reason.code is Code.MALFORMED


def test_timestamp_header_must_be_bytes() -> None:
    for form in FORMATS:
        found = envelope_evidence(form, signer(), EnvelopeSpec(unprotected={TIMESTAMP: "no base64!"}))
        assert refusal(found).reason.code is Code.MALFORMED


def test_the_evidence_id_depends_on_the_target_and_not_on_annotations() -> None:
    first = envelope_evidence(notation.JWS, signer())
    content = first.content
    assert first.id == replace(first, annotations={}).id
    assert envelope_evidence(notation.JWS, signer(), target=None).id != first.id
    assert content == replace(first, annotations={}).content
