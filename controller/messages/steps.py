"""Chooses the steps for an image from all its causes, so that following them admits no bad image (ADR 0047).

No step trusts another signer, weakens a policy or deletes a statement. Evidence always comes from a named signer.
"""

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Final

from controller.base.errors import Clue, Code
from controller.base.model.document_places import StoredAs
from controller.base.structs import replace
from controller.gate.decision.report import Outcome, Report, Verdict
from controller.messages import remedies
from controller.messages.causes import WRONG_SIGNER, Cause, deciding_causes, in_full, is_signed, refusals, results_of
from controller.messages.commands import describes_one_platform
from controller.messages.kinds import REVOKED_SIGNER, Kind
from controller.messages.pipeline_steps import pipeline_steps, storage
from controller.messages.sentences import duration, joined, quoted
from controller.messages.step import Action, Step, Target
from controller.policy.api.field_types import Platforms, Select
from controller.policy.compile.requirements import SignerKind
from controller.registry.absence import image_of

_REMOVE: Final = "remove or update the affected packages, and run your pipeline again"
_REPLACEMENTS: Final[Mapping[Kind, str]] = {
    **dict.fromkeys((Kind.PACKAGE, Kind.LICENCE, Kind.ADVISORY, Kind.VULNERABILITY, Kind.IN_GRACE, Kind.OUTVOTED), _REMOVE),
    Kind.UNKNOWN_LICENCE: "replace these packages, or have their licences reviewed, and run your pipeline again",
    Kind.SUSPECT_SIGNATURE: "tell the platform team, and build a new image from its source. Do not sign this one",
    Kind.REVOKED_IMAGE: "deploy another build; the platform team knows why this one is revoked",
    Kind.BUILD: "deploy a build from the source and the builder that the policy expects",
    Kind.RULE: "deploy another build that meets this rule",
    Kind.SIGNATURE_RULE: "deploy a build whose signature meets this rule, under the name for which it was signed",
    Kind.OTHER_NAME: "if you meant that image, deploy it under that name; otherwise find out who has renamed it",
    Kind.NEW_SIGNER: "deploy a build by a known signer, and tell the platform team about this one",
    Kind.NOT_LISTED: "deploy a digest that the policy lists",
}
"""The causes that only another image ends."""
_OF_POLICY: Final = frozenset({Code.KEY_UNAVAILABLE, Code.ROOT_UNAVAILABLE, Code.FEED_UNAVAILABLE, Code.FEED_STALE})


def steps_for(report: Report, given: Sequence[Cause] | None = None, *, for_command: bool = False) -> list[Step]:
    """Return the steps that end the `given` causes; by default those of the denial, or else of the warnings.

    1. If the image cannot be repaired, every step is about a new one. Only OpenVEX may keep a vulnerable image.
    2. Correct what keeps Sigward from checking it.
    3. Have the missing evidence made by its signers.
    4. Wait for `minAge`.
    """
    given = deciding_causes(report) if given is None else given
    if not given:
        return []
    if meant := _meant_image(report):
        return [Step(Action.REPLACE, Target.NEW_IMAGE, meant)]
    causes, signed = in_full(report, given), is_signed(report, given)
    # 1.
    fatal = [(cause, text) for cause in causes if (text := _replacement(cause, is_signed=signed))]
    target = Target.NEW_IMAGE if fatal else Target.IMAGE
    steps = [Step(Action.REPLACE, target, text, cause.requirements) for cause, text in fatal]
    has_quorum = any(cause.kind is Kind.FURTHER_SIGNATURE for cause in causes)
    if fatal and len(signers := _signers_of(report)) + has_quorum > 1:
        steps.append(Step(Action.REPLACE, target, f"have {quoted(signers, 'and')} sign or attest the new image, too"))
    # `in_full` joins the requirements that share a signer, but each of them needs its own command.
    lacking = _lacking((*given, *causes), target)
    # 2.
    for cause in lacking:
        steps += [Step(Action.CORRECT, target, text, cause.requirements) for text in _preparations(cause)]
    for cause in causes:
        blocks_any_image = cause.kind is Kind.INVALID_POLICY or cause.root.code in _OF_POLICY
        is_open = cause.kind not in {Kind.TOO_NEW, Kind.EXCEPTION_EXPIRED} and not _lacks_evidence(cause, target)
        if blocks_any_image or (is_open and not fatal):
            steps.append(Step(Action.CORRECT, target, _remedy(cause, for_command=for_command), cause.requirements))
    # 3. If the image has evidence from a private instance, signing as the policy asks would publish the signer.
    if not any(cause.kind is Kind.OTHER_INSTANCE for cause in causes):
        steps += pipeline_steps(lacking, target, is_signed=signed)
    # 4.
    to_sign = results_of(report) if fatal else (cause.result for cause in lacking)
    if age := max((result.demand.min_age or 0 for result in to_sign), default=0):
        steps.append(Step(Action.WAIT, target, f"wait until the new signatures are {duration(age)} old"))
    if not fatal and (times := [cause.root.value_of(Clue.TIME) for cause in causes if cause.kind is Kind.TOO_NEW]):
        steps.append(Step(Action.WAIT, target, f"deploy it again at {max(times)}, and use an older release until then"))
    return _distinct(steps if lacking else steps + _vex_steps([cause for cause, _ in fatal]))


