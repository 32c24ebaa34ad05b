"""The transit engine of HashiCorp Vault.

The variables, and the encoding of Ed25519 keys, are as for cosign:
https://github.com/sigstore/sigstore/blob/000c8554/pkg/signature/kms/hashivault/client.go.
A token from the environment goes only to the address in the environment, and the ServiceAccount's token only to the address
in the settings.
"""

import base64
import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from yarl import URL

from controller.base.errors import Code, Undecided
from controller.base.model.kms import DisabledKey, KmsAnswer, KmsKeyName
from controller.base.settings.kms import VaultSettings
from controller.registry.auth.cloud.services import IdentityServices, check, secret, service_url
from controller.registry.http.calls import Answer
from controller.registry.kms.access import NO_SUCH_KEY, NOT_FOR_SIGNING, WHAT, KmsAccess, to_pem


@dataclass(frozen=True, slots=True, repr=False)
class _VaultServer:
    services: IdentityServices
    address: URL
    namespace: str | None
    ca_bundle: str | None

    async def ask(self, path: str, token: str = "", body: Mapping[str, str] | None = None) -> Answer:
        headers = {"X-Vault-Token": token} if token else {}
        if self.namespace:
            headers["X-Vault-Namespace"] = self.namespace
        content = None if body is None else json.dumps(body).encode()
        url = self.address / "v1" / path
        return await self.services.ask(url, headers=headers, body=content, ca_bundle=self.ca_bundle, what=WHAT)


async def fetch_from_vault(name: KmsKeyName, access: KmsAccess) -> KmsAnswer:
    """Fetch the named version of a key, or else its latest version."""
    environment, settings = access.environment, access.settings.vault
    if environment.get("VAULT_ADDR") and environment.get("VAULT_TOKEN"):
        return await _fetch_with_environment_token(name, access)
    if settings is None or settings.token_file is None:
        expected = "the setting kms.vault in a cluster, or VAULT_ADDR and VAULT_TOKEN"
        raise Undecided(Code.UNAUTHORIZED, "no login for Vault", expected=expected)
    server = _VaultServer(
        access.services, service_url(settings.address, "kms.vault"), settings.namespace, settings.ca_bundle
    )
    token = await _log_in(server, settings, _read_file(settings.token_file, "kms.vault.tokenFile"))
    try:
        return await _fetch_key(name, server, settings.mount, token)
    finally:
        # Revoke the token of this login. Otherwise each refresh of the key would leave one in Vault, by default for 32 days.
        with suppress(Undecided):
            await server.ask("auth/token/revoke-self", token, body={})


async def _fetch_with_environment_token(name: KmsKeyName, access: KmsAccess) -> KmsAnswer:
    """Fetch a key with `VAULT_ADDR` and `VAULT_TOKEN` from the environment, as on a user's machine."""
    environment, settings = access.environment, access.settings.vault
    default_mount = settings.mount if settings else "transit"
    default_namespace = settings.namespace if settings else None
    ca_file = environment.get("VAULT_CACERT")
    server = _VaultServer(
        access.services,
        address=service_url(environment["VAULT_ADDR"], "VAULT_ADDR"),
        namespace=environment.get("VAULT_NAMESPACE") or default_namespace,
        ca_bundle=_read_file(Path(ca_file), "VAULT_CACERT") if ca_file else None,
    )
    mount = environment.get("TRANSIT_SECRET_ENGINE_PATH", "").strip("/") or default_mount
    return await _fetch_key(name, server, mount, environment["VAULT_TOKEN"].strip())


async def _log_in(server: _VaultServer, settings: VaultSettings, service_account_token: str) -> str:
    """Exchange the ServiceAccount's token for a token of Vault."""
    answer = await server.ask(
        f"auth/{settings.auth_mount}/login", body={"role": settings.role, "jwt": service_account_token}
    )
    advice = f"the role {settings.role} in auth/{settings.auth_mount}, for Sigward's ServiceAccounts and the audience vault"
    return secret(json.loads(check(answer, advice, "login at Vault"))["auth"]["client_token"])


async def _fetch_key(name: KmsKeyName, server: _VaultServer, mount: str, token: str) -> KmsAnswer:
    """Read a key of the transit engine at `mount`, and return the public key of the wanted version as PEM."""
    path = f"{mount}/keys/{name.key}"
    answer = await server.ask(path, token)
    if answer.status == HTTPStatus.NOT_FOUND:
        return NO_SUCH_KEY
    key: Mapping[str, Any] = json.loads(check(answer, f"a Vault policy that may read {path}", WHAT))["data"]
    # A derived key has a different key pair for each context, so it has no single public key.
    if not key["supports_signing"] or key["derived"]:
        return NOT_FOR_SIGNING
    version = int(name.version or key["latest_version"])
    if version < key["min_decryption_version"]:  # Vault itself verifies no signature of such a version
        return DisabledKey()
    if str(version) not in key["keys"]:
        return NO_SUCH_KEY
    public_key = str(key["keys"][str(version)]["public_key"])
    # Vault gives an Ed25519 key as base64 of its raw bytes, and every other key as PEM.
    if key["type"] == "ed25519":
        return to_pem(Ed25519PublicKey.from_public_bytes(base64.b64decode(public_key)))
    return public_key


def _read_file(path: Path, what: str) -> str:
    try:
        return path.read_text(encoding="utf-8").strip()
    except (OSError, ValueError):
        raise Undecided(Code.UNAUTHORIZED, f"the file in {what} cannot be read") from None
