"""Private keys that sign as cosign does, with a choice of the hash and the padding.

cosign has two forms of signatures, and Sigward must verify both:

- Older versions use SHA-256 for all curves, and plain Ed25519. This is the default here.
- cosign 2.6 and 3 sign with a hash as long as the curve, such as SHA-384 for P-384, and with Ed25519ph
  (sigstore/pkg/signature, `GetDefaultPublicKeyDetails`). The fields `hash` and `prehash` select this form.

`cosign verify --key` expects the older form, even in versions 2.6 and 3.
"""

import base64
import hashlib
from enum import StrEnum
from typing import Final, Self, assert_never

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, mldsa, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from msgspec import Struct
from nacl import bindings

MlDsaKey = mldsa.MLDSA44PrivateKey | mldsa.MLDSA65PrivateKey | mldsa.MLDSA87PrivateKey
PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey | ed25519.Ed25519PrivateKey | MlDsaKey


class KeyType(StrEnum):
    """The types of keys."""

    P256 = "ecdsa-p256"
    P384 = "ecdsa-p384"
    P521 = "ecdsa-p521"
    ED25519 = "ed25519"
    RSA2048 = "rsa-2048"
    RSA3072 = "rsa-3072"
    RSA4096 = "rsa-4096"
    ML_DSA_44 = "ml-dsa-44"
    ML_DSA_65 = "ml-dsa-65"
    ML_DSA_87 = "ml-dsa-87"


class Hash(StrEnum):
    """The hash of ECDSA and RSA. Ed25519 and ML-DSA have a fixed hash."""

    SHA256 = "sha256"
    SHA384 = "sha384"
    SHA512 = "sha512"


class Padding(StrEnum):
    """The padding of RSA (RFC 8017): PKCS #1 v1.5, or PSS with a salt of the hash's length or of maximum length (as Go)."""

    PKCS1 = "pkcs1"
    PSS = "pss"
    PSS_LONGEST_SALT = "pss-longest-salt"


_HASHES: Final[dict[Hash, hashes.HashAlgorithm]] = {
    Hash.SHA256: hashes.SHA256(),
    Hash.SHA384: hashes.SHA384(),
    Hash.SHA512: hashes.SHA512(),
}
_CURVES: Final[dict[KeyType, ec.EllipticCurve]] = {
    KeyType.P256: ec.SECP256R1(),
    KeyType.P384: ec.SECP384R1(),
    KeyType.P521: ec.SECP521R1(),
}
_RSA_BITS: Final = {KeyType.RSA2048: 2048, KeyType.RSA3072: 3072, KeyType.RSA4096: 4096}


class SigningKey(Struct, frozen=True):
    """A private key. `hash` applies to ECDSA and RSA, and `padding` to RSA. With `prehash`, Ed25519 becomes Ed25519ph."""

    private: PrivateKey
    hash: Hash = Hash.SHA256
    padding: Padding = Padding.PKCS1
    prehash: bool = False

    @classmethod
    def generate(cls, kind: KeyType = KeyType.P256, hash: Hash = Hash.SHA256, padding: Padding = Padding.PKCS1) -> Self:  # noqa: A002 - the field's name
        """Create a key. This is fast, except for RSA, which may take seconds."""
        return cls(_generate(kind), hash, padding)

    def sign(self, message: bytes) -> bytes:
        """Sign `message`. ECDSA signatures are in ASN.1 DER."""
        algorithm = _HASHES[self.hash]
        private = self.private
        if isinstance(private, ec.EllipticCurvePrivateKey):
            return private.sign(message, ec.ECDSA(algorithm))
        if isinstance(private, rsa.RSAPrivateKey):
            return private.sign(message, _padding(self.padding, algorithm), algorithm)
        if isinstance(private, ed25519.Ed25519PrivateKey) and self.prehash:
            return _sign_ed25519ph(private, message)
        return private.sign(message)

    @property
    def public_der(self) -> bytes:
        """The public key as DER SubjectPublicKeyInfo."""
        return self.private.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)

    @property
    def public_pem(self) -> str:
        """The public key as PEM, as `cosign public-key` prints it."""
        return self.private.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()

    @property
    def fingerprint(self) -> str:
        """The SHA-256 (hex) of the public key in DER."""
        return hashlib.sha256(self.public_der).hexdigest()

    @property
    def hint(self) -> str:
        """The hint to the key in bundles by cosign 3: the SHA-256 (base64) of the public key in DER."""
        return base64.b64encode(hashlib.sha256(self.public_der).digest()).decode()


def _sign_ed25519ph(private: ed25519.Ed25519PrivateKey, message: bytes) -> bytes:
    """Sign with Ed25519ph (RFC 8032, section 5.1), as cosign 2.6 and 3 do. `cryptography` does not support it."""
    _, secret = bindings.crypto_sign_seed_keypair(private.private_bytes_raw())
    state = bindings.crypto_sign_ed25519ph_state()
    bindings.crypto_sign_ed25519ph_update(state, message)
    return bindings.crypto_sign_ed25519ph_final_create(state, secret)


def _generate(kind: KeyType) -> PrivateKey:
    match kind:
        case KeyType.P256 | KeyType.P384 | KeyType.P521:
            return ec.generate_private_key(_CURVES[kind])
        case KeyType.RSA2048 | KeyType.RSA3072 | KeyType.RSA4096:
            return rsa.generate_private_key(65537, _RSA_BITS[kind])
        case KeyType.ED25519:
            return ed25519.Ed25519PrivateKey.generate()
        case KeyType.ML_DSA_44:
            return mldsa.MLDSA44PrivateKey.generate()
        case KeyType.ML_DSA_65:
            return mldsa.MLDSA65PrivateKey.generate()
        case KeyType.ML_DSA_87:
            return mldsa.MLDSA87PrivateKey.generate()
        case _:
            assert_never(kind)


def _padding(kind: Padding, algorithm: hashes.HashAlgorithm) -> padding.AsymmetricPadding:
    if kind is Padding.PKCS1:
        return padding.PKCS1v15()
    salt = padding.PSS.MAX_LENGTH if kind is Padding.PSS_LONGEST_SALT else algorithm.digest_size
    return padding.PSS(padding.MGF1(algorithm), salt)
