"""The signers that policies revoke, each with the policy that a message names for it."""

from collections.abc import Iterable, Mapping

from controller.policy.compile.compiled import CompiledPolicy

RevokedSigners = Mapping[str, str]
"""The name of a revoking policy, by the ID of a signer or certificate (`key:sha256:…`). The name may be empty."""


def revoked_by(policies: Iterable[CompiledPolicy]) -> dict[str, str]:
    """Return what the policies revoke. If several revoke a signer, the name does not depend on their order."""
    revoked: dict[str, str] = {}
    for policy in sorted((each for each in policies if each.revoked.signers), key=lambda each: str(each.id), reverse=True):
        revoked |= dict.fromkeys(policy.revoked.signers, str(policy.id))
    return revoked


def revoking_policy(revoked: RevokedSigners, signer_id: str) -> str:
    """Return `policy NAME`, or `a policy` if its name is not known."""
    return f"policy {revoked[signer_id]}" if revoked[signer_id] else "a policy"
