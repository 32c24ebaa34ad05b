"""Run the real GnuPG in a directory of its own, at times that the test chooses."""

import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

GPG: Final = shutil.which("gpg")


class Gpg:
    """A home directory of gpg. Commands run `days_ago` days in the past."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self._now = int(time.time())

    def run(self, *arguments: str, days_ago: int = 0, given: bytes = b"") -> bytes:
        """Return the output of a command that must succeed."""
        options = ["--homedir", str(self.home), "--batch", "--yes", "--no-tty", "--disable-dirmngr", "--passphrase", ""]
        options += ["--pinentry-mode", "loopback", "--faked-system-time", f"{self._now - days_ago * 86400}!"]
        ran = subprocess.run([str(GPG), *options, *arguments], input=given, capture_output=True, check=False)
        assert ran.returncode == 0, ran.stderr.decode()
        return ran.stdout

    def key(self, algorithm: str = "ed25519", *options: str, usage: str = "sign", expires: str = "never") -> str:
        """Create a key that is 400 days old. Return its fingerprint."""
        return self._create(*options, "--quick-gen-key", "Vendor <release@vendor.example>", algorithm, usage, expires)

    def subkey(self, primary: str, expires: str = "never") -> str:
        """Add a subkey for signing that is 400 days old. Return its fingerprint."""
        return self._create("--quick-add-key", primary, "ed25519", "sign", expires)

    def _create(self, *arguments: str) -> str:
        return self.run("--status-fd", "1", *arguments, days_ago=400).decode().split("KEY_CREATED")[1].split()[1]

    def edit(self, key: str, *answers: str) -> None:
        """Answer the questions of `--edit-key`, and save."""
        self.run("--command-fd", "0", "--edit-key", key, given="\n".join((*answers, "save\n")).encode(), days_ago=10)

    def export(self, *keys: str) -> str:
        """Return the public keys as an armored block."""
        return self.run("--armor", "--export", *keys).decode()

    def revocation(self, key: str) -> str:
        """Return the revocation certificate that gpg wrote with the key."""
        return (self.home / "openpgp-revocs.d" / f"{key}.rev").read_text().replace(":-----BEGIN", "-----BEGIN")


@contextmanager
def gpg_home() -> Iterator[Gpg]:
    """Create a home directory, and stop its agent afterwards. The path is short, because it contains sockets."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as home:
        try:
            yield Gpg(Path(home))
        finally:
            gpgconf = Path(str(GPG)).with_name("gpgconf")
            subprocess.run([gpgconf, "--homedir", home, "--kill", "gpg-agent"], check=False)
