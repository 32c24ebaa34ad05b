"""The log entry that gitsign stores in a signature with `gitsign.rekorMode=offline`.

It is a `TransparencyLogEntry` (sigstore_rekor.proto) in protobuf's binary form. gitsign leaves out the field
`canonicalized_body`, so this module rebuilds it from the signature:
https://github.com/sigstore/gitsign/blob/main/docs/verification.md
"""

import base64
import hashlib
import io
import json
from typing import Final

from cryptography.hazmat.primitives.serialization import Encoding

from controller.base.errors import Code, Refused
from controller.base.model.evidence import InclusionProof, LogEntry
from controller.verify.certificates import Certificate

LOG_ENTRY: Final = "1.3.6.1.4.1.57264.3.1"
"""The object identifier of the unsigned CMS attribute that holds the entry."""


def log_entry(raw: bytes, message: bytes, signature: bytes, certificate: Certificate) -> LogEntry:
    """Return the entry, with the body that the log must have recorded for this signature."""
    pem = certificate.parsed.public_bytes(Encoding.PEM)
    spec = {
        "data": {"hash": {"algorithm": "sha256", "value": hashlib.sha256(message).hexdigest()}},
        "signature": {
            "content": base64.b64encode(signature).decode(),
            "publicKey": {"content": base64.b64encode(pem).decode()},
        },
    }
    body = {"apiVersion": "0.0.1", "kind": "hashedrekord", "spec": spec}
    entry = _ProtobufMessage(raw)
    # The arguments such as 2 and 5 are the field numbers in sigstore_rekor.proto.
    log_id = _ProtobufMessage(entry.bytes_field(2))
    inclusion_promise = _ProtobufMessage(entry.bytes_field(5))
    raw_proof = entry.bytes_field(6)
    return LogEntry(
        kind_and_version=None,
        log_id=log_id.bytes_field(1),
        index=entry.integers.get(1, 0),
        integrated_time=entry.integers.get(4),
        body=json.dumps(body, sort_keys=True, separators=(",", ":")).encode(),
        signed_entry_timestamp=inclusion_promise.bytes_field(1),
        proof=_read_proof(raw_proof) if raw_proof else None,
    )


def _read_proof(raw: bytes) -> InclusionProof:
    proof = _ProtobufMessage(raw)
    checkpoint = _ProtobufMessage(proof.bytes_field(5))
    return InclusionProof(
        index=proof.integers.get(1, 0),
        root_hash=proof.bytes_field(2),
        size=proof.integers.get(3, 0),
        hashes=tuple(proof.byte_strings.get(4, ())),
        checkpoint=checkpoint.bytes_field(1).decode(errors="replace"),
    )


class _ProtobufMessage:
    """The fields of a message by field number: https://protobuf.dev/programming-guides/encoding/."""

    def __init__(self, raw: bytes) -> None:
        self.integers: dict[int, int] = {}
        self.byte_strings: dict[int, list[bytes]] = {}
        stream = io.BytesIO(raw)
        while stream.tell() < len(raw):
            # A field starts with a number whose three low bits are the wire type, and whose other bits are the field's
            # number.
            field, wire_type = divmod(_read_varint(stream), 8)
            value = _read_varint(stream)
            match wire_type:
                case 0:  # a number
                    self.integers[field] = value
                case 2 if value <= len(raw) - stream.tell():  # bytes or a message, of the length `value`
                    self.byte_strings.setdefault(field, []).append(stream.read(value))
                case _:
                    raise Refused(Code.MALFORMED, "the log entry of gitsign has an invalid field")

    def bytes_field(self, field: int) -> bytes:
        """Return the bytes of a field; empty if it is absent. Of a repeated field, return the last value."""
        values = self.byte_strings.get(field)
        return values[-1] if values else b""


def _read_varint(stream: io.BytesIO) -> int:
    """Read a number of up to 63 bits. A byte holds 7 bits, and its highest bit says that an additional byte follows."""
    value = 0
    for shift in range(0, 63, 7):
        next_byte = stream.read(1)
        if not next_byte:
            break
        octet = ord(next_byte)
        value |= (octet & 0x7F) << shift
        if not octet & 0x80:
            return value
    raise Refused(Code.MALFORMED, "the log entry of gitsign has an invalid number")
