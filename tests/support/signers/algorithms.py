"""The signature algorithms of X.509 and CMS. They sign a certificate, list, OCSP response or timestamp again."""

import hashlib
from collections.abc import Callable
from typing import Final, cast

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from msgspec import Struct

from controller.base.parsing import der
from controller.tools.demo.signing_keys import KeyType, PrivateKey
from controller.verify.formats.timestamp import MESSAGE_DIGEST
from tests.support.builders.der_edits import NULL, children, element, replaced
from tests.support.signers import pki
from tests.support.signers.keys import signing_key
from tests.support.signers.timestamps import attribute, integer, oid

Spoil = Callable[[bytes], bytes]
PSS: Final = "1.2.840.113549.1.1.10"
# Paths in a TimeStampToken
SIGNED_DATA: Final = (1, 0)
TST_INFO: Final = (*SIGNED_DATA, 2, 1, 0, 0)
SIGNER_INFO: Final = (*SIGNED_DATA, -1, 0)
ATTRIBUTES: Final = (*SIGNER_INFO, 3)
_BASIC_RESPONSE: Final = (1, 0, 1, 0)
_SHA1: Final = hashes.SHA1()  # noqa: S303 - the product must not rely on it
_SHA256: Final = hashes.SHA256()


def flipped(signature: bytes) -> bytes:
    """Change one bit that is part of a number in every kind of signature, so that the encoding stays valid."""
    return signature[:10] + bytes([signature[10] ^ 1]) + signature[11:]


class Algorithm(Struct, frozen=True):
    oid: str
    key_type: KeyType
    hash: hashes.HashAlgorithm = _SHA256
    parameters: bytes = b""

    def __str__(self) -> str:
        return f"{self.key_type} {self.hash.name} {self.oid}"

    @property
    def identifier(self) -> bytes:
        return der.encode(der.SEQUENCE, oid(self.oid), self.parameters)

    def sign(self, key: PrivateKey, message: bytes) -> bytes:
        if isinstance(key, ec.EllipticCurvePrivateKey):
            return key.sign(message, ec.ECDSA(self.hash))
        if isinstance(key, rsa.RSAPrivateKey):
            pss = padding.PSS(padding.MGF1(self.hash), self.hash.digest_size)
            return key.sign(message, pss if self.oid == PSS else padding.PKCS1v15(), self.hash)
        return key.sign(message)

    def sign_certificate(self, raw: bytes, key: PrivateKey, spoil: Spoil = bytes) -> bytes:
        return self._sign_first_child(replaced(raw, (0, 2), self.identifier), key, spoil)

    def sign_list(self, raw: bytes, key: PrivateKey, spoil: Spoil = bytes) -> bytes:
        return self._sign_first_child(replaced(raw, (0, 1), self.identifier), key, spoil)

    def sign_response(self, raw: bytes, key: PrivateKey, spoil: Spoil = bytes) -> bytes:
        return replaced(raw, _BASIC_RESPONSE, self._sign_first_child(element(raw, _BASIC_RESPONSE), key, spoil))

    def sign_timestamp(self, token: bytes, key: PrivateKey, spoil: Spoil = bytes) -> bytes:
        digest = der.encode(der.OCTET_STRING, hashlib.sha256(element(token, TST_INFO)).digest())
        attributes = [
            attribute(MESSAGE_DIGEST, digest) if element(each, (0,)) == oid(MESSAGE_DIGEST) else each
            for each in children(element(token, ATTRIBUTES))
        ]
        signature = spoil(self.sign(key, der.encode_set(attributes)))
        token = replaced(token, ATTRIBUTES, der.encode_set(attributes, der.explicit(0)))
        token = replaced(token, (*SIGNER_INFO, 4), self.identifier)
        return replaced(token, (*SIGNER_INFO, 5), der.encode(der.OCTET_STRING, signature))

    def _sign_first_child(self, raw: bytes, key: PrivateKey, spoil: Spoil) -> bytes:
        signed, _algorithm, _signature, *rest = children(raw)
        signature = der.encode(der.BIT_STRING, b"\0", spoil(self.sign(key, signed)))
        return der.encode(der.SEQUENCE, signed, self.identifier, signature, *rest)


