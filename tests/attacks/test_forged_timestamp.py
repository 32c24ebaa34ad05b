"""Attack 12: a forged certificate in the certificate set of a timestamp, or a timestamp that was changed (CVE-2026-33753,
CVE-2025-52556, CVE-2026-39984).
"""

import hashlib
import json
from typing import Any

import pytest
from cryptography import x509

from controller.base.errors import Code, Reason, Refused
from controller.base.parsing import der
from tests.support.builders.evidence import IMAGE, statement
from tests.support.signers.authorities import (
    CODE_SIGNING,
    T0,
    TIME_STAMPING,
    CertifiedKey,
    SigstoreCertificateSpec,
    b64,
    certify,
)
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import NOW, STAMP, PrivateSigstore, attestation_layer, bundle_evidence, raw_signature
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec, oid

SIGSTORE = PrivateSigstore()


def forger() -> TimestampAuthority:
    """An untrusted authority with the name of the trusted authority."""
    return TimestampAuthority("forged tsa", called="sigstore tsa")


def twin() -> CertifiedKey:
    """A certificate with the name and serial number of the trusted signer, but with the attacker's key and no issuer."""
    trusted = SIGSTORE.tsa.signer.certificate
    key = signing_key("forged twin")
    holder = certify(SigstoreCertificateSpec("sigstore tsa", authority=False), key, SIGSTORE.tsa.root)
    raw = holder.der.replace(_number(holder), _number(SIGSTORE.tsa.signer))
    assert len(raw) == len(holder.der)
    forged = x509.load_der_x509_certificate(raw)
    assert (forged.serial_number, forged.issuer) == (trusted.serial_number, trusted.issuer)
    return CertifiedKey(forged, key)


def _number(holder: CertifiedKey) -> bytes:
    number = holder.certificate.serial_number
    return number.to_bytes(16, "big")


def bundle_with(stamp_spec: TimestampSpec | None = None, *, stamp: bytes | None = None) -> dict[str, object]:
    document = SIGSTORE.sign_statement(["hashedrekord 2"], stamps=1, stamp_spec=stamp_spec)
    if stamp is not None:
        document["verificationMaterial"]["timestampVerificationData"]["rfc3161Timestamps"][0] = {
            "signedTimestamp": b64(stamp)
        }
    return document


def refusal(document: dict[str, object]) -> Reason:
    with pytest.raises(Refused) as caught:
        SIGSTORE.authority().verify(bundle_evidence(document), IMAGE, NOW)
    return caught.value.reason


@pytest.mark.parametrize("embedded", ["nothing", "the forger's chain", "the trusted certificate too", "unsorted"])
def test_an_untrusted_authority_is_rejected_whatever_certificates_the_timestamp_contains(embedded: str) -> None:
    tsa = forger()
    along = {
        "nothing": (),
        "the forger's chain": (tsa.signer.der, tsa.root.der),
        "the trusted certificate too": (SIGSTORE.tsa.signer.der, tsa.signer.der, tsa.root.der),
        "unsorted": (tsa.signer.der, SIGSTORE.tsa.root.der, tsa.root.der, SIGSTORE.tsa.signer.der),
    }[embedded]
    reason = refusal(bundle_with(TimestampSpec(signer=tsa.signer, embedded=along)))
    assert reason.code is Code.TIMESTAMP_UNTRUSTED


def test_a_twin_of_the_trusted_certificate_is_not_used() -> None:
    """Issuer name and serial number are equal, but the key differs. Sigward uses the certificate of the trusted root."""
    forged = twin()
    reason = refusal(bundle_with(TimestampSpec(signer=forged, named=forged, embedded=(forged.der,))))
    assert reason.code is Code.TIMESTAMP_INVALID
    assert "names another signing certificate" in reason.message
    hashed = hashlib.sha256(SIGSTORE.tsa.signer.der).digest()
    reason = refusal(bundle_with(TimestampSpec(signer=forged, named=forged, hashed=hashed, embedded=(forged.der,))))
    assert reason.code is Code.TIMESTAMP_INVALID
    assert "not signed by the authority" in reason.message


