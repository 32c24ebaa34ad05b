"""The *window* of `select: Any` with `maxAge`: a passing scan outvotes later failing ones until it stops passing.

The warning about a failing scan names the time from which the image is refused. That time depends on all scans of all
platforms, on `ignore` entries, on `grace` and on OpenVEX. So it is found by evaluating the same scans at later times. No
outcome and no effect depends on this module.
"""

import math
from bisect import bisect_left
from functools import cache

from controller.base.errors import Clue, Code, Reason
from controller.base.model.validity import format_time
from controller.base.model.verified import Verified
from controller.base.structs import replace
from controller.gate.decision import aging
from controller.gate.decision.findings import Findings, VerificationResult
from controller.gate.decision.platform_task import Task
from controller.gate.decision.platforms import evaluate_platforms
from controller.gate.decision.report import Outcome, RequirementResult
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import CompiledVulnerabilities


def name_end_of_window(task: Task, findings: Findings, results: list[RequirementResult]) -> list[RequirementResult]:
    """Add the time from which the image is refused to the warnings about its vulnerabilities, if there is such a time."""
    rule = task.requirement.rule
    if not isinstance(rule, CompiledVulnerabilities) or not rule.has_window or findings.is_projected:
        return results
    if task.requirement.on_failure is not Effect.DENY or any(result.outcome is not Outcome.PASS for result in results):
        return results
    if not any(result.reason and _is_about_tolerated_finding(result.reason) for result in results):
        return results
    end = _end_of_window(task, rule, findings)
    if end is None:
        return results
    return [
        replace(result, reason=_with_time(result.reason, format_time(end)))
        if result.reason and _is_about_tolerated_finding(result.reason)
        else result
        for result in results
    ]


def _is_about_tolerated_finding(warning: Reason) -> bool:
    return warning.code in {Code.OUTVOTED, Code.IN_GRACE} and not warning.has(Clue.OTHER_SCANNER)


def _with_time(warning: Reason, time: str) -> Reason:
    if warning.code is Code.OUTVOTED:
        return replace(warning, message=f"{warning.message}, which blocks the image from {time}").noting(Clue.TIME, time)
    # An earlier clean scan may outlast the grace. If the grace ends later, new scans pass until then, so its end stays.
    end_of_grace = warning.value_of(Clue.TIME)
    time = max(time, end_of_grace)
    clues = tuple((clue, time if clue is Clue.TIME else value) for clue, value in warning.clues)
    return replace(warning, message=warning.message.replace(end_of_grace, time, 1), clues=clues)


def _end_of_window(task: Task, rule: CompiledVulnerabilities, findings: Findings) -> float | None:
    """Return when the requirement begins to deny the image (POSIX seconds); None if unread evidence may prevent that."""
    facts = (fact for image in aging.images_of(findings) for _, fact in aging.checked_facts(rule, image))
    ends = {fact.fresh[1] for fact in facts if fact.scan and fact.fresh}
    ends |= {time for time, _, _ in aging.waiver_ends(rule, findings)}
    times = sorted(time for time in ends if findings.now <= time < math.inf)

    @cache
    def failures_after(time: float) -> list[RequirementResult]:
        later = _findings_at(rule, findings, time + aging.MOMENT)
        return [result for result in evaluate_platforms(task, later) if result.outcome is not Outcome.PASS]

    position = bisect_left(times, 1, key=lambda time: len(failures_after(time)))
    if position == len(times):
        return None
    is_certain = any(result.outcome is Outcome.FAILED for result in failures_after(times[position]))
    return times[position] if is_certain else None


def _findings_at(rule: CompiledVulnerabilities, findings: Findings, time: float) -> Findings:
    """Return the findings with the requirement's scans as they will be at a later time, if none is renewed."""
    fingerprints = {authority.verifier.fingerprint for authority in rule.wrapped_authorities}

    def later_fact(fact: Verified) -> Verified:
        return aging.aged(fact, time, rule.scan_rule, is_too_old=fact.fresh is not None and time > fact.fresh[1])

    def later_result(fingerprint: str, result: VerificationResult) -> VerificationResult:
        return tuple(map(later_fact, result)) if fingerprint in fingerprints and isinstance(result, tuple) else result

    return findings.projected(time, later_result)
