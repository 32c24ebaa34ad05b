"""The message of a denial (ADR 0028).

    IMAGE (container, pointer): policy, requirement: reason. Next: step | … | +3 more: …. Help: text; details: COMMAND

Before the help, a sentence mentions exceptions, if one could admit an image.

The first two images have a paragraph each. Further images are listed with their JSON pointers. The message ends with a
command that can be pasted. Only the parts before the help are ever shortened.

The message has at most `MAX_MESSAGE` characters. In this module, `room` is the number of characters that a part may use.
A "finding" is one cause of a denial, and a "phrase" is its text: "policy, requirement: reason". The reason has the parts
`expected` (what the policy requires) and `found` (what the image has). `finding.why` is the reason as text.
"""

import re
import shlex
from collections.abc import Sequence
from typing import Final

from controller.base.errors import Code
from controller.base.structs import replace
from controller.gate.admission.review import MAX_MESSAGE
from controller.gate.decision.report import ContainerImage, Report
from controller.policy.compile.compiled import NO_HELP, Help
from controller.policy.compile.effect import Effect
from controller.report.advice import Step
from controller.report.findings import Finding, leading_finding, refusals, short_digests
from controller.report.sanitize import clean, clip, clip_middle

_MAX_PARAGRAPHS: Final = 2
_MAX_POLICY_HELPS: Final = 2
_SEPARATOR: Final = " | "
_REASON_LENGTH: Final = 1200
"""Characters of all reasons for an image: enough for several complete identities."""
_MIN_REASON_LENGTH: Final = 200
_STEP_LENGTH: Final = 800
_MIN_LIST_LENGTH: Final = 400
_LABELS_LENGTH: Final = 400
_IMAGE_LENGTHS: Final = (110, 60, 30)
"""Characters of an image's name. The shorter lengths are tried in turn if the list of further images does not fit."""
_POINTER_LENGTH: Final = 80
"""Characters of a JSON pointer. A cut pointer is useless, and a pointer into a CronJob can have 64 characters."""
_NAME_LENGTH: Final = 63
_PLACE_LENGTH: Final = 130
_ISSUER: Final = re.compile(r"(?<=\(issuer )[^,()]+(?=[,)])")  # finds URL in the signer "SUBJECT (issuer URL)"
_EXCEPTION_HINT: Final = "; the platform team can grant an exception"
_NEEDS_MANIFEST: Final = ". A policy reads the object: for the same result, give the command -f FILE instead of the image"


def message(denied: Sequence[Report], general: Help = NO_HELP) -> str:
    """Describe all denied images. `general` is the help from the settings, which every denial gets.

    If the message must be shortened, the audit annotations still contain every image.
    """
    described, rest = denied[:_MAX_PARAGRAPHS], denied[_MAX_PARAGRAPHS:]
    helps = help_texts(denied, general)
    help_part = f". Help: {'; '.join(helps)}" if helps else ""
    ending = (_EXCEPTION_HINT if any(map(_can_be_excepted, denied)) else "") + help_part + _details(described)
    room = MAX_MESSAGE - len(ending)
    # Reserve room for the list of further images, and divide the remainder evenly between the paragraphs.
    list_room = _MIN_LIST_LENGTH if rest else 0
    paragraph_room = (room - list_room) // len(described) - len(_SEPARATOR)
    first, *further = described
    parts = [_paragraph(first, paragraph_room)]
    parts += [_paragraph(report, paragraph_room, previous=first) for report in further]
    if rest:
        more = f"+{len(rest)} more: "
        used = sum(len(part) + len(_SEPARATOR) for part in parts) + len(more)
        parts.append(more + _list_images(rest, room - used))
    return clip(_SEPARATOR.join(parts), room) + ending


def _can_be_excepted(report: Report) -> bool:
    """Whether an exception for its digest could admit an image. None admits a revoked, unmatched or unpinned image."""
    denying = [policy for policy in report.policies if policy.effect is Effect.DENY]
    is_final = any(policy.reason and policy.reason.code in {Code.REVOKED, Code.NOT_FOUND} for policy in denying)
    return bool(denying) and report.digest is not None and report.reason is None and not is_final


