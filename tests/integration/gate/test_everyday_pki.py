"""Certificates as companies have them: without optional extensions, and with old roots beside them."""

import subprocess
import warnings
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from controller.base.structs import replace
from controller.gate.decision.report import Report, Verdict
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from controller.verify.formats.notation import JWS
from tests.support.drivers.gates import Clock, RunningGate, codes, local
from tests.support.scenes.notation import cosign, notarize, target, trust
from tests.support.signers import pki
from tests.support.signers.authorities import CertifiedKey
from tests.support.signers.keys import private_pem
from tests.support.signers.notation import EnvelopeSpec
from tests.support.signers.opensslca import OPENSSL
from tests.support.signers.pki import NOW, Issued
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

Evaluate = Callable[..., Awaitable[Report]]
MakeOld = Callable[[Issued], Issued]


@pytest.fixture
def image(images: ImageBuilder) -> Image:
    return images.image("shop/web", "1")


@pytest.fixture
def evaluate(registry: EmbeddedRegistry, image: Image) -> Evaluate:
    async def run(anchor: Issued | None = None, **fields: Any) -> Report:
        async with RunningGate(local(registry.host), Clock(NOW)) as gate:
            report = await gate.evaluate(image.reference, trust(anchor, **fields))
        assert (report.verdict is Verdict.ALLOW) == (not codes(report))
        return report

    return run


@pytest.fixture(params=[("-sha1", "-set_serial", "1"), ("-set_serial", "0")], ids=["SHA-1", "serial number 0"])
def old(request: pytest.FixtureRequest, tmp_path: Path) -> MakeOld:
    """Issue a certificate again with openssl, because `cryptography` refuses to write such certificates."""
    if OPENSSL is None:
        pytest.skip("openssl is not installed, or is not OpenSSL")

    def issue(certificate: Issued) -> Issued:
        issuer = certificate.issuer or certificate
        (tmp_path / "ca.pem").write_text(issuer.pem.decode() + private_pem(SigningKey(issuer.key)))
        (tmp_path / "own.pem").write_text(private_pem(SigningKey(certificate.key)))
        pem = certificate.pem
        for options in (("-signkey", "own.pem"), ("-CA", "ca.pem", *request.param)):  # -CA takes only a self-signed one
            command = [str(OPENSSL), "x509", "-preserve_dates", *options]
            pem = subprocess.run(command, input=pem, cwd=tmp_path, capture_output=True, check=True).stdout
        with warnings.catch_warnings(action="ignore"):
            return replace(certificate, parsed=x509.load_pem_x509_certificate(pem))

    return issue


def store(*certificates: Issued) -> dict[str, str]:
    return {"pem": "".join(one.pem.decode() for one in certificates)}


def timestamp_authority(**changes: object) -> Issued:
    usual: dict[str, Any] = {
        "purposes": (ExtendedKeyUsageOID.TIME_STAMPING,),
        "purposes_critical": True,
        "issuer": pki.root("Clock"),
    }
    return pki.signer("clock", **{**usual, **changes})


def notarize_with_timestamp(signer: Signer, image: Image, by: Issued, *further: Issued) -> None:
    options = TimestampSpec(signer=CertifiedKey(by.parsed, SigningKey(by.key)), embedded=[one.der for one in (*further, by)])
    content = EnvelopeSpec(
        artifact=target(image), stamp=lambda signed: TimestampAuthority().token(signed, NOW - 60, options)
    )
    notarize(signer, image, JWS, None, content)


async def test_a_subject_without_a_state(evaluate: Evaluate, signer: Signer, image: Image) -> None:
    notarize(signer, image, JWS, pki.signer(subject="C=SG, O=Acme, CN=release"))
    assert codes(await evaluate(identities=["C=SG, O=Acme"])) == []
    for other in ("C=SG, ST=Singapore, O=Acme", "C=SG, O=Other"):
        assert codes(await evaluate(identities=[other])) == ["WrongSubject"]
    for incomplete in ("C=SG, CN=release", "O=Acme"):
        assert codes(await evaluate(identities=[incomplete])) == ["InvalidPolicy"]


