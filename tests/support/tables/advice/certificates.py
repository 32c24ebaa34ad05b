"""Rows for Notary Project signatures and the revocation of certificates."""

from collections.abc import Iterator
from typing import Any, Final

from controller.base.errors import Code
from controller.verify.formats import notation
from tests.support.drivers.gates import authority
from tests.support.servers import faults
from tests.support.signers import notation as notary
from tests.support.signers import pki
from tests.support.signers.pki import NOW
from tests.support.tables.advice.scenario import RELEASE, Scenario, Table

TABLE: Final = Table()


def trust_and_notarize(scenario: Scenario, by: pki.Issued | None = None, **wanted: Any) -> None:
    """Trust the company's CA, and sign the image."""
    trust = {"stores": {"ca": {"pem": pki.root().pem.decode()}}, "identities": ["C=DE, ST=Berlin, O=Acme, CN=release"]}
    scenario.spec["authorities"] = [{"name": "pki", "x509": trust}]
    envelope = notary.envelope(
        notation.JWS, by or pki.signer(), notary.EnvelopeSpec(artifact=scenario.image.descriptor(), **wanted)
    )
    scenario.signer.refer(scenario.image, notation.ARTIFACT, envelope, {}, layer_type=notation.JWS)


def with_list(scenario: Scenario, status: str = "good") -> None:
    """Sign with a certificate that has a revocation list."""
    by = pki.signer(lists=(scenario.responder.url("/list"),))
    scenario.responder.answers["/list"] = pki.revocation_list(by, pki.StatusSpec(status))
    scenario.settings["revocationHosts"] = [scenario.responder.host]
    trust_and_notarize(scenario, by)


@TABLE.row(Code.WRONG_ALGORITHM)
def unsupported_key(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario, pki.signer(key="ed", kind="Ed25519"))
    yield
    trust_and_notarize(scenario)


@TABLE.row(Code.SIGNATURE_EXPIRED)
def expired_signature(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario, expiry=NOW - 1)
    yield
    trust_and_notarize(scenario)


@TABLE.row(Code.UNKNOWN_CRITICAL)
def unknown_header(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario, headers={"com.example.x": "y"}, critical=(notation.SCHEME, "com.example.x"))
    yield
    trust_and_notarize(scenario)


@TABLE.row(Code.PLUGIN_REQUIRED)
def plugin(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario, headers=notary.PLUGIN_HEADERS)
    yield
    trust_and_notarize(scenario)


@TABLE.row(Code.CERTIFICATE_UNTRUSTED)
def another_company(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario, pki.signer(issuer=pki.intermediate("Other")))
    yield
    trust_and_notarize(scenario)


@TABLE.row(Code.WRONG_FORMAT)
def notation_instead_of_cosign(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario)
    scenario.spec["authorities"] = [authority("release", RELEASE)]
    yield
    scenario.sign()


@TABLE.row(Code.CERTIFICATE_REVOKED)
def revoked_certificate(scenario: Scenario) -> Iterator[None]:
    with_list(scenario, "revoked")
    yield
    scenario.rebuild()
    trust_and_notarize(scenario)


@TABLE.row(Code.REVOCATION_UNKNOWN)
def list_is_unavailable(scenario: Scenario) -> Iterator[None]:
    with_list(scenario)
    answer, scenario.responder.answers["/list"] = scenario.responder.answers["/list"], 500
    yield
    scenario.responder.answers["/list"] = answer


@TABLE.row(Code.ADDRESS_NOT_ALLOWED)
def unlisted_host(scenario: Scenario) -> Iterator[None]:
    with_list(scenario)
    del scenario.settings["revocationHosts"]
    yield
    scenario.settings["revocationHosts"] = [scenario.responder.host]


@TABLE.row(Code.UNREACHABLE)
def broken_connection_to_the_list(scenario: Scenario) -> Iterator[None]:
    by = pki.signer(lists=(f"{scenario.registry.url}/list",))
    scenario.settings["revocationHosts"] = [scenario.registry.host]
    scenario.registry.inject(faults.reset(), path="/list")
    trust_and_notarize(scenario, by)
    yield
    scenario.registry.heal()
    scenario.registry.inject(faults.status(200, body=pki.revocation_list(by)), path="/list")


@TABLE.row(Code.WRONG_SUBJECT)
def another_subject(scenario: Scenario) -> Iterator[None]:
    trust_and_notarize(scenario)
    scenario.spec["authorities"][0]["x509"]["identities"] = ["C=DE, ST=Berlin, O=Acme, CN=qa"]
    yield
    scenario.rebuild()
    trust_and_notarize(scenario)
