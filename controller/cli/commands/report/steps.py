"""The advice of `sigward report`: the few steps that improve the most workloads.

Problems with the same remedy form a single step: ten workloads without a trusted signature give the step "Get trusted
signatures". If all workloads of a policy pass, a step suggests enforcing the policy. The weight of a step is the sum of
`_WEIGHTS` over its workloads, and the heaviest steps are shown.
"""

from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from controller.base.errors import Code
from controller.policy.api.field_types import Mode
from controller.report.cluster_report_models import (
    ImageProblem,
    ImprovementStep,
    ReportedImage,
    ReportedPolicy,
    ReportedWorkload,
    ReportState,
)


class _Remedy(Struct, frozen=True):
    """The title and the advice of a step. All problems with an equal remedy belong to the same step."""

    title: str
    advice: str


class _WeightedStep(Struct, frozen=True):
    """A step with the weight by which it is ranked."""

    weight: int
    step: ImprovementStep


_STEPS_SHOWN: Final = 3
_WEIGHTS: Final[Mapping[ReportState, int]] = {
    "Refused": 3,
    "NotCovered": 3,
    "Undecided": 3,
    "Exempt": 2,
    "Warned": 1,
    "Verified": 1,
}
"""How much a workload in each state counts for the order of the steps.

A workload that is refused, that no policy covers, or whose result is unknown matters as much as three with a warning.
`Verified` is the weight of a passing workload in the step that suggests enforcing its policy.
"""
_REMEDY_BY_CODE: Final[Mapping[str, _Remedy]] = {
    Code.UNMATCHED: _Remedy("Cover every image with a policy", "the command 'sigward suggest' drafts the missing policies"),
    Code.EXCEPTED: _Remedy("End the need for exceptions", "correct these images before their exceptions expire"),
    Code.UNSIGNED_ALLOWED: _Remedy("Stop allowing unsigned images", "sign these images, then remove unsafeAllowUnsigned"),
    Code.REVOKED: _Remedy("Replace revoked images", "a policy has revoked these images or their signers"),
    Code.VULNERABLE: _Remedy("Fix known vulnerabilities", "update the packages that the scans name, and build again"),
}
_REMEDY_BY_REQUIREMENT: Final = {
    "signature": _Remedy("Get trusted signatures", "build and sign these images in a trusted pipeline"),
    "sbom": _Remedy("Meet the rules for SBOMs", "attest the missing SBOMs, and replace denied packages"),
    "provenance": _Remedy("Meet the rules for provenance", "build with an accepted builder that attests provenance"),
    "vulnerabilities": _Remedy("Attest current scans", "scan these images regularly, and attest the results"),
    "attestation": _Remedy("Add the required attestations", "attest the statements that the policies require"),
}


def best_steps(workloads: Sequence[ReportedWorkload], policies: Sequence[ReportedPolicy]) -> list[ImprovementStep]:
    """Return up to three steps, the most valuable first."""
    candidates = [*_remedy_steps(workloads), *_enforcement_steps(policies)]
    candidates.sort(key=lambda candidate: (-candidate.weight, candidate.step.title))
    return [candidate.step for candidate in candidates[:_STEPS_SHOWN]]


def _remedy_steps(workloads: Sequence[ReportedWorkload]) -> Iterator[_WeightedStep]:
    """Yield a step per remedy.

    If several problems of a workload have the same remedy, the workload counts once, with the state of the first problem.
    """
    state_counts: dict[_Remedy, Counter[ReportState]] = defaultdict(Counter)
    namespace_counts: dict[_Remedy, Counter[str]] = defaultdict(Counter)
    for workload in workloads:
        state_by_remedy: dict[_Remedy, ReportState] = {}
        for image in workload.images:
            for problem in image.problems:
                state_by_remedy.setdefault(_remedy_for(image, problem), problem.state)
        for remedy, state in state_by_remedy.items():
            state_counts[remedy][state] += 1
            namespace_counts[remedy][workload.namespace] += 1

    for remedy, counts in state_counts.items():
        weight = sum(count * _WEIGHTS[state] for state, count in counts.items())
        most_common_state, _ = counts.most_common(1)[0]
        affected_namespaces = [name for name, _ in namespace_counts[remedy].most_common() if name]
        step = ImprovementStep(
            remedy.title, remedy.advice, state=most_common_state, workloads=counts.total(), namespaces=affected_namespaces
        )
        yield _WeightedStep(weight, step)


def _remedy_for(image: ReportedImage, problem: ImageProblem) -> _Remedy:
    """Return the remedy for a problem: by its reason code if that is specific, or else by its kind of requirement.

    `problem.next` is the problem's own advice. It is used if the result is unknown, or if neither table has a remedy.
    """
    if problem.state == "Undecided":
        return _Remedy(f"Complete the checks for {image.registry}", problem.next)
    standard_remedy = _REMEDY_BY_CODE.get(problem.code) or _REMEDY_BY_REQUIREMENT.get(problem.kind)
    return standard_remedy or _Remedy(f"Resolve {problem.code}", problem.next)


def _enforcement_steps(policies: Sequence[ReportedPolicy]) -> Iterator[_WeightedStep]:
    """Yield a step for every policy that could enforce without denying a workload of the report."""
    for policy in policies:
        all_workloads_pass = policy.workloads > 0 and policy.passing == policy.workloads
        if policy.mode != Mode.ENFORCE and all_workloads_pass:
            name = f"{policy.namespace}/{policy.name}" if policy.namespace else policy.name
            advice = f"its workloads in this report pass, but mode {policy.mode} would also admit an image that fails"
            step = ImprovementStep(
                f"Enforce policy {name}", advice, state="Verified", workloads=policy.workloads, namespaces=[]
            )
            yield _WeightedStep(policy.workloads * _WEIGHTS["Verified"], step)
