"""A timestamp authority (RFC 3161), which can also make invalid responses."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from cryptography.hazmat.primitives import serialization

from controller.base.parsing import der
from controller.tools.demo.signing_keys import KeyType, SigningKey
from tests.support.signers.authorities import T0, TIME_STAMPING, CertifiedKey, SigstoreCertificateSpec, certify, exact_moment
from tests.support.signers.keys import signing_key

_SHA256: Final = "2.16.840.1.101.3.4.2.1"
_ECDSA_SHA256: Final = "1.2.840.10045.4.3.2"
_POLICY: Final = "1.3.6.1.4.1.57264.2"
TST_INFO: Final = "1.2.840.113549.1.9.16.1.4"
_SIGNED_DATA: Final = "1.2.840.113549.1.7.2"


def oid(text: str) -> bytes:
    first, second, *rest = map(int, text.split("."))
    octets = bytearray()
    for arc in (first * 40 + second, *rest):
        parts = [arc & 0x7F]
        while arc := arc >> 7:
            parts.append(arc & 0x7F | 0x80)
        octets += bytes(reversed(parts))
    return der.encode(der.OBJECT_IDENTIFIER, bytes(octets))


def integer(value: int) -> bytes:
    return der.encode(der.INTEGER, value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True))


def algorithm_identifier(name: str) -> bytes:
    return der.encode(der.SEQUENCE, oid(name))


def attribute(name: str, value: bytes) -> bytes:
    return der.encode(der.SEQUENCE, oid(name), der.encode(der.SET, value))


@dataclass(frozen=True, slots=True)
class TimestampSpec:
    """Deviations of a timestamp. The defaults make a valid timestamp."""

    accuracy: int | None = 1
    embedded: Sequence[bytes] = ()
    signer: CertifiedKey | None = None
    named: CertifiedKey | None = None
    hashed: bytes | None = None
    content: bytes | None = None
    kind: str = TST_INFO
    fraction: str = ""
    extensions: bytes = b""
    unsigned_order: bool = False
    signs_unsorted: bool = False
    by_key_identifier: bool = False
    nonce: int | None = None


class TimestampAuthority:
    """A timestamp authority with a root and a signing certificate."""

    def __init__(self, name: str = "tsa", *, called: str = "", kind: KeyType = KeyType.P256, **changes: object) -> None:
        """`name` selects the keys, `called` is the name in the certificates, `changes` go to the signer's spec."""
        self.root = certify(
            SigstoreCertificateSpec(f"{called or name} root"), signing_key(f"sigstore {name} root", kind), None
        )
        wanted = {"name": called or name, "authority": False, "usages": (TIME_STAMPING,), "usages_critical": True, **changes}
        self.signer = certify(SigstoreCertificateSpec(**wanted), signing_key(f"sigstore {name}", kind), self.root)  # type: ignore[arg-type] # as named

    def token(self, message: bytes, time: float = T0 + 1, stamp_spec: TimestampSpec | None = None) -> bytes:
        """A TimeStampToken over `message`."""
        return self._token(hashlib.sha256(message).digest(), time, stamp_spec or TimestampSpec())

    def _token(self, digest: bytes, time: float, wrong: TimestampSpec) -> bytes:
        signer, named = wrong.signer or self.signer, wrong.named or wrong.signer or self.signer
        content = _info(digest, time, wrong)
        attributes = (
            attribute("1.2.840.113549.1.9.3", oid(wrong.kind)),
            attribute("1.2.840.113549.1.9.4", der.encode(der.OCTET_STRING, hashlib.sha256(content).digest())),
            attribute("1.2.840.113549.1.9.16.2.47", _certificate_hash(wrong.hashed or hashlib.sha256(named.der).digest())),
        )
        in_order = sorted(attributes, reverse=wrong.signs_unsorted)
        signature = signer.key.sign(der.encode(der.SET, *in_order))
        info = (
            integer(3 if wrong.by_key_identifier else 1),
            _key_identifier(named.key) if wrong.by_key_identifier else _issuer_and_serial(named),
            algorithm_identifier(_SHA256),
            der.encode(der.explicit(0), *(attributes if wrong.unsigned_order else in_order)),
            algorithm_identifier(_ECDSA_SHA256),
            der.encode(der.OCTET_STRING, signature),
        )
        content = wrong.content if wrong.content is not None else content
        signed = (
            integer(3),
            der.encode(der.SET, algorithm_identifier(_SHA256)),
            der.encode(der.SEQUENCE, oid(wrong.kind), der.encode(der.explicit(0), der.encode(der.OCTET_STRING, content))),
            der.encode(der.explicit(0), *wrong.embedded) if wrong.embedded else b"",
            der.encode(der.SET, der.encode(der.SEQUENCE, *info)),
        )
        return der.encode(der.SEQUENCE, oid(_SIGNED_DATA), der.encode(der.explicit(0), der.encode(der.SEQUENCE, *signed)))

    def stamp(self, message: bytes, time: float = T0 + 1, stamp_spec: TimestampSpec | None = None) -> bytes:
        """A TimeStampResp: status granted, and a token."""
        return _granted(self.token(message, time, stamp_spec))

    def answer(self, request: bytes, time: float) -> bytes:
        """A TimeStampResp for a TimeStampReq (RFC 3161 section 2.4.1), with the nonce and, if requested, the certificate."""
        inside = der.read(request, "timestamp request").inside()
        inside.take(der.INTEGER)
        imprint = inside.take(der.SEQUENCE).inside()
        hashed = imprint.take(der.SEQUENCE).inside().take(der.OBJECT_IDENTIFIER).oid()
        assert hashed == _SHA256, hashed
        digest = imprint.take(der.OCTET_STRING).content
        inside.take_optional(der.OBJECT_IDENTIFIER)
        nonce, evidence_kinds = inside.take_optional(der.INTEGER), inside.take_optional(der.BOOLEAN)
        embedded = (self.signer.der,) if evidence_kinds and any(evidence_kinds.content) else ()
        stamp_spec = TimestampSpec(embedded=embedded, nonce=nonce.integer() if nonce else None)
        return _granted(self._token(digest, time, stamp_spec))


def _granted(token: bytes) -> bytes:
    return der.encode(der.SEQUENCE, der.encode(der.SEQUENCE, integer(0)), token)


def _info(digest: bytes, time: float, wrong: TimestampSpec) -> bytes:
    written = exact_moment(time).strftime("%Y%m%d%H%M%S").encode() + wrong.fraction.encode() + b"Z"
    return der.encode(
        der.SEQUENCE,
        integer(1),
        oid(_POLICY),
        der.encode(der.SEQUENCE, algorithm_identifier(_SHA256), der.encode(der.OCTET_STRING, digest)),
        integer(4711),
        der.encode(der.GENERALIZED_TIME, written),
        b"" if wrong.accuracy is None else der.encode(der.SEQUENCE, integer(wrong.accuracy)),
        b"" if wrong.nonce is None else integer(wrong.nonce),
        wrong.extensions,
    )


def _certificate_hash(digest: bytes) -> bytes:
    return der.encode(der.SEQUENCE, der.encode(der.SEQUENCE, der.encode(der.SEQUENCE, der.encode(der.OCTET_STRING, digest))))


def _issuer_and_serial(holder: CertifiedKey) -> bytes:
    return der.encode(der.SEQUENCE, holder.certificate.issuer.public_bytes(), integer(holder.certificate.serial_number))


def _key_identifier(key: SigningKey) -> bytes:
    bits = key.private.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
    return der.encode(der.implicit(0), hashlib.sha1(bits, usedforsecurity=False).digest())
