"""The message of a denial, for a developer who has never heard of Sigward (ADR 0028).

    Sigward refused registry.example.com/shop/web:2@sha256:DIGEST (container web):
    - it has no signature by "ci" (policy corp, signed)                      a line for each cause
    Build it with the pipeline that signs as "ci". That pipeline needs this step:
      cosign sign --key KEY IMAGE                                            a step for each cause
    New signatures can take 20 s to be noticed.
    The platform team can grant an exception.
    Help: ask in #platform

The first two images have such a paragraph each, and further images are listed in one line. Every line begins with words of
this module, and all other text is cleaned, so no user or registry can start a line.

The message has at most `MAX_MESSAGE` characters. In this module, `room` is the number of characters that a part may use.
A "finding" is one cause of a denial. Its reason has the parts `expected` (what the policy requires) and `found` (what the
image has).
"""

import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from controller.base.errors import Clue, Code
from controller.base.structs import replace
from controller.gate.admission.review import MAX_MESSAGE
from controller.gate.decision.report import ContainerImage, Report
from controller.messages.findings import Finding, findings_with_steps, only_names_outcome, refusals, short_digests
from controller.messages.sanitize import clean, clip, clip_middle
from controller.policy.compile.compiled import NO_HELP, Help
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import SignerKind

_MAX_PARAGRAPHS: Final = 2
_MAX_POLICY_HELPS: Final = 2
_MAX_NAMES: Final = 3
_CAUSES_LENGTH: Final = 1200
"""Characters of all causes of an image: enough for several complete identities."""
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
_ORDINARY_CONTAINER: Final = re.compile(r".*/containers/\d+/image")
_EVIDENCE_NAMES: Final = {
    "signature": "signature by",
    "sbom": "SBOM attested by",
    "provenance": "provenance attested by",
    "vulnerabilities": "vulnerability scan attested by",
}
_NOT_BY_SIGNER: Final = frozenset({Code.NO_EVIDENCE, Code.WRONG_KEY, Code.WRONG_PREDICATE_TYPE})
"""With these codes, the trusted signers have made no such evidence for the image."""
_FURTHER_STEPS: Final = "Further steps do not fit here: deploy again after these to see them."
_NEEDS_MANIFEST: Final = " (a policy reads the object: for the same result, give the command -f FILE instead of the image)"


def message(denied: Sequence[Report], general: Help = NO_HELP, refusal_ttl: float = 0, *, is_request: bool = True) -> str:
    """Describe all denied images. If the message must be shortened, the audit annotations still contain every image.

    Args:
        denied: The reports.
        general: The help from the settings, which every denial gets.
        refusal_ttl: `cache.refusalTtl` in seconds. The text does not depend on the age of a cached refusal, so that the
            Events of a controller are merged.
        is_request: False for a running image that would be refused.
    """
    described, rest = denied[:_MAX_PARAGRAPHS], denied[_MAX_PARAGRAPHS:]
    ending = list(_closing_lines(denied, general, refusal_ttl))
    room = MAX_MESSAGE - _length(ending)
    # Reserve room for the list of further images, and divide the remainder evenly between the paragraphs.
    paragraph_room = (room - (_MIN_LIST_LENGTH if rest else 0)) // len(described)
    opening = "Sigward refused " if is_request else ""
    lines: list[str] = []
    earlier_body: list[str] = []
    for report in described:
        head = f"{opening}{_image_name(report)} ({_location(report.container_image)})"
        body = _causes_and_steps(report, paragraph_room - len(head) - 2)
        lines += [f"{head} for the same reasons."] if body == earlier_body else [f"{head}:", *body]
        earlier_body = body
    if rest:
        more = f"It also refused {len(rest)} more: "
        lines.append(more + _list_images(rest, room - _length([*lines, more])))
    return "\n".join([clip("\n".join(lines), room), *ending])


def _length(lines: Sequence[str]) -> int:
    return sum(len(line) + 1 for line in lines)


def _closing_lines(denied: Sequence[Report], general: Help, refusal_ttl: float) -> Iterator[str]:
    """Yield the lines that are the same for all images. They are never shortened."""
    if refusal_ttl and any(cause.lacks_evidence for report in denied for cause in refusals(report)):
        yield f"New signatures can take {refusal_ttl:g} s to be noticed."
    if any(map(_can_be_excepted, denied)):
        yield "The platform team can grant an exception."
    if helps := help_texts(denied, general):
        yield f"Help: {'; '.join(helps)}"
    yield from _explain_command(denied[:_MAX_PARAGRAPHS])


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


