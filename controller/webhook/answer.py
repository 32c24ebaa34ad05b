"""The webhook's answer: the message and the warnings that `kubectl apply` shows.

`report/denial.py` writes the message of a denial. This module adds the warnings, and the annotations for the API server's
audit log.
"""

from collections.abc import Iterator, Sequence
from itertools import chain
from typing import Final

import msgspec

from controller.base.errors import Clue, Code
from controller.base.structs import replace
from controller.gate.admission.review import MAX_AUDIT_VALUE, MAX_WARNING, MAX_WARNINGS, ReviewAnswer
from controller.gate.decision.report import Report, Verdict
from controller.messages.advice import Step
from controller.messages.denial import message
from controller.messages.findings import Finding, findings, leading_finding, short_digests
from controller.messages.lifted import lifted_reasons
from controller.messages.sanitize import clean, clip, clip_middle
from controller.policy.compile.compiled import NO_HELP, Help
from controller.policy.compile.effect import Effect

_ENCODER: Final = msgspec.json.Encoder()
_WITHOUT_WARNING: Final = frozenset({Verdict.ALLOW, Verdict.AUDIT})
"""Verdicts whose reasons are not shown as warnings. `AUDIT` admits a failing image silently."""
_SHORT_WARNING: Final = 120  # characters; a longer warning is shortened by leaving out its part "found …"
_SHORT_IMAGE_LENGTH: Final = 60
_MAX_AUDITED_POLICIES: Final = 16
_POLICY_LENGTH: Final = 130
_HELP_POLICY_LENGTH: Final = 45
_WITHOUT_NEXT_STEP: Final = frozenset({Code.EXCEPTED, Code.UNSIGNED_ALLOWED, Code.ANY_SUBJECT})
"""Warnings about a decision of the platform team. The author of the workload has no step to take."""
_ENFORCE_WOULD_DENY: Final = "Enforce would deny: "
_REVOCATION_UNKNOWN: Final = (
    "may be a revoked image: its tag or index could not be read ({code}); check the Pod's pull secret and the registry"
)
_UNPINNED: Final = "not pinned: the tag may name another image when it is pulled"


def answer(reports: Sequence[Report], general_help: Help = NO_HELP, refusal_ttl: float = 0) -> ReviewAnswer:
    """Return the answer for the images of an object. `general_help` and `refusal_ttl` are from the settings.

    The object is allowed if no report denies an image, and therefore also if `reports` is empty.
    """
    denied = [report for report in reports if report.verdict is Verdict.DENY]
    return ReviewAnswer(
        allowed=not denied,
        message=message(denied, general_help, refusal_ttl) if denied else "",
        has_lines=True,
        warnings=warnings(reports),
        audit=_audit_annotations(reports),
    )


def warnings(reports: Sequence[Report]) -> tuple[str, ...]:
    """Return the warnings without duplicates: at most 256 characters each, and 4096 in total. Next steps come last."""
    unique_warnings: dict[str, None] = {}  # a set that keeps the order
    characters_left = MAX_WARNINGS
    for text in chain(*map(_image_warnings, reports), *map(_next_step_warning, reports)):
        if text in unique_warnings:
            continue
        if len(text) > characters_left:
            break
        unique_warnings[text] = None
        characters_left -= len(text)
    return tuple(unique_warnings)


def _image_warnings(report: Report) -> Iterator[str]:
    """Yield the warnings about an image: reasons and help of its policies, and remarks on outages and unpinned tags."""
    is_admitted = report.verdict is not Verdict.DENY
    # To *pin* an image is to add its verified digest to its name in the Pod. `report.unpinned` says that the Pod has only a
    # tag, although a policy that can deny matches the image.
    is_unpinned = report.unpinned and is_admitted
    # Unlike `is_unpinned`, this also holds if the policies only warn or audit.
    is_pulled_by_tag = report.container_image.in_pod and is_admitted and "@" not in report.container_image.image
    # The policies that let the Pod keep its tag instead of a digest (`unsafeKeepTag`), each with its stated reason.
    keep_tag_policies = report.tag_kept_by if is_pulled_by_tag else ()
    has_remark = report.stale or is_unpinned or keep_tag_policies or report.revocation_check_error
    if report.verdict in _WITHOUT_WARNING and not has_remark:  # the most frequent case
        return
    name = _short_name(report)
    # Warn even in mode Audit if the image could not be compared with the revoked digests, because a tenant can prevent
    # the comparison, for example by a wrong pull secret.
    if report.revocation_check_error and is_admitted:
        yield clip(f"{name}: {_REVOCATION_UNKNOWN.format(code=report.revocation_check_error.code)}", MAX_WARNING)
    if report.verdict not in _WITHOUT_WARNING:
        yield from _revocation_warnings(report, name)
        yield from _reason_warnings(report, name)
        yield from _lifted_warnings(report, name)
    yield from _help_warnings(report)
    if report.stale:
        yield clip(f"{name}: evaluated with earlier evidence, because its registry is unavailable", MAX_WARNING)
    for policy_id, why in keep_tag_policies:
        yield clip(clean(f"{name}: not pinned (unsafeKeepTag of policy {policy_id}): {why}"), MAX_WARNING)
    if is_unpinned and not keep_tag_policies:
        yield clip(f"{name}: {_UNPINNED}", MAX_WARNING)


