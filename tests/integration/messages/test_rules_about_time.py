"""A rule that reads `now` can fail for an unchanged image, so a new build is not the only step."""

import pytest

from controller.base.model.validity import format_time
from tests.support.scenes.advice import scenario as scenario  # noqa: PLC0414 - a fixture
from tests.support.signers.pki import DAY
from tests.support.tables.advice.scenario import Scenario

SCAN = "https://scanner.example/scan/v1"
RECENT = "now - timestamp(predicate.finishedOn) <= duration('72h')"
UNCHANGED = "an unchanged image can fail it"


@pytest.mark.slow
@pytest.mark.parametrize("message", [{}, {"message": "the scan is too old"}])
@pytest.mark.parametrize(
    ("select", "step", "new_scan_helps"),
    [("Any", 'have "release" attest a new one', True), ("All", "ask the platform team", False)],
)
async def test_the_step_says_whether_a_new_scan_helps(
    scenario: Scenario, message: dict[str, str], select: str, step: str, *, new_scan_helps: bool
) -> None:
    scenario.require(
        attestation={"predicateType": SCAN, "select": select, "validations": [{"expression": RECENT, **message}]}
    )
    scenario.attest(SCAN, {"finishedOn": format_time(scenario.now - 5 * DAY)})
    refusal = await scenario.ask()
    assert (refusal.admitted, UNCHANGED in refusal.text, step in refusal.text) == (False, True, True), refusal.text
    scenario.attest(SCAN, {"finishedOn": format_time(scenario.now)})
    assert (await scenario.ask()).admitted is new_scan_helps


async def test_another_rule_needs_another_build(scenario: Scenario) -> None:
    rules = [{"expression": "predicate.clean"}, {"expression": RECENT}]
    scenario.require(attestation={"predicateType": SCAN, "validations": rules})
    scenario.attest(SCAN, {"clean": False, "finishedOn": format_time(scenario.now)})
    refusal = await scenario.ask()
    assert ("deploy another build" in refusal.text, UNCHANGED in refusal.text) == (True, False)