def help_texts(denied: Sequence[Report], general: Help = NO_HELP) -> list[str]:
    """Return the help of the policies that deny, cluster policies first, and then `general`. Each text appears once."""
    denying = (policy for report in denied for policy in report.policies if policy.effect is Effect.DENY)
    # A cluster policy has no namespace, and False sorts first.
    ordered = sorted(denying, key=lambda policy: bool(policy.policy.namespace))
    helps = list(dict.fromkeys(policy.help for policy in ordered if policy.help not in {NO_HELP, general}))
    helps = helps[:_MAX_POLICY_HELPS]
    if general != NO_HELP:
        helps.append(general)
    return [clean(str(help_text)) for help_text in helps]


def _details(reports: Sequence[Report]) -> str:
    """Return the end of the message: "; details: " and a command that repeats the evaluation. Empty if no image needs it.

    The command names the namespace with `-n`. Otherwise the namespace of the user's kubeconfig would select the policies.

    Two kinds of image are left out, because the command cannot reproduce their denial: an image without a valid reference,
    and an image that is denied because its name lacks a digest.

    The command gets the Pod's labels as flags, but not the Kubernetes object. Its result can differ if the labels are too
    long to be listed, or if a denying policy reads the object. A remark then advises to pass the manifest with `-f`.
    """
    explainable = []
    for report in reports:
        is_unpinned = report.reason is not None and report.reason.code is Code.NOT_PINNED
        if report.reference and not is_unpinned:
            explainable.append(report)
    if not explainable:
        return ""
    words = ["sigward", "explain", *dict.fromkeys(report.container_image.image for report in explainable)]
    if namespace := explainable[0].container_image.namespace:
        words += ["-n", namespace[:_NAME_LENGTH]]
    labels = sorted({label for report in explainable for label in report.labels})
    flags = [word for key, value in labels for word in ("--label", f"{key}={value}")]
    labels_fit = len(shlex.join(flags)) <= _LABELS_LENGTH
    if labels_fit:
        words += flags
    denying = [policy for report in explainable for policy in report.policies if policy.effect is Effect.DENY]
    needs_manifest = not labels_fit or any(policy.reads_object for policy in denying)
    remark = _NEEDS_MANIFEST if needs_manifest else ""
    return f"{remark}; details: {shlex.join(map(clean, words))}"


def _paragraph(report: Report, room: int, *, previous: Report | None = None) -> str:
    """Describe a denied image: its name, location, reasons and next step.

    `previous` is the image of the previous paragraph. Reasons and a step that are the same as there are not repeated.
    """
    causes = refusals(report)
    head = f"{_image_name(report)} ({_location(report.container_image)}): "
    step = _next_step(report)
    ending = f". Next: {clean(str(step), _STEP_LENGTH)}"
    if previous is not None:
        if _next_step(previous) == step:
            ending = ""
        if list(map(_phrase, causes)) == list(map(_phrase, refusals(previous))):
            return f"{head}the same reason{ending}"
    if report.lacks_earlier:
        ending = f"; {_why_not_bridged(report)}{ending}"
    reason_room = min(max(room - len(head) - len(ending), _MIN_REASON_LENGTH), _REASON_LENGTH)
    return head + _fit_phrases(causes, reason_room) + ending


def _why_not_bridged(report: Report) -> str:
    if report.digest is None:  # `/validate` cannot tell why `/mutate` has left the tag
        return "no earlier evidence was stored for this tag, or Sigward was too busy to pin it"
    return report.earlier_problem or "no earlier evidence that admits this image was stored"


def _next_step(report: Report) -> Step:
    """Return the advice of the finding that the user should resolve first."""
    finding = leading_finding(report) or refusals(report)[0]
    return finding.next_step


