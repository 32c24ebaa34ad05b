"""Self-signed certificates for demonstrations and tests, and the expiry of PEM certificates."""

import datetime as dt
import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from controller.base.errors import Code, Invalid

_BACKDATED: Final = dt.timedelta(minutes=5)
"""Certificates are valid from a few minutes ago, because the clocks of other machines may be behind."""
_MAX_COMMON_NAME_LENGTH: Final = 64
_OWNER_ONLY: Final = 0o600


@dataclass(frozen=True)
class KeyPair:
    """A certificate and its private key, both PEM."""

    certificate: bytes
    key: bytes = field(repr=False)

    def write(self, folder: Path, name: str = "tls") -> tuple[Path, Path]:
        """Write `name.crt` and `name.key` (readable only by the owner), and return their paths."""
        certificate, key = folder / f"{name}.crt", folder / f"{name}.key"
        certificate.write_bytes(self.certificate)
        key.touch(_OWNER_ONLY)
        key.chmod(_OWNER_ONLY)
        key.write_bytes(self.key)
        return certificate, key


def self_signed(hosts: Sequence[str], lifetime: dt.timedelta = dt.timedelta(days=1)) -> KeyPair:
    """Create a self-signed P-256 certificate for `hosts` (names and IP addresses).

    Clients must trust the certificate itself. It cannot sign other certificates.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, hosts[0][:_MAX_COMMON_NAME_LENGTH])])
    serial = x509.random_serial_number()
    now = dt.datetime.now(dt.UTC)
    certificate = (
        x509.CertificateBuilder(issuer_name=name, subject_name=name, public_key=key.public_key(), serial_number=serial)
        .not_valid_before(now - _BACKDATED)
        .not_valid_after(now + lifetime)
        .add_extension(x509.SubjectAlternativeName([_subject_alternative_name(host) for host in hosts]), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .sign(key, hashes.SHA256())
    )
    return KeyPair(
        certificate.public_bytes(Encoding.PEM), key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    )


def validity(pem: bytes) -> tuple[float, float]:
    """Return when the first certificate in `pem` becomes valid, and when it expires (POSIX seconds).

    Raises:
        Invalid: `InvalidFile`.
    """
    try:
        certificate = x509.load_pem_x509_certificate(pem)
        return certificate.not_valid_before_utc.timestamp(), certificate.not_valid_after_utc.timestamp()
    except ValueError as error:
        raise Invalid(Code.INVALID_FILE, f"not a PEM certificate: {error}") from None


def _subject_alternative_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
