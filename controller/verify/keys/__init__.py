"""Public keys: read them strictly, identify them, and verify signatures with them. `public.py` lists the algorithms.

A key has the same identity however it is encoded. KMS and Vault keys are used by their public half, so that no
request waits for a key service.
"""

from controller.verify.keys.public import (
    FIELD_MAX_BYTES,
    Message,
    NamedKey,
    PublicKey,
    Scheme,
    fingerprint,
    from_library,
    parse,
)

__all__ = ["FIELD_MAX_BYTES", "Message", "NamedKey", "PublicKey", "Scheme", "fingerprint", "from_library", "parse"]