def _image_name(report: Report) -> str:
    """Return the image's name with a short digest. The command at the end has the complete name."""
    name = clip_middle(short_digests(clean(report.container_image.image)), _IMAGE_LENGTHS[0])
    if report.digest is None or "@" in name:
        return name
    # An image that was denied for lack of a digest gets the complete name and digest, to be copied into the manifest.
    if report.reason and report.reason.code is Code.NOT_PINNED:
        return f"{clean(report.container_image.image)}@{report.digest}"
    return f"{name}@{report.digest.short}…"


def _location(container_image: ContainerImage) -> str:
    pointer = clean(container_image.pointer, _POINTER_LENGTH)
    return f"container {clean(container_image.container, _NAME_LENGTH)}, {pointer}" if container_image.container else pointer


def _phrase(finding: Finding, why: str = "") -> str:
    """Return "policy, requirement: reason". `why` replaces the reason of the finding."""
    place = f"{clean(finding.policy_and_requirement, _PLACE_LENGTH)}: " if finding.policy_and_requirement else ""
    return place + clean(why or finding.why)


def _fit_phrases(causes: Sequence[Finding], room: int) -> str:
    """Return the first reason and as many further reasons as fit. The rest is only counted."""
    # Reserve room for the longest possible count at the end.
    room -= len(f" (+{len(causes)} more)")
    text = _fit_phrase(causes[0], room)
    for number, cause in enumerate(causes[1:], start=1):
        longer = f"{text}; {_without_repetition(cause, causes[number - 1])}"
        if len(longer) > room:
            return f"{text} (+{len(causes) - number} more)"
        text = longer
    return text


def _without_repetition(finding: Finding, previous: Finding) -> str:
    """Return the phrase of a finding, with "the same …" for the parts that it shares with the previous finding."""
    if finding.why == previous.why:
        return _phrase(finding, "the same reason")
    why = finding.why
    signers, problem = _expected_signers(finding), _found_problem(finding)
    # "The same signer" makes sense only if the previous phrase has really printed the signers.
    if signers and signers == _expected_signers(previous) and signers in previous.why:
        why = why.replace(f" by {signers}", " by the same signer", 1)
    if problem and problem == _found_problem(previous):
        why = why.replace(f": {problem}", ": the same problem", 1)
    return _phrase(finding, why)


def _expected_signers(finding: Finding) -> str:
    """Return SIGNERS from an `expected` such as "a signature by SIGNERS"; empty without " by "."""
    return finding.reason.expected.partition(" by ")[2]


def _found_problem(finding: Finding) -> str:
    """Return PROBLEM from a `found` of the form "EVIDENCE: PROBLEM"; empty without a colon."""
    return finding.reason.found.partition(": ")[2]


def _fit_phrase(finding: Finding, room: int) -> str:
    """Return the phrase of a finding in at most `room` characters.

    The issuers in `expected` are left out first, unless a wrong issuer is the problem. Then `found` is shortened, and then
    `expected`, each to no less than a quarter of the room. If the phrase is still too long, its end is cut off.
    """
    reason = finding.reason

    def phrase_with(expected: str, found: str) -> str:
        return _phrase(replace(finding, reason=replace(reason, expected=expected, found=found)))

    expected, found = short_digests(reason.expected), short_digests(reason.found)
    if len(whole := phrase_with(expected, found)) <= room:
        return whole
    if reason.code is not Code.WRONG_ISSUER:
        expected = _ISSUER.sub("…", expected)
    min_length = room // 4
    excess = len(phrase_with(expected, found)) - room
    found = clip(found, max(len(found) - excess, min_length))
    excess = len(phrase_with(expected, found)) - room
    expected = clip(expected, max(len(expected) - excess, min_length))
    return clip(phrase_with(expected, found), room)


def _list_images(reports: Sequence[Report], room: int) -> str:
    """List the images with their pointers, or only the pointers if that is too long."""
    names = [(short_digests(clean(report.container_image.image)), _location(report.container_image)) for report in reports]
    for limit in _IMAGE_LENGTHS:
        listing = ", ".join(f"{clip_middle(name, limit)} ({location})" for name, location in names)
        if len(listing) <= room:
            return listing
    return clip(", ".join(clean(report.container_image.pointer, _POINTER_LENGTH) for report in reports), room)
