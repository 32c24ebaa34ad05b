"""Settings for public keys that policies name in a key management service (`keys[].kms`)."""

from pathlib import Path
from typing import Annotated

from pydantic import Field, StringConstraints

from controller.base.units import Seconds, SettingsPart

_VaultPath = Annotated[str, StringConstraints(max_length=253, pattern=r"^\w[-.\w]*(/\w[-.\w]*)*$")]


class VaultSettings(SettingsPart):
    """The Vault or OpenBao server. An address with a token in the environment takes precedence."""

    address: str = Field(pattern=r"^https://[^\s@?#]+$", description="Address of Vault, with `https://`.")
    role: str = Field(min_length=1, description="Role with which Sigward's ServiceAccounts log in.")
    mount: _VaultPath = Field(default="transit", description="Path of the transit engine.")
    auth_mount: _VaultPath = Field(default="kubernetes", description="Path of the Kubernetes or JWT auth method.")
    namespace: _VaultPath | None = Field(default=None, description="Namespace in Vault Enterprise or HCP Vault.")
    ca_bundle: str | None = Field(default=None, description="CAs of Vault's certificate (PEM). By default the system's.")
    token_file: Path | None = Field(
        default=None, description="File with the ServiceAccount token that authenticates to Vault. The chart sets it."
    )


class KmsSettings(SettingsPart):
    """The refresh of public keys from key management services. It runs in the background, and no request waits for it."""

    refresh: Seconds = Field(
        default=300.0, ge=1, description="Time between two refreshes. A disabled key is trusted for up to this time."
    )
    max_stale: Seconds = Field(
        default=86400.0,
        description="Time after a failed refresh for which the last key is still trusted, until one succeeds.",
    )
    vault: VaultSettings | None = Field(default=None, description="The server for `hashivault://` and `openbao://`.")
