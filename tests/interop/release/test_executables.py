"""Executables and installers that osslsigncode signs."""

import struct
import sys
import time
from pathlib import Path

import pytest

from controller.base.parsing import der
from tests.interop.release.programs import PUBLISHER, tool
from tests.interop.timestamping import time_service
from tests.support.drivers.commandline import run
from tests.support.drivers.release import change, outcome_of, refusal_text
from tests.support.signers.opensslca import SIGNER, OpensslCa
from tests.support.signers.timestamps import TimestampAuthority

pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("ca")]
TRUST = f"--type executable {PUBLISHER}"


def build(name: str) -> str:
    """Write an installer, or a PE file: a library has 32 bits, a program 64."""
    if name.endswith(".msi"):
        Path("payload").write_bytes(b"original" * 1000)
        tool(f"msibuild {name} -a payload payload -s Shop")
        return name
    magic, directories = (0x10B, 92) if name.endswith(".dll") else (0x20B, 108)
    header = bytearray(512)
    struct.pack_into("<2s58xI4s16xH2xH58xI", header, 0, b"MZ", 64, b"PE", directories + 132, magic, len(header))
    struct.pack_into("<I", header, 88 + directories, 16)
    Path(name).write_bytes(header + b"original code")
    return name


def sign(name: str, flags: str = "", signer: str = "release") -> str:
    tool(f"osslsigncode sign -certs ca/{signer}.pem -key ca/{signer}.key {flags} -in {name} -out signed-{name}")
    return f"signed-{name}"


@pytest.mark.parametrize(("name", "flags"), [("a.exe", ""), ("a.dll", "-comm"), ("a.msi", ""), ("a.msi", "-add-msi-dse")])
def test_signature_chain_and_publisher_are_verified(tmp_path: Path, name: str, flags: str) -> None:
    signed = sign(build(name), flags)
    OpensslCa(tmp_path / "other")
    assert outcome_of(f"{signed} {TRUST}") == "Pass"
    assert outcome_of(f"{name} {TRUST}") == "NoEvidence"
    assert outcome_of(f"{signed} {TRUST.replace('Acme', 'Other')}") == "WrongSubject"
    assert outcome_of(f"{signed} {TRUST.replace('ca/', 'other/')}") == "CertificateUntrusted"
    content = Path(signed).read_bytes()
    for damaged in (content + b"appended", content + b"PK\5\6".ljust(4096), content[:-700]):
        Path("damaged").write_bytes(damaged)
        assert outcome_of(f"damaged {TRUST}") == "Malformed"
    change(signed, b"original", b"tampered")
    assert outcome_of(f"{signed} {TRUST}") == "WrongDigest"


