"""The effect of enforcement on workloads: why `Enforce` would refuse an image, and warnings at a restart.

A policy in mode Audit or Warn admits a failing image, but its report also has the verdict of mode Enforce. A finding is
"definite" if another attempt would have the same result, unlike an unreachable registry.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from controller.base.structs import replace
from controller.gate.decision.report import Report, Verdict
from controller.messages.findings import Finding, findings, refusals, short_digests
from controller.messages.sanitize import clean, clip, clip_middle
from controller.policy.compile.effect import Effect

_IMAGE_LENGTH: Final = 80


def enforced_refusal(report: Report) -> Finding | None:
    """Return why an image would be denied if every mode were Enforce; None if it would be admitted.

    The first definite finding is preferred.
    """
    causes = _enforced_causes(report)
    for finding in causes:
        if finding.is_definite:
            return finding
    return causes[0] if causes else None


def _enforced_causes(report: Report) -> list[Finding]:
    if report.enforced is not Verdict.DENY:
        return []
    # Collect the findings that deny the image, and then warnings and audit findings that would deny it in mode Enforce.
    causes = list(refusals(report)) if report.verdict is Verdict.DENY else []
    for effect in (Effect.WARN, Effect.AUDIT):
        causes += [finding for finding in findings(report, effect) if finding.denies]
    return causes


def describe_refusal(report: Report, finding: Finding, limit: int | None = None) -> str:
    """Describe the `enforced_refusal` of a report on one line. If a revocation is another cause, it is added.

    After a key has leaked, people search lists of workloads for the revocation, so no other cause may hide it. A line that
    exceeds `limit` characters is shortened before the revocation.
    """
    revocations = [replace(each, reason=each.revocation) for each in _enforced_causes(report) if each.revocation]
    addition = f"; also {describe(revocations[0])}" if revocations and not finding.revocation else ""
    if limit is None:
        return describe(finding) + addition
    addition = clip(addition, limit // 2)
    return clip(describe(finding), limit - len(addition)) + addition


def describe(finding: Finding) -> str:
    """Return policy, requirement and reason on one line."""
    return clean(f"{finding.policy_and_requirement}: {finding.why}" if finding.policy_and_requirement else finding.why)


def count_refused(workloads: Iterable[Sequence[Report]]) -> int:
    """Count the workloads that `Enforce` would refuse. An unknown result does not count."""
    count = 0
    for reports in workloads:
        causes = map(enforced_refusal, reports)
        if any(cause is not None and cause.is_definite for cause in causes):
            count += 1
    return count


def restart_warnings(reports: Sequence[Report]) -> list[str]:
    """Return a warning for each denied image of a changed Pod template: the Pods that the change starts would be refused."""
    warnings = []
    for report in reports:
        if report.verdict is Verdict.DENY:
            finding = refusals(report)[0]
            name = clip_middle(short_digests(clean(report.container_image.image)), _IMAGE_LENGTH)
            warnings.append(f"new Pods {'will' if finding.is_definite else 'may'} be refused: {name}: {describe(finding)}")
    return warnings
