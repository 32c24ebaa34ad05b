"""`sigward verify-file` with keyless bundles and envelopes, and with encodings that count for files but not for images."""

import hashlib
import json
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from controller.base.errors import Code, Refused
from controller.base.model.reference import Digest
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.tools.artifacts import ber, cms
from controller.tools.demo.signing_keys import SigningKey
from controller.verify import keys
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.formats.timestamp import SIGNED_DATA
from tests.support.builders.evidence import IMAGE, MANIFEST, statement
from tests.support.drivers.release import IDENTITY, change, outcome_of, refusal_text, write_json
from tests.support.signers import rekor
from tests.support.signers.authorities import ISSUER, SUBJECT, CertifiedKey, b64
from tests.support.signers.sigstore import PrivateSigstore, bundle_evidence
from tests.support.signers.timestamps import TimestampSpec, algorithm_identifier, attribute, integer, oid

CONTENT = b"original"
PROVENANCE = statement("https://slsa.dev/provenance/v1").replace(IMAGE.hex.encode(), Digest.of(CONTENT).hex.encode())
ATTESTED = "tool --signature signed --attestation-type slsaprovenance1"
SHA256 = "2.16.840.1.101.3.4.2.1"
DEVIATIONS = [TimestampSpec(fraction=".120"), TimestampSpec(fraction=".000"), TimestampSpec(signs_unsorted=True)]


@pytest.fixture(autouse=True)
def sigstore(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> PrivateSigstore:
    monkeypatch.chdir(tmp_path)
    Path("tool").write_bytes(CONTENT)
    instance = PrivateSigstore()
    write_json("root.json", instance.document())
    return instance


def test_a_keyless_bundle_of_cosign_2_needs_its_own_log_entry(sigstore: PrivateSigstore) -> None:
    holder = sigstore.holder()
    signature = holder.key.sign(CONTENT)
    bundle = {"base64Signature": b64(signature), "cert": b64(holder.pem)}
    write_json("signed", bundle)
    assert outcome_of(f"tool --signature signed {IDENTITY}") == Code.LOG_REQUIRED
    for logged, expected in ((b"other", Code.LOG_ENTRY_MISMATCH), (CONTENT, "Pass")):
        entry = sigstore.rekor1.annotation(rekor.hashedrekord(logged, signature, holder.pem))
        write_json("signed", {**bundle, "rekorBundle": json.loads(entry)})
        assert outcome_of(f"tool --signature signed {IDENTITY}") == expected
    assert outcome_of(f"tool --signature signed {IDENTITY.replace(SUBJECT, 'other@example.com')}") == Code.WRONG_SUBJECT
    change("tool", CONTENT, b"tampered")
    assert outcome_of(f"tool --signature signed {IDENTITY}") == Code.SIGNATURE_INVALID


def test_a_keyless_envelope_counts_only_with_a_log_entry(sigstore: PrivateSigstore) -> None:
    stored, annotations = sigstore.attest_layer(PROVENANCE)
    certificate, entry = annotations["dev.sigstore.cosign/certificate"], annotations["dev.sigstore.cosign/bundle"]
    write_json("signed", {"base64Signature": b64(stored), "cert": certificate, "rekorBundle": json.loads(entry)})
    assert outcome_of(f"{ATTESTED} {IDENTITY}") == "Pass"

    envelope = json.loads(stored)
    envelope["signatures"][0]["cert"] = certificate
    Path("signed").write_text(f"{json.dumps(envelope)}\n" * 2)
    assert "the envelope has no log entry" in refusal_text(f"{ATTESTED} {IDENTITY}")


def test_flags_alone_verify_an_attestation(sigstore: PrivateSigstore) -> None:
    write_json("signed", sigstore.sign_statement(content=PROVENANCE))
    Path("root.json").write_text(f"{json.dumps(PrivateSigstore('other').document())}\n{json.dumps(sigstore.document())}\n")
    assert outcome_of(f"{ATTESTED} {IDENTITY}") == "Pass"
    assert "--attestation-type" in refusal_text(f"tool --signature signed {IDENTITY}")
    assert outcome_of(f"tool --signature signed --attestation-type spdx {IDENTITY}") == Code.WRONG_PREDICATE_TYPE
    assert outcome_of(f"{ATTESTED} {IDENTITY.replace(SUBJECT, 'other@example.com')}") != "Pass"
    change("tool", CONTENT, b"tampered")
    assert outcome_of(f"{ATTESTED} {IDENTITY}") == Code.WRONG_DIGEST


def test_root_selects_the_instance_for_private_repositories(sigstore: PrivateSigstore) -> None:
    key, model = ec.generate_private_key(ec.SECP256R1()), sigstore.ca.intermediate.certificate
    name = x509.Name.from_rfc4514_string(r"CN=Fulcio Intermediate l2,O=GitHub\, Inc.")
    times = model.not_valid_before_utc, model.not_valid_after_utc
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, *times, list(model.extensions))
    sigstore.ca.intermediate = CertifiedKey(builder.sign(key, hashes.SHA256()), SigningKey(key))
    write_json("signed", sigstore.sign_statement((), content=PROVENANCE))
    command = f"{ATTESTED} --identity {SUBJECT} --issuer {ISSUER}"
    assert "--root github" in refusal_text(command)
    assert outcome_of(f"{command} --root github") == Code.CERTIFICATE_UNTRUSTED, "this instance has no log, and other CAs"