def steps_by_cause(report: Report, given: Sequence[Cause], *, for_command: bool = False) -> list[list[Step]]:
    """Return the image's steps that concern each of its causes, for outputs that list each cause with its advice."""
    denying = refusals(report) if report.verdict is Verdict.DENY else ()
    of_denying, of_all = (steps_for(report, each, for_command=for_command) for each in (denying, given))
    found = []
    for cause in given:
        steps, names = of_denying if cause in denying else of_all, set(cause.requirements)
        own = [
            each for each in steps if each.action is Action.REPLACE or not each.requirements or names & {*each.requirements}
        ]
        found.append(own or steps)
    return found


def in_words(steps: Iterable[Step]) -> str:
    """Return steps in one line, without their commands."""
    return "; ".join(step.text for step in steps)


def _meant_image(report: Report) -> str:
    """Return the step if the user has meant another image. No evidence must then be made for this one."""
    reference = report.reference
    if reference is None or not report.digest or any(result.checks for result in results_of(report)):
        return ""
    if (digest := image_of(reference.tag or "")) and digest != report.digest:  # some pipelines tag an image with its digest
        return f"a tag of this form holds the evidence of an image: use the image itself, {reference.repository}@{digest}"
    if report.registry_digest:
        return (
            f"this digest is only in a mirror, and the registry has {report.registry_digest} for the tag: deploy that digest"
        )
    return ""


def _replacement(cause: Cause, *, is_signed: bool) -> str:
    """Return how to get a better image; empty if this cause can be ended for the present one."""
    result, root = cause.result, cause.root
    if cause.kind in REVOKED_SIGNER and not is_signed:
        return (
            root.advice
            or "build a new image from its source, with the key that replaces the revoked one. Do not sign this one"
        )
    if root.has(Clue.UNKNOWN_BUILD_TYPE):
        return "tell the platform team that Sigward cannot read the source in provenance of this build type"
    if cause.kind in _REPLACEMENTS:
        return root.advice or _REPLACEMENTS[cause.kind]
    if _has_wrong_signer(cause) and result.kind in {"signature", "provenance"}:
        pipeline = (
            f"by the pipeline that the policy names as {quoted((each.authority for each in result.demand.signers), 'or')}"
        )
        return f"deploy a build {'of the accepted branch or tag' if cause.kind is Kind.OTHER_REF else pipeline}"
    if _lacks_evidence(cause, Target.IMAGE) and stays_failing(cause):
        return "build an image with a new digest, because the failing attestation keeps counting for this one"
    return ""


def stays_failing(cause: Cause) -> bool:
    """Whether a failing statement would still count beside a better one."""
    result, select = cause.result, cause.result.demand.select
    covers_all_platforms = (result.coverage.is_shared or not result.platform) and result.coverage.platforms is not None
    may_be_newest = select is Select.NEWEST and cause.kind is Kind.AGE_UNPROVEN
    stays = select is Select.ALL or may_be_newest or (covers_all_platforms and describes_one_platform(result.demand))
    return stays and result.outcome is Outcome.FAILED and any(check.failing for check in result.checks)


def _has_wrong_signer(cause: Cause) -> bool:
    return cause.root.code in WRONG_SIGNER and cause.kind not in {Kind.MISSING, Kind.FURTHER_SIGNATURE}


