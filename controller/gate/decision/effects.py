"""Turns the outcome of a requirement into its effect on the request.

The *outcome* is Pass, Missing, Failed or Undecided. The *effect* is ignore, audit, warn or deny, in this order from the
mildest to the strictest. The policy chooses the effect with `onMissing`, `onFailure` and `onUnavailable`.
The policy's *mode* sets the strictest possible effect (`CEILING`): deny for Enforce, warn for Warn, and audit for Audit.
"""

from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Reason
from controller.gate.decision.report import Outcome, PolicyResult, RequirementResult
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.effect import CEILING, Effect
from controller.policy.compile.requirements import CompiledRequirement
from controller.verify.authorities.unavailable import UnavailableAuthority

NO_OUTAGE: Final = frozenset({Code.BUSY, Code.INTERNAL, Code.ADDRESS_NOT_ALLOWED, Code.KEY_UNAVAILABLE})
"""Undecided results to which `onUnavailable` does not apply, because no registry and no trusted root was unavailable.

The author of a workload can cause `BUSY`, `INTERNAL` and `ADDRESS_NOT_ALLOWED` by the choice of the image, and must not get
it admitted that way. `KEY_UNAVAILABLE` means that the policy is invalid.
"""


class Effects(Struct, frozen=True, gc=False):
    """The real `effect` of a result, and the effect that it would have if all modes were Enforce (`enforced`)."""

    effect: Effect
    enforced: Effect


NO_EFFECTS: Final = Effects(effect=Effect.IGNORE, enforced=Effect.IGNORE)


def outcome_effects(
    policy: CompiledPolicy,
    requirement: CompiledRequirement,
    outcome: Outcome,
    reason: Reason | None,
    *,
    has_failing_statement: bool = False,
) -> Effects:
    """Return the effects of a requirement's outcome.

    Args:
        policy: Its `onUnavailable` applies to an undecided outcome.
        requirement: Its `onMissing` and `onFailure` apply to a missing or failed outcome.
        outcome: The outcome.
        reason: Why the outcome is undecided.
        has_failing_statement: Whether the outcome is Failed because of a verified statement about this image. It is false
            if all evidence was rejected, for example because it is about another image.
    """
    if outcome is Outcome.PASS:
        return NO_EFFECTS
    on_missing = Effects(effect=requirement.on_missing, enforced=requirement.enforced_missing)
    on_failure = Effects(effect=requirement.on_failure, enforced=requirement.enforced_failure)
    match outcome:
        case Outcome.MISSING:
            return on_missing
        case Outcome.FAILED:
            if has_failing_statement:
                return on_failure
            # No statement about this image was verified, so the required statement is also missing. With `onFailure` alone,
            # an attacker could avoid a stricter `onMissing` by pushing the statement of another image.
            return stricter(on_failure, on_missing)
        case Outcome.UNDECIDED:
            # Not knowing must not be stricter than failing: the effect is at most that of a missing or failed result.
            return milder(undecided_effects(policy, reason), stricter(on_missing, on_failure))


def undecided_effects(policy: CompiledPolicy, reason: Reason | None) -> Effects:
    """Return the effects of an undecided result: `onUnavailable` in an outage, and else the strictest effect of the mode."""
    if reason is not None and _is_outage(policy, reason):
        return Effects(effect=policy.on_unavailable, enforced=policy.enforced_unavailable)
    return Effects(effect=CEILING[policy.mode], enforced=Effect.DENY)


def _is_outage(policy: CompiledPolicy, reason: Reason) -> bool:
    """Whether a result is undecided because a registry or a trusted root is unavailable."""
    if reason.code in NO_OUTAGE:
        return False
    if reason.code is Code.ROOT_UNAVAILABLE:
        for authority in policy.authorities:
            if isinstance(authority.verifier, UnavailableAuthority) and authority.verifier.root_rejected:
                return False  # the root was fetched, but its content is invalid: an error of the policy, and no outage
    return True


def effects_of(result: RequirementResult | PolicyResult) -> Effects:
    """Return both effects of a result."""
    return Effects(effect=result.effect, enforced=result.enforced)


def stricter(first: Effects, second: Effects) -> Effects:
    """Return the stricter `effect` and the stricter `enforced`."""
    return Effects(effect=max(first.effect, second.effect), enforced=max(first.enforced, second.enforced))


def milder(first: Effects, second: Effects) -> Effects:
    """Return the milder `effect` and the milder `enforced`."""
    return Effects(effect=min(first.effect, second.effect), enforced=min(first.enforced, second.enforced))
