"""The choices that a policy has for an `x509` authority."""

from enum import StrEnum
from typing import Final

SIGNING_PROFILE: Final = "AWS signing profile"
"""Starts the name of a signer of AWS Signer, as in `AWS signing profile ARN`. Reports recognize such signers by it."""


class Level(StrEnum):
    """Which checks are enforced, and which only cause a warning (Notary Project, trust-store-trust-policy.md)."""

    STRICT = "Strict"
    PERMISSIVE = "Permissive"
    AUDIT = "Audit"


class Revocation(StrEnum):
    """How revocation is checked. `Soft` refuses revoked certificates, and warns if the status is unknown."""

    STRICT = "Strict"
    SOFT = "Soft"
    SKIP = "Skip"


class VerifyTimestamp(StrEnum):
    """When a Notary Project signature needs a timestamp by an authority in store `tsa` (trust policy, `verifyTimestamp`)."""

    ALWAYS = "Always"
    AFTER_CERT_EXPIRY = "AfterCertExpiry"
