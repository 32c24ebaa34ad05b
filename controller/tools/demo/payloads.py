"""Signed payloads and their envelopes.

The functions do not check their arguments, so that tests can also create invalid payloads.
"""

import base64
import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from controller.base.model.reference import Digest
from controller.tools.demo.media_types import CLAIM_TYPE, IN_TOTO, SIGSTORE_BUNDLE, STATEMENT_V01
from controller.tools.demo.signing_keys import Hash, SigningKey

_BUNDLE_HASHES: Final = {Hash.SHA256: "SHA2_256", Hash.SHA384: "SHA2_384", Hash.SHA512: "SHA2_512"}


def encode(document: object) -> bytes:
    """Return JSON without spaces, as Go writes it. The fields keep their order."""
    return json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()


def claim(
    digest: Digest | str, docker_reference: str, optional: Mapping[str, Any] | None = None, *, kind: str = CLAIM_TYPE
) -> bytes:
    """Return the simple signing payload that cosign 2 signs (cosign SIGNATURE_SPEC.md).

    Args:
        digest: The digest of the manifest.
        docker_reference: The repository according to the signer.
        optional: The annotations; None becomes null, as cosign writes it without annotations.
        kind: The value of `critical.type`.
    """
    return encode(
        {
            "critical": {
                "identity": {"docker-reference": docker_reference},
                "image": {"docker-manifest-digest": str(digest)},
                "type": kind,
            },
            "optional": dict(optional) if optional is not None else None,
        }
    )


def subject(digest: Digest, name: str = "", annotations: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """Return a subject of a statement (in-toto ResourceDescriptor). Empty names and annotations are left out."""
    document: dict[str, Any] = {"name": name} if name else {}
    document["digest"] = {digest.algorithm: digest.hex}
    if annotations:
        document["annotations"] = dict(annotations)
    return document


def statement(
    subjects: Sequence[Mapping[str, Any]], predicate_type: str, predicate: object, *, kind: str = STATEMENT_V01
) -> bytes:
    """Return an in-toto statement. `predicate` is any JSON value, and `kind` the value of `_type`."""
    return encode(
        {"_type": kind, "subject": list(subjects), "predicateType": predicate_type, "predicate": predicate},
    )


def pre_authentication_encoding(payload_type: str, payload: bytes) -> bytes:
    """Return the signed bytes of a DSSE envelope (DSSE protocol v1, "Signature Definition")."""
    kind = payload_type.encode()
    return b"DSSEv1 %d %b %d %b" % (len(kind), kind, len(payload), payload)


def envelope(payload: bytes, *keys: SigningKey, payload_type: str = IN_TOTO, key_ids: Sequence[str] = ()) -> dict[str, Any]:
    """Return a DSSE envelope with a signature by each key (DSSE envelope v1).

    `key_ids` are the key IDs of the signatures, in order. Additional signatures have an empty key ID, as with cosign 2.
    """
    encoding = pre_authentication_encoding(payload_type, payload)
    signatures = []
    for position, key in enumerate(keys):
        key_id = key_ids[position] if position < len(key_ids) else ""
        signatures.append({"keyid": key_id, "sig": _base64(key.sign(encoding))})
    return {"payloadType": payload_type, "payload": _base64(payload), "signatures": signatures}


def bundle(content: Mapping[str, Any], hint: str, *, media_type: str = SIGSTORE_BUNDLE, **material: object) -> bytes:
    """Return a Sigstore bundle with a hint to a public key (sigstore_bundle.proto).

    Args:
        content: A mapping with `dsseEnvelope` or `messageSignature`.
        hint: The hint to the key. It is not signed.
        media_type: The media type, which contains the version.
        material: Additional fields of `verificationMaterial` (`tlogEntries`, `certificate`).
    """
    return encode(
        {"mediaType": media_type, "verificationMaterial": {"publicKey": {"hint": hint}, **material}, **content},
    )


def bundle_envelope(dsse: Mapping[str, Any]) -> dict[str, Any]:
    """Return a DSSE envelope as the `content` for `bundle`. Empty key IDs are left out, as in protobuf JSON."""
    signatures = [{name: value for name, value in entry.items() if value} for entry in dsse["signatures"]]
    return {"dsseEnvelope": {**dsse, "signatures": signatures}}


def message_signature(message: bytes, key: SigningKey) -> dict[str, Any]:
    """Return a signature over `message`, with its digest as a hint (sigstore_common.proto, MessageSignature)."""
    digest = {"algorithm": _BUNDLE_HASHES[key.hash], "digest": _base64(hashlib.new(key.hash, message).digest())}
    return {"messageSignature": {"messageDigest": digest, "signature": _base64(key.sign(message))}}


def signature(payload: bytes, key: SigningKey) -> str:
    """Return a signature in base64, as cosign 2 writes it into an annotation."""
    return _base64(key.sign(payload))


def _base64(content: bytes) -> str:
    return base64.b64encode(content).decode()
