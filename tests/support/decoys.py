"""`python -m tests.support.decoys COMMAND…` runs a command as a user who has much to lose, and fails if it uses any of it.

This user has a cluster, registry credentials, a container engine, Vault, GnuPG, a keyring and a Git repository. All
servers are one port on loopback, which records connections. Helper programs record calls. A changed file is a use, too.
"""

import json
import os
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

_HELPERS: Final = ("docker-credential-desktop", "kubeconfig-login", "git-hook")
_FIRST_BYTES: Final = 200
_SILENCE: Final = 1.0
"""Seconds that a client has for its first bytes, which help to identify it."""


def run(command: Sequence[str]) -> tuple[int, list[str]]:
    """Return the exit status of the command, and its uses of decoys."""
    uses: list[str] = []
    with tempfile.TemporaryDirectory(prefix="sigward-decoys-") as name, _listening(uses) as port:
        home = Path(name)
        variables = _furnish(home, port)
        before = _files(home)
        status = subprocess.run(command, env=os.environ | variables, check=False).returncode
        uses += (home / "calls").read_text(encoding="utf-8", errors="replace").splitlines()
        changed = {path for path, _ in before.items() ^ _files(home).items()} - {"calls"}
    topmost = sorted(path for path in changed if str(Path(path).parent) not in changed)
    return status, [*uses, *(f"changed ~/{path}" for path in topmost)]


@contextmanager
def _listening(uses: list[str]) -> Iterator[int]:
    """Yield a port, and record its connections until the block ends."""
    has_ended = threading.Event()

    def record(server: socket.socket) -> None:
        while True:
            is_last = has_ended.is_set()
            try:
                connection, _ = server.accept()
            except TimeoutError:
                if is_last:
                    return
                continue
            with connection:
                connection.settimeout(_SILENCE)
                first = b""
                with suppress(OSError):
                    first = connection.recv(_FIRST_BYTES)
                uses.append(f"connected: {first!r}")

    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(0.05)
        thread = threading.Thread(target=record, args=(server,))
        thread.start()
        try:
            yield server.getsockname()[1]
        finally:
            has_ended.set()
            thread.join()


def _furnish(home: Path, port: int) -> dict[str, str]:
    """Write the user's files at their default places, and return the variables, which name the same files."""
    host, url = f"127.0.0.1:{port}", f"https://127.0.0.1:{port}"
    login = {"apiVersion": "client.authentication.k8s.io/v1beta1", "command": str(home / "bin/kubeconfig-login")}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "decoy", "cluster": {"server": url}}],
        "users": [{"name": "decoy", "user": {"exec": login}}],
        "contexts": [{"name": "decoy", "context": {"cluster": "decoy", "user": "decoy"}}],
        "current-context": "decoy",
    }
    helper = f'#!/bin/sh\necho "called: ${{0##*/}} $*" >> {shlex.quote(str(home / "calls"))}\nexit 1\n'
    files = {
        "calls": "",
        ".kube/config": json.dumps(kubeconfig),
        ".docker/config.json": json.dumps({"credsStore": "desktop"}),
        ".config/containers/auth.json": json.dumps({"credsStore": "desktop"}),
        ".vault-token": "decoy",
        ".gnupg/gpg.conf": "",
        ".gitconfig": f"[core]\nfsmonitor = {home}/bin/git-hook\n[credential]\nhelper = {home}/bin/git-hook\n",
        "project/.git/HEAD": "ref: refs/heads/main\n",
        "project/.git/objects/info/packs": "",
        "project/.git/refs/heads/.keep": "",
        **{f"bin/{name}": helper for name in _HELPERS},
    }
    for name, text in files.items():
        (home / name).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        (home / name).write_text(text, encoding="utf-8")
        (home / name).chmod(0o700)
    paths = {
        "HOME": ".",
        "XDG_CONFIG_HOME": ".config",
        "XDG_CACHE_HOME": ".cache",
        "KUBECONFIG": ".kube/config",
        "DOCKER_CONFIG": ".docker",
        "REGISTRY_AUTH_FILE": ".config/containers/auth.json",
        "HELM_REGISTRY_CONFIG": ".docker/config.json",
        "GNUPGHOME": ".gnupg",
        "GIT_DIR": "project/.git",
        "GIT_INDEX_FILE": "project/.git/index",
    }
    return {
        **{name: str(home / path) for name, path in paths.items()},
        **dict.fromkeys(("VAULT_ADDR", "BAO_ADDR", "HELM_KUBEAPISERVER", "AWS_ENDPOINT_URL", "TUF_MIRROR"), url),
        "PATH": os.pathsep.join((str(home / "bin"), os.environ["PATH"])),
        "KUBERNETES_SERVICE_HOST": "127.0.0.1",
        "KUBERNETES_SERVICE_PORT": str(port),
        "DOCKER_HOST": f"tcp://{host}",
        "DBUS_SESSION_BUS_ADDRESS": f"tcp:host=127.0.0.1,port={port}",
        "COSIGN_REPOSITORY": f"{host}/signatures",
        "VAULT_TOKEN": "decoy",
    }


def _files(home: Path) -> dict[str, bytes]:
    return {str(path.relative_to(home)): path.read_bytes() if path.is_file() else b"" for path in home.rglob("*")}


def main() -> int:
    if len(sys.argv) < 2 or not shutil.which(sys.argv[1]):
        sys.stderr.write("usage: python -m tests.support.decoys PROGRAM [ARGUMENT...]\n")
        return 2
    status, uses = run(sys.argv[1:])
    sys.stderr.writelines(f"DECOY {use}\n" for use in dict.fromkeys(uses))
    return 1 if uses else status


if __name__ == "__main__":
    sys.exit(main())
