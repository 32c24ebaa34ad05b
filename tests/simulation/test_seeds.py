"""Fixed seeds. `make simulate` tries new ones."""

from typing import Final

import pytest

from tests.simulation import laws, search

_SEEDS: Final = 110
_SEEDS_PER_TEST: Final = 10


@pytest.mark.slow
@pytest.mark.parametrize("first", range(0, _SEEDS, _SEEDS_PER_TEST))
def test_generated_histories_keep_the_laws(first: int) -> None:
    for seed in range(first, first + _SEEDS_PER_TEST):
        for history, trace in search.runs_of(seed):
            for violation in laws.check(trace):
                pytest.fail(str(search.shortest(search.Failure(seed, history, violation))), pytrace=False)