@pytest.mark.parametrize(
    ("of_root", "of_signer", "expected"),
    [
        ({"usage": None}, {}, []),
        ({}, {"purposes": (), "usage": None}, []),
        ({"usage": ("crl_sign",)}, {}, ["CertificateInvalid"]),
        ({"usage": None, "basic": None}, {}, ["CertificateInvalid"]),
        ({}, {"purposes": (ExtendedKeyUsageOID.SERVER_AUTH,)}, ["CertificateInvalid"]),
        ({}, {"purposes": (), "usage": ("key_agreement",)}, ["CertificateInvalid"]),
        ({"purposes": (ExtendedKeyUsageOID.SERVER_AUTH,)}, {"purposes": ()}, ["CertificateInvalid"]),
    ],
)
async def test_usages_restrict_only_where_they_are_present(
    evaluate: Evaluate, signer: Signer, image: Image, of_root: dict[str, Any], of_signer: dict[str, Any], expected: list[str]
) -> None:
    root = pki.issue(pki.ca_spec("CN=Root", **of_root))
    cosign(signer, image, pki.signer(issuer=root, **of_signer))
    assert codes(await evaluate(root)) == expected


@pytest.mark.parametrize(("usage", "expected"), [("digital_signature", []), ("key_agreement", ["CertificateInvalid"])])
async def test_the_key_usage_of_a_timestamp_authority_need_not_be_critical(
    evaluate: Evaluate, signer: Signer, image: Image, usage: str, expected: list[str]
) -> None:
    root = pki.issue(pki.ca_spec("CN=Clock", usage_critical=False))
    notarize_with_timestamp(signer, image, timestamp_authority(issuer=root, usage=(usage,), usage_critical=False))
    assert codes(await evaluate(stores={"ca": store(pki.root()), "tsa": store(root)})) == expected


async def test_an_old_root_beside_a_signature_or_in_a_store(
    evaluate: Evaluate, signer: Signer, image: Image, old: MakeOld
) -> None:
    root, other = old(pki.root()), old(pki.root("Other"))
    cosign(signer, image, pki.signer(), pki.intermediate(), root, other)
    for anchors in ((pki.root(),), (other, pki.root()), (root,)):
        assert codes(await evaluate(stores={"ca": store(*anchors)})) == []
    assert codes(await evaluate(other)) == ["CertificateUntrusted"]


async def test_an_old_root_ends_a_notary_chain_only_if_it_is_trusted(
    evaluate: Evaluate, signer: Signer, image: Image, old: MakeOld
) -> None:
    root = old(pki.root())
    notarize(signer, image, JWS, replace(pki.signer(), issuer=replace(pki.intermediate(), issuer=root)))
    assert codes(await evaluate(root)) == []
    assert codes(await evaluate(pki.intermediate())) == ["CertificateInvalid"]


async def test_an_old_certificate_in_a_timestamp_is_ignored(
    evaluate: Evaluate, signer: Signer, image: Image, old: MakeOld
) -> None:
    issuer = pki.intermediate("Clock")
    notarize_with_timestamp(signer, image, timestamp_authority(issuer=issuer), old(issuer), old(pki.root("Clock")))
    for anchor, expected in ((issuer, []), (pki.root("Clock"), ["TimestampUntrusted"])):
        assert codes(await evaluate(stores={"ca": store(pki.root()), "tsa": store(anchor)})) == expected


async def test_no_chain_contains_an_old_certificate_below_its_anchor(
    evaluate: Evaluate, signer: Signer, image: Image, old: MakeOld
) -> None:
    cosign(signer, image, pki.signer(), old(pki.intermediate()))
    report = await evaluate()
    assert codes(report) == ["CertificateUntrusted"]
    assert "; certificate 1 of the chain" in repr(report)
    cosign(signer, image, old(pki.signer()), pki.intermediate())
    assert (await evaluate()).verdict is Verdict.DENY
