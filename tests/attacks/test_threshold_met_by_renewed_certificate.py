"""A certificate and its renewal with a new key are the same signer, whichever trust anchor the chain leads to.

The anchor depends on the chain that the signature contains. A signer must not become two signers by leaving out the chain.
"""

from typing import Any, Final

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.x509.name import _ASN1Type

from controller.base.errors import Code
from controller.base.model.evidence import Evidence
from controller.gate.decision.report import Verdict
from controller.policy.api.files import Document
from controller.verify.authorities.identity import CertifiedIdentity, signer_id
from controller.verify.certificates import AlternativeName
from controller.verify.formats import notation
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict
from tests.support.scenes.company_pki import certified_signature
from tests.support.signers.notation import envelope_evidence
from tests.support.signers.pki import Issued, intermediate, root, signer

ROOT, ISSUING = root().pem.decode(), intermediate().pem.decode()
OLD, NEW = signer("alice", key="alice 2025"), signer("alice", key="alice 2026")
ACME: Final = "C=DE, ST=Berlin, O=Acme"


def quorum(store: str) -> Document:
    """A policy that requires two signers: any member of the company, and Alice or Bob."""
    leads = [f"{ACME}, CN=alice", f"{ACME}, CN=bob"]
    authorities: list[dict[str, Any]] = [
        {"name": name, "x509": {"stores": {"ca": {"pem": store}}, "identities": whom}}
        for name, whom in (("developers", [ACME]), ("leads", leads))
    ]
    asked = {"name": "four-eyes", "signature": {"threshold": 2, "of": ["developers", "leads"]}}
    return policy_document(spec(*authorities, require=[asked]))


def with_chain(holder: Issued) -> Evidence:
    return certified_signature(holder, *holder.chain[1:])


def with_other_string_type(issued: Issued) -> Issued:
    """The renewed certificate, with another string type in its subject: the same name (RFC 5280, section 7.1)."""
    old = issued.parsed
    subject = x509.Name([x509.NameAttribute(one.oid, one.value, _ASN1Type.PrintableString) for one in old.subject])
    made = x509.CertificateBuilder(intermediate().parsed.subject, subject, old.public_key(), 77)
    made = made.not_valid_before(old.not_valid_before_utc).not_valid_after(old.not_valid_after_utc)
    for each in old.extensions:
        made = made.add_extension(each.value, each.critical)
    return Issued(made.sign(intermediate().key, hashes.SHA256()), issued.key, intermediate())


@pytest.mark.parametrize(
    ("store", "second"),
    [
        (ROOT + ISSUING, with_chain(NEW)),
        (ROOT + ISSUING, certified_signature(NEW)),
        (ISSUING + ROOT, envelope_evidence(notation.JWS, NEW)),
        (ROOT, with_chain(with_other_string_type(NEW))),
    ],
    ids=["both with their chain", "one without", "as cosign and as notation", "another kind of text"],
)
def test_two_certificates_of_alice_are_one_signer(store: str, second: Evidence) -> None:
    report = verdict(quorum(store), with_chain(OLD), second)
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.THRESHOLD_NOT_MET})


@pytest.mark.parametrize("store", [ROOT, ROOT + ISSUING, ISSUING + ROOT])
def test_alice_and_bob_are_two_signers(store: str) -> None:
    assert verdict(quorum(store), with_chain(OLD), with_chain(signer("bob", key="bob"))).verdict is Verdict.ALLOW


def test_an_email_address_in_other_case_is_the_same_signer() -> None:
    """Some providers let users change the case. A workflow URI in another case is another signer."""

    def holder(kind: str, value: str) -> str:
        return signer_id(CertifiedIdentity("https://accounts.example.com", AlternativeName(kind, value)))

    assert holder("email", "alice@example.com") == holder("email", "Alice@example.com")
    assert holder("URI", "https://ci.example.com/a") != holder("URI", "https://ci.example.com/A")
