"""What the result of a scan says about its findings: those that were waived, and the version that fixes the others."""

from typing import Any, Final

import pytest

from controller.base.model.evidence import Evidence
from controller.gate.decision.report import Outcome, RequirementResult
from controller.policy.api.predicate_types import OPENVEX
from tests.support.builders import scans
from tests.support.builders.policies import authority_for, policy_document, spec, verdict

LATER: Final = "2099-01-01T00:00:00Z"


def evaluated(*evidence: Evidence, **rule: Any) -> RequirementResult:
    signers = [authority_for(name) for name in ("release", "security", "vendor")]
    require = [{"name": "cves", "vulnerabilities": {"of": ["release"], "vex": {"of": ["security", "vendor"]}, **rule}}]
    return verdict(policy_document(spec(*signers, require=require)), *evidence).policies[0].requirements[0]


def scan(count: int, **changes: Any) -> Evidence:
    return scans.scan(*(scans.trivy_vulnerability(f"CVE-2026-{number}", **changes) for number in range(1, count + 1)))


def vex(by: str, *numbers: int, **changes: Any) -> Evidence:
    statements = [scans.vex_statement(identifier=f"CVE-2026-{number}") for number in numbers]
    return scans.signed_document(OPENVEX, scans.openvex(*statements, **{"@id": f"https://example.com/{by}"}, **changes), by)


def ignoring(*numbers: int, until: str = LATER) -> list[dict[str, str]]:
    return [
        {"id": f"CVE-2026-{number}", "until": until, "reason": f"reason {number} until {until[:4]}"} for number in numbers
    ]


def test_a_pass_names_each_waived_vulnerability_with_its_signer_or_reason() -> None:
    older = vex("vendor", 2, 3, timestamp="2026-01-01T00:00:00Z")
    ignore = [*ignoring(1, 9), *ignoring(1, until="2020-01-01T00:00:00Z")]
    result = evaluated(scan(3), vex("security", 2, 8), older, ignore=ignore)
    ignored, by_security, by_vendor = result.note.split("; ")
    assert (result.outcome, ignored) == (Outcome.PASS, "`vulnerabilities.ignore` waives CVE-2026-1 (reason 1 until 2099)")
    for note, signer, name in ((by_security, "security", "CVE-2026-2"), (by_vendor, "vendor", "CVE-2026-3")):
        assert note.startswith(f"OpenVEX by {signer} (")
        assert note.endswith(f") waives {name}")


def test_a_finding_that_needs_no_waiver_is_not_named() -> None:
    assert evaluated(scan(2, Severity="LOW"), vex("security", 2), ignore=ignoring(1)).note == ""


def test_a_waived_finding_in_its_grace_is_named() -> None:
    result = evaluated(scan(1, PublishedDate=scans.SCANNED), vex("security", 1), grace="365d")
    assert (result.reason, result.note.endswith("waives CVE-2026-1")) == (None, True)


def test_the_lists_are_limited() -> None:
    numbers = range(1, 61)
    for result in (evaluated(scan(60), ignore=ignoring(*numbers)), evaluated(scan(60), vex("security", *numbers))):
        assert (result.note.count("CVE-"), result.note.endswith(" and 10 more")) == (50, True)


@pytest.mark.parametrize(
    ("fixes", "shown"),
    [
        (["1.2.6"] * 6 + ["1.2.7"], "fixed in 1.2.6 (other findings need 1.2.7)"),
        (["1.2.9", "1.2.10", "1.2.6"], "fixed in 1.2.9 (other findings need 1.2.10)"),
        (["1.2.6, 2.0.1", "1.1.9, 1.2.7, 2.0.2"], "fixed in 1.2.6, 2.0.1 (other findings need 1.2.7)"),
        (["1.2.7", "1.2.6, 2.0.1"], "fixed in 1.2.7"),
        (["1.2.6", "soon", ""], "fixed in 1.2.6"),
    ],
)
def test_the_first_finding_names_the_version_that_fixes_all_in_its_package(fixes: list[str], shown: str) -> None:
    package: dict[str, Any] = {
        "PkgName": "widget",
        "InstalledVersion": "1.2.3",
        "PkgIdentifier": {"PURL": "pkg:npm/widget@1.2.3"},
    }
    found = [
        scans.trivy_vulnerability(f"CVE-2026-{number}", FixedVersion=fix, **package) for number, fix in enumerate(fixes)
    ]
    reason = evaluated(scans.scan(*found, scans.trivy_vulnerability("CVE-2026-9", FixedVersion="9.0"))).reason
    assert reason is not None
    assert str(reason.items[0]) == f"CVE-2026-0 (High) in widget 1.2.3, {shown}"
