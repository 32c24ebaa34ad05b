"""A new build is no help for a rollback, so the refusal of an image that may have run before names the way out."""

import pytest

from controller.messages.denial import message
from tests.support.scenes.rescans import EXPLOITED, rescans


@pytest.mark.parametrize(
    ("finding", "select", "is_advised"),
    [("CVE-2026-1", "Any", True), (EXPLOITED, "Any", False), ("CVE-2026-1", "Newest", False)],
)
async def test_only_a_finding_that_the_policy_tolerates_for_a_while_names_an_exception(
    finding: str, select: str, *, is_advised: bool
) -> None:
    async with rescans() as site:
        site.rule |= {"select": select, "advisories": ["daily"]}
        site.scan(0)
        site.scan(10, finding)
        refusal = message([await site.report(15)])
    assert (finding in refusal, "roll back" in refusal) == (True, is_advised), refusal
