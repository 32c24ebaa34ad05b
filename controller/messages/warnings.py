"""The warnings of a response. Each is one line that names Sigward, the image, what was found, and what will happen.

    Sigward: shop/web:2: it has no SBOM by "ci" (policy corp, requirement "sbom"). This is only a warning.
    Sigward: next step for shop/web:2: have "ci" attest an SBOM
    Sigward: help: ask in #platform <https://wiki.example.com/images>

Kubernetes may cut a warning after `MAX_WARNING` characters, so a longer line leaves out whole parts.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from typing import Final

from controller.base.errors import Code, DecidingClue
from controller.gate.admission.review import MAX_WARNING, MAX_WARNINGS
from controller.gate.decision.report import Report, Verdict
from controller.messages.causes import (
    Cause,
    awaited_enforcement,
    causes_without_exceptions,
    complete_causes,
    refusal_causes,
    refuses_new_pods,
    warning_causes,
)
from controller.messages.denial import helps
from controller.messages.kinds import Kind
from controller.messages.sanitize import clean, clip_middle, clip_words, short_digests
from controller.messages.sentences import forms
from controller.messages.steps import steps_for
from controller.policy.compile.compiled import NO_HELP, Help
from controller.policy.compile.effect import Effect

_SHORT_NAME_LENGTH: Final = 48
_MIN_NAME_LENGTH: Final = 20
_DECISIONS: Final = frozenset({Code.EXCEPTED, Code.UNSIGNED_ALLOWED, Code.ANY_SUBJECT})
"""Warnings about a decision of the platform team. The author of the workload has no step to take."""


def warnings(reports: Sequence[Report], general: Help = NO_HELP) -> tuple[str, ...]:
    """Return the warnings: the causes of all images, then their steps, and the help unless a refusal has it."""
    # These come first, so that a tenant cannot crowd them out.
    first = [line for report in reports for line in _unchecked_revocation(report)]
    remarks = (line for report in reports for line in _remarks(report))
    failing = [report for report in reports if report.verdict is Verdict.WARN or report.verdict is Verdict.DENY]
    if not failing:
        return tuple(dict.fromkeys((*first, *remarks)))
    denied = [report for report in failing if report.verdict is Verdict.DENY]
    shown = helps(denied, general) if denied else []
    wanted = helps(failing, general, Effect.WARN) if any(map(warning_causes, failing)) else []
    # These are generators, because a tenant can cause thousands of lines, and only about 20 of them fit.
    causes = (line for report in failing for line in _cause_lines(report))
    steps = (line for report in failing for line in _step_lines(report))
    return _with_help(chain(first, causes, remarks, steps), [each for each in wanted if each not in shown])


def restart_warnings(reports: Sequence[Report], general: Help = NO_HELP) -> tuple[str, ...]:
    """Return the warnings for the denied images of a changed Pod template, whose new Pods would be refused."""
    denied = [report for report in reports if report.verdict is Verdict.DENY]
    lines = (
        _cause_line(report, cause, f"Its new Pods {'will' if refuses_new_pods(report) else 'may'} be refused.")
        for report in denied
        for cause in complete_causes(report, refusal_causes(report))
    )
    return _with_help(lines, helps(denied, general)) if denied else ()


def _cause_lines(report: Report) -> Iterator[str]:
    for cause in complete_causes(report, warning_causes(report)):
        yield _cause_line(report, cause, _consequence(report, cause))
    for cause in complete_causes(report, causes_without_exceptions(report, lambda part: part.exception)):
        yield _cause_line(report, cause, "The exception waives this refusal.")


def _step_lines(report: Report) -> Iterator[str]:
    if report.verdict is Verdict.WARN:  # a refusal has its own steps
        open_causes = [cause for cause in warning_causes(report) if cause.reason.code not in _DECISIONS]
        for step in steps_for(report, open_causes):
            yield _line(report, step.text, "next step for ")


def _consequence(report: Report, cause: Cause) -> str:
    if cause.reason.has(DecidingClue.WARNS_UNMATCHED):
        return "It will be refused once unmatchedImages is Deny."
    if cause.denies:
        return (
            f"It {'will' if cause.is_definite else 'may'} be refused once {awaited_enforcement(report, cause)} is enforced."
        )
    has_end = cause.kind is Kind.EXCEPTED or cause.kind is Kind.IN_GRACE
    return "Until then, this is only a warning." if has_end else "This is only a warning."


def _unchecked_revocation(report: Report) -> Iterator[str]:
    """Warn even in mode Audit, because a tenant can prevent the comparison, for example by a wrong pull secret."""
    if (error := report.revocation_check_error) and report.verdict is not Verdict.DENY:
        problem = f"its tag or index could not be read ({error.code}); check the Pod's pull secret and the registry"
        yield _line(report, f"may be a revoked image: {problem}")


def _remarks(report: Report) -> Iterator[str]:
    """Yield the warnings about outages and unpinned tags, which any verdict may have."""
    if report.stale:
        yield _line(report, "evaluated with earlier evidence, because its registry is unavailable")
    if report.verdict is Verdict.DENY:
        return
    if report.tag_kept_by and report.container_image.in_pod and "@" not in report.container_image.image:
        for policy, why in report.tag_kept_by:
            yield _line(report, f"not pinned (unsafeKeepTag of policy {policy}): {why}")
    elif report.unpinned:
        yield _line(report, "not pinned: the tag may name another image when it is pulled")


def _names(report: Report) -> tuple[str, str]:
    """Return the image's name, and its last part, such as `web:2`."""
    name = short_digests(clean(report.container_image.image))
    return name, clip_middle(name.rpartition("/")[2].partition("@")[0], _SHORT_NAME_LENGTH)


