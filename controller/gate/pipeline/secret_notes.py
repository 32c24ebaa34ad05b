"""Say in a report why a workload's pull secrets gave no credentials, for example that one does not exist.

Workloads with equal credentials share their registry lookups, even across namespaces. So the error of a lookup names no
Secret, and each workload's own notes are added here.
"""

from collections.abc import Callable
from functools import partial

from controller.base.errors import Clue, Code, Reason
from controller.base.model.reference import Repository
from controller.base.model.source import Source
from controller.base.structs import replace
from controller.gate.decision.report import PolicyResult, Report
from controller.registry.client import RegistryClient


def with_secret_notes(report: Report, source: Source) -> Report:
    """Return the report with the notes about the pull secrets of `source` in each reason that reports denied access."""
    if not report.undecided or not isinstance(source, RegistryClient):
        return report
    explain = partial(_with_note, note_for=source.secrets_note)

    def explain_policy(policy: PolicyResult) -> PolicyResult:
        requirements = tuple(replace(each, reason=explain(each.reason)) for each in policy.requirements)
        return replace(policy, reason=explain(policy.reason), requirements=requirements)

    policies = tuple(map(explain_policy, report.policies))
    return replace(report, policies=policies, revocation_check_error=explain(report.revocation_check_error))


def _with_note(reason: Reason | None, note_for: Callable[[Repository], str]) -> Reason | None:
    if reason is None or reason.code is not Code.UNAUTHORIZED:
        return reason
    registry, _, path = (reason.cause or reason).value_of(Clue.REPOSITORY).partition("/")
    note = note_for(Repository(registry, path)) if registry else ""
    if not note:
        return reason
    if reason.cause:  # a summary, which quotes its cause in `found`
        return replace(reason, found=f"{reason.found}; {note}", cause=_with_note(reason.cause, note_for))
    return replace(reason, message=f"{reason.message}; {note}").noting(Clue.REMARK, note)
