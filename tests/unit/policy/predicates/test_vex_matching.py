"""OpenVEX statements under several names of a vulnerability: aliases, advisories, and additional CVEs of an advisory."""

from typing import Any

import pytest

from controller.base.errors import Code
from controller.gate.decision.report import Verdict
from controller.policy.api.predicate_types import CYCLONEDX, VULN
from tests.support.builders.policies import at, reason_codes, verdict
from tests.support.builders.scans import (
    SCAN,
    cyclonedx_scan,
    grype,
    grype_match,
    predicate,
    report_vulnerability,
    scan,
    signed_document,
    trivy_vulnerability,
    vex,
    vex_policy,
    vex_statement,
)

POLICY = vex_policy("security", "vendor")
GHSA, ADVISORY, OTHER_CVE = "GHSA-aaaa-bbbb-cccc", "RHSA-2026:2000", "CVE-2026-2"
COVERED = scan(trivy_vulnerability(VendorIDs=[ADVISORY]), by="scanner")


def about(status: str, name: str, *aliases: str, day: int = 20, **changes: Any) -> dict[str, Any]:
    """A statement about a vulnerability with aliases; `changes` are of the vulnerability."""
    vulnerability = {"name": name, "aliases": list(aliases), **changes}
    return vex_statement(status, vulnerability=vulnerability, timestamp=f"2026-11-{day}T00:00:00Z")


def admits(*statements: dict[str, Any], found: Any = SCAN) -> bool:
    """Whether the statements suppress the finding: in a single document, and in separate documents by two authorities."""
    documents = [
        vex(one, by=("security", "vendor")[number % 2], **{"@id": f"https://example.com/{number}"})
        for number, one in enumerate(statements)
    ]
    reports = [verdict(POLICY, found, *evidence) for evidence in ([vex(*statements, by="security")], documents)]
    assert all(one.verdict is Verdict.ALLOW or reason_codes(one) == {Code.VULNERABLE} for one in reports)
    (result,) = {one.verdict is Verdict.ALLOW for one in reports}
    return result


def ignoring(name: str, found: Any) -> Verdict:
    """The verdict if the policy ignores an identifier."""
    ignore = [{"id": name, "until": at(3600), "reason": "a test"}]
    return verdict(vex_policy(ignore=ignore), found).verdict


NOT_AFFECTED = about("not_affected", "CVE-2026-1", GHSA, "SNYK-1")


@pytest.mark.parametrize(
    "newer",
    [
        [about("affected", GHSA, day=21)],
        [about("affected", GHSA.lower(), day=21)],
        [about("under_investigation", "SNYK-1", day=21)],
        [about("affected", "GO-2026-1", GHSA, day=21)],
        [about("affected", "GO-2026-1", day=21), about("fixed", "SNYK-1", "GO-2026-1", day=19)],  # by two steps
        [about("affected", "other", day=21, **{"@id": "https://nvd.nist.gov/vuln/detail/CVE-2026-1"})],
        [about("affected", "other", day=21, aliases="CVE-2026-1")],
    ],
)
def test_a_newer_statement_withdraws_under_every_name(newer: list[dict[str, Any]]) -> None:
    assert admits(NOT_AFFECTED) is True
    assert admits(NOT_AFFECTED, *newer) is False


def test_the_withdrawal_can_be_withdrawn_under_the_same_name() -> None:
    affected = about("affected", GHSA, day=21)
    assert admits(NOT_AFFECTED, affected, about("fixed", GHSA, day=22)) is True
    assert admits(NOT_AFFECTED, affected, about("fixed", GHSA, day=20)) is False


@pytest.mark.slow
def test_a_statement_about_another_cve_withdraws_nothing() -> None:
    own = about("not_affected", "CVE-2026-1", ADVISORY)
    assert admits(own, about("affected", OTHER_CVE, ADVISORY, day=21), found=COVERED) is True
    assert admits(own, about("affected", ADVISORY, OTHER_CVE, day=21), found=COVERED) is True
    assert admits(own, about("affected", ADVISORY, day=21), found=COVERED) is False
    assert admits(own, about("affected", ADVISORY, OTHER_CVE, "CVE-2026-1", day=21), found=COVERED) is False


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        (about("not_affected", OTHER_CVE, ADVISORY), False),
        (about("not_affected", ADVISORY, OTHER_CVE), False),
        (about("not_affected", ADVISORY, "SNYK-1"), False),  # one vulnerability of the advisory, perhaps another one
        (about("not_affected", ADVISORY), True),
        (about("not_affected", ADVISORY, OTHER_CVE, "CVE-2026-1"), True),
    ],
)
def test_an_advisory_among_other_names_suppresses_nothing(statement: Any, expected: bool) -> None:  # noqa: FBT001 - a case
    assert admits(statement, found=COVERED) is expected