@pytest.mark.parametrize("embedded", [(), (SIGSTORE.tsa.signer.der,), (SIGSTORE.tsa.root.der, SIGSTORE.tsa.signer.der)])
def test_the_trusted_authority_is_accepted_with_and_without_certificates_in_any_order(embedded: tuple[bytes, ...]) -> None:
    for order in (embedded, embedded[::-1]):
        (fact,) = SIGSTORE.authority().verify(bundle_evidence(bundle_with(TimestampSpec(embedded=order))), IMAGE, NOW)
        assert fact.digest == IMAGE


def test_certificates_in_the_timestamp_must_chain_to_a_listed_authority() -> None:
    """The root lists only the authority. The timestamps contain the certificates of their signers."""
    document = SIGSTORE.document()
    document["timestampAuthorities"][0]["certChain"]["certificates"].pop(0)
    verifier = SIGSTORE.authority(document=document)
    good = TimestampSpec(embedded=(SIGSTORE.tsa.root.der, SIGSTORE.tsa.signer.der))
    assert verifier.verify(bundle_evidence(bundle_with(good)), IMAGE, NOW)
    tsa = forger()
    for stamp_spec in (
        TimestampSpec(),
        TimestampSpec(signer=tsa.signer, embedded=(tsa.signer.der, tsa.root.der)),
        TimestampSpec(embedded=(tsa.signer.der,)),
    ):
        with pytest.raises(Refused) as caught:
            verifier.verify(bundle_evidence(bundle_with(stamp_spec)), IMAGE, NOW)
        assert caught.value.reason.code is Code.TIMESTAMP_UNTRUSTED


def test_a_timestamp_of_another_signature_is_rejected() -> None:
    reason = refusal(bundle_with(stamp=SIGSTORE.tsa.stamp(b"another signature")))
    assert reason.code is Code.TIMESTAMP_INVALID
    assert "another signature" in reason.message


def test_the_timestamp_of_an_att_layer_covers_its_envelope_or_its_signature_and_nothing_else() -> None:
    content = statement("https://example.com/review/v1")
    stored, annotations = SIGSTORE.attest_layer(content)

    def verify(stamped: bytes) -> int:
        stamp = json.dumps({"SignedRFC3161Timestamp": b64(SIGSTORE.tsa.stamp(stamped))})
        return len(SIGSTORE.authority().verify(attestation_layer(stored, annotations | {STAMP: stamp}), IMAGE, NOW))

    assert verify(stored) == verify(raw_signature(json.loads(stored))) == 1
    with pytest.raises(Refused) as caught:
        verify(content)  # the content may be older than its signature
    assert caught.value.reason.code is Code.TIMESTAMP_INVALID


def test_a_timestamp_with_a_changed_time_is_rejected() -> None:
    """The signed attributes still contain the hash of the original content."""
    document = SIGSTORE.sign_statement(["hashedrekord 2"], stamps=1)
    raw = bundle_evidence(document).material.timestamps[0]
    swapped = raw.replace(b"20251009085321Z", b"20251009085322Z")
    assert swapped != raw
    reason = refusal(bundle_with(stamp=swapped) | {"dsseEnvelope": document["dsseEnvelope"]})
    assert reason.code in {Code.TIMESTAMP_INVALID, Code.LOG_ENTRY_MISMATCH}
    document["verificationMaterial"]["timestampVerificationData"]["rfc3161Timestamps"][0] = {"signedTimestamp": b64(swapped)}
    reason = refusal(document)
    assert reason.code is Code.TIMESTAMP_INVALID
    assert "its signature does not cover" in reason.message