def _line(report: Report, text: str, lead: str = "") -> str:
    full, short = (f"Sigward: {lead}{name}: {clean(text)}" for name in _names(report))
    return full if len(full) <= MAX_WARNING else clip_words(short, MAX_WARNING)


def _cause_line(report: Report, cause: Cause, consequence: str) -> str:
    """Leave out the image's registry, then parts of the sentence, and then the policy. At last, shorten names."""
    names, texts = _names(report), list(forms(cause))
    place = f" ({clean(cause.policy_and_requirement)})" if cause.policies else ""
    for text in (*(each + place for each in texts), *texts):
        for name in names:
            if len(line := f"Sigward: {name}: {text}. {consequence}") <= MAX_WARNING:
                return line
    # The consequence always stays. The image's name gives way first, and then the longest word of the sentence.
    text = texts[-1]
    space = MAX_WARNING - len(f"Sigward: : . {consequence}")
    name = clip_middle(names[-1], max(space - len(text), _MIN_NAME_LENGTH))
    longest, excess = max(text.split(" "), key=len), len(name) + len(text) - space
    if 0 < excess <= len(longest) - _MIN_NAME_LENGTH:
        text = text.replace(longest, clip_middle(longest, len(longest) - excess), 1)
    return f"Sigward: {name}: {clip_words(text, space - len(name))}. {consequence}"


def _with_help(lines: Iterable[str], wanted: Sequence[Help]) -> tuple[str, ...]:
    """Return as many lines as leave space for the help. The other lines are never worded."""
    ending = []
    for each in wanted:
        whole, *parts = (clean(f"Sigward: help: {text}") for text in (each, each.message, each.url) if text)
        ending += [whole] if len(whole) <= MAX_WARNING else parts
    space = MAX_WARNINGS - 2 * MAX_WARNING - sum(map(len, ending))  # this notice and that of `fit_warnings` need a line each
    distinct: dict[str, None] = {}
    for line in lines:
        if line not in distinct and (space := space - len(line)) < 0:
            return (*distinct, "Sigward: more warnings do not fit here", *ending)
        distinct[line] = None
    return (*distinct, *ending)
