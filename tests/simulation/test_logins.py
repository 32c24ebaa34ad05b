"""Histories in which logins are renewed, limited, or lose their rights."""

from typing import Literal

import pytest

from controller.base.errors import Code
from controller.gate.decision.report import Verdict
from controller.messages.warnings import warnings
from tests.simulation.history import (
    REFUSAL_TTL,
    Apply,
    Ask,
    Delete,
    Fail,
    Heal,
    LoseRight,
    Path,
    Piece,
    Policy,
    Process,
    Push,
    Renew,
    Setup,
    Wait,
)
from tests.simulation.written import EXPIRY, SIGNATURE, answer, codes

SIGNED = (Apply(Policy("corp")), Push(SIGNATURE))
BY_TAG = Ask(("tag",))


@pytest.mark.parametrize("reader", ["first", "operator"])
@pytest.mark.parametrize("is_public", [True, False], ids=["public", "private"])
def test_earlier_evidence_ends_only_with_a_login_for_its_registry(reader: Process, *, is_public: bool) -> None:
    setup = Setup("none" if is_public else "equal", has_operator=reader == "operator")
    admitted, outage = (*SIGNED, Renew(), Ask(("tag",), process=reader)), (Fail(), EXPIRY, BY_TAG)

    assert answer(*admitted, Renew(), *outage, setup=setup).verdict is Verdict.ALLOW
    assert is_public or answer(*admitted, Renew("registry"), *outage, setup=setup).verdict is Verdict.DENY


@pytest.mark.parametrize("has_second_login", [False, True])
@pytest.mark.parametrize("retry_after", [0, 1, 2, 3, 5, 60])
def test_a_rate_limit_is_an_outage(retry_after: int, *, has_second_login: bool) -> None:
    limited = Fail(429, Path(repository="app"), retry_after)
    report = answer(
        *SIGNED, BY_TAG, EXPIRY, limited, BY_TAG, BY_TAG, setup=Setup("equal", has_second_login=has_second_login)
    )

    assert (report.verdict, report.stale) == (Verdict.ALLOW, True)


@pytest.mark.parametrize("faults", [(), (Fail(503, Path("manifest")),), (Fail("hang", Path("manifest")),)], ids=repr)
def test_a_login_that_loses_its_rights_hides_no_evidence(faults: tuple[Fail, ...]) -> None:
    denied = (Apply(Policy("corp", ("optional-sbom",))), Push(Piece("app", "bad-sbom")), Ask())
    report = answer(*denied, LoseRight(), EXPIRY, *faults, Ask(), setup=Setup("equal", has_second_login=True))

    assert (report.verdict, codes(report)) == (Verdict.DENY, {Code.PACKAGE_DENIED})


@pytest.mark.parametrize("fault", [Fail(503, Path("referrers")), Fail(429, Path("referrers"))], ids=repr)
def test_a_login_that_loses_its_rights_removes_no_earlier_evidence(fault: Fail) -> None:
    denied = (Apply(Policy("corp", ("optional-sbom",))), Push(Piece("app", "bad-sbom", "fallback")), Ask())
    report = answer(*denied, LoseRight(), EXPIRY, fault, Ask(), setup=Setup("equal", has_second_login=True))

    assert report.verdict is Verdict.DENY


@pytest.mark.parametrize("image", ["app", "tag"])
@pytest.mark.parametrize(
    ("fault", "cause"), [(Fail(401), "rejected the credentials"), (Fail(429), "limits the rate")], ids=["401", "429"]
)
def test_the_warning_about_an_undecided_requirement_has_the_cause(image: str, fault: Fail, cause: str) -> None:
    report = answer(Apply(Policy("corp", on_unavailable="Warn")), fault, Ask((image,)), setup=Setup("equal"))

    assert cause in warnings([report])[0]


@pytest.mark.parametrize("process", ["first", "operator"])
@pytest.mark.parametrize("on_unavailable", ["Deny", "Warn"])
def test_a_remembered_rejection_has_the_effect_of_a_fresh_one(
    process: Process, on_unavailable: Literal["Deny", "Warn"]
) -> None:
    ask, setup = Ask(process=process), Setup("equal", has_operator=process == "operator")
    rejected = (Apply(Policy("corp", on_unavailable=on_unavailable)), Push(SIGNATURE), ask, EXPIRY, Fail(401), ask)
    fresh, remembered = answer(*rejected, setup=setup), answer(*rejected, Heal(), ask, setup=setup)

    assert (remembered.verdict, codes(remembered), remembered.stale) == (fresh.verdict, {Code.UNAUTHORIZED}, False)
    for ending in (Wait(REFUSAL_TTL), Renew("registry")):
        assert answer(*rejected, Heal(), ending, ask, setup=setup).passed


def test_a_401_without_a_login_at_the_end_of_a_lookup_is_no_rejected_login() -> None:
    admitted = (Apply(Policy("corp")), Push(Piece("app", place="fallback")), Ask(), EXPIRY)
    faults = (Fail(429, seconds=3), Ask(), Heal(), Fail("hang", Path("referrers")), Ask())

    assert answer(*admitted, *faults, Ask(), setup=Setup("equal")).verdict is Verdict.ALLOW


@pytest.mark.parametrize("has_second_login", [False, True])
@pytest.mark.parametrize("seconds", [4, 7])
def test_a_slow_404_hides_no_deletion(seconds: int, *, has_second_login: bool) -> None:
    report = answer(
        *SIGNED,
        Ask(),
        Delete(SIGNATURE),
        EXPIRY,
        Fail("late", seconds=seconds),
        Ask(),
        setup=Setup("equal", has_second_login=has_second_login),
    )

    assert report.verdict is Verdict.DENY


def test_a_moment_in_the_queue_between_two_pauses_for_a_rate_limit_is_no_overload() -> None:
    wide = Policy("wide", ("signature", "optional-sbom"), platforms="IndexOrEach", has_signature_repository=True)
    admitted = (Apply(Policy("corp", ("optional-sbom",))), Apply(wide), Ask(("multi",)), EXPIRY)
    report = answer(*admitted, Fail(429, seconds=3), Ask(("multi",)), setup=Setup("equal"))

    assert not report.policies[0].is_undecided