@pytest.mark.parametrize("related", [(), ("CVE-2026-1", OTHER_CVE)])
def test_a_statement_for_one_vulnerability_does_not_suppress_its_advisory(related: tuple[str, ...]) -> None:
    """Grype reports advisories of some distributions as a single finding."""
    found = signed_document(VULN, predicate(grype(grype_match("ELSA-2026-1", related=related))), "scanner")
    assert admits(about("not_affected", "CVE-2026-1", "ELSA-2026-1"), found=found) is False
    assert admits(about("not_affected", "SNYK-1", "ELSA-2026-1"), found=found) is False
    assert admits(about("not_affected", "ELSA-2026-1"), found=found) is True


def test_an_advisory_is_suppressed_with_all_its_vulnerabilities() -> None:
    found = signed_document(VULN, predicate(grype(grype_match("ELSA-2026-1", related=("CVE-2026-1", OTHER_CVE)))), "scanner")
    both = about("not_affected", "ELSA-2026-1", "CVE-2026-1", OTHER_CVE)
    assert admits(both, found=found) is True
    assert admits(both, about("affected", OTHER_CVE, day=21), found=found) is False
    assert admits(both, about("affected", "SNYK-1", "ELSA-2026-1", day=21), found=found) is False


def test_references_in_cyclonedx_are_names_of_the_same_vulnerability() -> None:
    listed = report_vulnerability(GHSA, references=[{"id": "SNYK-1"}, {"id": "CVE-2026-1"}])
    found = signed_document(CYCLONEDX, cyclonedx_scan(listed), "scanner")
    assert admits(vex_statement(), found=found) is True
    assert admits(vex_statement(identifier=OTHER_CVE), found=found) is False


@pytest.mark.parametrize("own", ["CVE-2026-1", GHSA])
def test_a_statement_for_a_related_vulnerability_does_not_affect_the_finding(own: str) -> None:
    """A document may list a similar vulnerability as related; only the finding's own identifier stands for the finding."""
    other = {"CVE-2026-1": OTHER_CVE, GHSA: "GHSA-dddd-eeee-ffff"}[own]
    listed = report_vulnerability(own, references=[{"id": other}])
    for found in (
        signed_document(CYCLONEDX, cyclonedx_scan(listed), "scanner"),
        signed_document(VULN, predicate(grype(grype_match(own, related=(other,)))), "scanner"),
    ):
        assert admits(about("not_affected", other), found=found) is False
        assert admits(about("not_affected", own), found=found) is True
        assert admits(about("not_affected", own), about("affected", other, day=21), found=found) is True
        ignored = {name: ignoring(name, found) for name in (own, other)}
        assert ignored == {own: Verdict.ALLOW, other: Verdict.DENY}


def test_a_statement_that_names_the_finding_withdraws_despite_other_names() -> None:
    listed = report_vulnerability(GHSA, references=[{"id": "CVE-2026-1"}])
    found = signed_document(CYCLONEDX, cyclonedx_scan(listed), "scanner")
    assert admits(about("not_affected", GHSA), found=found) is True
    assert admits(about("not_affected", GHSA), about("affected", GHSA, OTHER_CVE, day=21), found=found) is False
    assert admits(about("not_affected", GHSA), about("affected", OTHER_CVE, day=21), found=found) is True


def test_a_cve_with_two_advisories_is_one_vulnerability() -> None:
    listed = report_vulnerability("CVE-2026-1", references=[{"id": GHSA}, {"id": "GHSA-dddd-eeee-ffff"}])
    found = signed_document(CYCLONEDX, cyclonedx_scan(listed), "scanner")
    assert admits(about("not_affected", "CVE-2026-1"), found=found) is True
    assert admits(about("not_affected", "CVE-2026-1"), about("affected", GHSA, day=21), found=found) is False
