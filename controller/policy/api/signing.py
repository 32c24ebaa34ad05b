"""Signer and SigningRequest: the resources with which several people approve a release.

An administrator writes a Signer: a signing key, and the requirements that an image must meet before this key signs it. A
user creates a SigningRequest for an image. Approvers approve by signing with their own keys. The signing service signs once
all requirements pass, and reports the progress in the request's status.
"""

from enum import StrEnum
from typing import Annotated

from pydantic import Field, StringConstraints

from controller.policy.api.authorities import Authority
from controller.policy.api.base import Part
from controller.policy.api.exception import Label
from controller.policy.api.field_types import (
    Age,
    DigestText,
    Name,
    ObjectName,
    PatternText,
    PemBundle,
    RootText,
    Short,
    Text,
)
from controller.policy.api.requirements import Requirement

HttpsUrl = Annotated[str, StringConstraints(max_length=2048, pattern=r"^https://[^\s@?#]+$")]
LogUrl = Annotated[str, StringConstraints(max_length=2048, pattern=r"^https?://[^\s@?#]+$")]
VaultPath = Annotated[str, StringConstraints(max_length=253, pattern=r"^\w[-.\w]*(/\w[-.\w]*)*$")]


class KeylessKey(Part):
    """A short-lived certificate of Fulcio for the ServiceAccount of the signing service."""

    trust_config: RootText | None = Field(
        default=None,
        description="ClientTrustConfig (JSON) of your own Fulcio and Rekor. The default is Sigstore's public instance.",
    )


class VaultKey(Part):
    """A key of type ecdsa-p256 in the transit engine of HashiCorp Vault."""

    address: HttpsUrl = Field(description="Address of Vault.")
    key: VaultPath = Field(description="Name of the key. Its latest version signs.")
    role: Short = Field(description="Role with which the ServiceAccount of the signing service logs in.")
    mount: VaultPath = Field(default="transit", description="Path of the transit engine.")
    auth_mount: VaultPath = Field(default="kubernetes", description="Path of the Kubernetes or JWT auth method.")
    namespace: VaultPath | None = Field(
        default=None, description="Namespace in Vault Enterprise or HCP Vault, such as `admin`."
    )
    ca_bundle: PemBundle | None = Field(default=None, description="CAs of Vault's certificate. By default the system's.")


class Pkcs11Key(Part):
    """A P-256 key in a hardware security module."""

    token: Short = Field(description="Label of the token.")
    label: Short = Field(description="Label of the private and the public key.")
    secret_name: ObjectName = Field(description="Secret in Sigward's namespace with the key `pin`.")


class CosignKey(Part):
    """An encrypted cosign key in a Secret. This is the weakest option: every reader of the Secret can sign."""

    secret_name: ObjectName = Field(description="Secret in Sigward's namespace with `cosign.key` and `cosign.password`.")


class SignerKey(Part):
    """The signing key. It has exactly one kind."""

    keyless: KeylessKey | None = Field(default=None, description="Sign with a certificate of Fulcio.")
    vault: VaultKey | None = Field(default=None, description="Sign in Vault.")
    pkcs11: Pkcs11Key | None = Field(default=None, description="Sign in a hardware security module.")
    cosign: CosignKey | None = Field(default=None, description="Sign with a key from a Secret.")
    rekor_url: LogUrl | None = Field(
        default=None, description="Rekor 1 that records the signatures. By default none does. Not for `keyless`."
    )


class SignerMatch(Part):
    """The requests that the Signer accepts."""

    images: tuple[PatternText, ...] = Field(
        min_length=1, max_length=64, description="Patterns for `registry/repository`, as in a policy."
    )
    namespaces: tuple[Label, ...] = Field(
        min_length=1, max_length=256, description="Namespaces of the requests. Write `*` for all."
    )


class Approver(Part):
    """The Kubernetes users behind an authority. It cannot approve their requests, and each user counts once."""

    name: Name = Field(description="Name of the authority.")
    users: tuple[Short, ...] = Field(
        min_length=1, max_length=64, description="User names, as `kubectl auth whoami` shows them."
    )


