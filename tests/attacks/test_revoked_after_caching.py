"""Attack 33 on the decision: a revoked signer or digest is denied although every earlier evaluation passed.

The tests pass cached facts to the decision: nothing is verified again.
"""

from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.model.reference import Reference
from controller.base.settings import Unmatched
from controller.gate.decision.findings import Findings
from controller.gate.decision.report import ContainerImage, Report, Verdict
from controller.policy.api.files import Document
from tests.support.builders.evidence import IMAGE, OTHER, signature
from tests.support.builders.policies import (
    IMAGE_NAME,
    applied,
    decide,
    piece,
    policy_document,
    reason_codes,
    snapshot_of,
    spec,
    without,
)
from tests.support.signers.keys import signing_key

NAMED = ContainerImage(IMAGE_NAME, "/spec/containers/0/image")
BEFORE = policy_document(spec())
REMEMBERED = Findings(IMAGE, (OTHER,), (piece(signature(signing_key()), snapshot_of(BEFORE).policies),))


def decided(*documents: Document) -> Report:
    return decide(NAMED, Reference.parse(IMAGE_NAME), applied(snapshot_of(*documents)), REMEMBERED, Unmatched.DENY)


@pytest.mark.parametrize(
    "revoked",
    [
        {"digests": [str(IMAGE)]},
        {"digests": [str(OTHER)]},  # a platform of the image
        {"keys": [signing_key().fingerprint]},
    ],
)
@pytest.mark.parametrize("elsewhere", [True, False])
def test_cached_facts_do_not_count_after_a_revocation(revoked: dict[str, Any], *, elsewhere: bool) -> None:
    assert decided(BEFORE).verdict is Verdict.ALLOW
    if elsewhere:
        other = policy_document(without(spec(mode="Audit", revoked=revoked), "authorities"), "revocations")
        report = decided(BEFORE, other)
    else:
        report = decided(policy_document(spec(revoked=revoked)))
    assert report.verdict is Verdict.DENY
    assert Code.REVOKED in reason_codes(report)


def test_a_key_removed_from_its_authority_is_not_trusted() -> None:
    report = decided(policy_document(spec({"name": "release", "keys": [{"pem": signing_key("next").public_pem}]})))
    assert report.verdict is Verdict.DENY
    assert report.undecided  # another authority verified these facts, and the new one did not verify them yet
