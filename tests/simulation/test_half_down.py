"""A failure of zot's storage is an outage wherever the earlier evidence of an image was listed and is kept."""

from typing import get_args

import pytest

from controller.gate.decision.report import Verdict
from tests.simulation.history import Apply, Ask, Fail, Piece, Place, Policy, Push, Restart, Setup
from tests.simulation.written import EXPIRY, answer


@pytest.mark.parametrize("place", get_args(Place))
def test_memory_bridges_a_failure_of_the_storage(place: Place) -> None:
    report = answer(Apply(Policy("corp")), Push(Piece("app", place=place)), Ask(), EXPIRY, Fail("storage"), Ask())
    assert (report.verdict, report.stale) == (Verdict.ALLOW, True)


@pytest.mark.parametrize("place", get_args(Place))
def test_an_operator_that_starts_during_the_failure_erases_nothing(place: Place) -> None:
    operator = Ask(process="operator")
    before = (Apply(Policy("corp")), Push(Piece("app", place=place)), operator, EXPIRY, Restart("operator"))
    report = answer(*before, Fail("storage"), operator, EXPIRY, Ask(), setup=Setup(has_operator=True))
    assert (report.verdict, report.stale) == (Verdict.ALLOW, True)
