"""Every signature of a log with every type of key, and each field of a log entry."""

from typing import Any

import pytest
from cryptography import x509

from controller.base.errors import Code
from controller.base.model.validity import ALWAYS
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGN, SIGSTORE_BUNDLE, SPDX
from controller.tools.demo.signing_keys import KeyType, SigningKey
from controller.verify.authorities.keyless import KeylessAuthority
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import checkpoint
from controller.verify.roots import Log, TrustedRoot
from controller.verify.transparency import log
from tests.support.builders.evidence import IMAGE, LIMITS, MANIFEST, named_key, statement
from tests.support.builders.mutations import Place, changed
from tests.support.scenes.one_fault import outcome
from tests.support.signers import rekor
from tests.support.signers.algorithms import Spoil, flipped
from tests.support.signers.authorities import T0, CertificateLog, CertifiedKey, b64
from tests.support.signers.keys import signing_key
from tests.support.signers.rekor import RekorV1
from tests.support.signers.sigstore import (
    NOW,
    STAMP,
    PrivateSigstore,
    attestation_layer,
    bundle_evidence,
    raw_signature,
    trusted,
)

Document = dict[str, Any]
SIGSTORE = PrivateSigstore()
HOLDER = SIGSTORE.holder()
ENVELOPE = payloads.envelope(statement(COSIGN_SIGN), HOLDER.key)
SIGNATURE = raw_signature(ENVELOPE)
VERSION_1 = "application/vnd.dev.sigstore.bundle+json;version=0.1"
every_authority = pytest.mark.parametrize("authority", ["key", "keyless", "x509"])


def result(
    authority: str, entry: Document, *, root: TrustedRoot | None = None, version: str = SIGSTORE_BUNDLE, stamps: int = 1
) -> Code | None:
    root = root or SIGSTORE.root()
    verifiers: dict[str, KeyedAuthority | KeylessAuthority | X509Authority] = {
        "key": KeyedAuthority("key", [named_key(HOLDER.key)], root=root, log_required=True),
        "keyless": KeylessAuthority("ci", root, [trusted()]),
        "x509": X509Authority("pki", TrustAnchors(ca=root.authorities[0].chain), None, root=root, log_required=True),
    }
    material = SIGSTORE.material(HOLDER, [entry], [SIGSTORE.tsa.stamp(SIGNATURE)] * stamps)
    bundle = {"mediaType": version, "verificationMaterial": material, **payloads.bundle_envelope(ENVELOPE)}
    return outcome(verifiers[authority].verify, bundle_evidence(bundle), IMAGE, NOW)


def logged_pem(authority: str) -> bytes:
    return HOLDER.key.public_pem.encode() if authority == "key" else HOLDER.pem


def entry_for(authority: str, by: RekorV1 = SIGSTORE.rekor1) -> Document:
    return by.entry(rekor.dsse(b"", ENVELOPE, logged_pem(authority)))


def with_value(document: Document, place: Place, value: object) -> Any:
    """Return a copy with another value. `...` removes the field."""
    return changed(document, place, lambda _: value)


def spoilt(text: str) -> str:
    """Change one bit of the base64 at the end of a text."""
    encoded = text.rsplit(maxsplit=1)[-1]
    return text.replace(encoded, b64(flipped(rekor.raw(encoded))))


def listing(key: SigningKey) -> tuple[Log]:
    return (Log("log", frozenset({bytes.fromhex(key.fingerprint)}), named_key(key).key, ALWAYS),)


@every_authority
@pytest.mark.parametrize("kind", KeyType)
def test_the_signatures_of_a_transparency_log(kind: KeyType, authority: str) -> None:
    by = RekorV1()
    by.key = signing_key(kind=kind)
    entry, root = entry_for(authority, by), replace(SIGSTORE.root(), logs=listing(by.key))
    assert result(authority, entry, root=root) is None
    for place, code in (
        (("inclusionPromise", "signedEntryTimestamp"), Code.SET_INVALID),
        (("inclusionProof", "checkpoint", "envelope"), Code.CHECKPOINT_INVALID),
        (("inclusionProof", "hashes", 0), Code.LOG_PROOF_INVALID),
    ):
        assert result(authority, changed(entry, place, spoilt), root=root) is code


