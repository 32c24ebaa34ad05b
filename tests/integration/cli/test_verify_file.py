"""`sigward verify-file` with policies, identities and JUnit. tests/interop/release has the samples of the real tools."""

import base64
import hashlib
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

import pytest
from cryptography import x509

from controller.base.errors import Code
from controller.base.model.reference import Digest
from controller.base.parsing import der
from controller.tools.artifacts import cms, gitsign
from controller.tools.demo.signing_keys import KeyType, SigningKey
from controller.verify.formats.timestamp import CONTENT_TYPE, MESSAGE_DIGEST, SIGNED_DATA
from tests.interop.tools import environment
from tests.support.builders.evidence import IMAGE, statement
from tests.support.builders.policies import trust_root
from tests.support.drivers.commandline import run
from tests.support.drivers.release import IDENTITY, change, outcome_of, write_json, write_policy
from tests.support.signers import rekor
from tests.support.signers.authorities import ISSUER, SUBJECT, b64
from tests.support.signers.sigstore import PrivateSigstore
from tests.support.signers.timestamps import algorithm_identifier, attribute, integer, oid

KEY = SigningKey.generate(KeyType.ED25519)
AUTHORITY = {"name": "release", "keys": [{"pem": KEY.public_pem}]}
CONTENT = b"original"


@pytest.fixture(autouse=True)
def sigstore(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> PrivateSigstore:
    monkeypatch.chdir(tmp_path)
    Path("tool").write_bytes(CONTENT)
    Path("tool.sig").write_bytes(KEY.sign(CONTENT))
    Path("key.pub").write_text(KEY.public_pem)
    instance = PrivateSigstore()
    write_json("root.json", instance.document())
    return instance


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({}, "Pass"),
        ({"revoked": {"digests": [str(Digest.of(CONTENT, "sha512"))]}}, "Revoked"),
        ({"revoked": {"keys": [f"sha256:{KEY.fingerprint}"]}}, "Revoked"),
        ({"mode": "Audit", "require": [{"name": "a", "signature": {"annotations": {"a": "b"}}}]}, "WrongAnnotation"),
        ({"authorities": [], "require": [{"name": "a", "unsafeAllowUnsigned": {"reason": "legacy tool"}}]}, "InvalidPolicy"),
        ({"authorities": [], "revoked": {"digests": [str(IMAGE)]}}, "InvalidPolicy"),
    ],
)
def test_a_policy_is_enforced_whatever_it_matches(spec: dict[str, Any], expected: str) -> None:
    write_policy(AUTHORITY, **spec)
    assert outcome_of("tool --signature tool.sig --policy policy.yaml") == expected


def test_a_raw_signature_may_start_with_a_brace() -> None:
    content = next(each for each in (b"%d" % number for number in range(100_000)) if KEY.sign(each).startswith(b"{"))
    Path("tool").write_bytes(content)
    Path("tool.sig").write_bytes(KEY.sign(content))
    assert outcome_of("tool --signature tool.sig --key key.pub") == "Pass"


