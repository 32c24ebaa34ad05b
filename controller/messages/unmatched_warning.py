"""The warning that a policy which denies nothing weakens the setting `unmatchedImages: Deny`.

With this setting, an image that no policy matches is denied. If a user adds a policy in mode Audit for that image, it is
no longer unmatched, and is admitted even without a signature.
"""

from typing import Final

from controller.base.settings import Unmatched
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.effect import Effect

_EFFECT: Final = "unmatchedImages: Deny does not apply to images that a policy matches, even in mode Audit or Warn"


def for_applied_policy(policy: CompiledPolicy, unmatched: Unmatched) -> str:
    """Return the warning of `kubectl apply`; empty if the setting is not Deny, or if the policy denies missing evidence."""
    if unmatched is not Unmatched.DENY or not policy.counts_as_match:
        return ""
    if any(requirement.on_missing is Effect.DENY for requirement in policy.requirements):
        return ""
    return f"{_EFFECT}: this policy admits its images without evidence, unless another policy denies them"


def for_printed_policies(unmatched: Unmatched | None) -> str:
    """Return the warning for policies that a command prints for the user to apply, and that are not in mode Enforce.

    `unmatched` is the cluster's setting `unmatchedImages`, or None if it is not known.
    """
    if unmatched is None:
        return f"Check the settings of the cluster before you apply this. {_EFFECT}."
    if unmatched is Unmatched.DENY:
        return f"WARNING: these policies admit unsigned images that your settings deny as unmatched. {_EFFECT}."
    return ""
