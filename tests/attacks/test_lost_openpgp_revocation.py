"""A revocation is appended to a key ring in a form that cannot be read. The key must not stay trusted."""

import time
from collections.abc import Iterator

import pytest
from pysequoia import Cert, Tsk

from controller.base.errors import Code, Invalid, Refused
from controller.gate.decision.report import Verdict
from controller.tools.demo import payloads
from tests.support.builders.evidence import IMAGE
from tests.support.builders.policies import IMAGE_NAME, policy_document, reason_codes, spec, verdict, without
from tests.support.signers.gpg import GPG, Gpg, gpg_home
from tests.support.signers.openpgp import claim, keyring_verifier, message_evidence

pytestmark = pytest.mark.skipif(GPG is None, reason="gpg is not installed")


@pytest.fixture(scope="module")
def gpg() -> Iterator[Gpg]:
    with gpg_home() as home:
        yield home


@pytest.mark.parametrize("form", ["binary", "UTF-16", "no-break spaces", "long dashes", "no first line"])
def test_an_unreadable_revocation_makes_the_key_ring_invalid(gpg: Gpg, form: str) -> None:
    key = gpg.key()
    text = gpg.revocation(key)
    appended = {
        "binary": gpg.run("--dearmor", given=text.encode()),
        "UTF-16": text.encode("utf-16"),
        "no-break spaces": text.replace(" ", "\u00a0").encode(),
        "long dashes": text.replace("--", "\u2014").encode(),
        "no first line": text.partition("BLOCK-----")[2].encode(),
    }
    with pytest.raises(Invalid, match="gpg --armor --export"):
        keyring_verifier(gpg.export(key).encode() + appended[form])


@pytest.mark.parametrize("flags", [(), ("--with-fingerprint",)], ids=["in upper case", "with spaces"])
def test_a_fingerprint_revokes_and_confirms_its_key_as_gpg_prints_it(gpg: Gpg, flags: tuple[str, ...]) -> None:
    key = gpg.key()
    printed = "openpgp:" + gpg.run(*flags, "--list-keys", key).decode().splitlines()[1].strip()
    assert (printed.islower(), "  " in printed) == (False, bool(flags))
    content = payloads.encode(claim(name=f"{IMAGE_NAME}:latest"))
    signed = message_evidence(gpg.run("-u", key, "-z", "0", "--sign", given=content, days_ago=1))
    vendor = {"name": "vendor", "openpgp": {"keyring": {"armored": gpg.export(key)}}}
    trusting = policy_document(spec(vendor, newSigners="Deny", knownSigners=[{"signer": printed}]))
    assert verdict(trusting, signed).verdict is Verdict.ALLOW
    # An invalid policy keeps its revocations.
    for mistake in ({}, {"misspelled": True}):
        revoking = policy_document(
            without(spec(mode="Audit", revoked={"keys": [printed]}, **mistake), "authorities"), "leak"
        )
        report = verdict([trusting, revoking], signed)
        assert (report.verdict, Code.REVOKED in reason_codes(report)) == (Verdict.DENY, True)


def test_a_revocation_with_an_unknown_hash_is_not_given_to_another_key(gpg: Gpg) -> None:
    key, other = gpg.key("rsa2048", "--cert-digest-algo", "RIPEMD160"), gpg.key()
    gpg.run("--quick-set-expire", key, "2y", days_ago=5)
    with pytest.raises(Invalid, match=f"{key[-16:]}.*directly after"):
        keyring_verifier((gpg.export(key) + gpg.export(other) + gpg.revocation(key)).encode())
    assert len(keyring_verifier((gpg.export(key) + gpg.revocation(key) + gpg.export(other)).encode()).trusted) == 1


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_files_of_windows_are_read_with_their_revocations(gpg: Gpg, encoding: str) -> None:
    key = gpg.key()
    message = message_evidence(gpg.run("-u", key, "-z", "0", "--sign", given=payloads.encode(claim()), days_ago=1))
    first, second, revocation = (
        text.replace("\n", "\r\n").encode(encoding) for text in (gpg.export(gpg.key()), gpg.export(key), gpg.revocation(key))
    )
    assert keyring_verifier(first + second).verify(message, IMAGE, time.time())
    with pytest.raises(Refused, match="revoked"):
        keyring_verifier(first + second + revocation).verify(message, IMAGE, time.time())


@pytest.mark.parametrize("end", ["", "\n"])
def test_a_revocation_in_utf8_is_not_lost_after_a_key_in_utf16(gpg: Gpg, end: str) -> None:
    key = gpg.key()
    with pytest.raises(Invalid, match="one encoding"):
        keyring_verifier(gpg.export(key).encode("utf-16") + (gpg.revocation(key) + end).encode())


def _verifies(gpg: Gpg, ring: bytes, key: str) -> bool:
    message = message_evidence(gpg.run("-u", key, "-z", "0", "--sign", given=payloads.encode(claim()), days_ago=1))
    return bool(keyring_verifier(ring).verify(message, IMAGE, time.time()))


def test_an_appended_revocation_by_a_designated_revoker_counts_for_its_key(gpg: Gpg) -> None:
    key, revoker = gpg.key(), gpg.key()
    gpg.edit(key, "addrevoker", revoker, "y")
    public, certifier = gpg.run("--export", key), Tsk.from_bytes(gpg.run("--export-secret-keys", revoker)).certifier()
    ring = public + gpg.run("--export", revoker)
    assert _verifies(gpg, ring, key)
    ring += bytes(Cert.from_bytes(public).revoke(certifier))
    assert _verifies(gpg, ring, revoker)
    with pytest.raises(Refused, match="revoked"):
        _verifies(gpg, ring, key)


def test_a_damaged_revocation_is_not_given_to_another_key(gpg: Gpg) -> None:
    key, other = gpg.key(), gpg.key()
    revocation, key_id = gpg.run("--dearmor", given=gpg.revocation(key).encode()), bytes.fromhex(key[-16:])
    damaged = revocation.replace(b"\x09\x10" + key_id, b"\x7f\x10" + key_id)  # the length of an unsigned subpacket
    with pytest.raises(Invalid, match="directly after"):
        keyring_verifier(gpg.run("--export", key) + gpg.run("--export", other) + damaged)
    assert _verifies(gpg, gpg.run("--export", key) + damaged + gpg.run("--export", other), other)


def test_a_key_with_a_designated_revoker_does_not_lose_its_expiry_with_its_user_id(gpg: Gpg) -> None:
    key = gpg.key(expires="2y")
    gpg.edit(key, "addrevoker", gpg.key(), "y")
    public = gpg.run("--export", key)
    assert keyring_verifier(public).trusted
    with pytest.raises(Invalid, match="no valid self-signature"):
        keyring_verifier(public[: public.index(b"Vendor <") - 2])  # key servers remove unconfirmed user IDs


def test_a_ring_without_a_usable_key_names_the_problem_of_each_key(gpg: Gpg) -> None:
    weak, public = gpg.run("--export", gpg.key("rsa1024")), gpg.run("--export", gpg.key())
    with pytest.raises(Invalid, match=r"is too weak.*no valid self-signature"):
        keyring_verifier(weak + public[: public.index(b"Vendor <") - 2])
