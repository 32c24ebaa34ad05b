"""Attack 3: a valid log entry that belongs to something else (CVE-2022-23649, CVE-2022-36056, CVE-2026-22703)."""

import copy
import hashlib
import json
from collections.abc import Callable
from typing import Any

import pytest

from controller.base.errors import Code, Reason, Refused
from controller.base.model.evidence import Evidence
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGN
from tests.support.builders.evidence import IMAGE, MANIFEST, OTHER, statement
from tests.support.signers import rekor
from tests.support.signers.authorities import Identity, b64
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import (
    ENTRY,
    NOW,
    PrivateSigstore,
    attestation_layer,
    bundle_evidence,
    from_base64,
    signature_layer,
)

HASH = hashlib.sha256(b"another").digest()
Change = Callable[[dict[str, Any]], None]


def put(*path: str | int, value: Any) -> Change:
    def change(document: dict[str, Any]) -> None:
        place: Any = document
        for step in path[:-1]:
            place = place[step]
        place[path[-1]] = value

    return change


def refusal(sigstore: PrivateSigstore, piece: Evidence) -> Reason:
    with pytest.raises(Refused) as caught:
        sigstore.authority().verify(piece, IMAGE, NOW)
    return caught.value.reason


def relogged(sigstore: PrivateSigstore, bundle: dict[str, Any], change: Change) -> dict[str, Any]:
    """The bundle with a changed entry that the same log accepted, so that every signature of the log is valid."""
    (entry,) = bundle["verificationMaterial"]["tlogEntries"]
    body = json.loads(from_base64(entry["canonicalizedBody"]))
    change(body)
    new = sigstore.rekor1.entry(body) if "inclusionPromise" in entry else sigstore.rekor2.entry(body)
    changed = copy.deepcopy(bundle)
    changed["verificationMaterial"]["tlogEntries"] = [new]
    return changed


FOREIGN = b64(signing_key("foreign").public_pem.encode())
DATA, SIGNATURE = ("spec", "data", "hash"), ("spec", "signature")
V2 = ("spec", "hashedRekordV002")
ENVELOPE = ("spec", "content", "envelope")
CHANGES: dict[str, dict[str, tuple[Change, str]]] = {
    "hashedrekord": {
        "digest": (put(*DATA, "value", value=HASH.hex()), "another digest of the signed bytes"),
        "signature": (put(*SIGNATURE, "content", value=b64(b"another")), "another signature"),
        "key": (put(*SIGNATURE, "publicKey", "content", value=FOREIGN), "another certificate"),
        "kind": (put("kind", value="rekord"), "an unsupported kind"),
        "version": (put("apiVersion", value="0.0.9"), "an unsupported kind"),
    },
    "dsse": {
        "payload": (put("spec", "payloadHash", "value", value=HASH.hex()), "another digest of the payload"),
        "signature": (put("spec", "signatures", 0, "signature", value=b64(b"another")), "another signature"),
        "key": (put("spec", "signatures", 0, "verifier", value=FOREIGN), "another certificate"),
        "none": (put("spec", "signatures", value=[]), "another number of signatures"),
    },
    "intoto": {
        "payload hash": (put("spec", "content", "payloadHash", "value", value=HASH.hex()), "another digest of the payload"),
        "payload": (put(*ENVELOPE, "payload", value=b64(b64(b"another").encode())), "another payload"),
        "payload type": (put(*ENVELOPE, "payloadType", value="text/plain"), "another payload type"),
        "signature": (put(*ENVELOPE, "signatures", 0, "sig", value=b64(b64(b"another").encode())), "another signature"),
        "key": (put(*ENVELOPE, "signatures", 0, "publicKey", value=FOREIGN), "another certificate"),
    },
    "hashedrekord 2": {
        "digest": (put(*V2, "data", "digest", value=b64(HASH)), "another digest of the signed bytes"),
        "signature": (put(*V2, "signature", "content", value=b64(b"another")), "another signature"),
        "key": (
            put(*V2, "signature", "verifier", "x509Certificate", "rawBytes", value=b64(b"another")),
            "another certificate",
        ),
        "kind of key": (put(*V2, "signature", "verifier", "keyDetails", value="PKIX_ED25519"), "another kind of key"),
    },
    "dsse 2": {
        "payload": (put("spec", "dsseV002", "payloadHash", "digest", value=b64(HASH)), "another digest of the payload"),
        "signature": (put("spec", "dsseV002", "signatures", 0, "content", value=b64(b"another")), "another signature"),
    },
}


@pytest.mark.parametrize(("kind", "field"), [(kind, field) for kind, fields in CHANGES.items() for field in fields])
def test_each_changed_field_of_an_entry_is_rejected(kind: str, field: str) -> None:
    sigstore = PrivateSigstore()
    change, words = CHANGES[kind][field]
    if kind in {"hashedrekord", "hashedrekord 2"}:
        bundle = sigstore.sign_message([kind], stamps=1)
    else:
        bundle = sigstore.sign_statement([kind], stamps=1)
    (fact,) = sigstore.authority().verify(bundle_evidence(bundle), IMAGE, NOW)
    assert fact.digest == IMAGE
    reason = refusal(sigstore, bundle_evidence(relogged(sigstore, bundle, change)))
    assert reason.code is Code.LOG_ENTRY_MISMATCH
    assert words in reason.message


