"""A statement is taken out of an OpenVEX document whose `version` stays the same. The earlier edition then still applies."""

import itertools
from typing import Any

import pytest

from controller.base.model.evidence import Evidence
from controller.gate.decision.report import Report
from tests.support.builders.policies import reason_codes, verdict
from tests.support.builders.scans import SCAN, scan, vex, vex_policy, vex_statement

EXCUSE, OTHER_EXCUSE = vex_statement(), vex_statement(identifier="CVE-2026-2")
WARNS = ("Warn", {"VexStatementDropped"})
PASSES: tuple[str, set[str]] = ("Allow", set())


def edition(month: int, *statements: dict[str, Any], **changes: Any) -> Evidence:
    return vex(*statements, by="security", timestamp=f"2025-{month:02}-02T09:00:00Z", **changes)


def evaluate(*evidence: Evidence) -> Report:
    return verdict([vex_policy()], *evidence)


@pytest.mark.parametrize(
    ("documents", "expected"),
    [
        ([edition(2, EXCUSE, OTHER_EXCUSE), edition(11, OTHER_EXCUSE)], WARNS),
        ([edition(2, EXCUSE), edition(2, last_updated="2025-11-02T09:00:00Z")], WARNS),
        ([edition(2, EXCUSE), edition(11), scan(by="scanner")], WARNS),
        ([edition(2, EXCUSE, OTHER_EXCUSE), edition(11, EXCUSE)], PASSES),
        ([edition(2), edition(11, EXCUSE)], PASSES),
        ([edition(2, EXCUSE), edition(6), edition(11, EXCUSE)], PASSES),
        ([edition(2, EXCUSE), edition(11), edition(1, EXCUSE, **{"@id": "https://vex.example/other"})], PASSES),
        ([edition(2, EXCUSE), edition(11, **{"@id": "https://vex.example/other"})], PASSES),
        ([edition(2, EXCUSE), edition(11, version=2)], ("Deny", {"Vulnerable"})),
    ],
    ids=[
        "removed",
        "only last_updated changes",
        "beside a clean scan",
        "another statement is removed",
        "added",
        "put back",
        "another document suppresses it, too",
        "the later document has another @id",
        "a higher version",
    ],
)
def test_a_finding_that_only_an_earlier_edition_suppresses_causes_a_warning(
    documents: list[Evidence], expected: tuple[str, set[str]]
) -> None:
    for evidence in itertools.permutations([SCAN, *documents]):
        report = evaluate(*evidence)
        assert (report.verdict, reason_codes(report)) == expected
