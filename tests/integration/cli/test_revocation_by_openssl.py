"""`sigward verify` with OCSP responses and CRLs from openssl: revoked signers are refused, and good signers admitted.

A situation is checked four times: revoked and good, with `revocation: Soft` and `Strict`.
"""

import time
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.signers.notation import EnvelopeSpec, envelope
from tests.support.signers.opensslca import RESPONDER, SIGNER, OpensslCa, needs_openssl
from tests.support.signers.pki import Issued, Responder

pytestmark = [pytest.mark.slow, needs_openssl]
DELTA = "2.5.29.27 = critical, DER:02:01:01"
"""A delta list since list 1; openssl has no name for it."""


@dataclass
class Company:
    """A CA, its local OCSP responder, and a registry."""

    folder: Path
    ca: OpensslCa
    responder: Responder
    registry: EmbeddedRegistry

    def signer(self, *extensions: str) -> Issued:
        return self.ca.issue("release", *SIGNER, *extensions)

    def sign(self, by: Issued) -> Image:
        image = ImageBuilder(self.registry).image("shop/web", "1")
        described = image.descriptor()
        artifact = {name: described[name] for name in ("mediaType", "digest", "size")}
        raw = envelope(notation.JWS, by, EnvelopeSpec(time=time.time(), artifact=artifact))
        Signer(self.registry).refer(image, notation.ARTIFACT, raw, {}, layer_type=notation.JWS)
        return image

    async def verify(self, image: Image, revocation: str) -> tuple[str, set[str]]:
        """Return the verdict and the codes of its reasons."""
        stores = {"ca": {"pem": self.ca.root.pem.decode()}}
        x509 = {"stores": stores, "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"], "revocation": revocation}
        spec = {"match": {"images": [f"{self.registry.host}/**"]}, "authorities": [{"name": "pki", "x509": x509}]}
        policy = {
            "apiVersion": "sigward.dev/v1alpha1",
            "kind": "ClusterTrustPolicy",
            "metadata": {"name": "corp"},
            "spec": spec,
        }
        settings = {"revocationHosts": [self.responder.host]}
        ran = await sigward(
            "verify", image.reference, "--policy", self.write("policy.yaml", policy), "-o", "json",
            "--config", self.write("settings.yaml", settings), "--insecure-registry", self.registry.host,
        )  # fmt: skip
        return _told(ran)

    def write(self, name: str, content: Any) -> Path:
        path = self.folder / name
        path.write_text(yaml.safe_dump(content), encoding="utf-8")
        return path


def _told(ran: CommandResult) -> tuple[str, set[str]]:
    (image,) = ran.document["images"]
    (requirement,) = image["policies"][0]["requirements"]
    return image["verdict"], {requirement["reason"]["code"]} if requirement["reason"] else set()


@pytest.fixture
async def company(tmp_path: Path) -> AsyncIterator[Company]:
    async with Responder() as responder, EmbeddedRegistry() as registry:
        yield Company(tmp_path, OpensslCa(tmp_path / "ca"), responder, registry)


Situation = Callable[[Company], Iterator[Issued]]
"""Yields the signer's certificate, and then publishes its status after the test has revoked it or not."""


def ocsp(*options: str) -> Situation:
    def prepare(company: Company) -> Iterator[Issued]:
        yield company.signer(f"authorityInfoAccess = OCSP;URI:{company.responder.url('/ocsp')}")
        company.responder.answers["/ocsp"] = company.ca.responder("Root", *options)

    return prepare


def answer_about_several(company: Company) -> Iterator[Issued]:
    company.ca.issue("other", *SIGNER)
    yield company.signer(f"authorityInfoAccess = OCSP;URI:{company.responder.url('/ocsp')}")
    company.responder.answers["/ocsp"] = company.ca.answer_about("other", "release")


def responder_with_a_list(company: Company) -> Iterator[Issued]:
    """The responder's certificate has no id-pkix-ocsp-nocheck and names a CRL, which must be checked."""
    company.ca.issue("ocsp", *RESPONDER, f"crlDistributionPoints = URI:{company.responder.url('/crl')}")
    yield company.signer(f"authorityInfoAccess = OCSP;URI:{company.responder.url('/ocsp')}")
    company.responder.answers |= {"/ocsp": company.ca.responder("ocsp"), "/crl": company.ca.revocation_list()}


def listed(*options: str) -> Situation:
    def prepare(company: Company) -> Iterator[Issued]:
        yield company.signer(f"crlDistributionPoints = URI:{company.responder.url('/crl')}")
        company.responder.answers["/crl"] = company.ca.revocation_list(options=options)

    return prepare


def first_point_fails(company: Company) -> Iterator[Issued]:
    """openssl writes the URIs into separate distribution points. The first fails."""
    places = (f"URI:{company.responder.url(path)}" for path in ("/away", "/crl"))
    yield company.signer(f"crlDistributionPoints = {', '.join(places)}")
    company.responder.answers["/crl"] = company.ca.revocation_list()