@pytest.mark.parametrize(
    ("signature", "cause"),
    [
        (b'{"attestations": []}', "JSON in a form that Sigward does not read"),
        (b"untrusted comment: signature\nRWQ=\n", "minisign"),
        (b"<html>Not Found</html>", "a string that begins with '<html>"),
        (b64(b"-----BEGIN CERTIFICATE-----\n").encode(), "a certificate"),
        (bytes(range(64)), "IEEE P1363"),
    ],
)
def test_an_unknown_form_is_not_blamed_on_the_key(sigstore: PrivateSigstore, signature: bytes, cause: str) -> None:
    Path("key.pub").write_text(sigstore.holder().key.public_pem)
    Path("signed").write_bytes(signature)
    text = refusal_text("tool --signature signed --key key.pub")
    assert cause in text
    assert "untrusted key" not in text


def write_cms(sigstore: PrivateSigstore, stamp: Callable[[bytes], bytes], name: str = "1.2.840.113549.1.9.16.2.14") -> str:
    """Sign with an expired certificate and the timestamp that `stamp` returns; return the arguments that verify it."""
    holder = sigstore.holder()
    signature, certificate = holder.key.sign(CONTENT), x509.load_der_x509_certificate(holder.der)
    signer = der.encode(der.SEQUENCE, certificate.issuer.public_bytes(), integer(certificate.serial_number))
    info = [
        integer(1),
        signer,
        algorithm_identifier(SHA256),
        algorithm_identifier("1.2.840.10045.4.3.2"),
        der.encode(der.OCTET_STRING, signature),
    ]
    info.append(der.encode(der.explicit(1), attribute(name, stamp(signature))))
    data = [integer(1), der.encode(der.SET), der.encode(der.SEQUENCE, oid(cms.DATA))]
    data += [der.encode(der.explicit(0), holder.der), der.encode(der.SET, der.encode(der.SEQUENCE, *info))]
    signed_data = der.encode(der.explicit(0), der.encode(der.SEQUENCE, *data))
    Path("signed").write_bytes(der.encode(der.SEQUENCE, oid(SIGNED_DATA), signed_data))
    write_json("root.json", {**sigstore.document(), "tlogs": []})
    return f"tool --signature signed {IDENTITY}"


@pytest.mark.parametrize("deviation", DEVIATIONS)
def test_a_timestamp_in_ber_counts_for_a_file_but_not_for_an_image(
    sigstore: PrivateSigstore, deviation: TimestampSpec
) -> None:
    assert outcome_of(write_cms(sigstore, lambda signed: sigstore.tsa.token(signed, stamp_spec=deviation))) == "Pass"
    other = write_cms(sigstore, lambda _: sigstore.tsa.token(b"other", stamp_spec=deviation))
    assert outcome_of(other) == Code.TIMESTAMP_INVALID

    bundle = sigstore.sign_message()
    signature = rekor.raw(bundle["messageSignature"]["signature"])
    stamp = {"signedTimestamp": b64(sigstore.tsa.stamp(signature, stamp_spec=deviation))}
    bundle["verificationMaterial"]["timestampVerificationData"] = {"rfc3161Timestamps": [stamp]}
    with pytest.raises(Refused, match="timestamp is not"):
        sigstore.authority().verify(bundle_evidence(bundle, MANIFEST), IMAGE, time.time())


def test_the_unsigned_fields_of_a_timestamp_may_deviate(sigstore: PrivateSigstore) -> None:
    def stamp(signature: bytes) -> bytes:
        token = der.read(sigstore.tsa.token(signature), "token").content
        listed = integer(3) + der.encode(der.SET, algorithm_identifier(SHA256))
        assert listed in token
        other = integer(1) + der.encode(der.SET, algorithm_identifier("2.16.840.1.101.3.4.2.4"))
        return b"\x30\x80" + token.replace(listed, other) + b"\0\0"

    assert outcome_of(write_cms(sigstore, stamp)) == "Pass"


def test_a_timestamp_with_a_weak_hash_proves_no_time(sigstore: PrivateSigstore) -> None:
    sha224 = oid("2.16.840.1.101.3.4.2.4")
    command = write_cms(sigstore, lambda signed: sigstore.tsa.token(signed).replace(oid(SHA256), sha224))
    assert "timestamp uses a weak or unknown hash" in refusal_text(command)
    assert "signtool /t" in refusal_text(write_cms(sigstore, sigstore.tsa.token, "1.2.840.113549.1.9.6"))


def test_the_signature_of_an_image_keeps_the_hash_of_its_curve(sigstore: PrivateSigstore) -> None:
    private = ec.generate_private_key(ec.SECP256R1())
    public = keys.parse(private.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
    bundle = sigstore.sign_message(())
    bundle["messageSignature"] = {
        "messageDigest": {"algorithm": "SHA2_384", "digest": b64(hashlib.sha384(MANIFEST).digest())},
        "signature": b64(private.sign(MANIFEST, ec.ECDSA(hashes.SHA384()))),
    }
    authority = KeyedAuthority("release", [keys.NamedKey("", public)], limits=Limits())
    with pytest.raises(Refused, match="no trusted key"):
        authority.verify(bundle_evidence(bundle, MANIFEST), IMAGE, time.time())


@pytest.mark.parametrize("raw", [b"", b"\x30\x80", b"\x04\x80\0\0", b"\x30\x85\1", b"\x30\x80" * 100, b"\x24\x80\5\0\0\0"])
def test_damaged_ber_is_refused(raw: bytes) -> None:
    with pytest.raises(Refused):
        ber.split(raw, "signature")
