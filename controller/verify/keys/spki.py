"""Read the type of a key from its SubjectPublicKeyInfo (RFC 5280 section 4.1.2.7).

The library `cryptography` would load more types than are accepted, and explains its errors badly. So the algorithm and its
parameters are checked here first. The key of every certificate is read here, so speed matters. That is why this module has
its own small DER reader (`_take`): the general one in `controller/base/parsing/der.py` takes six times as long.

A SubjectPublicKeyInfo is SEQUENCE { SEQUENCE { algorithm OID, parameters }, BIT STRING with the key }. `public.py` calls
`read` before it loads a key. `field` is the path of the policy field, for error messages.
"""

from typing import Final

from msgspec import Struct

from controller.base.errors import Invalid
from controller.verify.keys.pem import invalid

_SEQUENCE: Final = 0x30
_INTEGER: Final = 0x02
_BIT_STRING: Final = 0x03
_OID: Final = 0x06
_NULL: Final = b"\x05\x00"
_LONG_FORM: Final = 0x80
_MAX_LENGTH_BYTES: Final = 4
# The tags of two parameters of RSASSA-PSS.
_PSS_HASH_TAG: Final = 0xA0
_PSS_MASK_TAG: Final = 0xA1
_POINT_FORMS: Final = (b"\2", b"\3", b"\4")  # compressed and uncompressed; RFC 5480 section 2.2 forbids the hybrid form

# Object identifiers are written here as the hexadecimal contents of their DER encoding.
_ALGORITHMS: Final = {
    "2a864886f70d010101": "RSA",
    "2a864886f70d01010a": "RSASSA-PSS",
    "2a8648ce3d0201": "EC",
    "2b6570": "Ed25519",
    "608648016503040311": "ML-DSA-44",
    "608648016503040312": "ML-DSA-65",
    "608648016503040313": "ML-DSA-87",
}
_UNSUPPORTED: Final = {
    "2a8648ce380401": "DSA",
    "2a864886f70d010301": "Diffie-Hellman",
    "2a8648ce3e0201": "Diffie-Hellman",
    "2b656e": "X25519",
    "2b656f": "X448",
    "2b6571": "Ed448",
    "2a864886f70d010107": "RSAES-OAEP",
}
_CURVES: Final = {"2a8648ce3d030107": "P-256", "2b81040022": "P-384", "2b81040023": "P-521"}
_UNSUPPORTED_CURVES: Final = {"2b81040021": "P-224", "2a8648ce3d030101": "P-192", "2b8104000a": "secp256k1"}
_HASHES: Final = {"608648016503040201": "sha256", "608648016503040202": "sha384", "608648016503040203": "sha512"}
_MGF1: Final = "2a864886f70d010108"
ACCEPTED: Final = "ECDSA P-256, P-384 or P-521, Ed25519, RSA of 2048 bits and more, or ML-DSA"


class KeyInfo(Struct, frozen=True):
    """The type of a key.

    Attributes:
        algorithm: RSA, RSASSA-PSS, EC, Ed25519 or ML-DSA-…
        curve: The curve of an EC key.
        pss_hash: The only hash that an RSASSA-PSS key may use; empty if it may use any.
    """

    algorithm: str
    curve: str = ""
    pss_hash: str = ""


class _BadDerError(ValueError):
    pass


def read(der: bytes, field: str) -> KeyInfo:
    """Read the type of a key in DER.

    Raises:
        Invalid: `InvalidKey` for anything but exactly one SubjectPublicKeyInfo of an accepted type.
    """
    try:
        return _read_key_info(der, field)
    except _BadDerError:
        raise invalid(field, "is not a SubjectPublicKeyInfo (RFC 5280)", expected=ACCEPTED) from None


def _read_key_info(der: bytes, field: str) -> KeyInfo:
    """Read the outer structure. Private keys, PKCS#1 keys and certificates are recognized, for a helpful error."""
    tag, body, rest = _take(der)
    if tag != _SEQUENCE:
        raise _BadDerError
    if rest:
        raise invalid(field, "has bytes after the key", found=f"{len(rest)} bytes")
    first_tag, first_contents, after_first = _take(body)
    if first_tag == _INTEGER:
        if len(first_contents) > 1:  # PKCS#1 begins with the modulus, private keys begin with a small version number
            raise invalid(field, "this is a PKCS#1 key: convert it with `openssl rsa -RSAPublicKey_in -pubout`")
        hint = "this is a private key: export its public half with `openssl pkey -pubout` and keep the rest secret"
        raise invalid(field, hint)
    second_tag, second_contents, after_second = _take(after_first)
    if first_tag == second_tag == _SEQUENCE:
        raise invalid(field, "this is a certificate: take its key with `openssl x509 -noout -pubkey`")
    if first_tag != _SEQUENCE or second_tag != _BIT_STRING or after_second:
        raise _BadDerError
    # A BIT STRING begins with the number of its unused bits, which must be 0. The key follows that byte.
    unused_bits, key = second_contents[:1], second_contents[1:]
    if unused_bits != b"\x00":
        raise _BadDerError
    return _read_algorithm(first_contents, key, field)


