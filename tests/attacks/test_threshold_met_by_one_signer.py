"""Attack 10: a single key or log meets a threshold by counting several times (CVE-2026-49834)."""

from typing import Any

import pytest

from controller.base.errors import Code
from controller.gate.decision.report import Report, Verdict
from controller.tools.demo.media_types import COSIGN_SIGN
from controller.tools.demo.signing_keys import KeyType
from tests.support.builders.evidence import attestation, image_bundle, signature, statement
from tests.support.builders.policies import authority_for, policy_document, reason_codes, spec, trust_root, verdict
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.keys import signing_key
from tests.support.signers.sigstore import PrivateSigstore, bundle_evidence


def quorum(*authorities: dict[str, Any], threshold: int = 2) -> Any:
    of = [each["name"] for each in authorities]
    return policy_document(spec(*authorities, require=[{"name": "two", "signature": {"threshold": threshold, "of": of}}]))


def reason(report: Report) -> str:
    return str(report.policies[0].requirements[0].reason)


def test_the_same_key_signing_twice_counts_once() -> None:
    both = authority_for("a", "one", "two"), authority_for("b", "one", "two")
    twice = [signature(signing_key("one")), signature(signing_key("one")), image_bundle(signing_key("one"))]
    report = verdict(quorum(*both), *twice)
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.THRESHOLD_NOT_MET}
    assert "a; missing b (by a signer that counts already)" in reason(report)
    assert verdict(quorum(*both), *twice, signature(signing_key("two"))).verdict is Verdict.ALLOW


def test_the_same_key_in_two_authorities_counts_once() -> None:
    report = verdict(quorum(authority_for("a", "one"), authority_for("b", "one")), signature(signing_key("one")))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.THRESHOLD_NOT_MET}


def test_the_same_key_under_two_names_and_two_encodings_counts_once() -> None:
    pem = signing_key("one").public_pem
    folded = pem.replace("\n", "\r\n")
    written = {"name": "a", "keys": [{"name": "x", "pem": pem}]}, {"name": "b", "keys": [{"name": "y", "pem": folded}]}
    report = verdict(quorum(*written), signature(signing_key("one")))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.THRESHOLD_NOT_MET}


@pytest.mark.parametrize("order", [("A", "B"), ("B", "A")])
def test_a_shared_signer_counts_for_the_authority_that_needs_it(order: tuple[str, str]) -> None:
    """Authorities {A, B} and {B}, signed by A and B, meet a threshold of 2. Counting B for the first would wrongly deny."""
    report = verdict(
        quorum(authority_for("first", "A", "B"), authority_for("second", "B")),
        *(signature(signing_key(name)) for name in order),
    )
    assert report.verdict is Verdict.ALLOW


def test_one_key_in_two_roles_counts_for_one() -> None:
    written = spec(
        authority_for("a", "one", role="dev"),
        authority_for("b", "one", role="qa"),
        require=[{"name": "roles", "signature": {"of": ["a", "b"], "perRole": {"dev": 1, "qa": 1}}}],
    )
    report = verdict(policy_document(written), signature(signing_key("one")))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.ROLE_NOT_MET}


def test_an_envelope_signed_twice_by_one_key_counts_once() -> None:
    key = signing_key("one", KeyType.P256)
    content = statement("https://sigstore.dev/cosign/sign/v1")
    report = verdict(quorum(authority_for("a", "one"), authority_for("b", "one")), attestation(content, key, key))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.THRESHOLD_NOT_MET}


@pytest.mark.parametrize("beside", ["in one bundle", "in two bundles"])
def test_the_same_log_twice_counts_once(beside: str) -> None:
    """CVE-2026-49834 counted entries of the same log as separate witnesses. Entries prove a time, never a signer."""
    by = PrivateSigstore("private")
    holder, content = by.holder(), statement(COSIGN_SIGN)
    pieces = [["dsse", "dsse"]] if beside == "in one bundle" else [["dsse"], ["dsse"]]
    logged = [bundle_evidence(by.sign_statement(kinds, holder=holder, content=content)) for kinds in pieces]
    identities = [{"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}}]
    authorities = [{"name": name, "keyless": {"trustRoot": "private", "identities": identities}} for name in ("a", "b")]
    private = trust_root("private", by.document())
    assert verdict([quorum(*authorities, threshold=1), private], *logged).verdict is Verdict.ALLOW
    report = verdict([quorum(*authorities), private], *logged)
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.THRESHOLD_NOT_MET})
