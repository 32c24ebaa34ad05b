"""The requirements that an exception waives although the command may not have seen all their evidence.

The cause may be an outage, in which break-glass must work. But it may also be missing access that looks the same, and then
the cluster may know of a violation.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from controller.cli.evaluation.forbidden_trust import feeds_of
from controller.gate.decision.report import Outcome, PolicyResult, Report, RequirementResult
from controller.messages.causes import cause_without_policy
from controller.policy.compile.compiled import CompiledPolicy

_NOTHING_FOUND: Final = "nothing was found in {}, and a registry may hide a repository that you may not pull"


def unread_waivers(
    policy: CompiledPolicy, result: PolicyResult, report: Report, waived: Sequence[str], unread_mirrors: Mapping[str, str]
) -> Iterator[str]:
    """Yield a note for each reason why some of the `waived` requirements are unread.

    `unread_mirrors` has the problem of each mirror that has failed a request.
    """
    names_by_reason: dict[str, list[str]] = {}
    of_image = next(_unread_of_image(result, report, unread_mirrors), "")
    for name in waived:
        results = (each for each in result.requirements if each.name == name)
        reasons = (reason for each in results for reason in _unread_of_requirement(policy, result, each))
        if reason := of_image or next(reasons, ""):
            names_by_reason.setdefault(reason, []).append(name)
    for reason, names in names_by_reason.items():
        listed = ", ".join(f'"{name}"' for name in names)
        noun = "requirement" if len(names) == 1 else "requirements"
        yield f"the exception waives {noun} {listed} of policy {result.policy} unread: {reason}"


def _unread_of_image(result: PolicyResult, report: Report, unread_mirrors: Mapping[str, str]) -> Iterator[str]:
    if result.reason:  # the policy has failed as a whole
        yield str(result.reason)
    searched = report.places.searched if report.places else ()
    for mirror, problem in unread_mirrors.items():
        if any(f"{repository}/".startswith(f"{mirror}/") for repository in searched):
            yield f"the mirror {mirror} could not be read: {problem}"
    for registry in sorted(report.mirrors.unheard) if report.mirrors else ():
        yield f"{registry} did not list the evidence, and its mirrors may be missing some"
    if len(searched) > 1 and not any(each.checks for each in result.requirements):
        yield _NOTHING_FOUND.format(" or ".join(map(str, searched)))


def _unread_of_requirement(policy: CompiledPolicy, whole: PolicyResult, result: RequirementResult) -> Iterator[str]:
    if result.outcome is Outcome.UNDECIDED and result.reason:
        yield str(result.reason.cause or result.reason)
    for check in result.checks:
        if check.reason and not cause_without_policy(check.reason).is_definite:
            yield str(check.reason)
    for feed in feeds_of(policy, result):
        if result.checks and feed.loaded is None:
            yield f"feed {feed.name} could not be read: {feed.invalid_reason or feed.fetch_failure}"
    found = [check.evidence for each in whole.requirements for check in each.checks]
    reads_evidence = result.demand.signers or (result.outcome is Outcome.PASS and result.checks)  # a pass demands nothing
    for repository in policy.repositories if reads_evidence else ():
        if not any(evidence.startswith(f"{repository} ") for evidence in found):
            yield _NOTHING_FOUND.format(repository)