def _lacking(causes: Iterable[Cause], target: Target) -> list[Cause]:
    """Return the first cause of each requirement that lacks evidence."""
    by_requirement: dict[Hashable, Cause] = {}
    for cause in causes:
        if _lacks_evidence(cause, target):
            by_requirement.setdefault((cause.result.name, cause.result.demand), cause)
    return list(by_requirement.values())


def _lacks_evidence(cause: Cause, target: Target) -> bool:
    """Whether a pipeline must make evidence that it has not made, or not in the right way."""
    root = cause.root
    if not cause.is_definite or not cause.result.demand.signers or root.code in remedies.BY_CODE:
        return False
    if cause.kind in _REPLACEMENTS or cause.kind in {Kind.TOO_NEW, Kind.OTHER_INSTANCE}:
        return False
    # The content of a revoked attestation is not read, so it may be another document than the required one.
    is_revoked_signature = cause.kind in {Kind.REVOKED_KEY, Kind.REVOKED_PROOF} and cause.result.kind == "signature"
    if is_revoked_signature or _has_wrong_signer(cause):
        # The pipeline has these steps already. Only further signers may be missing.
        return target is Target.IMAGE or cause.result.demand.threshold > 1 or bool(cause.result.demand.per_role)
    return cause.kind in REVOKED_SIGNER or not remedies.own_advice(root) or root.has(Clue.NEEDS_NEW_EVIDENCE)


def _preparations(cause: Cause) -> Iterator[str]:
    """Yield what must be corrected before new evidence can pass."""
    demand = cause.result.demand
    if cause.root.has(Clue.NEEDS_NEW_EVIDENCE):
        yield cause.root.advice
    without_root = [each.authority for each in demand.signers if each.kind is SignerKind.KEY and not each.trust_root]
    if cause.kind is Kind.AGE_UNPROVEN and len(without_root) == len(demand.signers):
        yield f"tell the platform team that {quoted(without_root, 'and')} has no trustRoot, so no signing time can be proven"
    is_beside_index = storage(cause) is not StoredAs.SIGNED_INDEX
    if describes_one_platform(demand) and is_beside_index and cause.result.coverage.platforms is Platforms.INDEX:
        names = joined(list(cause.requirements))
        yield f"it has several platforms: ask the platform team to set platforms: IndexOrEach in the requirement {names}"


def _remedy(cause: Cause, *, for_command: bool) -> str:
    if cause.kind is Kind.INVALID_POLICY and cause.root.code not in {Code.NOT_INSTALLED, Code.INTERNAL}:
        namespace = cause.policies[0].namespace
        owner = f"an administrator of namespace {namespace}" if namespace else "the platform team"
        return f"ask {owner} to correct this policy"
    if cause.kind is Kind.REJECTED_CREDENTIALS and not for_command:
        if cause.pull_secrets:
            return "correct this pull secret, and try again in a few seconds"
        return "correct the pull secret of its ServiceAccount; if there is none, tell the platform team"
    if cause.kind is Kind.OTHER_INSTANCE:
        return "ask the platform team which Sigstore instance your pipeline must use"
    return remedies.remedy(cause.root, for_command=for_command)


def _signers_of(report: Report) -> list[str]:
    return list(dict.fromkeys(check.authority for result in results_of(report) for check in result.checks if check.signer))


def _vex_steps(fatal: Sequence[Cause]) -> list[Step]:
    """Return the steps that keep the image, if OpenVEX statements can end all these causes."""
    can_end_all = all(cause.kind in {Kind.VULNERABILITY, Kind.IN_GRACE} and cause.result.demand.vex for cause in fatal)
    return [_vex_step(cause) for cause in fatal] if can_end_all else []


def _vex_step(cause: Cause) -> Step:
    needed = cause.root.value_of(Clue.NEEDS_VEX)
    statement = f"a newer OpenVEX statement {needed}" if needed else "an OpenVEX statement"
    text = f"only if this image is not affected, ask {quoted(cause.result.demand.vex, 'or')} for {statement}"
    return Step(Action.STATE_VEX, Target.IMAGE, text, cause.requirements)


def _distinct(steps: Iterable[Step]) -> list[Step]:
    requirements: dict[Step, tuple[str, ...]] = {}
    for step in steps:
        plain = replace(step, requirements=())
        requirements[plain] = requirements.get(plain, ()) + step.requirements
    return [replace(step, requirements=names) for step, names in requirements.items()]