def _explain_command(reports: Sequence[Report]) -> Iterator[str]:
    """Yield a command that repeats the evaluation, if the result depends on more than the image and its namespace.

    Most developers may not run it, so it is for the platform team. It gets the Pod's labels as flags, but not the
    Kubernetes object. If the labels are too long, or a denying policy reads the object, a remark advises `-f`.

    The command cannot reproduce the denial of an image without a valid reference, or of a Pod that was not pinned.
    """
    explainable = [each for each in reports if each.reference and not (each.reason and each.reason.code is Code.NOT_PINNED)]
    labels = sorted({label for report in explainable for label in report.labels})
    denying = [policy for report in explainable for policy in report.policies if policy.effect is Effect.DENY]
    reads_object = any(policy.reads_object for policy in denying)
    if not labels and not reads_object:
        return
    words = ["sigward", "explain", *dict.fromkeys(report.container_image.image for report in explainable)]
    if namespace := explainable[0].container_image.namespace:
        words += ["-n", namespace[:_NAME_LENGTH]]
    flags = [word for key, value in labels for word in ("--label", f"{key}={value}")]
    labels_fit = len(shlex.join(flags)) <= _LABELS_LENGTH
    if labels_fit:
        words += flags
    remark = _NEEDS_MANIFEST if reads_object or not labels_fit else ""
    yield f"For the platform team{remark}: {shlex.join(map(clean, words))}"


def _image_name(report: Report) -> str:
    """Return the image's name with the whole digest that was checked, so that it can be copied."""
    name, at, written_digest = clean(report.container_image.image).partition("@")
    # An image that was denied for lack of a digest keeps its complete name, to be copied into the manifest.
    if not (report.reason and report.reason.code is Code.NOT_PINNED):
        name = clip_middle(name, _IMAGE_LENGTHS[0])
    if report.digest:
        return f"{name}@{report.digest}"
    return f"{name}{at}{clip(written_digest, _PLACE_LENGTH)}"


def _location(container_image: ContainerImage) -> str:
    """Name the container. Its JSON pointer is added for an image in a less obvious place, such as an init container."""
    pointer = clean(container_image.pointer, _POINTER_LENGTH)
    if not container_image.container:
        return pointer
    container = f"container {clean(container_image.container, _NAME_LENGTH)}"
    return container if _ORDINARY_CONTAINER.fullmatch(container_image.pointer) else f"{container}, {pointer}"