def test_unsigned_sectors_after_an_installer_are_refused() -> None:
    content = Path(sign(build("a.msi"))).read_bytes()
    Path("a.msi").write_bytes(content + bytes(512))
    assert outcome_of(f"a.msi {TRUST}") == "Pass"
    Path("a.msi").write_bytes(content + b"appended".ljust(512))
    assert outcome_of(f"a.msi {TRUST}") == "Malformed"
    # The allocation table is not signed, and can mark the appended sector as the end of a chain.
    with_archive = bytearray(content + b"PK\5\6".ljust(512, b"\0"))
    (table_sector,) = struct.unpack_from("<I", content, 76)
    struct.pack_into("<I", with_archive, 512 * (1 + table_sector) + 4 * (len(content) // 512 - 1), 0xFFFFFFFE)
    Path("a.msi").write_bytes(with_archive)
    assert "ZIP archive" in refusal_text(f"a.msi {TRUST}")


def test_an_archive_in_a_signed_stream_of_an_installer_passes() -> None:
    Path("payload").write_bytes(b"original" * 1000 + b"PK\5\6".ljust(22, b"\0"))
    tool("msibuild a.msi -a payload payload -s Shop")
    assert outcome_of(f"{sign('a.msi')} {TRUST}") == "Pass"


def test_data_inside_the_certificate_table_is_refused() -> None:
    content = bytearray(Path(sign(build("a.exe"))).read_bytes() + b"appended")
    start, size = struct.unpack_from("<II", content, 232)
    for offset in (236, start):
        struct.pack_into("<I", content, offset, size + 8)
    Path("a.exe").write_bytes(content)
    assert outcome_of(f"a.exe {TRUST}") == "Malformed"


def append_entry(name: str, entry: bytes) -> None:
    """Add a WIN_CERTIFICATE to the table of a program with 64 bits."""
    content = bytearray(Path(name).read_bytes())
    content += struct.pack("<IHH", len(entry) + 8, 0x200, 2) + entry + bytes(-len(entry) % 8)
    (start,) = struct.unpack_from("<I", content, 232)
    struct.pack_into("<I", content, 236, len(content) - start)
    Path(name).write_bytes(content)


def test_one_trusted_entry_of_the_certificate_table_is_enough(tmp_path: Path) -> None:
    OpensslCa(tmp_path / "other").issue("release", *SIGNER)
    program = bytearray(Path(build("a.exe")).read_bytes().ljust(1024, b"\0"))
    struct.pack_into("<HH", program, 68, 0x8664, 1)  # sbsign needs the machine, a section, and its alignment
    struct.pack_into("<I", program, 124, 512)
    struct.pack_into("<8s8xII", program, 328, b".text", 512, 512)
    Path("a.exe").write_bytes(program)
    tool("sbsign --key other/release.key --cert other/release.pem --output one.efi a.exe")
    tool("sbsign --key ca/release.key --cert ca/release.pem --output two.efi one.efi")
    tool("sbverify --cert ca/Root.pem two.efi")
    assert outcome_of(f"one.efi {TRUST}") == "CertificateUntrusted"
    assert outcome_of(f"two.efi {TRUST}") == "Pass"
    assert outcome_of(f"two.efi {TRUST.replace('ca/', 'other/')}") == "Pass"

    signed_data = tool("openssl cms -sign -nodetach -outform DER -signer ca/release.pem -inkey ca/release.key", b"data")
    for entry in (b"no signature", signed_data):
        Path("three.efi").write_bytes(Path("two.efi").read_bytes())
        append_entry("three.efi", entry)
        assert outcome_of(f"three.efi {TRUST}") == "Malformed"
    change("two.efi", b"original", b"tampered")
    assert outcome_of(f"two.efi {TRUST}") == "WrongDigest"


@pytest.mark.parametrize("flags", ["-h sha384", "-h sha512 -addUnauthenticatedBlob"])
def test_a_key_on_p256_may_use_a_longer_hash(flags: str) -> None:
    signed = sign(build("a.exe"), flags)
    tool(f"osslsigncode verify -CAfile ca/Root.pem -in {signed}")
    assert outcome_of(f"{signed} {TRUST}") == "Pass"


def test_a_signature_in_ber_with_more_padding_is_read() -> None:
    signed = sign(build("a.exe"))
    content = Path(signed).read_bytes()
    (start,) = struct.unpack_from("<I", content, 232)
    signature = der.Reader(content[start + 8 :], "signature").next()
    Path(signed).write_bytes(content[:start])
    append_entry(signed, b"\x30\x84" + len(signature.content).to_bytes(4) + signature.content + bytes(16))
    assert "Signature verification: ok" in tool(f"osslsigncode verify -CAfile ca/Root.pem -in {signed}").decode()
    assert outcome_of(f"{signed} {TRUST}") == "Pass"


def test_the_refusal_names_a_trusted_signature_with_sha1(ca: OpensslCa) -> None:
    ca.issue("other", *SIGNER)
    signed = sign(sign(build("a.exe"), "-h sha1"), "-nest", "other")
    assert "another signature is not accepted: the signature uses a weak" in refusal_text(f"{signed} {TRUST}")


def test_a_nested_signature_has_a_timestamp_of_openssl(ca: OpensslCa, monkeypatch: pytest.MonkeyPatch) -> None:
    ca.issue("tsa", SIGNER[0], "extendedKeyUsage = critical, timeStamping")
    signed = sign(sign(build("a.exe"), "-h sha1"), "-nest -TSA-certs ca/tsa.pem -TSA-key ca/tsa.key")
    later = time.time() + 60 * 86400
    monkeypatch.setattr(time, "time", lambda: later)
    assert outcome_of(f"{signed} {TRUST} --tsa ca/Root.pem") == "Pass"
    assert outcome_of(f"{signed} {TRUST}") == "OutsideValidity"


def test_sha1_needs_a_stronger_signature_beside_it() -> None:
    weak = sign(build("a.exe"), "-h sha1")
    assert outcome_of(f"{weak} {TRUST}") == "WrongAlgorithm"
    assert outcome_of(f"{sign(weak, '-nest -h sha256')} {TRUST}") == "Pass"


@pytest.mark.parametrize(("usage", "expected"), [("", "Pass"), (", 1.3.6.1.4.1.311.10.3.13", "OutsideValidity")])
def test_a_trusted_timestamp_outlasts_the_certificate_except_with_lifetime_signing(
    ca: OpensslCa, monkeypatch: pytest.MonkeyPatch, usage: str, expected: str
) -> None:
    ca.issue("release", SIGNER[0], SIGNER[1] + usage)
    authority, now = TimestampAuthority(), time.time()
    Path("tsa.pem").write_bytes(authority.root.pem)
    with time_service(authority, now + 5) as service:
        signed = sign(build("a.exe"), f"-ts {service.url}")
    monkeypatch.setattr(time, "time", lambda: now + 60 * 86400)
    assert outcome_of(f"{signed} {TRUST} --tsa tsa.pem") == expected
    assert outcome_of(f"{signed} {TRUST}") == "OutsideValidity"


def test_an_unknown_revocation_status_is_no_pass(ca: OpensslCa) -> None:
    ca.issue("release", *SIGNER, "crlDistributionPoints = URI:http://127.0.0.1:1/not-in-the-settings")
    assert outcome_of(f"{sign(build('a.exe'))} {TRUST}") in {"AddressNotAllowed", "RevocationUnknown"}


def test_an_installer_names_the_missing_extra(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "olefile", None)
    ran = run("verify-file", sign(build("a.msi")), "--type=executable", "--ca=ca/Root.pem", "--publisher=C=DE, O=Acme")
    assert ran.code == 2
    assert "sigward[msi]" in ran.out
