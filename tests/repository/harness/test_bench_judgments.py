"""`make bench`, `make growth` and `make soak` detect the faults that they look for."""

import pytest

from bench import machine
from bench.growth.curve import Curve
from bench.serving import tail_row
from bench.soak.oracle import Image, Oracle
from bench.soak.results import Miss, Results, memory_row

SIGNED, BLUE, GREEN, UNSIGNED = (Image(f"app:{signer}@digest", signer) for signer in ("release", "blue", "green", ""))
UNITS = (0.75, 0.27)
"""M in seconds, on a slow and on a fast machine."""
SECONDS = {
    "COLD_BY_DIGEST": (0.009, 0.006),
    "COLD_BY_TAG": (0.011, 0.008),
    "COLD_WITH_REFERRERS": (0.015, 0.014),
    "READY_STANDALONE": (1.3, 0.5),
    "READY_IN_CLUSTER": (2.0, 0.7),
    "READY_WITH_REAL_API_SERVER": (2.9, 1.4),
    "FRESH_INSTALL": (8.7, 4.5),
    "RESTART_WITH_SHARED_CACHE": (0.52, 0.31),
    "FIRST_SEARCH": (44, 15),
    "NEXT_SEARCH": (13, 4.1),
}
"""The results of `make bench` on these two machines."""


@pytest.mark.parametrize(
    ("which", "machine_slowdown", "code_slowdown", "met"),
    [
        pytest.param(0, 1, 1.5, True, id="noise"),
        pytest.param(0, 3, 1, True, id="slower machine"),
        pytest.param(0, 1, 2, False, id="slower code"),
        pytest.param(1, 1, 1.3, True, id="noise on the fast machine"),
        pytest.param(1, 1, 2, False, id="slower code on the fast machine"),
    ],
)
def test_budgets_for_times_follow_the_machine(
    which: int, machine_slowdown: float, code_slowdown: float, *, met: bool
) -> None:
    rows = [
        budget.row(name, "", SECONDS[name][which] * machine_slowdown * code_slowdown, UNITS[which] * machine_slowdown)
        for name, budget in vars(machine).items()
        if isinstance(budget, machine.Budget)
    ]
    assert {row.what: row.met for row in rows} == dict.fromkeys(SECONDS, met)


def test_a_miss_shows_the_speed_of_the_machine_that_it_was_compared_with() -> None:
    row = machine.Budget(100).row("search", "49 s", seconds=49, unit=0.48)
    assert str(row) == "| search | 49 s | <= 100 M (48 s with M = 0.48 s) | **missed** |"


@pytest.mark.parametrize(
    ("slow_rounds", "p50", "met"),
    [
        pytest.param(7, 1, True, id="pauses in some rounds"),
        pytest.param(8, 1, False, id="pauses in most rounds"),
        pytest.param(8, 60, False, id="overload in most rounds"),
    ],
)
def test_the_p99_is_the_median_of_its_rounds(slow_rounds: int, p50: int, *, met: bool) -> None:
    rounds = [{"p50": p50, "p99": 100}] * slow_rounds + [{"p50": 1, "p99": 2}] * (15 - slow_rounds)
    assert tail_row(rounds).met is met


@pytest.mark.parametrize(
    ("costs", "constant", "linear"),
    [
        pytest.param((1, 1.3, 0.9, 1.2), True, True, id="noise"),
        pytest.param((1, 1.1, 2, 11), False, True, id="scan"),
        pytest.param((1, 1.5, 2.2, 3.3), False, True, id="small rises"),
        pytest.param((9, 1, 5, 1), False, True, id="peak after a slow start"),
        pytest.param((5, 14, 150, 6000), False, False, id="quadratic"),
    ],
)
def test_a_cost_may_grow_only_as_the_work_does(costs: tuple[float, ...], *, constant: bool, linear: bool) -> None:
    measured = dict(zip((1, 10, 100, 1000), costs, strict=True))
    assert Curve("", proportional=False, costs=measured).row().met is constant
    assert Curve("", proportional=True, costs=measured).row().met is linear


@pytest.fixture
def oracle() -> Oracle:
    oracle = Oracle("release", "blue")
    oracle.trust(100, "release", "green")
    oracle.fault(200, 203)
    return oracle


@pytest.mark.parametrize(
    ("images", "sent", "correct"),
    [
        ([SIGNED, BLUE], 98, {True}),
        ([SIGNED, UNSIGNED], 98, {False}),
        ([GREEN], 98, {False}),
        ([GREEN], 99.5, {True, False}),
        ([BLUE], 101, {True, False}),
        ([SIGNED], 101, {True}),
        ([BLUE, GREEN], 101, {False}),
        ([BLUE], 103, {False}),
        ([GREEN], 103, {True}),
        ([SIGNED], 198, {True}),
        ([SIGNED], 199.5, {True, False}),
        ([UNSIGNED], 201, {False}),
        ([BLUE], 201, {False}),
        ([SIGNED], 206, {True}),
    ],
)
def test_the_oracle_knows_the_correct_verdicts(oracle: Oracle, images: list[Image], sent: float, correct: set[bool]) -> None:
    assert oracle.verdicts(images, sent, sent + 1) == correct


def test_an_outage_changes_nothing_for_an_image_that_was_admitted(oracle: Oracle) -> None:
    assert oracle.verdicts([SIGNED], 201, 202, admitted=[SIGNED]) == {True}
    assert oracle.verdicts([BLUE], 201, 202, admitted=[BLUE]) == {False}


def test_a_fault_excuses_a_missing_digest_but_no_wrong_one(oracle: Oracle) -> None:
    patches: list[list[str]] = [[SIGNED.name], [], [BLUE.name]]
    assert [oracle.may_pin(SIGNED, each, 1, 2) for each in patches] == [True, False, False]
    assert [oracle.may_pin(SIGNED, each, 201, 202) for each in patches] == [True, True, False]


def test_a_leak_is_a_miss_and_a_burst_is_not() -> None:
    assert memory_row("", [100 + second / 50 for second in range(900)]).met is False
    assert memory_row("", [100] * 880 + [150] * 20).met is True
    assert memory_row("", []).met is False


@pytest.mark.parametrize("kind", Miss)
def test_a_single_miss_fails_the_soak(kind: Miss) -> None:
    results = Results(certain=2)
    results.verdicts.update([True, False])
    results.miss(kind, "")
    assert [row.what for row in results.rows() if row.met is False] == [kind]


def test_a_soak_that_proved_nothing_fails() -> None:
    assert [row.met for row in Results().rows()][:2] == [False, False]
