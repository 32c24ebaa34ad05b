"""Decides whether the advice for a refused image must be about the next build, and not about this image (ADR 0047).

An image has a "fault" if its content is rejected, such as a denied package, and not only its evidence. Then no suggested
command may name its digest. Otherwise a user might remove the package, build again, and paste a command that attests the
new SBOM for the old digest. That would get the refused image admitted.
"""

from typing import Final

from controller.base.errors import Code
from controller.gate.decision.report import Outcome, Report, RequirementResult
from controller.policy.compile.effect import Effect

IMAGE_FAULTS: Final = frozenset(
    {
        Code.PACKAGE_DENIED,
        Code.ADVISORY_MATCH,
        Code.LICENSE_DENIED,
        Code.VULNERABLE,
        Code.WRONG_BUILDER,
        Code.WRONG_BUILD_TYPE,
        Code.WRONG_SOURCE,
        Code.LEVEL_NOT_MET,
        Code.WRONG_CONFIG,
    }
)
"""The codes of faults. A fault is found in a trusted statement about the image, or in the image's configuration."""


def has_image_fault(result: RequirementResult) -> bool:
    """Return whether this requirement has found a fault, in a trusted statement or in the image's configuration."""
    return not IMAGE_FAULTS.isdisjoint(_failures(result))


def needs_new_image(report: Report, result: RequirementResult) -> bool:
    """Return whether evidence for this requirement must be made for a new image.

    That is so if the image is revoked, or if one of its faults denies it. It is also so if a statement of the same
    predicate type reports a fault: new evidence for this digest could be selected instead of that statement, and hide it.
    """
    predicate_types = set(result.demand.predicate_types)  # `demand` describes the evidence that a requirement asks for
    for policy in report.policies:
        if policy.reason and policy.reason.code is Code.REVOKED:
            return True
        for requirement in policy.requirements:
            shares_type = not predicate_types.isdisjoint(requirement.demand.predicate_types)
            denies = requirement.effect is Effect.DENY
            if (shares_type or denies) and has_image_fault(requirement):
                return True
            # A failed CEL validation is not in `IMAGE_FAULTS`, because it may test the image or only the statement. To
            # be safe, it is treated as a fault that new evidence must not hide.
            if shares_type and Code.VALIDATION_FAILED in _failures(requirement):
                return True
    return False


def _failures(result: RequirementResult) -> set[Code]:
    """Return the codes of all failures of a requirement; empty if it passed.

    `result.reason` covers only the first failing statement, so the checks are read, too. A check has a `signer` only if its
    statement is trusted.
    """
    if result.outcome is Outcome.PASS:
        return set()
    reasons = (result.reason, *(check.reason for check in result.checks if check.signer))
    return {reason.code for reason in reasons if reason}