def _read_algorithm(identifier: bytes, key: bytes, field: str) -> KeyInfo:
    """Read the contents of the AlgorithmIdentifier, and check the parameters that the algorithm allows."""
    tag, oid, parameters = _take(identifier)
    if tag != _OID:
        raise _BadDerError
    name = _ALGORITHMS.get(oid.hex())
    match name:
        case None:
            raise _unsupported_algorithm_error(oid.hex(), field)
        case "EC":
            return KeyInfo(name, curve=_read_curve(parameters, key, field))
        case "RSASSA-PSS":
            return KeyInfo(name, pss_hash=_read_pss_hash(parameters, field))
        case "RSA" if parameters in {b"", _NULL}:  # RFC 3279 demands NULL; without it the key is the same
            return KeyInfo(name)
        case _ if parameters:  # RFC 8410 section 3, RFC 9881 section 2
            raise invalid(field, f"the {name} key has parameters, which are not allowed")
        case _:
            return KeyInfo(name)


def _unsupported_algorithm_error(oid: str, field: str) -> Invalid:
    kind = _UNSUPPORTED.get(oid, f"of an unknown algorithm (object identifier {oid[:40]})")
    return invalid(field, f"the key is {kind}, which is not supported for signatures", expected=ACCEPTED)


def _read_curve(parameters: bytes, point: bytes, field: str) -> str:
    """Return the name of the curve of an EC key, and check the form in which its point is encoded."""
    tag, oid, rest = _take(parameters)
    if tag == _SEQUENCE:  # CVE-2020-0601: anyone can make a key that matches if it may bring its own curve
        raise invalid(field, "the curve is given by explicit parameters", expected="a named curve (RFC 5480)")
    if tag != _OID or rest:
        raise _BadDerError
    curve = _CURVES.get(oid.hex())
    if curve is None:
        found = _UNSUPPORTED_CURVES.get(oid.hex(), f"object identifier {oid.hex()[:40]}")
        raise invalid(field, "the curve is not supported", expected="P-256, P-384 or P-521", found=found)
    if point[:1] not in _POINT_FORMS:
        raise _BadDerError
    return curve


def _read_pss_hash(parameters: bytes, field: str) -> str:
    """Return the only hash that an RSASSA-PSS key may use (RFC 4055 section 3.1); an empty text if it may use any.

    The minimum salt length is not enforced on purpose: no salt length weakens verification (RFC 8017 section 9.1, note 4).
    """
    if not parameters:
        return ""
    tag, body, rest = _take(parameters)
    members: dict[int, bytes] = {}
    while body:
        member_tag, contents, body = _take(body)
        members[member_tag] = contents
    if tag != _SEQUENCE or rest:
        raise _BadDerError
    message_hash = _read_hash(_read_sequence(members.get(_PSS_HASH_TAG, b"")))
    mask_algorithm = _read_sequence(members.get(_PSS_MASK_TAG, b""))
    if not mask_algorithm:  # the default is MGF1 with SHA-1
        raise _unsupported_pss_hash_error(field)
    _, mask_oid, mask_parameters = _take(mask_algorithm)
    if not message_hash or mask_oid.hex() != _MGF1:
        raise _unsupported_pss_hash_error(field)
    mask_hash = _read_hash(_read_sequence(mask_parameters))
    if mask_hash != message_hash:
        raise _unsupported_pss_hash_error(field)
    return message_hash


def _unsupported_pss_hash_error(field: str) -> Invalid:
    expected = "SHA-256, SHA-384 or SHA-512 for both message and mask"
    return invalid(field, "the RSASSA-PSS key is limited to a hash that is not supported", expected=expected)


def _read_sequence(value: bytes) -> bytes:
    """Return the contents of the only SEQUENCE in `value`; empty if `value` is empty."""
    if not value:
        return b""
    tag, body, rest = _take(value)
    if tag != _SEQUENCE or rest:
        raise _BadDerError
    return body


def _read_hash(identifier: bytes) -> str:
    """Return the name of the hash in the contents of an AlgorithmIdentifier; an empty text if it is not accepted."""
    if not identifier:
        return ""  # the default is SHA-1 (RFC 4055 section 3.1), which is not accepted
    tag, oid, rest = _take(identifier)
    if tag != _OID or rest not in {b"", _NULL}:
        raise _BadDerError
    return _HASHES.get(oid.hex(), "")


def _take(data: bytes) -> tuple[int, bytes, bytes]:
    """Read a DER element; return its tag, its contents and the rest (X.690 section 10.1: definite, shortest length)."""
    if len(data) < 2:  # noqa: PLR2004 - a tag and a length
        raise _BadDerError
    length, start = data[1], 2
    if length >= _LONG_FORM:  # the byte then says how many bytes the length has
        length_bytes = length - _LONG_FORM
        start = 2 + length_bytes
        if not 1 <= length_bytes <= _MAX_LENGTH_BYTES or len(data) < start:
            raise _BadDerError
        length = int.from_bytes(data[2:start], "big")
        # Demand the shortest form: no long form for a length below 128, and no leading zero.
        if length < _LONG_FORM or data[2] == 0:
            raise _BadDerError
    if len(data) < start + length:
        raise _BadDerError
    return data[0], data[start : start + length], data[start + length :]
