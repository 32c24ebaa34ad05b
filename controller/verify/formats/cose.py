"""Parse Notary Project signatures in the COSE encoding (RFC 9052 section 4.2, COSE_Sign1; signature-envelope-cose.md).

An envelope is the CBOR array [protected headers, unprotected headers, payload, signature] under tag 18. Only the protected
headers are signed; they are CBOR again, inside a byte string. The name of a header is its *label*, a number or a string.
Nothing is verified here: `authorities/notation.py` does that with the result.
"""

from collections.abc import Mapping
from typing import Final

from controller.base.settings import Limits
from controller.verify.formats import cbor
from controller.verify.formats.cbor import Tagged, Value
from controller.verify.formats.notation import (
    AUTHENTIC_TIME,
    EXPIRY,
    SCHEME,
    SIGNING_TIME,
    TIMESTAMP,
    WHAT,
    ParsedEnvelope,
    SignedHeaders,
    check_chain,
    check_disjoint,
    check_size,
    malformed,
)

_SIGN1: Final = 18  # the CBOR tag of a COSE_Sign1 message
_EPOCH: Final = 1  # the CBOR tag of a time in POSIX seconds
_ALGORITHMS: Final[Mapping[int, str]] = {
    -37: "PS256",
    -38: "PS384",
    -39: "PS512",
    -7: "ES256",
    -35: "ES384",
    -36: "ES512",
}
_ALGORITHM, _CRITICAL, _CONTENT_TYPE, _X5CHAIN = 1, 2, 3, 33  # the labels of standard headers
_MAX_CRITICAL: Final = 16
_LAST_SECOND: Final = 253402300799  # the end of the year 9999

_Headers = Mapping[int | str, Value]


def parse_envelope(raw: bytes, limits: Limits) -> ParsedEnvelope:
    """Parse an envelope.

    Raises:
        Refused: `Malformed`, `Ambiguous`, `LimitExceeded`, `NoCertificate`.
    """
    check_size(raw, limits)
    match cbor.read(raw, WHAT):
        case Tagged(tag, [bytes(protected_bytes), dict(unprotected), bytes(payload), bytes(signature)]) if tag == _SIGN1:
            pass  # the pattern has assigned the four parts
        case _:
            expected = f"tag {_SIGN1} with protected header, unprotected header, payload and signature"
            raise malformed("is not a COSE_Sign1 message", expected=expected)
    protected = cbor.read(protected_bytes, f"{WHAT}, protected header")
    if not isinstance(protected, dict):
        raise malformed("has a protected header that is not a map")
    check_disjoint(protected, unprotected)
    timestamp = unprotected.get(TIMESTAMP, b"")
    if not isinstance(timestamp, bytes):
        raise malformed("has a timestamp that is not a byte string")
    chain = _read_chain(protected, unprotected, limits)

    # The signature covers the Sig_structure (section 4.4).
    signed = cbor.encode_array(
        cbor.encode_text("Signature1"),
        cbor.encode_bytes(protected_bytes),
        cbor.encode_bytes(b""),  # no external data
        cbor.encode_bytes(payload),
    )
    return ParsedEnvelope(_signed_headers(protected), payload, signed, signature, chain, timestamp)


def _read_chain(protected: _Headers, unprotected: _Headers, limits: Limits) -> tuple[bytes, ...]:
    """Return the certificates in either header. A single certificate is a byte string, not an array (RFC 9360 section 2)."""
    certificates = protected.get(_X5CHAIN, unprotected.get(_X5CHAIN))
    if certificates is None:
        certificates = []
    elif not isinstance(certificates, list):
        certificates = [certificates]
    check_chain(len(certificates), limits)
    chain = tuple(certificate for certificate in certificates if isinstance(certificate, bytes))
    if len(chain) != len(certificates):
        raise malformed("has a certificate that is not a byte string")
    return chain


def _signed_headers(protected: _Headers) -> SignedHeaders:
    critical = protected.get(_CRITICAL)
    if not isinstance(critical, list) or not 0 < len(critical) <= _MAX_CRITICAL:
        raise malformed("has no valid list of critical headers", expected=f"an array of 1 to {_MAX_CRITICAL} labels")
    return SignedHeaders(
        algorithm=_algorithm_name(protected.get(_ALGORITHM)),
        content_type=_text(protected, _CONTENT_TYPE),
        scheme=_text(protected, SCHEME),
        signing_time=_time(protected, SIGNING_TIME),
        authentic_time=_time(protected, AUTHENTIC_TIME),
        expiry=_time(protected, EXPIRY),
        critical=tuple(map(_label_text, critical)),
        labels=frozenset(label for label in protected if isinstance(label, str)),
        texts={label: value for label, value in protected.items() if isinstance(label, str) and isinstance(value, str)},
    )


def _text(protected: _Headers, label: int | str) -> str:
    value = protected.get(label)
    if not isinstance(value, str):
        raise malformed("has no valid header", expected=f"{label} as text")
    return value


def _time(protected: _Headers, label: str) -> float | None:
    """Return a time in POSIX seconds, under tag 1 (RFC 8949 section 3.4.2). Fractions are refused; no signer writes them."""
    if label not in protected:
        return None
    match protected[label]:
        case Tagged(tag, int(seconds)) if tag == _EPOCH and not isinstance(seconds, bool) and 0 <= seconds <= _LAST_SECOND:
            return float(seconds)
        case _:
            raise malformed(f"has an invalid time in {label}", expected=f"whole seconds under tag {_EPOCH}")


def _algorithm_name(identifier: object) -> str:
    """Return the name of a known algorithm, and otherwise the identifier as text for the error message."""
    if isinstance(identifier, int):
        return _ALGORITHMS.get(identifier, str(identifier))
    return repr(identifier)[:40]


def _label_text(label: object) -> str:
    return label if isinstance(label, str) else repr(label)[:80]
