"""The quorum check agrees with an exhaustive search over all assignments."""

from itertools import combinations, permutations
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from controller.base.model.verified import Signer
from controller.policy.quorum import matched_authorities, maximum_matching, roles_met, unify_signers

SIGNERS = "abcde"
ROLES = ["", "x", "y", "z"]
QuorumCase = tuple[list[frozenset[str]], list[str], int, dict[str, int]]


def brute_force(signers: list[frozenset[str]], roles: list[str], threshold: int, per_role: dict[str, int]) -> bool:
    """Whether a set of authorities with distinct signers reaches the threshold and the required number per role."""
    for size in range(len(signers) + 1):
        for chosen in combinations(range(len(signers)), size):
            counts = {role: sum(roles[index] == role for index in chosen) for role in per_role}
            if size < threshold or any(counts[role] < number for role, number in per_role.items()):
                continue
            for order in permutations(SIGNERS, size):
                if all(signer in signers[index] for index, signer in zip(chosen, order, strict=True)):
                    return True
    return False


@st.composite
def quorum_cases(draw: st.DrawFn) -> QuorumCase:
    size = draw(st.integers(1, 4))
    signers = draw(st.lists(st.frozensets(st.sampled_from(SIGNERS), max_size=3), min_size=size, max_size=size))
    roles = draw(st.lists(st.sampled_from(ROLES), min_size=size, max_size=size))
    per_role = draw(st.dictionaries(st.sampled_from(ROLES[1:]), st.integers(1, 2), max_size=2))
    return signers, roles, draw(st.integers(1, size)), per_role


@pytest.mark.slow
@settings(max_examples=150)
@given(quorum_cases())
def test_quorum_equals_an_exhaustive_search(
    quorum_case: tuple[list[frozenset[str]], list[str], int, dict[str, int]],
) -> None:
    signers, roles, threshold, per_role = quorum_case
    found = maximum_matching(signers) >= threshold and roles_met(signers, roles, per_role)
    assert found == brute_force(signers, roles, threshold, per_role)
    assert len(matched_authorities(signers)) == maximum_matching(signers)


@pytest.mark.slow
@settings(max_examples=60)
@given(quorum_cases(), st.randoms(use_true_random=False))
def test_order_of_authorities_changes_nothing(quorum_case: QuorumCase, random: Random) -> None:
    signers, roles, _, per_role = quorum_case
    order = list(range(len(signers)))
    random.shuffle(order)
    shuffled, moved = [signers[index] for index in order], [roles[index] for index in order]
    assert maximum_matching(shuffled) == maximum_matching(signers)
    assert roles_met(shuffled, moved, per_role) == roles_met(signers, roles, per_role)


KEYS = ["", "1", "2", "3"]
holders = st.builds(
    lambda name, key, more, same: Signer(name, "", key, frozenset(more) - {""}, frozenset(same)),
    st.sampled_from(SIGNERS),
    st.sampled_from(KEYS),
    st.lists(st.sampled_from(KEYS), max_size=1),
    st.lists(st.sampled_from(["x", "y"]), max_size=1),
)


@pytest.mark.slow
@settings(max_examples=150)
@given(st.lists(holders, max_size=7))
def test_signers_are_unified_exactly_if_they_share_a_key_or_id(signers: list[Signer]) -> None:
    """Rule 5: signers with a common public key or ID count as the same signer. The relation is transitive."""
    groups = [
        {signer.id, *signer.other_ids, *(f"key {key}" for key in {signer.key, *signer.other_keys} - {""})}
        for signer in signers
    ]
    while touching := next((pair for pair in combinations(groups, 2) if pair[0] & pair[1]), None):
        groups = [group for group in groups if group not in touching] + [touching[0] | touching[1]]
    found = unify_signers(signers, {})
    for one, other in combinations(sorted(found), 2):
        assert (found[one] == found[other]) == any({one, other} <= group for group in groups)
