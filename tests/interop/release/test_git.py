"""Commits and tags that git signs with gpg, ssh-keygen and gpgsm."""

from pathlib import Path

import pytest

from tests.interop.release.programs import PUBLISHER, ssh_key, tool
from tests.support.drivers.release import outcome_of
from tests.support.signers.gpg import Gpg
from tests.support.signers.opensslca import OpensslCa

pytestmark = pytest.mark.interop
GIT = "git -c user.name=Vendor -c user.email=release@vendor.example"


def release(signing: str, hash_name: str = "sha1", **variables: str) -> None:
    tool(f"git init --object-format={hash_name}")
    tool(f"{GIT} commit --allow-empty -m unsigned")
    tool(f"{GIT} {signing} commit -S --allow-empty -m original -m 'gpgsig in the message'", b"", **variables)
    tool(f"{GIT} {signing} tag -s v1 -m original", b"", **variables)


def verdicts(trust: str) -> set[str]:
    return {outcome_of(f". --type git {each} {trust}") for each in ("--commit HEAD", "--tag v1")}


def tamper() -> None:
    """Change both messages, and let git show the original objects in place of the changed objects."""
    for kind, reference in (("commit", "HEAD"), ("tag", "refs/tags/v1")):
        changed = tool(f"git cat-file {kind} {reference}").replace(b"original", b"changed")
        name = tool(f"git hash-object -w -t {kind} --stdin", changed).decode()
        tool(f"git replace {name} {reference}")
        tool(f"{GIT} update-ref {reference} {name}")


def test_openpgp_signatures(gpg: Gpg) -> None:
    release("", GNUPGHOME=str(gpg.home))
    assert verdicts("--keyring vendor.asc") == {"Pass"}
    assert verdicts("--keyring other.asc") == {"WrongKey"}
    tamper()
    assert verdicts("--keyring vendor.asc") == {"SignatureInvalid"}


@pytest.mark.parametrize(("kind", "hash_name"), [("ed25519", "sha256"), ("ecdsa -b 384", "sha1"), ("rsa -b 2048", "sha1")])
def test_ssh_signatures(kind: str, hash_name: str) -> None:
    ssh_key("ann", kind)
    ssh_key("bob")
    release("-c gpg.format=ssh -c user.signingKey=ann", hash_name)
    assert verdicts("--allowed-signers ann.allowed") == {"Pass"}
    assert verdicts("--allowed-signers bob.allowed") == {"WrongKey"}
    tamper()
    assert verdicts("--allowed-signers ann.allowed") == {"SignatureInvalid"}


def test_x509_signatures(gpg: Gpg, ca: OpensslCa) -> None:
    keygrip = gpg.run("--with-colons", "--list-secret-keys").decode().split("grp:::::::::")[1][:40]
    root = tool("openssl x509 -in ca/Root.pem -noout -fingerprint -sha1").decode().partition("=")[2].strip()
    (gpg.home / "trustlist.txt").write_text(f"{root} S relax\n")
    (gpg.home / "gpgsm.conf").write_text("disable-crl-checks\ndisable-dirmngr\n")
    gpgsm = f"gpgsm --homedir {gpg.home} --batch"
    wanted = f"Key-Type: RSA\nKey-Grip: {keygrip}\nKey-Usage: sign\nName-DN: CN=release,O=Acme,C=DE\n"
    request = tool(f"{gpgsm} --armor --gen-key", wanted.encode())
    tool("openssl x509 -req -CA ca/Root.pem -CAkey ca/Root.key -copy_extensions copy -out own.pem", request)
    tool(f"{gpgsm} --import ca/Root.pem own.pem")
    release("-c gpg.format=x509 -c user.signingKey=release", GNUPGHOME=str(gpg.home))
    assert verdicts(PUBLISHER) == {"Pass"}
    assert verdicts(PUBLISHER.replace("Acme", "Other")) == {"WrongSubject"}
    tamper()
    assert verdicts(PUBLISHER) == {"WrongDigest"}


def test_only_the_named_object_counts() -> None:
    ssh_key("ann")
    release("-c gpg.format=ssh -c user.signingKey=ann")
    tool("git update-ref refs/tags/v2 refs/tags/v1")
    tool("git tag light")
    tool(f"{GIT} tag -m unsigned annotated")
    Path("folder").mkdir()
    expected = {
        ". --tag v2": "WrongIdentity",
        ". --tag light": "NoEvidence",
        ". --commit light": "Pass",
        ". --tag annotated": "NoEvidence",
        ". --commit HEAD~": "NoEvidence",
        ". --tag absent": "NotFound",
        "folder --tag v1": "InvalidFile",
    }
    assert {each: outcome_of(f"{each} --type git --allowed-signers ann.allowed") for each in expected} == expected
