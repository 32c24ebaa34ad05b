"""A publisher's workflow signs an image that is not one of its releases (attacks 15 and 33).

The policies are those that `sigward publishers` prints, under a private Sigstore instance.
"""

from typing import Any

import pytest

from controller.base.model.reference import Digest
from controller.base.structs import replace
from controller.gate.decision.report import Report, Verdict
from controller.policy.api.field_types import Mode
from controller.tools.publishers.entries import DocumentedIdentity, Publisher, read_publishers, repository_uri
from controller.tools.publishers.policy import policy_of
from tests.support.builders.evidence import IMAGE
from tests.support.builders.policies import IMAGE_NAME, policy_document, reason_codes, verdict
from tests.support.signers import sigstore
from tests.support.signers.authorities import Identity
from tests.support.tables.policy_fields.specs import PRIVATE, ROOTS, identity, keyless_spec

KNOWN = read_publishers()
WORKFLOWS = [
    pytest.param(publisher, documented, id=name)
    for name, publisher in KNOWN.items()
    for documented in publisher.identities
    if documented.callers
]


def evaluate(spec: dict[str, Any], signer: Identity) -> Report:
    evidence = sigstore.bundle_evidence(PRIVATE.sign_statement(holder=PRIVATE.holder(signer)))
    return verdict([policy_document(spec), *ROOTS], evidence)


def signed_on(ref: str | None, publisher: Publisher, documented: DocumentedIdentity) -> Report:
    """Evaluate a signature by the workflow at its release ref, which the publisher's repository has called on `ref`."""
    claims = {"sourceRepositoryURI": repository_uri(documented.callers[-1])} | ({"sourceRepositoryRef": ref} if ref else {})
    spec = policy_of(replace(publisher, images=(IMAGE_NAME,), trust_root="private"), Mode.ENFORCE)["spec"]
    return evaluate(spec, Identity(documented.subject.replace("*", "1.0.0"), claims=claims))


@pytest.mark.parametrize(("publisher", "documented"), WORKFLOWS)
def test_a_workflow_counts_only_if_its_caller_runs_on_a_release_ref(
    publisher: Publisher, documented: DocumentedIdentity
) -> None:
    assert signed_on(documented.ref.replace("*", "2.5.0"), publisher, documented).verdict is Verdict.ALLOW
    for ref in ("refs/heads/feature", "refs/heads/v2", "refs/heads/refs/tags/v2", "refs/pull/1/merge", None):
        report = signed_on(ref, publisher, documented)
        assert (report.verdict, "WrongClaim" in reason_codes(report)) == (Verdict.DENY, True), ref


def test_a_signature_does_not_admit_a_release_that_the_entry_revokes() -> None:
    trivy = KNOWN["trivy"]
    malicious = Digest.parse("sha256:27f446230c60bbf0b70e008db798bd4f33b7826f9f76f756606f5417100beef3")
    assert str(malicious) in policy_of(trivy, Mode.ENFORCE)["spec"]["revoked"]["digests"]
    report = signed_on("refs/tags/v1", replace(trivy, revoked_digests=(str(IMAGE),)), trivy.identities[0])
    assert (report.verdict, "Revoked" in reason_codes(report)) == (Verdict.DENY, True)


@pytest.mark.parametrize(
    "pattern",
    [
        {"name": "sourceRepositoryRefs", "glob": "refs/tags/*"},
        {"name": "sourceRepositoryRef", "regex": "refs/(tags"},
        {"name": "sourceRepositoryRef", "glob": "refs/**"},
        {"name": "sourceRepositoryRef"},
        {"name": "sourceRepositoryRef", "glob": "refs/tags/*", "regex": ".*"},
    ],
)
def test_a_wrong_claim_pattern_is_not_ignored(pattern: dict[str, str]) -> None:
    signer = Identity(claims={"sourceRepositoryRef": "refs/tags/v1"})
    report = evaluate(keyless_spec("private", identity(claimPatterns=[pattern])), signer)
    assert (report.verdict, "InvalidPolicy" in reason_codes(report)) == (Verdict.DENY, True)


def test_a_result_under_one_claim_pattern_is_not_reused_under_another() -> None:
    specs = [
        keyless_spec("private", identity(claimPatterns=[{"name": "sourceRepositoryRef", "glob": glob}]))
        for glob in ("refs/heads/*", "refs/tags/*")
    ]
    signer = PRIVATE.holder(Identity(claims={"sourceRepositoryRef": "refs/heads/main"}))
    policies = [policy_document(spec, name) for spec, name in zip(specs, ("branches", "tags"), strict=True)]
    report = verdict([*policies, *ROOTS], sigstore.bundle_evidence(PRIVATE.sign_statement(holder=signer)))
    assert (report.verdict, "WrongClaim" in reason_codes(report)) == (Verdict.DENY, True)
