"""Rows of the table of meanings: vulnerabilities."""

from typing import Any, Final

from controller.policy.api.predicate_types import CYCLONEDX, VULN
from tests.support.builders.policies import at
from tests.support.builders.scans import (
    cyclonedx_scan,
    grype,
    grype_match,
    predicate,
    report_vulnerability,
    trivy,
    trivy_vulnerability,
)
from tests.support.tables.document_members import openvex, scannedsubjects, scantimes
from tests.support.tables.document_members.row import Row

TRIVY: Final = "https://github.com/aquasecurity/trivy/blob/main/pkg"
GRYPE: Final = "https://github.com/anchore/grype/blob/main/grype"
CYCLONEDX_DOCS: Final = "https://cyclonedx.org/docs/1.6/json/#vulnerabilities_items"
FIXABLE: Final = {"vulnerabilities": {"onlyFixable": True}}
LATER: Final = at(3600)
IGNORED: Final = {"vulnerabilities": {"ignore": [{"id": "CVE-2026-1", "until": LATER, "reason": "not reachable"}]}}
KEV: Final = {"method": "other", "score": 1.0, "source": {"name": "CISA KEV Catalog"}}


def _row(
    field: str, tool: str, member: str, meaning: str, link: str, absent: str, require: Any, *documents: Any, **codes: str
) -> Row:
    """A row with three `documents`: good, bad, and without the field."""
    good, bad, without = (one if "bomFormat" in one else predicate(one) for one in documents)
    return Row(
        field=f"vulnerabilities.{field}",
        tool=tool,
        member=member,
        meaning=meaning,
        link=link,
        absent=absent,
        require=require,
        predicate_type=CYCLONEDX if "bomFormat" in good else VULN,
        good=good,
        bad=bad,
        bad_code=codes.get("bad", "Vulnerable"),
        without=without,
        without_code=codes.get("without", "Vulnerable"),
    )


def _made_by(name: str, version: str, **changes: Any) -> dict[str, Any]:
    """A CycloneDX report with a high finding, by a release of a tool."""
    tools = {"components": [{"type": "application", "name": name, "version": version}]}
    document = cyclonedx_scan(report_vulnerability(**changes))
    return {**document, "metadata": {**document["metadata"], "tools": tools}}


