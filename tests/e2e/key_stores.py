"""Real stores for signing keys: SoftHSM and Vault."""

import json
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.e2e.cluster import Own
from tests.e2e.processes import free_port, running, until
from tests.e2e.replicas import fetch
from tests.interop import tools
from tests.support.drivers.signing import RELEASE
from tests.support.signers.keys import private_pem

SOFTHSM: Final = "/usr/lib/softhsm/libsofthsm2.so"
PIN: Final = "4321"


def softhsm(folder: Path) -> dict[str, str]:
    """Create the token `sigward` with `RELEASE` as the key `release`. Return the environment for its library."""
    (folder / "hsm").mkdir()
    (folder / "hsm.conf").write_text(f"directories.tokendir = {folder / 'hsm'}\n")
    (folder / "hsm.pem").write_text(private_pem(RELEASE))
    environment = {"SOFTHSM2_CONF": str(folder / "hsm.conf")}
    for arguments in (
        ["--init-token", "--free", "--label", "sigward", "--so-pin", "87654321"],
        ["--import", str(folder / "hsm.pem"), "--token", "sigward", "--label", "release", "--id", "01"],
    ):
        command = [str(tools.find("softhsm2-util")), *arguments, "--pin", PIN]
        subprocess.run(command, env=environment, check=True, capture_output=True)
    return environment


@contextmanager
def vault(folder: Path, api: Own, namespace: str, account: str) -> Iterator[tuple[dict[str, str], str]]:
    """Run Vault with a key that the ServiceAccount may use. Yield `key.vault` of a Signer, and the public key."""
    address, ca, log = f"127.0.0.1:{free_port()}", folder / "vault-ca.pem", folder / "vault.log"
    command = [str(tools.find("vault")), "server", "-dev-tls", f"-dev-tls-cert-dir={folder}", "-dev-no-store-token"]
    command += ["-dev-root-token-id=root", f"-dev-listen-address={address}"]

    def call(path: str, **body: Any) -> Any:
        url, headers = f"https://{address}/v1/{path}", {"X-Vault-Token": "root", "Content-Type": "application/json"}
        request = urllib.request.Request(url, json.dumps(body).encode(), headers)
        status, text = fetch(request, 60, ssl.create_default_context(cafile=ca))
        assert status in {200, 204}, text
        return json.loads(text or "{}")

    with running(command, log, env={"HOME": str(folder), "DBUS_SESSION_BUS_ADDRESS": "disabled:"}):
        until(lambda: "Root Token" in log.read_text(), "Vault", log)
        call("sys/mounts/releases", type="transit")
        call("releases/keys/shop", type="ecdsa-p256")
        public = call("releases/keys/shop/rotate")["data"]["keys"]["2"]["public_key"]
        paths = {"releases/keys/shop": {"capabilities": ["read"]}, "releases/sign/shop": {"capabilities": ["update"]}}
        call("sys/policies/acl/sign", policy=json.dumps({"path": paths}))
        call("sys/auth/cluster", type="kubernetes")
        server = {"kubernetes_host": api.server, "kubernetes_ca_cert": api.certificate.read_text()}
        call("auth/cluster/config", **server, token_reviewer_jwt=api.token, disable_local_ca_jwt=True)
        bound = {"bound_service_account_names": account, "bound_service_account_namespaces": namespace}
        call("auth/cluster/role/signing", **bound, audience="vault", token_policies="sign")
        call("sys/policies/acl/read", policy=json.dumps({"path": {"releases/keys/shop": paths["releases/keys/shop"]}}))
        call("auth/cluster/role/reading", **bound, audience="vault", token_policies="read")
        names = {"key": "shop", "role": "signing", "mount": "releases", "authMount": "cluster"}
        yield {"address": f"https://{address}", "caBundle": ca.read_text(), **names}, public
