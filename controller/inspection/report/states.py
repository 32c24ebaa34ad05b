"""The state of an image and of a workload, as if every mode were Enforce, and the problems behind it.

An image's `Report` has findings: the reasons why requirements did not pass. A finding becomes a problem with a state. An
image or workload has the worst state of its problems. For example, an unsigned image under a policy in mode Audit is
admitted today, but its state is `Refused`.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from typing import Final

from controller.base.errors import Code
from controller.base.structs import replace
from controller.gate.decision.report import Outcome, Report, Verdict
from controller.kube.running_images import ONLY_NEW_PODS
from controller.output.impact import EvaluatedWorkload
from controller.policy.compile.effect import Effect
from controller.report.cluster_report_models import (
    ImageProblem,
    MatchingPolicy,
    PassedRequirement,
    ReportedImage,
    ReportedWorkload,
    ReportState,
)
from controller.report.findings import Finding, findings, refusals

WORST_FIRST: Final[tuple[ReportState, ...]] = ("Refused", "Undecided", "NotCovered", "Exempt", "Warned", "Verified")


def worst(states: Iterable[ReportState]) -> ReportState:
    """Return the worst state. For no states, return Undecided: empty input must never count as a pass."""
    return min(states, key=WORST_FIRST.index, default="Undecided")


def reported_workload(workload: EvaluatedWorkload, *, enforced: bool | None = None) -> ReportedWorkload:
    """Return a workload with its distinct images. The worst image is the first."""
    images: list[ReportedImage] = []
    for report in workload.reports:
        image = reported_image(report, only_new_pods=report in workload.upcoming)
        if image not in images:
            images.append(image)
    images.sort(key=lambda image: WORST_FIRST.index(image.state))
    return ReportedWorkload(
        namespace=workload.object.namespace,
        kind=workload.object.kind,
        name=workload.object.name,
        owner=workload.owner,
        state=worst(image.state for image in images),
        denied=any(report.verdict is Verdict.DENY for report in workload.reports),
        images=images,
        enforced=enforced,
        policies=_matching_policies(workload),
    )


def _matching_policies(workload: EvaluatedWorkload) -> list[MatchingPolicy]:
    """Return the policies of a workload's images. The workload passes a policy if all its matched images do."""
    outcomes: dict[str, set[Outcome]] = defaultdict(set)
    for report in workload.reports:
        for result in report.policies:
            outcomes[str(result.policy)].add(result.outcome)
    policies = []
    for name, found in outcomes.items():
        if found - {Outcome.PASS, Outcome.UNDECIDED}:
            policies.append(MatchingPolicy(name, "Failing"))
        else:
            policies.append(MatchingPolicy(name, "Undecided" if Outcome.UNDECIDED in found else "Passing"))
    return policies


def reported_image(report: Report, *, only_new_pods: bool = False) -> ReportedImage:
    """Return an image with its problems, the worst first. It is verified only if it has none, and every policy passed."""
    problems = [_as_problem(finding) for finding in _all_findings(report)]
    if only_new_pods:
        problems = [replace(problem, why=f"{problem.why} ({ONLY_NEW_PODS})") for problem in problems]
    problems.sort(key=lambda problem: WORST_FIRST.index(problem.state))
    is_verified = report.passed and not problems
    return ReportedImage(
        image=report.container_image.image,
        registry=report.reference.repository.registry if report.reference else "",
        digest=str(report.digest or ""),
        state="Verified" if is_verified else worst(problem.state for problem in problems),
        problems=problems,
        passed=_passed_requirements(report),
        only_new_pods=only_new_pods,
    )


def _all_findings(report: Report) -> Iterator[Finding]:
    """Yield all findings of a report, whether the mode of their policy makes them deny, warn, or only be logged."""
    denials = refusals(report) if report.verdict is Verdict.DENY else ()
    # `denies` means: it would deny in mode Enforce. A denial that belongs to no policy lacks this flag, so it is set here.
    yield from (replace(finding, denies=True) for finding in denials)
    yield from findings(report, Effect.WARN)
    yield from findings(report, Effect.AUDIT)
    if not report.passed:
        for finding in findings(report, Effect.IGNORE):
            # Two kinds of requirements have the effect IGNORE: unmet requirements that the policy ignores, and passed
            # requirements. A passed requirement has no reason, so `findings` fills in the code INTERNAL.
            is_passed_requirement = finding.reason.code is Code.INTERNAL
            if not is_passed_requirement:
                yield finding
    # `report.reason` belongs to no policy, such as "no policy matches". If it denies the image, it was yielded above.
    denial_reasons = [finding.reason for finding in denials]
    if report.reason and report.reason not in denial_reasons:
        yield Finding(report.reason)


def _as_problem(finding: Finding) -> ImageProblem:
    step = finding.next_step
    why = finding.why
    if finding.reason.code is Code.UNMATCHED:
        # For an unmatched image, `finding.why` also guesses which policy was meant to match. The report omits the guess.
        why = finding.reason.message
    advice = f"{step.text}; {step.more}" if step.more else step.text
    return ImageProblem(
        _state_of(finding), finding.reason.code.value, finding.kind, finding.policy_and_requirement, why, advice
    )


def _state_of(finding: Finding) -> ReportState:
    """Return the state that a finding causes. A finding is definite if another attempt would give the same result."""
    code = finding.reason.code
    if code in {Code.EXCEPTED, Code.UNSIGNED_ALLOWED}:
        return "Exempt"
    if not finding.is_definite:
        return "Undecided"
    if finding.denies:  # also in mode Warn or Audit, if it would deny in mode Enforce
        return "Refused"
    return "NotCovered" if code is Code.UNMATCHED else "Warned"


def _passed_requirements(report: Report) -> list[PassedRequirement]:
    """Return the requirements that passed without any remark, with their signers."""
    passed = []
    for policy in report.policies:
        for requirement in policy.requirements:
            if requirement.outcome is not Outcome.PASS or requirement.reason:
                continue
            name = f"{requirement.name} on {requirement.platform}" if requirement.platform else requirement.name
            passed.append(PassedRequirement(str(policy.policy), name, [signed.signer.name for signed in requirement.signed]))
    return passed
