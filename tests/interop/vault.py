"""A real Vault with a transit engine, and a role for Sigward's ServiceAccount."""

import json
import ssl
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

from controller.base.model.kms import KmsAnswer, KmsKeyName
from controller.base.settings import parse
from controller.registry.kms.client import KmsClient
from controller.tools.demo.signing_keys import KeyType
from tests.e2e.processes import free_port, running, until
from tests.interop import tools
from tests.support.signers.keys import signing_key
from tests.support.signers.notation import url64


@dataclass
class RunningVault:
    address: str
    folder: Path

    @property
    def ca(self) -> Path:
        return self.folder / "vault-ca.pem"

    def call(self, path: str, method: str = "POST", **body: Any) -> Any:
        headers = {"X-Vault-Token": "root"}
        context = ssl.create_default_context(cafile=self.ca)
        with closing(HTTPSConnection(self.address.removeprefix("https://"), timeout=60, context=context)) as connection:
            connection.request(method, f"/v1/{path}", json.dumps(body), headers)
            answer = connection.getresponse()
            text = answer.read()
        assert answer.status in {200, 204}, text
        return json.loads(text or "{}")

    def tokens(self) -> int:
        return len(self.call("auth/token/accessors", "LIST")["data"]["keys"])

    def settings(self, role: str = "sigward") -> dict[str, Any]:
        """The setting `kms` of a replica, which logs in with its ServiceAccount's token."""
        login = {"role": role, "authMount": "cluster", "tokenFile": str(self.folder / "vault")}
        return {"vault": {"address": self.address, "caBundle": self.ca.read_text(), **login}}

    async def fetch(self, name: str, role: str = "sigward") -> KmsAnswer:
        """Fetch a key as a replica does, with the ServiceAccount's token."""
        client = KmsClient(parse({"kms": self.settings(role)}))
        try:
            return await client.fetch(KmsKeyName.parse(f"hashivault://{name}"))
        finally:
            await client.close()


@contextmanager
def running_vault(folder: Path) -> Iterator[RunningVault]:
    address = f"127.0.0.1:{free_port()}"
    command = [str(tools.find("vault")), "server", "-dev-tls", f"-dev-tls-cert-dir={folder}", "-dev-no-store-token"]
    command += ["-dev-root-token-id=root", f"-dev-listen-address={address}"]
    server, log, issuer = RunningVault(f"https://{address}", folder), folder / "log", signing_key("jwt", KeyType.ED25519)
    now = int(time.time())
    claims = {"sub": "system:serviceaccount:sigward-system:sigward", "aud": "vault", "iat": now, "exp": now + 3600}
    content = ".".join(url64(json.dumps(part).encode()) for part in ({"alg": "EdDSA"}, claims))
    (folder / "vault").write_text(f"{content}.{url64(issuer.sign(content.encode()))}")
    with running(command, log, env={"HOME": str(folder), "DBUS_SESSION_BUS_ADDRESS": "disabled:"}):
        until(lambda: "Root Token" in log.read_text(), "Vault", log)
        server.call("sys/mounts/transit", type="transit")
        paths = {"transit/keys/*": {"capabilities": ["read"]}, "transit/sign/*": {"capabilities": ["update"]}}
        server.call("sys/policies/acl/keys", policy=json.dumps({"path": paths}))
        server.call("sys/auth/cluster", type="jwt")
        server.call("auth/cluster/config", jwt_validation_pubkeys=[issuer.public_pem], jwt_supported_algs=["EdDSA"])
        bound: dict[str, Any] = {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["vault"]}
        server.call("auth/cluster/role/sigward", **bound, token_policies="keys")
        server.call("auth/cluster/role/nothing", **bound)
        yield server
