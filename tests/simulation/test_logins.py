"""Histories in which logins are renewed, limited, or lose their rights."""

import pytest

from controller.gate.decision.report import Verdict
from tests.simulation.history import Apply, Ask, Fail, Policy, Process, Push, Renew, Setup
from tests.simulation.test_written_histories import EXPIRY, SIGNATURE, answer

SIGNED = (Apply(Policy("corp")), Push(SIGNATURE))
BY_TAG = Ask(("tag",))


@pytest.mark.parametrize("reader", ["first", "operator"])
@pytest.mark.parametrize("is_public", [True, False], ids=["public", "private"])
def test_earlier_evidence_ends_only_with_a_login_for_its_registry(reader: Process, *, is_public: bool) -> None:
    setup = Setup("none" if is_public else "equal", has_operator=reader == "operator")
    admitted, outage = (*SIGNED, Renew(), Ask(("tag",), process=reader)), (Fail(), EXPIRY, BY_TAG)

    assert answer(*admitted, Renew(), *outage, setup=setup).verdict is Verdict.ALLOW
    assert is_public or answer(*admitted, Renew("registry"), *outage, setup=setup).verdict is Verdict.DENY