FAIL_ON: Final = (
    _row(
        "failOn",
        "Trivy, JSON",
        "`Results[].Vulnerabilities[].Severity`",
        "the severity by the source that Trivy prefers",
        f"{TRIVY}/types/vulnerability.go",
        "the finding counts",
        {"vulnerabilities": {}},
        trivy(trivy_vulnerability(severity="MEDIUM")),
        trivy(trivy_vulnerability(severity="HIGH")),
        trivy(trivy_vulnerability(severity="UNKNOWN")),
    ),
    _row(
        "failOn",
        "Trivy, CycloneDX",
        "`vulnerabilities[].ratings[].severity`",
        "the severity by one of several sources; the highest counts",
        f"{TRIVY}/sbom/cyclonedx/marshal.go",
        "the finding counts",
        {"vulnerabilities": {}},
        cyclonedx_scan(report_vulnerability(ratings=[{"severity": "low"}, {"severity": "medium"}])),
        cyclonedx_scan(report_vulnerability(ratings=[{"severity": "low"}, {"severity": "high"}])),
        cyclonedx_scan(report_vulnerability(ratings=[])),
    ),
    _row(
        "failOn",
        "Grype, JSON",
        "`matches[].vulnerability.severity`",
        "the severity",
        f"{GRYPE}/presenter/models/vulnerability_metadata.go",
        "the finding counts",
        {"vulnerabilities": {}},
        grype(grype_match(severity="Medium")),
        grype(grype_match(severity="High")),
        grype(grype_match(severity="Unknown")),
    ),
    _row(
        "failOn",
        "Grype, CycloneDX",
        "`vulnerabilities[].ratings[].method`",
        "`EPSS` and `other` rate the likelihood of an attack, not the severity",
        f"{GRYPE}/presenter/cyclonedx/vulnerability.go",
        "without any severity the finding counts",
        {"vulnerabilities": {}},
        _made_by("grype", "0.100.0", severity="medium"),
        _made_by("grype", "0.100.0", ratings=[{"severity": "medium"}, KEV]),
        _made_by("grype", "0.100.0", ratings=[KEV]),
        bad="",
    ),
)
ONLY_FIXABLE: Final = (
    _row(
        "onlyFixable",
        "Trivy, JSON",
        "`Results[].Vulnerabilities[].FixedVersion`",
        "the version with the fix; Trivy leaves it out if there is none",
        f"{TRIVY}/types/vulnerability.go",
        "there is no fix",
        FIXABLE,
        trivy(trivy_vulnerability(FixedVersion="", Status="affected")),
        trivy(trivy_vulnerability()),
        trivy(trivy_vulnerability(FixedVersion=None, Status=None)),
        without="",
    ),
    _row(
        "onlyFixable",
        "Trivy, CycloneDX",
        "`vulnerabilities[].recommendation`",
        "the version with the fix, since Trivy 0.36; for several affected packages, since 0.44",
        "https://github.com/aquasecurity/trivy/pull/3336",
        "there is no fix; in reports of an older Trivy the finding counts",
        FIXABLE,
        _made_by("trivy", "0.68.1", recommendation=None),
        _made_by("trivy", "0.68.1"),
        _made_by("trivy", "0.35.0", recommendation=None),
    ),
    _row(
        "onlyFixable",
        "Grype, JSON",
        "`matches[].vulnerability.fix.state`",
        "`fixed`, `not-fixed`, `wont-fix` or `unknown`",
        f"{GRYPE}/vulnerability/fix.go",
        "the finding counts",
        FIXABLE,
        grype(grype_match(fix={"versions": [], "state": "not-fixed"})),
        grype(grype_match(fix={"versions": ["1.2"], "state": "fixed"})),
        grype(grype_match(fix={"versions": [], "state": "unknown"})),
    ),
    _row(
        "onlyFixable",
        "Grype, CycloneDX",
        "`vulnerabilities[].recommendation`",
        "Grype writes no fixes into CycloneDX",
        f"{GRYPE}/presenter/cyclonedx/vulnerability.go",
        "the finding counts",
        FIXABLE,
        _made_by("grype", "0.100.0", severity="medium"),
        _made_by("grype", "0.100.0", recommendation=""),
        _made_by("grype", "0.100.0", recommendation=None),
    ),
)
IGNORE: Final = (
    _row(
        "ignore",
        "Trivy, JSON",
        "`Results[].Vulnerabilities[].VulnerabilityID`, `VendorIDs`",
        "the vulnerability, and advisories that cover it",
        f"{TRIVY}/types/vulnerability.go",
        "without `VulnerabilityID` the scan is refused",
        IGNORED,
        trivy(trivy_vulnerability("CVE-2026-1")),
        trivy(trivy_vulnerability("CVE-2026-2")),
        trivy(trivy_vulnerability(VulnerabilityID=None)),
        without="Malformed",
    ),
    _row(
        "ignore",
        "Grype, JSON",
        "`matches[].relatedVulnerabilities`",
        "the CVE of a GHSA identifier, or all CVEs of an advisory",
        f"{GRYPE}/presenter/models/match.go",
        "only `vulnerability.id` can be ignored",
        IGNORED,
        grype(grype_match("GHSA-aaaa-bbbb-cccc", related=("CVE-2026-1",))),
        grype(grype_match("ELSA-2026-1", related=("CVE-2026-1", "CVE-2026-2"))),
        grype(grype_match("GHSA-aaaa-bbbb-cccc")),
    ),
    _row(
        "ignore",
        "CycloneDX",
        "`vulnerabilities[].references[].id`",
        "identifiers of the same vulnerability in other sources",
        f"{CYCLONEDX_DOCS}_references",
        "only `id` can be ignored",
        IGNORED,
        cyclonedx_scan(report_vulnerability("GHSA-aaaa-bbbb-cccc", references=[{"id": "CVE-2026-1"}])),
        cyclonedx_scan(report_vulnerability("GHSA-aaaa-bbbb-cccc", references=[{"id": "CVE-2026-2"}])),
        cyclonedx_scan(report_vulnerability("GHSA-aaaa-bbbb-cccc")),
    ),
)
ROWS: Final[tuple[Row, ...]] = (*scannedsubjects.ROWS, *FAIL_ON, *ONLY_FIXABLE, *IGNORE, *scantimes.ROWS, *openvex.ROWS)
