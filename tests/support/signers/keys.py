"""Keys for tests. A key is made once per process, because an RSA key takes longer than most tests."""

import functools

from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from controller.base.structs import replace
from controller.tools.demo.signing_keys import Hash, KeyType, Padding, SigningKey


def signing_key(name: str = "release", kind: KeyType = KeyType.P256) -> SigningKey:
    """Return the key with this name and kind. ECDSA and RSA hash with SHA-256."""
    return _made(name, kind)  # the cache distinguishes omitted from explicit default arguments


@functools.cache
def _made(name: str, kind: KeyType) -> SigningKey:
    del name  # only part of the cache key
    return SigningKey.generate(kind)


def with_cosign_defaults(key: SigningKey) -> SigningKey:
    """Return the key with the defaults of cosign 2.6 and 3: an ECDSA hash as long as the curve, and Ed25519ph."""
    if isinstance(key.private, ec.EllipticCurvePrivateKey):
        return replace(key, hash={256: Hash.SHA256, 384: Hash.SHA384, 521: Hash.SHA512}[key.private.curve.key_size])
    return replace(key, prehash=isinstance(key.private, ed25519.Ed25519PrivateKey))


def private_pem(key: SigningKey) -> str:
    """Return the private key as unencrypted PKCS #8 PEM, which `cosign import-key-pair` reads."""
    return key.private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


def variant(key: SigningKey, *, hash_name: Hash | None = None, padding: Padding | None = None) -> SigningKey:
    """The same private key with another hash or padding."""
    return SigningKey(key.private, hash_name or key.hash, padding or key.padding)
