"""The forms in which cosign 2 and openssl write the signature of a file, and the refusals of forms that are not read."""

from pathlib import Path

import pytest

from controller.base.errors import Refused
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.tools.artifacts import cms
from controller.tools.artifacts.content import Content
from tests.interop.cosign import Cosign
from tests.interop.release.programs import PUBLISHER, tool
from tests.support.drivers.release import change, outcome_of, refusal_text
from tests.support.signers.gpg import Gpg
from tests.support.signers.opensslca import SIGNER, OpensslCa

pytestmark = pytest.mark.interop
SIGN = "openssl cms -sign -in tool -signer ca/release.pem -inkey ca/release.key -out tool.sig"


@pytest.fixture(autouse=True)
def _tool(_in_own_folder: None) -> None:
    Path("tool").write_bytes(b"original\n")


def test_the_bundles_and_envelopes_of_cosign_2(tmp_path: Path) -> None:
    key = Cosign(2, tmp_path).generate_key("ci")
    Path("predicate").write_text("{}")
    signing = f"-y --key {key.private} --tlog-upload=false"
    tool(f"cosign2 sign-blob {signing} --bundle signed tool")
    tool(f"cosign2 attest-blob {signing} --predicate predicate --bundle attested --output-signature envelope tool")
    flags = f"tool --key {key.public} --signature"
    attestations = [f"{flags} {name} --attestation-type custom" for name in ("attested", "envelope")]

    assert outcome_of(f"{flags} signed") == "Pass"
    assert outcome_of(f"{flags} signed --attestation-type custom") != "Pass"
    assert list(map(outcome_of, attestations)) == ["Pass", "Pass"]
    assert "--attestation-type" in refusal_text(f"{flags} envelope")
    change("tool", b"original", b"tampered")
    assert outcome_of(f"{flags} signed") == "WrongKey"
    assert list(map(outcome_of, attestations)) == ["WrongDigest", "WrongDigest"]


@pytest.mark.parametrize(
    "flags",
    [
        "-outform DER",
        "-outform PEM -md sha512 -keyid",
        "-outform DER -md sha384 -noattr",
        "-outform DER -stream -nodetach",
        "-outform DER -signer ca/other.pem -inkey ca/other.key",
    ],
)
def test_a_cms_signature_covers_the_file(ca: OpensslCa, flags: str) -> None:
    ca.issue("other", *SIGNER)
    tool(f"{SIGN} -binary {flags}")
    tool("openssl pkey -in ca/release.key -pubout -out key.pub")
    commands = [f"tool --signature tool.sig {trust}" for trust in (PUBLISHER, "--key key.pub")]
    assert list(map(outcome_of, commands)) == ["Pass", "Pass"]
    assert outcome_of(commands[0].replace("Acme", "Other")) == "WrongSubject"
    change("tool", b"original", b"tampered")
    assert "Pass" not in map(outcome_of, commands)


@pytest.mark.usefixtures("ca")
@pytest.mark.parametrize(
    ("flags", "cause"),
    [
        ("-binary", "an S/MIME message"),
        ("-outform DER", "CRLF"),
        ("-binary -outform DER -md sha1", "SHA-1"),
        ("-binary -outform DER -md sha1 -noattr", "SHA-1"),
        ("-binary -outform DER -nocerts", "does not contain a usable certificate"),
    ],
)
def test_the_refusal_of_a_cms_signature_names_the_cause(flags: str, cause: str) -> None:
    tool(f"{SIGN} {flags}")
    assert cause in refusal_text(f"tool --signature tool.sig {PUBLISHER}")


@pytest.mark.usefixtures("ca")
def test_a_plain_signature_may_use_each_strong_hash() -> None:
    tool("openssl pkey -in ca/release.key -pubout -out key.pub")
    tool("openssl dgst -sha384 -sign ca/release.key -out sha384 tool")
    tool("openssl dgst -sha512 -sign ca/release.key -out sha512 tool")
    tool("openssl dgst -sha1 -sign ca/release.key -out sha1 tool")
    tool("openssl dgst -hex -sign ca/release.key -out hex tool")
    assert outcome_of("tool --key key.pub --signature sha384") == "Pass"
    assert outcome_of("tool --key key.pub --signature sha1 --signature sha512") == "Pass"
    assert "SHA-1" in refusal_text("tool --key key.pub --signature sha1")
    assert "hexadecimal" in refusal_text("tool --key key.pub --signature hex")


@pytest.mark.usefixtures("ca")
def test_the_refusal_names_the_form_of_an_openpgp_signature(gpg: Gpg) -> None:
    tool("openssl pkey -in ca/release.key -pubout -out key.pub")
    for signing, trust, cause in (
        ("-b", "--key key.pub", "is an OpenPGP signature"),
        ("-ab", "--key key.pub", "WrongFormat"),
        ("-ab", PUBLISHER, "WrongFormat"),
        ("-as", "--keyring vendor.asc", "gpg --detach-sign"),
        ("-s", "--keyring vendor.asc", "WrongFormat"),
        ("--clearsign", "--keyring vendor.asc", "both checksums and signature"),
    ):
        Path("tool.sig").write_bytes(gpg.run(signing, given=b"original\n"))
        assert cause in refusal_text(f"tool --signature tool.sig {trust}")


@pytest.mark.usefixtures("ca")
def test_the_signed_attributes_of_a_signature_are_no_signed_file() -> None:
    tool(f"{SIGN} -binary -outform DER")
    (signature,) = cms.read(Path("tool.sig").read_bytes())
    assert signature.attributes is not None
    never_signed = der.encode(der.SET, signature.attributes.content)
    with pytest.raises(Refused, match="signed attributes"):
        replace(signature, attributes=None).to_piece(Content.of(never_signed), cms.DATA, Limits())