class SignerSpec(Part):
    """The content of a Signer. A change refuses all requests that wait."""

    match: SignerMatch = Field(description="Images and namespaces for which the Signer signs.")
    authorities: tuple[Authority, ...] = Field(min_length=1, max_length=64, description="Trusted signers, as in a policy.")
    require: tuple[Requirement, ...] = Field(
        min_length=1,
        max_length=64,
        description="Requirements as in a policy. All must pass without a warning. Each `signature` counts approvals.",
    )
    approvers: tuple[Approver, ...] = Field(
        default=(), max_length=64, description="Users of the authorities that approve. Optional for keyless authorities."
    )
    approval_lifetime: Age | None = Field(
        default=None,
        description="How long an approval is valid: from its proven time if it is keyless, otherwise from the request. "
        "The default is 168h.",
    )
    key: SignerKey = Field(description="The signing key.")
    registry_secret_name: ObjectName | None = Field(
        default=None,
        description="Secret in Sigward's namespace with a `.dockerconfigjson` that may pull and push. By default the cloud "
        "identity of the signing service is used.",
    )


class Recorded(Part):
    """Facts that the webhook records when the request is created. It replaces any values of the user."""

    requester: Text = Field(description="User who created the request.")
    digest: DigestText = Field(description="Digest of the image at that time.")
    policy_version: DigestText = Field(description="Hash of the Signer, and of the keys and TrustRoots that it names.")


class SigningRequestSpec(Part):
    """The content of a request. It cannot be changed."""

    image: Text = Field(description="The image. A tag is resolved once, when the request is created.")
    signer: ObjectName = Field(description="Name of the Signer.")
    expires_after: Age | None = Field(default=None, description="Time until the request expires. The default is 48h.")
    recorded: Recorded | None = Field(default=None, description="Written by the webhook.")


class Phase(StrEnum):
    """The state of a request. All but `Waiting` are final."""

    WAITING = "Waiting"
    SIGNED = "Signed"
    REFUSED = "Refused"
    EXPIRED = "Expired"


class Approval(Part):
    """A signature that counts for the request."""

    authority: str = Field(description="Name of the authority.")
    signer: str = Field(description="Key or identity that signed.")
    time: str = Field(description="Proven time of the signature, or else the time at which it was first seen.")


class IgnoredApproval(Part):
    """A signature that does not count for the request."""

    authority: str = Field(description="Name of the authority; empty if none verifies the signature.")
    signer: str = Field(description="Key or identity that signed; empty if the signature is not verified.")
    reason: str = Field(description="Why the signature is not accepted.")


class SigningRequestStatus(Part):
    """The progress of a request. No value in it counts as an approval."""

    phase: Phase | None = Field(default=None, description="`Waiting`, `Signed`, `Refused` or `Expired`.")
    message: str | None = Field(default=None, description="Reason for the phase, or the last error.")
    digest: str | None = Field(default=None, description="Digest that is signed.")
    requester: str | None = Field(default=None, description="User who created the request.")
    policy_version: str | None = Field(default=None, description="Version of the Signer that applies.")
    expires_at: str | None = Field(default=None, description="Time at which the request expires.")
    command: str | None = Field(default=None, description="Command that approves the request.")
    approvals: tuple[Approval, ...] = Field(default=(), description="Accepted approvals.")
    ignored: tuple[IgnoredApproval, ...] | None = Field(default=None, description="Signatures that are not accepted.")
    missing: tuple[str, ...] = Field(default=(), description="Requirements that do not pass yet.")
    reminded_at: str | None = Field(default=None, description="Time of the reminder before the expiry.")
    claimed_at: str | None = Field(default=None, description="Time at which the service last began to sign.")
    key: str | None = Field(default=None, description="The signing key or identity.")
    log_index: int | None = Field(default=None, description="Index of the verification summary in the transparency log.")
    last_handled: str | None = Field(default=None, description="The object as the service last handled it.")
