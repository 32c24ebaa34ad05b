"""Signatures in JSON: Sigstore bundles, the bundles of cosign 2, and DSSE envelopes without a bundle.

`read` recognizes the format by its fields, and returns a `Piece`: unverified evidence, with the digest of the signed file.
"""

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from controller.base.errors import Code, Reason, Refused
from controller.base.model.attachments import Attachment
from controller.base.model.evidence import Envelope, Evidence, Format, Material
from controller.base.parsing.strict_json import decode64, object_member, optional_string_member, read_object, string_member
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.tools.artifacts.content import Content
from controller.tools.artifacts.signed import ORIGIN, Piece, with_content, wrap_signature
from controller.verify.formats import bundle, dsse, statement

_COSIGN_BUNDLE: Final = "cosign bundle"
_CERTIFICATE: Final = re.compile(rb"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")


def read(content: Content, raw: bytes, limits: Limits) -> Piece:
    """Read `raw`, a JSON document with a signature or an attestation. `content` is the signed file."""
    document = read_object(raw, "the signature", limit=limits.attestation_bytes)
    if "mediaType" in document:
        return _to_piece(content, parse_bundle(raw, limits), limits)
    if "base64Signature" in document:
        return _read_cosign_bundle(content, document, limits)
    if "payloadType" in document:
        return _read_bare_envelope(content, document, limits)
    raise Refused(
        Code.WRONG_FORMAT,
        "the signature is JSON in a form that Sigward does not read",
        expected="a Sigstore bundle, a bundle of cosign 2, or a DSSE envelope",
        found=f"an object with the fields {list(document)!r}"[:200],
    )


def parse_bundle(raw: bytes, limits: Limits) -> Evidence:
    """Parse a Sigstore bundle from a file."""
    return bundle.parse(Attachment(ORIGIN, media_type="", artifact_type="", annotations={}, payload=raw), limits)


def _read_cosign_bundle(content: Content, document: Mapping[str, Any], limits: Limits) -> Piece:
    """Read the file of `cosign sign-blob --bundle` or `cosign attest-blob --bundle`.

    It is a `LocalSignedPayload` (cosign 2, pkg/cosign/fetch.go). `cert` is PEM, usually in base64. It may be a public key,
    which is ignored. For an attestation, `base64Signature` is the whole envelope.
    """
    signature = decode64(string_member(document, "base64Signature", _COSIGN_BUNDLE), f"{_COSIGN_BUNDLE}.base64Signature")
    if not signature:
        raise Refused(Code.WRONG_FORMAT, f"{_COSIGN_BUNDLE}.base64Signature is empty")
    material = _read_certificates(optional_string_member(document, "cert", _COSIGN_BUNDLE), f"{_COSIGN_BUNDLE}.cert")
    if log_entry := object_member(document, "rekorBundle", _COSIGN_BUNDLE):
        material = replace(material, log_annotation=json.dumps(log_entry).encode())
    if signature.startswith(b"{") and b'"payloadType"' in signature:
        return _attestation_piece(content, dsse.parse(signature, limits), material, limits)
    return wrap_signature(content, signature, material)


def _read_bare_envelope(content: Content, document: dict[str, Any], limits: Limits) -> Piece:
    """Read a line of an `.intoto.jsonl`. A keyless signer puts its certificate into `signatures[0].cert`."""
    envelope = dsse.from_document(document, limits)
    field = "DSSE envelope.signatures[0]"
    material = _read_certificates(optional_string_member(document["signatures"][0], "cert", field), f"{field}.cert")
    text = "the envelope has no log entry, and Sigward does not search the log: ask the publisher for a Sigstore bundle"
    # This hint is shown only if the verification later fails with one of these two codes.
    hints = (Reason(Code.LOG_REQUIRED, text), Reason(Code.TIME_NOT_PROVEN, text))
    return replace(_attestation_piece(content, envelope, material, limits), hints=hints)


def _read_certificates(text: str, field: str) -> Material:
    """Return the certificates in PEM, or in the base64 of PEM. The first is the signer's."""
    pem = text.encode(errors="replace") if "-----BEGIN" in text else decode64(text, field)
    blocks = _CERTIFICATE.findall(pem)
    if not blocks:
        return Material()
    return Material(certificate=blocks[0], chain=tuple(blocks[1:]))


def _attestation_piece(content: Content, envelope: Envelope, material: Material, limits: Limits) -> Piece:
    claimed_type = dsse.claimed_predicate_type(envelope)
    evidence = Evidence.create(Format.COSIGN_ATTESTATION, ORIGIN, envelope, material, claimed_type=claimed_type)
    return _to_piece(content, evidence, limits)


def _to_piece(content: Content, evidence: Evidence, limits: Limits) -> Piece:
    """Return the evidence with the digest of `content` that it must be verified for.

    A statement may name the file by SHA-256 or SHA-512. If it names neither, SHA-256 is used, and the verification fails.
    """
    sha256, sha512 = content.digests
    if not isinstance(evidence.content, Envelope):
        return Piece(with_content(evidence, content), sha256)
    subjects = statement.parse(evidence.content.payload, limits).subjects
    for digest in (sha256, sha512):
        if any(subject.is_about(digest) for subject in subjects):
            return Piece(evidence, digest)
    return Piece(evidence, sha256)