def test_an_identity_signs_a_list_but_an_attestation_covers_only_the_list(sigstore: PrivateSigstore) -> None:
    listing, kind = f"{Digest.of(CONTENT).hex}  tool\n".encode(), "https://example.com/scan"
    Path("SUMS").write_bytes(listing)
    write_json("signed", sigstore.sign_message(content=listing))
    scan = statement(kind).replace(IMAGE.hex.encode(), Digest.of(listing).hex.encode())
    write_json("attested", sigstore.sign_statement(content=scan))
    assert outcome_of(f"tool --checksums SUMS --signature signed {IDENTITY}") == "Pass"
    assert outcome_of(f"SUMS --signature attested {IDENTITY}") == "WrongPredicateType"

    keyless = {"trustRoot": "own", "identities": [{"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}}]}
    write_policy({"name": "ci", "keyless": keyless}, require=[{"name": "scan", "attestation": {"predicateType": kind}}])
    write_json("root.json", trust_root("own", sigstore.document()).value)
    assert outcome_of("SUMS --signature attested --policy .") == "Pass"
    assert outcome_of("tool --checksums SUMS --signature attested --policy .") == "WrongDigest"


def test_a_repeated_key_is_wrong_usage() -> None:
    ran = run("verify-file", "tool", "--signature", "tool.sig", "--key", "other.pub", "--key", "key.pub")
    assert (ran.code, "is given twice" in ran.err) == (2, True)


def test_junit_has_a_case_for_each_entry() -> None:
    good = {"type": "file", "path": "tool", "signature": ["tool.sig"], "public_key": "key.pub"}
    write_json("release.json", {"artifacts": [good, {**good, "path": "<absent>"}, {"type": "rpm"}]})
    assert run("batch", "release.json", "--junit", "junit.xml").code == 2
    (suite,) = ET.parse("junit.xml").getroot()  # noqa: S314 - the command has just written it
    assert (suite.get("tests"), suite.get("failures")) == ("3", "2")
    assert [(case.get("name"), len(case)) for case in suite] == [("tool", 0), ("<absent>", 1), ("", 1)]


def test_a_hardware_key_signs_its_application_and_counter() -> None:
    def strings(*parts: bytes) -> bytes:
        return b"".join(len(part).to_bytes(4) + part for part in parts)

    kind, flags = b"sk-ssh-ed25519@openssh.com", b"\1\0\0\0\7"
    public, purpose = strings(kind, KEY.public_der[-32:], b"ssh:"), strings(b"file", b"", b"sha512")
    message = b"SSHSIG" + purpose + strings(hashlib.sha512(CONTENT).digest())
    signature = KEY.sign(hashlib.sha256(b"ssh:").digest() + flags + hashlib.sha256(message).digest())
    blob = b"SSHSIG\0\0\0\1" + strings(public) + purpose + strings(strings(kind, signature) + flags)
    Path("tool.sig").write_text(f"-----BEGIN SSH SIGNATURE-----\n{b64(blob)}\n-----END SSH SIGNATURE-----\n")
    Path("allowed").write_text(f"ann {kind.decode()} {b64(public)}\n")
    assert outcome_of("tool --signature tool.sig --allowed-signers allowed") == "Pass"
    change("tool", CONTENT, b"changed")
    assert outcome_of("tool --signature tool.sig --allowed-signers allowed") == "SignatureInvalid"


def protobuf(fields: dict[int, int | bytes]) -> bytes:
    def varint(value: int) -> bytes:
        return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)

    return b"".join(
        varint(number * 8) + varint(value) if isinstance(value, int) else varint(number * 8 + 2) + varint(len(value)) + value
        for number, value in fields.items()
    )


def gitsign_signature(sigstore: PrivateSigstore, payload: bytes, logged: Callable[[bytes], bytes] | None) -> bytes:
    """A signature in gitsign's form. `logged` turns the signed bytes into the bytes that the log records."""
    holder, sha256 = sigstore.holder(), algorithm_identifier("2.16.840.1.101.3.4.2.1")
    digest = der.encode(der.OCTET_STRING, hashlib.sha256(payload).digest())
    attributes = attribute(CONTENT_TYPE, oid(cms.DATA)) + attribute(MESSAGE_DIGEST, digest)
    message = der.encode(der.SET, attributes)
    signature, certificate = holder.key.sign(message), x509.load_der_x509_certificate(holder.der)
    signer = der.encode(der.SEQUENCE, certificate.issuer.public_bytes(), integer(certificate.serial_number))
    info = [integer(1), signer, sha256, der.encode(der.explicit(0), attributes), algorithm_identifier("1.2.840.10045.4.3.2")]
    info.append(der.encode(der.OCTET_STRING, signature))
    if logged:
        entry = sigstore.rekor1.entry(rekor.hashedrekord(logged(message), signature, holder.pem))
        log, promise = protobuf({1: sigstore.rekor1.id}), rekor.raw(entry["inclusionPromise"]["signedEntryTimestamp"])
        raw = protobuf({1: int(entry["logIndex"]), 2: log, 4: int(entry["integratedTime"]), 5: protobuf({1: promise})})
        info.append(der.encode(der.explicit(1), attribute(gitsign.LOG_ENTRY, der.encode(der.OCTET_STRING, raw))))
    data = [integer(1), der.encode(der.SET, sha256), der.encode(der.SEQUENCE, oid(cms.DATA))]
    data += [der.encode(der.explicit(0), holder.der), der.encode(der.SET, der.encode(der.SEQUENCE, *info))]
    whole = der.encode(der.SEQUENCE, oid(SIGNED_DATA), der.encode(der.explicit(0), der.encode(der.SEQUENCE, *data)))
    return b"-----BEGIN SIGNED MESSAGE-----\n%s-----END SIGNED MESSAGE-----\n" % base64.encodebytes(whole)


@pytest.mark.parametrize(
    ("logged", "expected"), [(bytes, "Pass"), (bytes.lower, Code.SET_INVALID), (None, Code.LOG_REQUIRED)]
)
def test_gitsign_needs_the_log_entry_of_its_signature(
    sigstore: PrivateSigstore, logged: Callable[[bytes], bytes] | None, expected: str
) -> None:
    def git(*arguments: str, given: bytes = b"") -> str:
        return subprocess.check_output(["git", *arguments], input=given, env=environment(Path.cwd())).decode().strip()

    git("init", "-q")
    tag = f"object {git('hash-object', '-w', 'tool')}\ntype blob\ntag v1\ntagger A <a@example.com> 1 +0000\n\nv1\n".encode()
    git("update-ref", "refs/tags/v1", git("mktag", given=tag + gitsign_signature(sigstore, tag, logged)))
    assert outcome_of(f". --type git --tag v1 {IDENTITY}") == expected
    assert outcome_of(f". --type git --tag v1 {IDENTITY.replace(SUBJECT, 'other@example.com')}") != "Pass"
