"""Decide whether sigstore-python 4.5 can verify a piece of keyless evidence (its `models.py` and `verify/verifier.py`).

`opinions.py` asks the library for a second opinion on evidence that Sigward has accepted. The library supports fewer forms
of evidence, and its exceptions do not tell an unsupported form from a forgery. So `find_unsupported_feature` decides
beforehand. The `_unsupported_in_…` functions return the unsupported feature of their part in words, or "" if there is none.

Evidence that is missing something that the authority requires, such as a log entry, is reported as supported. Sigward should
have refused it, and the library must get the chance to disagree.
"""

import sys
from contextlib import suppress
from typing import Final

from cryptography import x509

from controller.base.errors import Refused
from controller.base.model.evidence import Envelope, Evidence, Format, LogEntry, Material, MessageSignature
from controller.base.model.reference import Digest
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.verify import certificates
from controller.verify.authorities.keyless import KeylessTrust
from controller.verify.formats import timestamp as timestamp_format
from controller.verify.roots import RootAuthority, TrustedRoot
from controller.verify.transparency.timestamp_authority import names_certificate

# The kinds and versions of log entries that the library can check, for DSSE envelopes and for message signatures.
_ENTRIES_FOR_ENVELOPES: Final = frozenset({("dsse", "0.0.1"), ("hashedrekord", "0.0.2")})
_ENTRIES_FOR_MESSAGES: Final = frozenset({("hashedrekord", "0.0.1"), ("hashedrekord", "0.0.2")})
_NO_LIMITS: Final = Limits.model_construct(timestamp_bytes=sys.maxsize, certificates_per_chain=sys.maxsize)
"""The timestamps have passed the limits of the settings, which may be above the defaults."""


def find_unsupported_feature(evidence: Evidence, digest: Digest, trust: KeylessTrust) -> str:
    """Describe the first feature of the evidence that the library does not support; empty if it supports all."""
    if evidence.format is not Format.BUNDLE:
        return f"a {evidence.format} that is not in a bundle"
    return (
        _unsupported_in_content(evidence, digest)
        or _unsupported_in_root(trust.root)
        or _unsupported_in_log_entries(evidence, trust)
        or _unsupported_in_timestamps(evidence.material, trust)
        or _unsupported_in_certificates(evidence.material, trust)
    )


def _unsupported_in_content(evidence: Evidence, digest: Digest) -> str:
    content = evidence.content
    if not isinstance(content, MessageSignature):
        return ""
    # The library needs the SHA-256 of the image manifest: the image's digest, or else the manifest's bytes to hash.
    has_sha256 = digest.algorithm == "sha256" or content.artifact is not None
    if content.algorithm != "SHA2_256" or not has_sha256:
        return "a message signature without SHA-256"
    return ""


def _unsupported_in_root(root: TrustedRoot) -> str:
    if not root.logs:
        return "a trusted root without a transparency log"
    if not root.ct_logs:
        return "a trusted root without a certificate transparency log"
    return ""


def _unsupported_in_log_entries(evidence: Evidence, trust: KeylessTrust) -> str:
    entries = evidence.material.log_entries
    if len(entries) > 1:
        return "a bundle with several log entries"
    entry = entries[0] if entries else None
    if not isinstance(entry, LogEntry) or not trust.root.find_log(entry.log_id):
        if trust.log_required:
            return ""  # Sigward should have refused evidence without a log entry, so let the library disagree
        return "a bundle without an entry of a trusted log"
    return _unsupported_in_log_entry(entry, evidence, trust)


def _unsupported_in_log_entry(entry: LogEntry, evidence: Evidence, trust: KeylessTrust) -> str:
    kinds = _ENTRIES_FOR_ENVELOPES if isinstance(evidence.content, Envelope) else _ENTRIES_FOR_MESSAGES
    if entry.kind_and_version not in kinds:
        kind = " ".join(entry.kind_and_version or ("unknown",))
        return f"a log entry of kind {kind[:40]}"
    if entry.proof is None or not entry.proof.checkpoint:
        return "a log entry without an inclusion proof and its checkpoint"
    has_time = bool(entry.signed_entry_timestamp or readable_timestamps(evidence.material))
    if has_time:
        return ""
    if trust.log_required:
        return ""  # `log_required` also demands a proven time, so let the library disagree
    return "a bundle without a proof of its time"


def _unsupported_in_timestamps(material: Material, trust: KeylessTrust) -> str:
    tokens = readable_timestamps(material)
    timestamps = [timestamp for timestamp in material.timestamps if timestamp in tokens]
    if timestamps and not trust.root.timestamp_authorities:
        return "a timestamp, and a trusted root without a timestamp authority"
    if len(set(timestamps)) < len(timestamps):
        return "a bundle with the same timestamp twice"
    if any(map(_is_bare_token, timestamps)):
        return "a timestamp token without its response"
    if any(isinstance(entry, LogEntry) and entry.signed_entry_timestamp for entry in material.log_entries):
        return ""  # the library skips a timestamp that it cannot verify, and takes the time from the log
    features = [
        _unsupported_in_authority(token, authority)
        for token in tokens.values()
        for authority in trust.root.timestamp_authorities
        if authority.chain[0].is_authority or names_certificate(token.signer, authority.chain[0])
    ]
    return features[0] if features and all(features) else ""  # one usable timestamp is enough


def readable_timestamps(material: Material) -> dict[bytes, timestamp_format.TimestampToken]:
    """Return the timestamps that the library gets, with their parsed forms.

    It would reject the whole bundle for a stranger's malformed timestamp. Without it, it still needs a proven time.
    """
    tokens = {}
    for timestamp in material.timestamps:
        with suppress(Refused):
            tokens[timestamp] = timestamp_format.read(timestamp, _NO_LIMITS)
    return tokens


def _unsupported_in_authority(token: timestamp_format.TimestampToken, authority: RootAuthority) -> str:
    """Describe why the library cannot use this authority for a timestamp (its `_verify_signed_timestamp`)."""
    if authority.chain[0].is_authority or len(authority.chain) == 1:
        return "a timestamp authority that the trusted root does not list with its signing certificate and its CA"
    if token.time == authority.window.end:
        return "a timestamp at the very end of its authority's validity"
    return ""


def _is_bare_token(timestamp: bytes) -> bool:
    """Whether a timestamp is only the token, without the TimeStampResp around it.

    A response begins with its status, which is a sequence. A token begins with an OID (RFC 3161 section 2.4.2).
    """
    try:
        return der.read(timestamp, "timestamp").inside().take_optional(der.SEQUENCE) is None
    except Refused:
        return False


def _unsupported_in_certificates(material: Material, trust: KeylessTrust) -> str:
    root_certificates = {certificate.der for authority in trust.root.authorities for certificate in authority.chain}
    if not root_certificates.issuperset(material.chain):
        return "an intermediate CA that is not in the trusted root"
    if material.certificate[0] != der.SEQUENCE:
        return "a certificate that is not in DER"
    certificate = certificates.parse(material.certificate, "signing certificate", limit=len(material.certificate))
    if certificate.key.algorithm != "ECDSA P-256":
        return f"a certificate for a key of type {certificate.key.algorithm}"
    if any(name.kind not in {"URI", "email"} for name in certificate.names):
        return "an identity that is neither a URI nor an email address"
    for extension in certificate.parsed.extensions:
        if isinstance(extension.value, x509.PrecertificateSignedCertificateTimestamps) and len(extension.value) > 1:
            return "a certificate in several certificate transparency logs"
    return ""
