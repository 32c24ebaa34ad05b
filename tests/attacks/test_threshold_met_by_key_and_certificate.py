"""Attack 10: a key that signs both as a bare key and with its certificate counts as a single signer.

If a policy revokes a key, the certificates of this key and the certificates that it issued are revoked, too.
"""

from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.model.evidence import Evidence
from controller.gate.decision.report import Verdict
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGNATURE, SIMPLE_SIGNING
from controller.tools.demo.signing_keys import SigningKey
from controller.verify.formats import notation
from tests.support.builders.evidence import IMAGE, attachment, single_evidence
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict, without
from tests.support.signers.notation import envelope_evidence
from tests.support.signers.pki import Issued, root, signer

ACME = "C=DE, ST=Berlin, O=Acme"


def keyed(by: Issued) -> Evidence:
    claim = payloads.claim(IMAGE, "registry.example.com/shop/web")
    return single_evidence(
        attachment(SIMPLE_SIGNING, claim, {COSIGN_SIGNATURE: payloads.signature(claim, SigningKey(by.key))})
    )


def both(*, threshold: int, key: Issued, **fields: Any) -> dict[str, Any]:
    pki = {"stores": {"ca": {"pem": root().pem.decode()}}, "identities": [ACME]}
    return spec(
        {"name": "key", "keys": [{"pem": SigningKey(key.key).public_pem}]},
        {"name": "pki", "x509": pki},
        require=[{"name": "both", "signature": {"threshold": threshold, "of": ["key", "pki"]}}],
        **fields,
    )


def test_one_key_as_key_and_certificate_is_one_signer() -> None:
    found = (keyed(signer()), envelope_evidence(notation.JWS, signer()))
    assert verdict(policy_document(both(threshold=1, key=signer())), *found).verdict is Verdict.ALLOW
    report = verdict(policy_document(both(threshold=2, key=signer())), *found)
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.THRESHOLD_NOT_MET})


def test_two_keys_are_two_signers() -> None:
    other = signer("other")
    found = (keyed(other), envelope_evidence(notation.JWS, signer()))
    assert verdict(policy_document(both(threshold=2, key=other)), *found).verdict is Verdict.ALLOW


def test_two_certificates_of_one_key_are_one_signer() -> None:
    first, second = signer("first", key="shared"), signer("second", key="shared")
    authorities = [
        {
            "name": name,
            "x509": {"stores": {"ca": {"pem": root().pem.decode()}}, "identities": [f"{ACME}, CN={name}"]},
        }
        for name in ("first", "second")
    ]
    require = [{"name": "both", "signature": {"threshold": 2, "of": ["first", "second"]}}]
    found = (envelope_evidence(notation.JWS, first), envelope_evidence(notation.COSE, second))
    report = verdict(policy_document(spec(*authorities, require=require)), *found)
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.THRESHOLD_NOT_MET})
    distinct = (envelope_evidence(notation.JWS, first), envelope_evidence(notation.COSE, signer("second")))
    assert verdict(policy_document(spec(*authorities, require=require)), *distinct).verdict is Verdict.ALLOW


@pytest.mark.parametrize("which", range(3))
def test_a_revoked_key_anywhere_in_the_chain_revokes_the_certificate(which: int) -> None:
    """A cluster policy trusts the chain, and a second policy revokes the key."""
    x509 = {"stores": {"ca": {"pem": root().pem.decode()}}, "identities": [ACME]}
    trusting = policy_document(spec({"name": "pki", "x509": x509}))
    revoking = policy_document(
        without(spec(revoked={"keys": [signer().chain[which].read.key.spki_sha256]}), "authorities"), "revoking"
    )
    found = envelope_evidence(notation.JWS, signer())
    assert verdict([trusting], found).verdict is Verdict.ALLOW
    report = verdict([trusting, revoking], found)
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.REVOKED})
