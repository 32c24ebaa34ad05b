"""The reason for a missing SBOM, beside statements that are not accepted."""

from controller.base.errors import Clue, Code, Reason
from controller.base.model.evidence import Evidence
from controller.policy.api.predicate_types import ALIASES, CYCLONEDX, SPDX
from tests.support.builders.evidence import attestation, bill, statement
from tests.support.builders.policies import policy_document, spec, verdict
from tests.support.signers.keys import signing_key

KEY = signing_key("release")


def reason_for(*evidence: Evidence) -> Reason:
    rule = {"name": "bill", "sbom": {"packages": {"deny": ["pkg:npm/express"]}}}
    (result,) = verdict([policy_document(spec(require=[rule]))], *evidence).policies[0].requirements
    assert result.reason
    return result.reason


def test_an_sbom_under_another_type_does_not_hide_the_code_of_a_rejected_one() -> None:
    misplaced = attestation(statement(ALIASES["custom"], bill(SPDX)), KEY)
    untrusted = attestation(statement(SPDX), signing_key("other"))

    assert reason_for(misplaced).code is Code.WRONG_PREDICATE_TYPE
    assert reason_for(misplaced, untrusted).code is Code.WRONG_KEY


def test_only_other_content_under_the_type_of_an_sbom_gets_a_remark() -> None:
    only_vulnerabilities = {"bomFormat": "CycloneDX", "specVersion": "1.6", "vulnerabilities": [{"id": "CVE-2026-1"}]}
    unfit = reason_for(attestation(statement(CYCLONEDX, only_vulnerabilities), KEY))
    unrelated = reason_for(attestation(statement(ALIASES["custom"], {"approved": True}), KEY))

    assert (unfit.code, unfit.has(Clue.REMARK)) == (Code.WRONG_PREDICATE_TYPE, True)
    assert (unrelated.code, unrelated.has(Clue.REMARK)) == (Code.WRONG_PREDICATE_TYPE, False)