def pss(hash_oid: str, function: hashes.HashAlgorithm) -> Algorithm:
    named = der.encode(der.SEQUENCE, oid(hash_oid), NULL)
    fields = (named, der.encode(der.SEQUENCE, oid("1.2.840.113549.1.1.8"), named), integer(function.digest_size))
    stated = [] if function is _SHA1 else [der.encode(der.explicit(tag), field) for tag, field in enumerate(fields)]
    return Algorithm(PSS, KeyType.RSA2048, function, der.encode(der.SEQUENCE, *stated))


ECDSA_SHA256: Final = Algorithm("1.2.840.10045.4.3.2", KeyType.P256)
ALGORITHMS: Final = (
    Algorithm("1.2.840.10045.4.1", KeyType.P256, _SHA1),
    Algorithm("1.2.840.10045.4.3.1", KeyType.P256, hashes.SHA224()),
    ECDSA_SHA256,
    Algorithm("1.2.840.10045.4.3.3", KeyType.P384, hashes.SHA384()),
    Algorithm("1.2.840.10045.4.3.4", KeyType.P521, hashes.SHA512()),
    Algorithm("2.16.840.1.101.3.4.3.10", KeyType.P256, hashes.SHA3_256()),
    Algorithm("2.16.840.1.101.3.4.3.11", KeyType.P384, hashes.SHA3_384()),
    Algorithm("2.16.840.1.101.3.4.3.12", KeyType.P521, hashes.SHA3_512()),
    Algorithm("1.2.840.113549.1.1.5", KeyType.RSA2048, _SHA1, NULL),
    Algorithm("1.2.840.113549.1.1.14", KeyType.RSA2048, hashes.SHA224(), NULL),
    Algorithm("1.2.840.113549.1.1.11", KeyType.RSA2048, _SHA256, NULL),
    Algorithm("1.2.840.113549.1.1.12", KeyType.RSA3072, hashes.SHA384(), NULL),
    Algorithm("1.2.840.113549.1.1.13", KeyType.RSA4096, hashes.SHA512(), NULL),
    Algorithm("2.16.840.1.101.3.4.3.14", KeyType.RSA2048, hashes.SHA3_256(), NULL),
    Algorithm("2.16.840.1.101.3.4.3.15", KeyType.RSA2048, hashes.SHA3_384(), NULL),
    Algorithm("2.16.840.1.101.3.4.3.16", KeyType.RSA2048, hashes.SHA3_512(), NULL),
    pss("1.3.14.3.2.26", _SHA1),
    pss("2.16.840.1.101.3.4.2.4", hashes.SHA224()),
    pss("2.16.840.1.101.3.4.2.1", _SHA256),
    pss("2.16.840.1.101.3.4.2.2", hashes.SHA384()),
    pss("2.16.840.1.101.3.4.2.3", hashes.SHA512()),
    Algorithm("1.3.101.112", KeyType.ED25519),
    Algorithm("2.16.840.1.101.3.4.3.17", KeyType.ML_DSA_44),
    Algorithm("2.16.840.1.101.3.4.3.18", KeyType.ML_DSA_65),
    Algorithm("2.16.840.1.101.3.4.3.19", KeyType.ML_DSA_87),
)


def with_key(certificate: pki.Issued, key_type: KeyType) -> pki.Issued:
    """Return the same certificate for a key of another type."""
    assert certificate.issuer is not None
    key = signing_key(kind=key_type)
    raw = ECDSA_SHA256.sign_certificate(replaced(certificate.der, (0, 6), key.public_der), certificate.issuer.key)
    return pki.Issued(x509.load_der_x509_certificate(raw), cast("pki.PrivateKey", key.private), certificate.issuer)


def signed_with(certificate: pki.Issued, algorithm: Algorithm, spoil: Spoil = bytes) -> pki.Issued:
    """Return the same certificate from a CA that signs with `algorithm`."""
    assert certificate.issuer is not None
    issuer = with_key(certificate.issuer, algorithm.key_type)
    raw = algorithm.sign_certificate(certificate.der, issuer.key, spoil)
    return pki.Issued(x509.load_der_x509_certificate(raw), certificate.key, issuer)
