"""The *window* of `select: Any` with `maxAge`: a passing scan outvotes later failing ones until it stops passing.

The warning about a failing scan names the time from which the image is refused. That time depends on all scans of all
platforms, on `ignore` entries, on `grace` and on OpenVEX. So it is found by evaluating the same scans at later times. No
outcome and no effect depends on this module.
"""

import math
from bisect import bisect_left
from collections.abc import Iterator
from functools import cache
from typing import TYPE_CHECKING, Final

from controller.base.errors import Clue, Code, Reason
from controller.base.model.validity import format_time
from controller.base.model.verified import Verified
from controller.base.structs import replace
from controller.gate.decision.findings import Findings, VerificationResult
from controller.gate.decision.platform_task import Task
from controller.gate.decision.platforms import evaluate_platforms
from controller.gate.decision.report import Outcome, RequirementResult
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import CompiledVulnerabilities

if TYPE_CHECKING:
    from controller.policy.predicates.scans.check import ScanRule

_TOO_OLD: Final = Reason(Code.TOO_OLD, "it is too old")
_TOO_MANY: Final = Reason(Code.VULNERABLE, "it has too many vulnerabilities")


def name_end_of_window(task: Task, findings: Findings, results: list[RequirementResult]) -> list[RequirementResult]:
    """Add the time from which the image is refused to the warnings about its vulnerabilities, if there is such a time."""
    rule = task.requirement.rule
    if not isinstance(rule, CompiledVulnerabilities) or not rule.has_window or findings.is_projected:
        return results
    if task.requirement.on_failure is not Effect.DENY or any(result.outcome is not Outcome.PASS for result in results):
        return results
    if not any(result.reason and _is_about_tolerated_finding(result.reason) for result in results):
        return results
    end = _end_of_window(task, _Scans(rule), findings)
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


def _end_of_window(task: Task, scans: "_Scans", findings: Findings) -> float | None:
    """Return when the requirement begins to deny the image (POSIX seconds); None if unread evidence may prevent that."""
    times = sorted({time for time in scans.changes(findings) if findings.now <= time < math.inf})

    @cache
    def failures_after(time: float) -> list[RequirementResult]:
        later = scans.at(findings, math.nextafter(time, math.inf))
        return [result for result in evaluate_platforms(task, later) if result.outcome is not Outcome.PASS]

    position = bisect_left(times, 1, key=lambda time: len(failures_after(time)))
    if position == len(times):
        return None
    is_certain = any(result.outcome is Outcome.FAILED for result in failures_after(times[position]))
    return times[position] if is_certain else None


class _Scans:
    """Finds the verified scans of a requirement, and tells what they would be at a later time."""

    def __init__(self, rule: CompiledVulnerabilities) -> None:
        self._rule = rule
        self._scan_rule = rule.scan_rule
        self._fingerprints = {authority.verifier.fingerprint for authority in rule.wrapped_authorities}

    def changes(self, findings: Findings) -> Iterator[float]:
        """Yield the times at which a scan may stop passing."""
        yield from self._scan_rule.ignored.values()
        for feed in self._rule.feeds:
            yield from feed.ignored.values()
        images = (findings, *(platform.findings for platform in findings.platforms))
        for image in (each for each in images if isinstance(each, Findings)):
            for fact in image.verified_facts(self._fingerprints):
                if fact.scan:
                    yield fact.scan.too_old_after
                if fact.scan and self._rule.grace is not None:
                    periods = map(self._scan_rule.grace_period, (*fact.content, *fact.scan.ignored))
                    yield from (period[1] for period in periods if period)

    def at(self, findings: Findings, time: float) -> Findings:
        """Return the findings with the scans as a verification at a later time would return them."""

        def later_result(fingerprint: str, result: VerificationResult) -> VerificationResult:
            if fingerprint not in self._fingerprints or not isinstance(result, tuple):
                return result
            return tuple(self._scan_at(fact, time) for fact in result)

        return findings.projected(time, later_result)

    def _scan_at(self, fact: Verified, time: float) -> Verified:
        if fact.scan and not fact.problem and time > fact.scan.too_old_after:
            return replace(fact, problem=_TOO_OLD)
        return without_expired_ignores(self._scan_rule, fact, time)


def without_expired_ignores(rule: "ScanRule", fact: Verified, time: float) -> Verified:
    """Return a scan with the findings whose `ignore` entries have expired at a later time."""
    if fact.scan is None or fact.problem or not fact.scan.ignored:
        return fact
    content = (*fact.content, *(each for each in fact.scan.ignored if rule.ignored_until(each) <= time))
    return replace(fact, content=content, problem=_TOO_MANY if len(content) > rule.max_blocking_findings else None)
