"""Which signers a requirement still needs, for this image or for a new one."""

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from controller.base.errors import Code
from controller.base.structs import replace
from controller.gate.decision.report import Demand, DemandedSigner, RequirementResult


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


def signers_to_repeat(results: Iterable[RequirementResult]) -> tuple[list[str], list[Signers]]:
    """Return which of an image's signers a new image needs: the indispensable ones, and the groups with a choice."""
    names: list[str] = []
    choices: list[Signers] = []
    for result in results:
        signed = dict.fromkeys(check.authority for check in result.checks if check.signer)
        groups = _needed_among(result, tuple(each for each in result.demand.signers if each.authority in signed))
        # An authority without a place in the demand is the only signer, or has signed OpenVEX statements.
        optional = {each.authority for each in result.demand.signers}
        optional -= {group.among[0].authority for group in groups if len(group.among) == 1}
        names += (name for name in signed if name not in optional)
        choices += (group for group in groups if len(group.among) > 1)
    open_choices = (group for group in choices if sum(each.authority in names for each in group.among) < group.needed)
    return list(dict.fromkeys(names)), list(dict.fromkeys(open_choices))


def _needed_among(result: RequirementResult, signers: tuple[DemandedSigner, ...]) -> list[Signers]:
    """Return the groups of `signers` that a requirement needs. Other signers fill the roles that these cannot."""
    demand, present = result.demand, Counter(signer.role for signer in signers)
    per_role = tuple((role, min(count, present[role])) for role, count in demand.per_role)
    threshold = demand.threshold - sum(max(count - present[role], 0) for role, count in demand.per_role)
    return missing_signers(replace(result, reason=None, demand=Demand(signers, threshold=threshold, per_role=per_role)))
