"""Which signers a requirement still needs."""

from typing import NamedTuple

from controller.base.errors import Code
from controller.gate.decision.report import DemandedSigner, RequirementResult


class Signers(NamedTuple):
    """A number of signers that is needed, and the authorities to choose them from."""

    needed: int
    among: tuple[DemandedSigner, ...]


def missing_signers(result: RequirementResult) -> list[Signers]:
    """Return the groups that must all sign. An authority that cannot be done without is a group of its own."""
    demand, reason = result.demand, result.reason
    signed = reason.items if reason and reason.code in {Code.THRESHOLD_NOT_MET, Code.ROLE_NOT_MET} else ()
    absent = tuple(signer for signer in demand.signers if signer.authority not in signed)
    groups = []
    for role, count in demand.per_role:
        present = sum(signer.role == role and signer not in absent for signer in demand.signers)
        if present < count:
            groups.append(Signers(count - present, tuple(signer for signer in absent if signer.role == role)))
    if (shortfall := demand.threshold - len(signed)) > sum(group.needed for group in groups):
        groups.append(Signers(shortfall, absent))
    single = [Signers(1, (signer,)) for group in groups if group.needed >= len(group.among) for signer in group.among]
    return [*dict.fromkeys(single), *(group for group in groups if group.needed < len(group.among))]