class ChangingLog(CertificateLog):
    def __init__(self, kind: KeyType, change: Spoil) -> None:
        self.key, self._change = signing_key(kind=kind), change

    def stamp(self, precertificate: x509.Certificate, issuer: CertifiedKey, time: float) -> bytes:
        return self._change(super().stamp(precertificate, issuer, time))


def sct_result(by: CertificateLog, count: int = 1) -> Code | None:
    authority = KeylessAuthority("ci", replace(SIGSTORE.root(), ct_logs=listing(by.key)), [trusted()])
    bundle = SIGSTORE.sign_statement(holder=SIGSTORE.holder(logs=(by,) * count))
    return outcome(authority.verify, bundle_evidence(bundle), IMAGE, NOW)


@pytest.mark.parametrize("kind", KeyType)
def test_the_signature_of_a_certificate_transparency_log(kind: KeyType) -> None:
    hash_at, signature_at = 43, 47  # RFC 6962 section 3.2
    assert sct_result(ChangingLog(kind, bytes)) is None
    assert sct_result(ChangingLog(kind, lambda raw: raw[:signature_at] + flipped(raw[signature_at:]))) is Code.SCT_INVALID
    assert sct_result(ChangingLog(kind, lambda raw: raw[:hash_at] + b"\x02" + raw[hash_at + 1 :])) is Code.SCT_INVALID


def test_the_number_of_signatures_is_limited() -> None:
    assert [sct_result(SIGSTORE.ct, LIMITS.log_entries_per_bundle + more) for more in (0, 1)] == [None, Code.LIMIT_EXCEEDED]
    note = SIGSTORE.rekor1.checkpoint(("witness", bytes(8)))
    found = [outcome(checkpoint.parse, note, Limits(checkpoint_signatures=limit)) for limit in (2, 1)]
    assert found == [None, Code.LIMIT_EXCEEDED]


PROOF, PROMISE = ("inclusionProof",), ("inclusionPromise",)


@every_authority
@pytest.mark.parametrize(
    ("missing", "options", "code"),
    [
        ([PROOF], {"version": VERSION_1}, None),
        ([PROOF], {}, Code.LOG_PROOF_MISSING),
        ([(*PROOF, "checkpoint")], {}, Code.LOG_PROOF_MISSING),
        ([PROOF, PROMISE], {"version": VERSION_1}, Code.LOG_PROOF_MISSING),
        ([PROMISE], {}, None),
        ([], {"stamps": 0}, None),
        ([PROMISE], {"stamps": 0}, Code.TIME_NOT_PROVEN),
    ],
    ids=str,
)
def test_a_missing_proof(missing: list[Place], options: dict[str, Any], code: Code | None, authority: str) -> None:
    entry = entry_for(authority)
    for place in missing:
        entry = with_value(entry, place, ...)
    assert result(authority, entry, **options) is code


@every_authority
def test_a_promise_that_the_log_signed_without_a_time(authority: str) -> None:
    entry = with_value(entry_for(authority), ("integratedTime",), ...)
    signed = {"body": entry["canonicalizedBody"], "logID": SIGSTORE.rekor1.id.hex(), "logIndex": int(entry["logIndex"])}
    promise = SIGSTORE.rekor1.key.sign(rekor.canonical({**signed, "integratedTime": None}))
    assert result(authority, with_value(entry, (*PROMISE, "signedEntryTimestamp"), b64(promise))) is Code.SET_INVALID


@pytest.mark.parametrize(
    ("place", "value", "code"),
    [
        (("kindVersion", "kind"), "intoto", Code.LOG_ENTRY_MISMATCH),
        ((*PROOF, "hashes", 0), 1, Code.MALFORMED),
        ((*PROOF, "hashes", 0), b64(bytes(31)), Code.MALFORMED),
    ],
)
def test_a_wrong_field_of_the_entry(place: Place, value: object, code: Code) -> None:
    assert result("keyless", with_value(entry_for("keyless"), place, value)) is code