def _causes_and_steps(report: Report, room: int) -> list[str]:
    """Return the lines below the name of an image. The causes leave the steps up to half of the room."""
    steps = list(_steps(findings_with_steps(report)))
    outage = [f"- {_why_not_bridged(report)}"] if report.lacks_earlier else []
    room -= _length(outage)
    steps_room = min(sum(map(_length, steps)), room // 2)
    lines = [*_causes(refusals(report), min(room - steps_room, _CAUSES_LENGTH)), *outage]
    room -= _length(lines) - _length(outage)
    for number, step in enumerate(steps):
        # A command is never cut, because half a command is useless.
        if number and sum(map(_length, steps[number:])) > room < _length([*step, _FURTHER_STEPS]):
            return [*lines, _FURTHER_STEPS]
        lines += step
        room -= _length(step)
    return lines


def in_one_line(text: str) -> str:
    """Join the lines of a `message` for an Event, because `kubectl get events` shows only the first line."""
    return re.sub(r"\n *", "; ", re.sub(r"(?<=[:.])\n *", " ", text))


def _why_not_bridged(report: Report) -> str:
    if report.digest is None:  # `/validate` cannot tell why `/mutate` has left the tag
        return "no earlier evidence was stored for this tag, or Sigward was too busy to pin it"
    return report.earlier_problem or "no earlier evidence that admits this image was stored"


def _causes(causes: Sequence[Finding], room: int) -> Iterator[str]:
    """Yield the first cause, and as many further causes as fit. The rest is only counted."""
    room -= _length([f"- and {len(causes)} more"])
    for number, cause in enumerate(causes):
        line = _cause(cause, _without_repetition(cause, causes[number - 1])) if number else _fit_cause(cause, room)
        if number and len(line) >= room:
            yield f"- and {len(causes) - number} more"
            return
        yield line
        room -= _length([line])


def _cause(finding: Finding, text: str = "") -> str:
    """Return the line for a cause. `text` replaces its description."""
    place = f" ({clean(finding.policy_and_requirement, _PLACE_LENGTH)})" if finding.policy_and_requirement else ""
    return f"- {clean(text or _describe(finding))}{place}"


def _describe(finding: Finding) -> str:
    """Describe a cause. If the trusted signers have made no such evidence, say so in plain words."""
    reason, demand = finding.reason, finding.situation.demand
    if reason.code not in _NOT_BY_SIGNER or not only_names_outcome(reason) or not reason.expected:
        return finding.why
    # A fingerprint means nothing to a developer, but an identity names the pipeline. So only keys go by their names.
    has_conditions = demand.needs_quorum or demand.annotations or demand.needs_name
    if demand.signer_kinds == {SignerKind.KEY} and not has_conditions and finding.kind in _EVIDENCE_NAMES:
        text = f"it has no {_EVIDENCE_NAMES[finding.kind]} {_quoted([each.authority for each in demand.signers], 'or')}"
    else:
        text = f"it lacks {reason.expected}"
    has_nothing = reason.has(Clue.FOUND_NOTHING) and not reason.has(Clue.FOUND_UNUSED_DOCUMENT)
    return short_digests(text if has_nothing or not reason.found else f"{text}; found {reason.found}")


def _quoted(names: Sequence[str], conjunction: str) -> str:
    shown = [f'"{clean(name, _NAME_LENGTH)}"' for name in names[:_MAX_NAMES]]
    if len(names) > _MAX_NAMES:
        shown.append(f"{len(names) - _MAX_NAMES} others")
    return f" {conjunction} ".join(shown)


def _without_repetition(finding: Finding, previous: Finding) -> str:
    """Describe a cause, with "the same …" for the long parts that it shares with the previous one."""
    text, earlier = _describe(finding), _describe(previous)
    if text == earlier:
        return "the same reason"
    signers, problem = _expected_signers(finding), _found_problem(finding)
    # "The same signer" makes sense only if the previous line has really printed the signers.
    if signers and signers == _expected_signers(previous) and signers in earlier:
        text = text.replace(f" by {signers}", " by the same signer", 1)
    if problem and problem == _found_problem(previous):
        text = text.replace(f": {problem}", ": the same problem", 1)
    return text


def _expected_signers(finding: Finding) -> str:
    """Return SIGNERS from an `expected` such as "a signature by SIGNERS"; empty without " by "."""
    return finding.reason.expected.partition(" by ")[2]


def _found_problem(finding: Finding) -> str:
    """Return PROBLEM from a `found` of the form "EVIDENCE: PROBLEM"; empty without a colon."""
    return finding.reason.found.partition(": ")[2]


def _fit_cause(finding: Finding, room: int) -> str:
    """Return the line for a cause in at most `room` characters.

    The issuers in `expected` are left out first, unless a wrong issuer is the problem. Then `found` is shortened, and then
    `expected`, each to no less than a quarter of the room. If the line is still too long, its end is cut off.
    """
    reason = finding.reason

    def line_with(expected: str, found: str) -> str:
        return _cause(replace(finding, reason=replace(reason, expected=expected, found=found)))

    expected, found = short_digests(reason.expected), short_digests(reason.found)
    if len(whole := line_with(expected, found)) <= room:
        return whole
    if reason.code is not Code.WRONG_ISSUER:
        expected = _ISSUER.sub("…", expected)
    min_length = room // 4
    excess = len(line_with(expected, found)) - room
    found = clip(found, max(len(found) - excess, min_length))
    excess = len(line_with(expected, found)) - room
    expected = clip(expected, max(len(expected) - excess, min_length))
    text = _describe(replace(finding, reason=replace(reason, expected=expected, found=found)))
    return _cause(finding, clip(text, max(len(text) - (len(line_with(expected, found)) - room), min_length)))


def _steps(causes: Sequence[Finding]) -> Iterator[list[str]]:
    """Yield the lines of each step. All evidence that is simply missing shares one step: to build with the pipeline."""
    missing = [cause for cause in causes if cause.is_for_pipeline]
    others = dict.fromkeys(cause.next_step for cause in causes if cause not in missing)
    for number, step in enumerate(others):
        action, alternative = step.split_alternative()
        lines = [f"{'Also' if number else 'Next'}: {clean(action, _STEP_LENGTH)}{':' if step.command else ''}"]
        yield lines + _commands(step.command) + _remarks(alternative, step.more)
    if missing:
        yield _pipeline_step(missing, is_first=not others)


def _pipeline_step(missing: Sequence[Finding], *, is_first: bool) -> list[str]:
    """Say which pipeline must build the image, and what it must run. A developer usually has no key to sign with."""
    signers = [[signer.authority for signer in cause.situation.demand.signers] for cause in missing]
    steps = dict.fromkeys(cause.next_step for cause in missing)
    image = "the new image" if any(cause.situation.needs_new_image for cause in missing) else "it"
    needed = "this step" if len(steps) == 1 else "these steps"
    if common := [name for name in signers[0] if all(name in others for others in signers)]:
        pipeline = f"the pipeline that signs as {_quoted(common, 'or')}. That pipeline needs {needed}:"
    else:
        names = _quoted(list(dict.fromkeys(names[0] for names in signers)), "and")
        pipeline = f"a pipeline that signs as {names}, each for its own part. It needs {needed}:"
    lines = [f"{'Build' if is_first else 'Also build'} {image} with {pipeline}"]
    return lines + _commands(*(step.command for step in steps)) + _remarks(*(step.more for step in steps))


def _commands(*commands: str) -> list[str]:
    return [f"  {clean(command, _STEP_LENGTH)}" for command in dict.fromkeys(commands) if command]


def _remarks(*texts: str) -> list[str]:
    """Return the further sentences of a step. The brackets tell them from its commands."""
    return [f"  ({clean(text, _STEP_LENGTH)})" for text in dict.fromkeys(texts) if text]


def _list_images(reports: Sequence[Report], room: int) -> str:
    """List the images with their containers, or only the pointers if that is too long."""
    names = [(short_digests(clean(report.container_image.image)), _location(report.container_image)) for report in reports]
    for limit in _IMAGE_LENGTHS:
        listing = ", ".join(f"{clip_middle(name, limit)} ({location})" for name, location in names)
        if len(listing) <= room:
            return listing
    return clip(", ".join(clean(report.container_image.pointer, _POINTER_LENGTH) for report in reports), room)
