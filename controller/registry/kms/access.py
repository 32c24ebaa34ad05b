"""The context, constants and PEM encoding for the clients of all key management services."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from controller.base.errors import Code, Reason
from controller.base.remedy import Remedy
from controller.base.settings import Limits
from controller.base.settings.kms import KmsSettings
from controller.registry.auth.cloud.services import IdentityServices
from controller.registry.auth.cloud.tokens import Tokens

WHAT: Final = "reading the key"
NO_SUCH_KEY: Final = Reason(Code.KEY_UNAVAILABLE, "its service has no such key").noting(Remedy.CORRECT_KMS_KEY)
NOT_FOR_SIGNING: Final = Reason(Code.KEY_UNAVAILABLE, "it is not an asymmetric key for signatures").noting(
    Remedy.CORRECT_KMS_KEY
)


@dataclass(frozen=True, slots=True, repr=False)
class KmsAccess:
    """The environment, settings, connections and tokens of a process."""

    environment: Mapping[str, str]
    settings: KmsSettings
    services: IdentityServices
    tokens: Tokens
    limits: Limits


def to_pem(key: PublicKeyTypes) -> str:
    """Return a public key as a policy would contain it."""
    return key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
