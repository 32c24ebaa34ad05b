"""The field `revoked.digests` of a policy: whether an image is revoked, or might be.

In a cluster policy, this field is stronger than the mode:

    the image, or an entry of its index, is listed    denied in every mode, and despite exceptions
    its manifest is missing or invalid                the same, because it might contain a listed digest
    its registry is unavailable                       `onUnavailable` decides, within the mode
"""

from collections.abc import Sequence

from controller.base.errors import Code, Reason, Refused, Undecided
from controller.base.model.reference import Digest
from controller.gate.decision.effects import NO_OUTAGE
from controller.gate.decision.report import Outcome, PolicyResult
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.effect import CEILING, Effect


def check_revoked(
    policy: CompiledPolicy, image_digests: Sequence[Digest], platform_digests: Sequence[Digest] = ()
) -> PolicyResult | None:
    """Return a failed result if the policy revokes a digest of the image or of its platforms; otherwise None."""
    for digest in image_digests:
        if digest in policy.revoked.digests:
            return _revoked_result(policy, digest, "the image is revoked")
    for digest in platform_digests:
        if digest in policy.revoked.digests:
            return _revoked_result(policy, digest, "a platform of the image is revoked")
    return None


def _revoked_result(policy: CompiledPolicy, digest: Digest, message: str) -> PolicyResult:
    reason = Reason(Code.REVOKED, message, found=str(digest))
    effect = revocation_effect(policy)
    return PolicyResult(policy.id, policy.mode, effect, Outcome.FAILED, reason=reason, enforced=Effect.DENY)


def revocation_effect(policy: CompiledPolicy) -> Effect:
    """Return the effect of a revoked digest. A cluster policy denies it in every mode."""
    return Effect.DENY if policy.is_cluster else CEILING[policy.mode]


def is_treated_as_revoked(policy: CompiledPolicy, manifest_error: Refused | Undecided) -> bool:
    """Whether an image with an unreadable manifest is treated as revoked, because it might contain a revoked digest.

    It is, except in an outage of the registry. Then the risk is accepted, and `onUnavailable` decides (ADR 0010).
    """
    if isinstance(manifest_error, Refused) or manifest_error.reason.code in NO_OUTAGE:
        return True
    # A tenant could cause a rejected login by withholding the pull secret. A policy can say that this is not an outage.
    return manifest_error.reason.code is Code.UNAUTHORIZED and policy.revoked.requires_access