def named_differently(company: Company) -> Iterator[Issued]:
    """The distribution point has two names. The CRL contains only the name from which it was not fetched."""
    other = "URI:ldap://directory.acme.example/cn=root"
    yield company.signer(
        "crlDistributionPoints = point", "[point]", f"fullname = URI:{company.responder.url('/crl')}, {other}"
    )
    scope = ("issuingDistributionPoint = critical, @scope", "[scope]", f"fullname = {other}")
    company.responder.answers["/crl"] = company.ca.revocation_list(*scope)


def changed_since(company: Company) -> Iterator[Issued]:
    """The full CRL is older than the revocation, which is in a delta CRL with the names of the full CRL."""
    place, changes = company.responder.url("/crl"), company.responder.url("/delta")
    signer = company.signer(f"crlDistributionPoints = URI:{place}")
    scope = ("issuingDistributionPoint = critical, @scope", "[scope]", f"fullname = URI:{place}")
    company.responder.answers["/crl"] = company.ca.revocation_list(
        "2.5.29.20 = DER:02:01:01", f"freshestCRL = URI:{changes}", *scope
    )
    yield signer
    company.responder.answers["/delta"] = company.ca.revocation_list("2.5.29.20 = DER:02:01:02", DELTA, *scope)


SITUATIONS: dict[str, Situation] = {
    "OCSP without nextUpdate": ocsp(),
    "OCSP with nextUpdate": ocsp("-nmin", "5"),
    "OCSP, hash longer than the curve": ocsp("-rmd", "sha512"),
    "OCSP, responder by key": ocsp("-resp_key_id", "-rmd", "sha384"),
    "OCSP, several certificates and a nonce": answer_about_several,
    "OCSP, responder with a list of its own": responder_with_a_list,
    "CRL": listed(),
    "CRL, hash longer than the curve": listed("-md", "sha384"),
    "CRL, the first distribution point fails": first_point_fails,
    "CRL, named differently": named_differently,
    "CRL, changed since": changed_since,
}


@pytest.mark.parametrize("situation", SITUATIONS.values(), ids=SITUATIONS.keys())
@pytest.mark.parametrize("revoked", [True, False], ids=["revoked", "good"])
async def test_a_revoked_signer_is_denied_and_a_good_signer_admitted(
    company: Company,
    situation: Situation,
    revoked: bool,  # noqa: FBT001
) -> None:
    steps = situation(company)
    image = company.sign(next(steps))
    if revoked:
        company.ca.revoke("release")
    next(steps, None)
    expected = ("Deny", {"CertificateRevoked"}) if revoked else ("Allow", set())
    assert [await company.verify(image, each) for each in ("Soft", "Strict")] == [expected, expected]


KEYS = {
    "Ed25519": (("ED25519",), (), ()),
    "RSA": (("RSA",), ("-rmd", "sha384"), ("-md", "sha512")),
    "RSA-PSS": (
        ("RSA",),
        ("-rsigopt", "rsa_padding_mode:pss", "-rsigopt", "rsa_mgf1_md:sha1", "-rmd", "sha384"),
        ("-sigopt", "rsa_padding_mode:pss", "-md", "sha384"),
    ),
    "RSA-PSS key": (("RSA-PSS",), (), ()),
}
"""Arguments of `openssl genpkey`, and the options for OCSP responses and CRLs."""


@pytest.mark.parametrize(("key", "answers", "lists"), KEYS.values(), ids=KEYS.keys())
@pytest.mark.parametrize("revoked", [True, False], ids=["revoked", "good"])
async def test_revocation_is_checked_with_other_ca_key_types(
    company: Company,
    key: tuple[str, ...],
    answers: tuple[str, ...],
    lists: tuple[str, ...],
    revoked: bool,  # noqa: FBT001
) -> None:
    company.ca = OpensslCa(company.folder / "other", key)
    expected = ("Deny", {"CertificateRevoked"}) if revoked else ("Allow", set())
    for situation in (ocsp(*answers), listed(*lists)):
        steps = situation(company)
        image = company.sign(next(steps))
        if revoked:
            company.ca.revoke("release")
        next(steps, None)
        assert await company.verify(image, "Strict") == expected


async def test_an_answer_signed_with_sha1_may_only_revoke(company: Company) -> None:
    """OCSP responders of Windows sign with SHA-1 by default."""
    steps = ocsp("-rmd", "sha1")(company)
    image = company.sign(next(steps))
    next(steps, None)
    assert await company.verify(image, "Strict") == ("Deny", {"RevocationUnknown"})
    assert await company.verify(image, "Soft") == ("Warn", {"RevocationUnknown"})
    company.ca.revoke("release")
    assert await company.verify(image, "Soft") == ("Deny", {"CertificateRevoked"})


async def test_an_answer_of_a_revoked_responder_is_not_trusted(company: Company) -> None:
    steps = responder_with_a_list(company)
    image = company.sign(next(steps))
    company.ca.revoke("ocsp")
    next(steps, None)
    assert await company.verify(image, "Strict") == ("Deny", {"RevocationUnknown"})