@pytest.mark.parametrize(
    ("stamp_spec", "code", "words"),
    [
        (TimestampSpec(kind="1.2.840.113549.1.7.1"), Code.TIMESTAMP_INVALID, "another type of content"),
        (TimestampSpec(accuracy=86400), Code.TIMESTAMP_INVALID, "too inaccurate"),
        (TimestampSpec(accuracy=-1), Code.TIMESTAMP_INVALID, "invalid accuracy"),
        (TimestampSpec(hashed=b"\0" * 32), Code.TIMESTAMP_INVALID, "another signing certificate"),
        (TimestampSpec(signer=SIGSTORE.tsa.root), Code.TIMESTAMP_UNTRUSTED, "not signed by an authority"),
        (
            TimestampSpec(
                extensions=der.encode(der.explicit(1), der.encode(der.SEQUENCE, oid("1.2.3"), b"\1\1\xff", b"\4\0"))
            ),
            Code.TIMESTAMP_INVALID,
            "critical extension",
        ),
    ],
)
def test_invalid_tokens_are_rejected(stamp_spec: TimestampSpec, code: Code, words: str) -> None:
    reason = refusal(bundle_with(stamp_spec))
    assert reason.code is code
    assert words in reason.message


@pytest.mark.parametrize(
    "stamp_spec",
    [
        TimestampSpec(accuracy=None),
        TimestampSpec(fraction=".5"),
        TimestampSpec(unsigned_order=True),
        TimestampSpec(by_key_identifier=True),
    ],
)
def test_unusual_valid_tokens_are_accepted(stamp_spec: TimestampSpec) -> None:
    (fact,) = SIGSTORE.authority().verify(bundle_evidence(bundle_with(stamp_spec)), IMAGE, NOW)
    assert fact.digest == IMAGE


def test_a_certificate_for_more_than_timestamps_is_rejected() -> None:
    """RFC 3161 section 2.3: the extended key usage must be critical, and list no other purpose."""
    causes: dict[str, Any] = {
        "as critical": {"usages_critical": False},
        "timestamps alone": {"usages": (TIME_STAMPING, CODE_SIGNING)},
    }
    for cause, changes in causes.items():
        sigstore = PrivateSigstore()
        sigstore.tsa = TimestampAuthority("loose tsa", **changes)
        with pytest.raises(Refused) as caught:
            sigstore.authority().verify(bundle_evidence(sigstore.sign_statement(["hashedrekord 2"], stamps=1)), IMAGE, NOW)
        assert caught.value.reason.code is Code.CERTIFICATE_INVALID
        assert cause in caught.value.reason.message


def test_an_authority_with_an_expired_certificate_is_rejected() -> None:
    sigstore = PrivateSigstore()
    sigstore.tsa = TimestampAuthority("old tsa", end=T0)
    with pytest.raises(Refused) as caught:
        sigstore.authority().verify(bundle_evidence(sigstore.sign_statement(["hashedrekord 2"], stamps=1)), IMAGE, NOW)
    assert caught.value.reason.code is Code.OUTSIDE_VALIDITY


def test_a_changed_byte_is_rejected_unless_no_signature_covers_it() -> None:
    """All bytes are flipped in turn. Only a few bytes are not signed."""
    document = SIGSTORE.sign_statement(["hashedrekord 2"], stamps=1)
    raw = bundle_evidence(document).material.timestamps[0]
    verifier, accepted = SIGSTORE.authority(), []
    for position in range(len(raw)):
        flipped = raw[:position] + bytes((raw[position] ^ 0x01,)) + raw[position + 1 :]
        document["verificationMaterial"]["timestampVerificationData"]["rfc3161Timestamps"][0] = {
            "signedTimestamp": b64(flipped)
        }
        try:
            verifier.verify(bundle_evidence(document), IMAGE, NOW)
        except Refused as error:
            assert error.reason.code is not Code.INTERNAL  # noqa: PT017 - the rest of the loop goes on
        else:
            accepted.append(position)
    hint = raw.index(bytes.fromhex("310d300b0609608648016503040201"))
    assert set(accepted) <= {8, *range(hint + 2, hint + 15)}, "status granted with modifications, and a hint at the digests"
