"""Attack 10: one key holder poses as two signers, by bare key and certificate, or by one certificate under two anchors."""

from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.model.verified import Signer
from controller.gate.decision.report import Verdict
from controller.policy.quorum import unify_signers
from controller.tools.demo.signing_keys import SigningKey
from controller.verify import certificates
from tests.support.builders.certified_keys import pki, signature
from tests.support.builders.policies import policy_document, reason_codes, spec, trust_root, verdict, without
from tests.support.signers import sigstore
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.pki import Issued, intermediate, root
from tests.support.signers.pki import signer as issued
from tests.support.signers.sigstore import PrivateSigstore


def bare(name: str, *of: Issued) -> dict[str, Any]:
    return {"name": name, "keys": [{"pem": SigningKey(each.key).public_pem} for each in of]}


def both(*authorities: dict[str, Any]) -> Any:
    of = [each["name"] for each in authorities]
    return policy_document(spec(*authorities, require=[{"name": "two", "signature": {"threshold": 2, "of": of}}]))


ALICE, BOB = issued("alice"), issued("bob")


@pytest.mark.parametrize(
    "authorities",
    [(bare("key", ALICE), pki("pki", root())), (pki("root", root()), pki("intermediate", intermediate()))],
    ids=["key and certificate", "two anchors"],
)
def test_one_key_holder_counts_once(authorities: tuple[dict[str, Any], ...]) -> None:
    report = verdict(both(*authorities), signature(ALICE))
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.THRESHOLD_NOT_MET})
    assert verdict(both(*authorities), signature(ALICE), signature(BOB)).verdict is Verdict.ALLOW


def test_one_key_holder_meets_one_role() -> None:
    written = spec(
        {**bare("key", ALICE), "role": "dev"},
        pki("pki", root(), role="qa"),
        require=[{"name": "roles", "signature": {"of": ["key", "pki"], "perRole": {"dev": 1, "qa": 1}}}],
    )
    report = verdict(policy_document(written), signature(ALICE))
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.ROLE_NOT_MET})
    assert verdict(policy_document(written), signature(ALICE), signature(BOB)).verdict is Verdict.ALLOW


def test_a_signer_with_two_keys_is_the_same_as_the_holder_of_either() -> None:
    found = unify_signers(
        [Signer("x", "", "1"), Signer("y", "", "2"), Signer("x", "", "2"), Signer("z", "", "3"), Signer("w", "")], {}
    )
    assert found["x"] == found["y"]
    assert len({found["x"], found["z"], found["w"]}) == 3


@pytest.mark.parametrize("revoked", [ALICE, intermediate()], ids=["signer", "issuer"])
def test_a_key_revoked_by_another_policy_is_revoked_in_its_certificate_too(revoked: Issued) -> None:
    trusting = policy_document(spec(pki("pki", root())))
    assert verdict(trusting, signature(ALICE)).verdict is Verdict.ALLOW
    fingerprint = revoked.read.key.spki_sha256
    other = policy_document(without(spec(mode="Audit", revoked={"keys": [fingerprint]}), "authorities"), "revocations")
    report = verdict([trusting, other], signature(ALICE))
    assert (report.verdict, Code.REVOKED in reason_codes(report)) == (Verdict.DENY, True)


SIGSTORE = PrivateSigstore("private")
ROOT = trust_root("private", SIGSTORE.document())
CI = {
    "name": "ci",
    "keyless": {
        "trustRoot": "private",
        "identities": [{"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}}],
    },
}


def test_one_key_certified_as_an_identity_counts_once() -> None:
    holder = SIGSTORE.holder()
    key = {"name": "key", "keys": [{"pem": holder.key.public_pem}]}
    signed = sigstore.bundle_evidence(SIGSTORE.sign_statement(holder=holder))
    report = verdict([both(key, CI), ROOT], signed)
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.THRESHOLD_NOT_MET})
    assert verdict([both(bare("key", ALICE), CI), ROOT], signed, signature(ALICE)).verdict is Verdict.ALLOW


def test_a_ca_key_revoked_by_another_policy_is_revoked_in_chains() -> None:
    trusting, signed = policy_document(spec(CI)), sigstore.bundle_evidence(SIGSTORE.sign_statement())
    assert verdict([trusting, ROOT], signed).verdict is Verdict.ALLOW
    issuer = certificates.parse(SIGSTORE.ca.intermediate.der, "issuer", limit=1 << 16).key.spki_sha256
    other = policy_document(without(spec(mode="Audit", revoked={"keys": [issuer]}), "authorities"), "revocations")
    report = verdict([trusting, other, ROOT], signed)
    assert (report.verdict, Code.REVOKED in reason_codes(report)) == (Verdict.DENY, True)