def _short_name(report: Report) -> str:
    return clip_middle(short_digests(clean(report.container_image.image)), _SHORT_IMAGE_LENGTH)


def _revocation_warnings(report: Report, name: str) -> Iterator[str]:
    """Warn if an exception covers an image of a revoked signer. The exception's own warning has no room for that."""
    for result in report.policies:
        if result.exceptions and (revocation := result.revoked_evidence):
            yield clip(clean(f"{name}: an exception applies although {Finding(revocation).why}"), MAX_WARNING)


def _lifted_warnings(report: Report, name: str) -> Iterator[str]:
    """Say why the image would be refused without its exceptions. An exception's own warning is too long to include that."""
    for result in report.policies:
        reasons = [Finding(result.reason).why] if result.exception and result.reason else []
        reasons += [
            why for requirement in result.requirements if requirement.exception for why in lifted_reasons(requirement)
        ]
        for why in reasons:
            yield clip(clean(f"{name}: the exception lifts this refusal: {why}"), MAX_WARNING)


def _reason_warnings(report: Report, name: str) -> Iterator[str]:
    """Yield a warning for every reason with the effect Warn."""
    policy_findings = findings(report, Effect.WARN)
    for finding in policy_findings:
        prefix = f"{name}: "
        if finding.policy_and_requirement:
            prefix += f"{clip(clean(finding.policy_and_requirement), _POLICY_LENGTH)}: "
        if finding.denies:  # the finding only warns here, but in mode Enforce it would deny the image
            prefix += _ENFORCE_WOULD_DENY
        yield _format_finding(prefix, finding)
    # The reason may be about the image as a whole, and belong to no policy.
    if report.verdict is Verdict.WARN and report.reason and not policy_findings:
        yield _format_finding(f"{name}: ", Finding(report.reason))


def _format_finding(prefix: str, finding: Finding) -> str:
    """Return a warning with the whole reason if that is short, or else without its part "found …".

    An undecided requirement keeps its cause instead. The code comes first, because the end may be cut off.
    """
    text = prefix + clean(finding.why)
    if len(text) <= _SHORT_WARNING:
        return text
    if finding.reason.has(Clue.SAYS_UNDECIDED):
        reason = finding.reason
        cause = short_digests(str(reason.cause or reason.found))
        return clip(prefix + clean(f"{reason.message}: {reason.code}: {cause}"), MAX_WARNING)
    return clip(prefix + clean(str(replace(finding.reason, found=""))), MAX_WARNING)


def _help_warnings(report: Report) -> Iterator[str]:
    """Yield the help of every policy that warns. Message and URL are separate warnings, because a warning must be short."""
    for result in report.policies:
        if result.effect is Effect.WARN:
            for text in (result.help.message, result.help.url):
                if text:
                    yield f"help for {clip(clean(str(result.policy)), _HELP_POLICY_LENGTH)}: {clean(text)}"


def _next_step_warning(report: Report) -> Iterator[str]:
    """Yield the next step for the author of the workload, if the image was admitted with a warning."""
    if report.verdict is not Verdict.WARN:
        return
    main_finding = leading_finding(report)
    if main_finding is None or main_finding.reason.code in _WITHOUT_NEXT_STEP:
        return
    is_about_requirement = bool(main_finding.kind)  # `kind` is the type of the requirement, such as `signature`
    # A step is advised only for a requirement that has certainly failed, and not for an unknown result, as in an outage.
    if not is_about_requirement or not main_finding.is_definite:
        return
    step, name = main_finding.next_step, _short_name(report)
    # A step has a text, and may have a command and a further sentence. If it is too long, drop first that sentence and then
    # the command. The command is never cut, because half a command is useless.
    for variant in (step, Step(step.text, step.command), Step(step.text)):
        text = clean(f"Next for {name}: {variant}")
        if len(text) <= MAX_WARNING:
            yield text
            return
    yield clip(clean(f"Next for {name}: {Step(step.text)}"), MAX_WARNING)


def _audit_annotations(reports: Sequence[Report]) -> dict[str, str]:
    """Return annotations for the audit log: JSON lists of all images with digest, verdict and policies.

    A list that is too long for an annotation continues in further annotations (`images`, `images-2`, …).
    """
    chunks: list[list[str]] = []
    characters_left = 0  # characters left in the last chunk; each record takes one more, for its comma
    for report in reports:
        line = _ENCODER.encode(_audit_record(report)).decode()
        if len(line) + 1 > characters_left:
            chunks.append([])
            characters_left = MAX_AUDIT_VALUE - 2  # without the brackets of the list
        chunks[-1].append(line)
        characters_left -= len(line) + 1
    annotations = {}
    for number, chunk in enumerate(chunks, start=1):
        name = "images" if number == 1 else f"images-{number}"
        annotations[name] = f"[{','.join(chunk)}]"
    return annotations


def _audit_record(report: Report) -> dict[str, object]:
    policies = [clip(clean(str(policy.policy)), _POLICY_LENGTH) for policy in report.policies[:_MAX_AUDITED_POLICIES]]
    return {
        "image": clip_middle(clean(report.container_image.image), 256),
        "pointer": clip(clean(report.container_image.pointer), 128),
        "digest": str(report.digest or ""),
        "verdict": report.verdict.value,
        "policies": policies,
    }
