"""The names of key types in trusted roots and log entries (sigstore_common.proto, `PublicKeyDetails`)."""

import re
from typing import Final

from controller.verify.keys import PublicKey

PKCS1: Final = re.compile(r"PKCS1_RSA_(?:PKCS1V5|PSS)", re.ASCII)
"""The types whose keys are a PKCS#1 RSAPublicKey (RFC 8017 appendix A.1.1) and not a SubjectPublicKeyInfo."""

# A pattern for the name, and a template for `PublicKey.algorithm`: PKIX_ECDSA_P256_SHA_256 is `ECDSA P-256`.
_TYPES: Final = (
    (re.compile(r"PKIX_ECDSA_P(256|384|521)_SHA_(?:256|384|512)", re.ASCII), r"ECDSA P-\1"),
    (re.compile(r"PKIX_RSA_(?:PKCS1V5|PSS)", re.ASCII), "RSA"),
    (re.compile(r"PKIX_RSA_(?:PKCS1V15|PSS)_(2048|3072|4096)_SHA256", re.ASCII), r"RSA \1"),
    (re.compile(r"PKIX_ED25519(?:_PH)?", re.ASCII), "Ed25519"),
    (re.compile(r"ML_DSA_(44|65|87)", re.ASCII), r"ML-DSA-\1"),
    (PKCS1, "RSA"),
)


def is_supported(details: str) -> bool:
    """Return whether keys of the type `details` are supported."""
    return any(pattern.fullmatch(details) for pattern, _ in _TYPES)


def describes(details: str, key: PublicKey) -> bool:
    """Return whether `key` has the type `details`."""
    for pattern, template in _TYPES:
        match = pattern.fullmatch(details)
        if match:
            algorithm = match.expand(template)
            # A type without a size, such as `RSA`, matches keys of every size: `RSA 2048`, `RSA 4096`.
            return key.algorithm == algorithm or key.algorithm.startswith(f"{algorithm} ")
    return False
