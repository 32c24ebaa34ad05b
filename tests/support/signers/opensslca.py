"""A company's certificate authority with `openssl ca`, including OCSP responses and revocation lists by `openssl`."""

import shutil
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from tests.support.signers.pki import Issued


def find_openssl() -> str | None:
    """Return `openssl` if it is OpenSSL. On macOS it is LibreSSL, which does not have all options that the tests use."""
    path = shutil.which("openssl")
    if path is None:
        return None
    version = subprocess.run([path, "version"], capture_output=True, check=False).stdout
    return path if version.startswith(b"OpenSSL ") else None


OPENSSL: Final = find_openssl()
needs_openssl: Final = pytest.mark.skipif(OPENSSL is None, reason="openssl is not installed, or is not OpenSSL")
RESPONDER: Final = ("keyUsage = critical, digitalSignature", "extendedKeyUsage = OCSPSigning")
"""Extensions of a certificate that signs OCSP responses for its issuer."""
SIGNER: Final = ("keyUsage = critical, digitalSignature", "extendedKeyUsage = codeSigning")
_CONFIG: Final = """
[ca]
default_ca = own
[own]
database = index.txt
serial = serial
new_certs_dir = .
certificate = Root.pem
private_key = Root.key
default_md = sha256
default_days = 30
default_crl_days = 7
unique_subject = no
policy = any
[any]
countryName = optional
stateOrProvinceName = optional
organizationName = optional
commonName = supplied
[req]
distinguished_name = subject
[subject]
[root]
basicConstraints = critical, CA:TRUE
keyUsage = critical, keyCertSign, cRLSign
"""


@dataclass
class OpensslCa:
    """A root certificate in `folder`. The key kind has the arguments of `openssl genpkey`."""

    folder: Path
    key: tuple[str, ...] = ("EC", "-pkeyopt", "ec_paramgen_curve:P-256")
    _crl_number: int = field(default=0, init=False)

    def __post_init__(self) -> None:
        self.folder.mkdir()
        (self.folder / "index.txt").touch()
        (self.folder / "serial").write_text("1000")
        (self.folder / "ca.cnf").write_text(_CONFIG)
        self._make_key("Root", self.key)
        self._run("req", "-new", "-x509", "-key", "Root.key", "-subj", _subject("Root"), "-extensions", "root",
                  "-config", "ca.cnf", "-out", "Root.pem")  # fmt: skip

    @property
    def root(self) -> Issued:
        return self._issued("Root", None)

    def issue(self, name: str, *extensions: str) -> Issued:
        """Issue a certificate; `extensions` are lines of openssl's configuration."""
        self._make_key(name, ("EC", "-pkeyopt", "ec_paramgen_curve:P-256"))
        self._run("req", "-new", "-key", f"{name}.key", "-subj", _subject(name), "-config", "ca.cnf", "-out", f"{name}.csr")
        section = self._section(name, extensions)
        self._run("ca", "-batch", "-notext", "-in", f"{name}.csr", "-out", f"{name}.pem", *section)
        return self._issued(name, self.root)

    def revoke(self, name: str, reason: str = "keyCompromise") -> None:
        self._run("ca", "-revoke", f"{name}.pem", "-crl_reason", reason, "-config", "ca.cnf")

    def revocation_list(self, *extensions: str, options: Sequence[str] = ()) -> bytes:
        """`openssl ca -gencrl`, which writes PEM."""
        self._crl_number += 1
        name = f"list{self._crl_number}"
        section = self._section(name, extensions, "-crlexts") if extensions else ("-config", "ca.cnf")
        self._run("ca", "-gencrl", "-out", f"{name}.crl", *section, *options)
        return (self.folder / f"{name}.crl").read_bytes()

    def responder(self, signer: str = "Root", *options: str) -> Callable[[bytes], bytes]:
        """Return a function that responds to OCSP requests with `openssl ocsp` and the current state."""

        def answer(request: bytes) -> bytes:
            (self.folder / "request.der").write_bytes(request)
            signed = ("-CA", "Root.pem", "-rsigner", f"{signer}.pem", "-rkey", f"{signer}.key", *options)
            self._run("ocsp", "-index", "index.txt", "-reqin", "request.der", "-respout", "answer.der", *signed)
            return (self.folder / "answer.der").read_bytes()

        return answer

    def answer_about(self, *names: str) -> bytes:
        """An OCSP response for several certificates, with the nonce of the request."""
        asked = [part for name in names for part in ("-cert", f"{name}.pem")]
        self._run("ocsp", "-issuer", "Root.pem", *asked, "-reqout", "several.der")
        return self.responder()((self.folder / "several.der").read_bytes())

    def _make_key(self, name: str, kind: tuple[str, ...]) -> None:
        self._run("genpkey", "-algorithm", *kind, "-out", f"{name}.key")

    def _section(self, name: str, extensions: Sequence[str], option: str = "-extensions") -> tuple[str, ...]:
        """Write a configuration with `extensions`, which may contain additional sections."""
        (self.folder / f"{name}.cnf").write_text("\n".join((_CONFIG, "[wanted]", *extensions)))
        return "-config", f"{name}.cnf", option, "wanted"

    def _issued(self, name: str, issuer: Issued | None) -> Issued:
        key = load_pem_private_key((self.folder / f"{name}.key").read_bytes(), None)
        return Issued(x509.load_pem_x509_certificate((self.folder / f"{name}.pem").read_bytes()), key, issuer)  # type: ignore[arg-type] # the kinds that it can have

    def _run(self, *arguments: str) -> None:
        assert OPENSSL
        subprocess.run([OPENSSL, *arguments], cwd=self.folder, check=True, capture_output=True, timeout=120)


def _subject(name: str) -> str:
    return f"/C=DE/ST=Berlin/O=Acme/CN={name}"