WITHOUT_SIGNATURE = {
    "envelope": (put("spec", "content", "hash", "value", value=HASH.hex()), "another digest of the envelope"),
    "payload": (put("spec", "content", "payloadHash", "value", value=HASH.hex()), "another digest of the payload"),
    "key": (put("spec", "publicKey", value=FOREIGN), "another certificate"),
}


@pytest.mark.parametrize("field", WITHOUT_SIGNATURE)
def test_each_changed_field_of_an_entry_without_the_signature_is_rejected(field: str) -> None:
    """intoto 0.0.1, which occurs only with `.att` tags."""
    sigstore = PrivateSigstore()
    change, words = WITHOUT_SIGNATURE[field]

    def changed(*about: Any) -> dict[str, Any]:
        entry = rekor.intoto_1(*about)
        change(entry)
        return entry

    content = statement("https://example.com/x")
    assert sigstore.authority().verify(attestation_layer(*sigstore.attest_layer(content, logged=rekor.intoto_1)), IMAGE, NOW)
    reason = refusal(sigstore, attestation_layer(*sigstore.attest_layer(content, logged=changed)))
    assert (reason.code, reason.message) == (Code.LOG_ENTRY_MISMATCH, f"the log entry records {words}")


def test_an_entry_without_the_signature_does_not_prove_the_time_of_another_signature() -> None:
    """ECDSA signatures differ every time: the entry is for the first signature, and the timestamp for the second."""
    sigstore, holder = PrivateSigstore(), PrivateSigstore().holder()
    content = statement("https://example.com/x")
    (_, logged), (stored, annotations) = (sigstore.attest_layer(content, holder, logged=rekor.intoto_1) for _ in range(2))
    reason = refusal(sigstore, attestation_layer(stored, {**annotations, ENTRY: logged[ENTRY]}))
    assert (reason.code, reason.message) == (Code.LOG_ENTRY_MISMATCH, "the log entry records another digest of the envelope")


def test_an_entry_without_the_signature_is_rejected_in_a_bundle() -> None:
    """The bundle does not contain the logged bytes, so any signature by the key would match."""
    sigstore = PrivateSigstore()
    holder = sigstore.holder()
    bundle = sigstore.sign_statement(stamps=1, holder=holder)
    envelope = bundle["dsseEnvelope"]
    entry = sigstore.rekor1.entry(rekor.intoto_1(payloads.encode(envelope), envelope, holder.pem))
    bundle["verificationMaterial"]["tlogEntries"] = [entry]
    reason = refusal(sigstore, bundle_evidence(bundle))
    assert reason.code is Code.LOG_ENTRY_MISMATCH
    assert "records no signature" in reason.message


@pytest.mark.parametrize("kind", ["dsse", "intoto", "hashedrekord 2", "dsse 2"])
@pytest.mark.parametrize("what", ["another key's", "another statement's", "another signature by the same key"])
def test_the_entry_of_another_bundle_is_rejected(kind: str, what: str) -> None:
    sigstore = PrivateSigstore()
    holder = sigstore.holder()
    bundle = sigstore.sign_statement([kind], stamps=1, holder=holder)
    match what:
        case "another key's":
            other_holder = sigstore.ca.certify(signing_key("somebody else"), Identity("mallory@example.com"))
            other = sigstore.sign_statement([kind], holder=other_holder)
        case "another statement's":
            other = sigstore.sign_statement([kind], holder=holder, content=statement(COSIGN_SIGN, None, OTHER))
        case _:
            other = sigstore.sign_statement([kind], holder=holder)
    bundle["verificationMaterial"]["tlogEntries"] = other["verificationMaterial"]["tlogEntries"]
    assert refusal(sigstore, bundle_evidence(bundle)).code is Code.LOG_ENTRY_MISMATCH


def test_the_entry_of_an_envelope_is_rejected_for_a_manifest() -> None:
    sigstore = PrivateSigstore()
    holder = sigstore.holder()
    bundle = sigstore.sign_message(holder=holder)
    signature = bundle["messageSignature"]["signature"]
    envelope = {"payload": b64(MANIFEST), "payloadType": "text/plain", "signatures": [{"sig": signature}]}
    entry = sigstore.rekor1.entry(rekor.dsse(b"", envelope, holder.pem))
    bundle["verificationMaterial"]["tlogEntries"] = [entry]
    reason = refusal(sigstore, bundle_evidence(bundle))
    assert (reason.code, reason.message) == (Code.LOG_ENTRY_MISMATCH, "the log entry records another kind")