@every_authority
@pytest.mark.parametrize(
    ("place", "value", "code"),
    [
        (("envelope", "payload"), ..., None),
        (("envelope", "payload"), b64(b64(b"{}").encode()), Code.LOG_ENTRY_MISMATCH),
        (("envelope", "payloadType"), "text/plain", Code.LOG_ENTRY_MISMATCH),
        (("envelope", "signatures"), [], Code.LOG_ENTRY_MISMATCH),
        (("envelope", "signatures", 0), "text", Code.MALFORMED),
        (("envelope", "signatures", 0, "sig"), b64(b64(b"other").encode()), Code.LOG_ENTRY_MISMATCH),
        (("envelope", "signatures", 0, "publicKey"), b64(b"no PEM"), Code.MALFORMED),
        (("payloadHash", "value"), "00" * 32, Code.LOG_ENTRY_MISMATCH),
        (("payloadHash", "algorithm"), "md5", Code.MALFORMED),
    ],
)
def test_a_field_of_the_logged_body(place: Place, value: object, code: Code | None, authority: str) -> None:
    body = with_value(rekor.intoto(ENVELOPE, logged_pem(authority)), ("spec", "content", *place), value)
    assert result(authority, SIGSTORE.rekor1.entry(body)) is code


@every_authority
def test_a_key_that_is_logged_as_a_certificate_and_the_reverse(authority: str) -> None:
    labels = (b"PUBLIC KEY", b"CERTIFICATE") if authority == "key" else (b"CERTIFICATE", b"PUBLIC KEY")
    body = rekor.dsse(b"", ENVELOPE, logged_pem(authority).replace(*labels))
    assert result(authority, SIGSTORE.rekor1.entry(body)) is Code.LOG_ENTRY_MISMATCH


def test_a_message_signature_that_is_logged_as_an_envelope() -> None:
    bundle = SIGSTORE.sign_message(holder=HOLDER)
    envelope = {"payload": b64(MANIFEST), "signatures": [{"sig": bundle["messageSignature"]["signature"]}]}
    bundle["verificationMaterial"]["tlogEntries"] = [SIGSTORE.rekor1.entry(rekor.dsse(b"", envelope, HOLDER.pem))]
    assert outcome(SIGSTORE.authority().verify, bundle_evidence(bundle), IMAGE, NOW) is Code.LOG_ENTRY_MISMATCH


@pytest.mark.parametrize(
    ("index", "size", "code"), [(1, 2, None), (0, 1, Code.LOG_PROOF_INVALID), (1, 4, Code.LOG_PROOF_INVALID)]
)
def test_a_path_to_the_right_hash_must_fit_the_size_of_the_tree(index: int, size: int, code: Code | None) -> None:
    leaves = [b"first", b"second"]
    assert outcome(log.check_inclusion, b"second", index, size, rekor.audit_path(1, leaves), rekor.root_hash(leaves)) is code


def test_the_index_and_the_checkpoint_must_belong_to_the_proof() -> None:
    entry, later = (SIGSTORE.entry("dsse 2", b"", ENVELOPE, HOLDER, SIGNATURE) for _ in range(2))
    assert result("keyless", entry) is None
    assert result("keyless", entry | {"logIndex": later["logIndex"]}) is Code.LOG_PROOF_INVALID
    mixed = with_value(entry, (*PROOF, "checkpoint"), later["inclusionProof"]["checkpoint"])
    assert result("keyless", mixed) is Code.CHECKPOINT_INVALID


@every_authority
def test_an_entry_without_a_signature_cannot_be_compared_with_a_bundle(authority: str) -> None:
    body = rekor.intoto_1(payloads.encode(ENVELOPE), ENVELOPE, logged_pem(authority))
    assert result(authority, SIGSTORE.rekor1.entry(body)) is Code.LOG_ENTRY_MISMATCH


def test_the_log_must_have_the_same_certificate_and_the_same_stored_envelope() -> None:
    renewed = SIGSTORE.holder(time=T0 - 1)
    assert result("keyless", SIGSTORE.rekor1.entry(rekor.dsse(b"", ENVELOPE, renewed.pem))) is Code.LOG_ENTRY_MISMATCH
    stored, annotations = SIGSTORE.attest_layer(statement(SPDX), logged=rekor.intoto_1)
    del annotations[STAMP]
    for layer, code in ((stored, None), (stored + b" ", Code.LOG_ENTRY_MISMATCH)):
        assert outcome(SIGSTORE.authority().verify, attestation_layer(layer, annotations), IMAGE, NOW) is code
