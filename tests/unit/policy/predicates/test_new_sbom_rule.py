"""A new rule for SBOMs that follows the example for contributors is safe without a change of the gate or the filter."""

from collections.abc import Mapping, Sequence
from typing import Any

import pytest

from controller.base.errors import Code, Reason
from controller.gate.decision.report import Verdict
from controller.policy.api.predicate_types import CYCLONEDX
from controller.policy.predicates.licenses.check import LicenseEvaluation
from controller.policy.predicates.sbom.check import SbomRule
from controller.policy.predicates.sbom.components import Component
from tests.support.builders.evidence import attestation, bill, statement
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict
from tests.support.signers.keys import signing_key


class WithNewField(SbomRule, frozen=True):
    denies_betas: bool = False

    def _component_problem(
        self,
        sbom: Mapping[str, Any],
        candidates: Sequence[Component],
        packages: Sequence[Component],
        evaluation: LicenseEvaluation,
    ) -> Reason | None:
        if self.denies_betas and any("beta" in package.version for package in packages):
            return Reason(Code.TOO_NEW, "a component is a beta version")
        return super()._component_problem(sbom, candidates, packages, evaluation)


def test_the_rule_is_not_skipped_not_outvoted_and_not_answered_from_the_cache(monkeypatch: pytest.MonkeyPatch) -> None:
    sboms = (bill(CYCLONEDX, version="5.0.0-beta"), {**bill(CYCLONEDX), "components": []})
    evidence = [attestation(statement(CYCLONEDX, sbom), signing_key()) for sbom in sboms]

    def result(*, denies_betas: bool) -> tuple[Verdict, set[Code]]:
        def compile_rule(*fields: Any, **named: Any) -> SbomRule:
            return WithNewField(*fields, **named, denies_betas=denies_betas)  # type: ignore[misc]  # it is not among them

        monkeypatch.setattr("controller.policy.compile.attestations.SbomRule", compile_rule)
        report = verdict(policy_document(spec(require=[{"name": "sbom", "sbom": {"allowEmpty": True}}])), *evidence)
        return report.verdict, reason_codes(report)

    assert result(denies_betas=False) == (Verdict.ALLOW, set())
    assert result(denies_betas=True) == (Verdict.DENY, {Code.TOO_NEW})