def test_fields_that_contradict_the_body_of_the_entry_are_rejected() -> None:
    sigstore = PrivateSigstore()
    bundle = sigstore.sign_statement()
    bundle["verificationMaterial"]["tlogEntries"][0]["kindVersion"] = {"kind": "intoto", "version": "0.0.2"}
    assert refusal(sigstore, bundle_evidence(bundle)).code is Code.LOG_ENTRY_MISMATCH


def test_the_log_annotation_of_another_signature_is_rejected() -> None:
    sigstore = PrivateSigstore()
    claim, annotations = sigstore.sign_layer()
    _, others = sigstore.sign_layer()
    reason = refusal(sigstore, signature_layer(claim, {**annotations, ENTRY: others[ENTRY]}))
    assert (reason.code, reason.message) == (Code.LOG_ENTRY_MISMATCH, "the log entry records another signature")


def test_an_attestation_stored_with_other_bytes_than_logged_is_rejected() -> None:
    """The envelope has an extra space, but entry and timestamp are for the logged bytes."""
    sigstore = PrivateSigstore()
    stored, annotations = sigstore.attest_layer(statement("https://example.com/x"))
    assert sigstore.authority().verify(attestation_layer(stored, annotations), IMAGE, NOW)
    reason = refusal(sigstore, attestation_layer(stored + b" ", annotations))
    assert (reason.code, reason.message) == (Code.LOG_ENTRY_MISMATCH, "the log entry records another digest of the envelope")


@pytest.mark.parametrize(
    ("name", "value", "code"),
    [
        ("logIndex", "5000007", Code.SET_INVALID),
        ("integratedTime", "1760000002", Code.SET_INVALID),
        ("integratedTime", "0", Code.SET_INVALID),
        ("logId", {"keyId": b64(b"\0" * 32)}, Code.LOG_UNTRUSTED),
        ("inclusionPromise", {"signedEntryTimestamp": b64(b"another")}, Code.SET_INVALID),
        ("inclusionProof", None, Code.LOG_PROOF_MISSING),
    ],
)
def test_a_changed_signed_entry_timestamp_is_rejected(name: str, value: object, code: Code) -> None:
    sigstore = PrivateSigstore()
    bundle = sigstore.sign_statement()
    bundle["verificationMaterial"]["tlogEntries"][0][name] = value
    assert refusal(sigstore, bundle_evidence(bundle)).code is code


def test_a_time_that_the_log_did_not_sign_proves_nothing() -> None:
    """Without the signed entry timestamp, the sender chooses `integratedTime`."""
    sigstore = PrivateSigstore()
    bundle = sigstore.sign_statement()
    del bundle["verificationMaterial"]["tlogEntries"][0]["inclusionPromise"]
    assert refusal(sigstore, bundle_evidence(bundle)).code is Code.TIME_NOT_PROVEN


def test_a_changed_payload_under_a_valid_entry_is_rejected() -> None:
    """The signature fails before the entry is checked."""
    sigstore = PrivateSigstore()
    bundle = sigstore.sign_statement()
    other = payloads.bundle_envelope(payloads.envelope(statement(COSIGN_SIGN, None, OTHER), signing_key("foreign")))
    bundle["dsseEnvelope"]["payload"] = other["dsseEnvelope"]["payload"]
    assert refusal(sigstore, bundle_evidence(bundle)).code is Code.SIGNATURE_INVALID


def test_an_entry_with_unknown_or_missing_members_is_rejected() -> None:
    """An unknown field may be a restriction. cosign's annotation with a signed entry timestamp alone is not an entry."""
    sigstore = PrivateSigstore()
    document = sigstore.sign_statement(["dsse"])
    entries = document["verificationMaterial"]["tlogEntries"]
    parts = [entries[0], *(part for part in entries[0].values() if isinstance(part, dict))]
    for part in (*parts, entries[0]["inclusionProof"]["checkpoint"], document["dsseEnvelope"]["signatures"][0]):
        part["unknown"] = None
        assert unread(document) == (Code.MALFORMED, "'unknown'")
        del part["unknown"]
    assert sigstore.authority().verify(bundle_evidence(document), IMAGE, NOW)
    _, annotations = sigstore.sign_layer()
    entries[:] = [json.loads(annotations[ENTRY])]
    first = "application/vnd.dev.sigstore.bundle+json;version=0.1"  # it requires no inclusion proof
    assert unread({**document, "mediaType": first}) == (Code.MALFORMED, "'SignedEntryTimestamp'")


@pytest.mark.parametrize("name", ["inclusionPromise", "inclusionProof"])
def test_an_empty_promise_or_proof_does_not_count_as_absent(name: str) -> None:
    document = PrivateSigstore().sign_statement(["dsse"], stamps=1)
    document["verificationMaterial"]["tlogEntries"][0][name] = {}
    assert unread(document)[0] is Code.MALFORMED


def unread(document: dict[str, Any]) -> tuple[Code, str]:
    """The reason why a bundle cannot be read or is not accepted."""
    with pytest.raises(Refused) as caught:
        PrivateSigstore().authority().verify(bundle_evidence(document), IMAGE, NOW)
    return caught.value.reason.code, caught.value.reason.found
