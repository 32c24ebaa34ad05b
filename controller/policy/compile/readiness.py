"""Whether a compiled policy works as written. Its condition `Ready` and the metric `sigward_policies` both use this."""

from msgspec import Struct

from controller.base.model.verified import Incomplete
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.warnings import DISABLED_KEY_STEP
from controller.verify.authorities.unavailable import DisabledAuthority


class PolicyFault(Struct, frozen=True):
    """Why a policy does not work as written: `reason` and `message` of its condition `Ready`."""

    reason: str
    message: str


def first_fault(policy: CompiledPolicy) -> PolicyFault | None:
    """Return the worst fault: the policy is invalid, a key, root or feed is unavailable, or all keys of a signer are off."""
    if policy.invalid_reason is not None:
        message = f"the policy is invalid, and refuses the images that it matches: {policy.invalid_reason}"
        return PolicyFault(str(policy.invalid_reason.code), message)
    verifiers = [authority.verifier for authority in policy.authorities]
    for verifier in verifiers:
        if isinstance(verifier, Incomplete):
            reason = verifier.undecided().reason
            return PolicyFault(str(reason.code), f"authority {verifier.name} is undecided: {reason}")
    for feed in policy.feeds:
        if feed.invalid_reason:
            return PolicyFault(str(feed.unavailable_reason.code), str(feed.unavailable_reason))
    for verifier in verifiers:
        if isinstance(verifier, DisabledAuthority):
            problem = f"authority {verifier.name} trusts only {verifier.description}"
            return PolicyFault("KeyDisabled", f"{problem}. Its SBOMs and scans are no longer checked: {DISABLED_KEY_STEP}")
    return None
