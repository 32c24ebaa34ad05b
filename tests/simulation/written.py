"""Runs a written history, and returns its responses."""

from controller.base.errors import Code
from controller.gate.decision.report import Report, Verdict
from tests.simulation import cluster, laws
from tests.simulation.history import EVIDENCE_TTL, History, Piece, Setup, Step, Wait

SIGNATURE = Piece("app")
EXPIRY = Wait(EVIDENCE_TTL + 1)


def verdicts(*steps: Step, setup: Setup | None = None) -> list[Verdict]:
    """For a history that the laws cannot check."""
    return [admission.report.verdict for admission in cluster.run(History(steps, setup or Setup())).admissions]


def answer(*steps: Step, setup: Setup | None = None) -> Report:
    trace = cluster.run(History(steps, setup or Setup()))
    violations = list(laws.check(trace))
    assert not violations, violations
    return trace.admissions[-1].report


def codes(report: Report, policy: str = "corp") -> set[Code]:
    (result,) = (result for result in report.policies if result.policy.name == policy)
    return {part.reason.code for part in result.requirements if part.reason} | (
        {result.reason.code} if result.reason else set()
    )
