"""Rows of the table of meanings: OpenVEX statements beside a scan with a single high finding."""

from typing import Any, Final

from controller.policy.api.predicate_types import OPENVEX, VULN
from tests.support.builders.evidence import OTHER
from tests.support.builders.scans import (
    OPENSSL,
    grype,
    grype_match,
    openvex,
    predicate,
    product,
    trivy,
    trivy_vulnerability,
    vex_statement,
)
from tests.support.tables.document_members.row import Row

FIELD: Final = "vulnerabilities.vex"
SPECIFICATION: Final = "https://github.com/openvex/spec/blob/main/OPENVEX-SPEC.md"
REQUIRE: Final = {"vulnerabilities": {"vex": {"of": ["release"]}}}
SCAN: Final = (VULN, predicate(trivy(trivy_vulnerability())))
ADVISORY: Final = "RHSA-2026:2000"
EARLIER: Final = "2026-11-19T00:00:00Z"
LATER: Final = "2026-11-21T00:00:00Z"


def _statement(member: str, meaning: str, absent: str, good: Any, bad: Any, without: Any, without_code: str) -> Row:
    """A row about a field of a statement: `good`, `bad` and `without` are lists of statements."""
    return Row(
        field=FIELD,
        tool="OpenVEX",
        member=member,
        meaning=meaning,
        link=SPECIFICATION,
        absent=absent,
        require=REQUIRE,
        predicate_type=OPENVEX,
        good=openvex(*good),
        bad=openvex(*bad),
        bad_code="Vulnerable",
        without=openvex(*without),
        without_code=without_code,
        beside=(SCAN,),
    )


def _scan(tool: str, member: str, meaning: str, link: str, absent: str, *results: Any) -> Row:
    """A row about the names of a finding, beside a statement about CVE-2026-1 with an advisory as its alias."""
    good, bad, without = map(predicate, results)
    aliased = vex_statement(vulnerability={"name": "CVE-2026-1", "aliases": [ADVISORY]})
    return Row(
        field=FIELD,
        tool=tool,
        member=member,
        meaning=meaning,
        link=link,
        absent=absent,
        require=REQUIRE,
        predicate_type=VULN,
        good=good,
        bad=bad,
        bad_code="Vulnerable",
        without=without,
        without_code="" if tool.startswith("Trivy") else "Vulnerable",
        beside=((OPENVEX, openvex(aliased)),),
    )


ROWS: Final[tuple[Row, ...]] = (
    _statement(
        "`statements[].status`",
        "`fixed` and `not_affected` suppress the finding",
        "the finding counts",
        [vex_statement()],
        [vex_statement("affected")],
        [{**vex_statement(), "status": None}],
        "Vulnerable",
    ),
    _statement(
        "`statements[].justification`",
        "the reason for `not_affected`; `impact_statement` may replace it",
        "the finding counts",
        [vex_statement()],
        [vex_statement(justification="trust me")],
        [vex_statement(justification=None)],
        "Vulnerable",
    ),
    _statement(
        "`statements[].vulnerability.name`",
        "the vulnerability's main identifier",
        "no OpenVEX document suppresses anything",
        [vex_statement()],
        [vex_statement(identifier="CVE-2026-2")],
        [vex_statement(vulnerability={"aliases": ["CVE-2026-1"]})],
        "Vulnerable",
    ),
    _statement(
        "`statements[].vulnerability.aliases`",
        "further identifiers of the vulnerability; an advisory among them may cover other vulnerabilities, too",
        "only the name counts",
        [vex_statement(vulnerability={"name": "GHSA-aaaa-bbbb-cccc", "aliases": ["CVE-2026-1"]})],
        [vex_statement(vulnerability={"name": "GHSA-aaaa-bbbb-cccc", "aliases": ["CVE-2026-2"]})],
        [vex_statement(vulnerability={"name": "GHSA-aaaa-bbbb-cccc"})],
        "Vulnerable",
    ),
    _statement(
        "`statements[].products[].@id`",
        "the product: this image by digest, or a package of the scan",
        "the statement is about the attestation's subject",
        [vex_statement()],
        [vex_statement(products=[{"@id": product(OTHER)}])],
        [vex_statement(products=None)],
        "",
    ),
    _statement(
        "`statements[].products[].subcomponents`",
        "the packages of the image that the statement is about",
        "the statement is about the whole image",
        [vex_statement(products=[{"@id": product(), "subcomponents": [{"@id": OPENSSL}]}])],
        [vex_statement(products=[{"@id": product(), "subcomponents": [{"@id": "pkg:deb/debian/curl"}]}])],
        [vex_statement(products=[{"@id": product()}])],
        "",
    ),
    _statement(
        "`statements[].timestamp`",
        "the time of the statement; a newer statement overrides the older ones",
        "the document's `timestamp`",
        [vex_statement(), vex_statement("affected", timestamp=EARLIER)],
        [vex_statement(), vex_statement("affected", timestamp=LATER)],
        [vex_statement(timestamp=LATER), vex_statement("affected")],
        "",
    ),
    _scan(
        "Trivy, JSON",
        "`Results[].Vulnerabilities[].VendorIDs`",
        "advisories that cover the vulnerability, and perhaps other vulnerabilities",
        "https://github.com/aquasecurity/trivy/blob/main/pkg/types/vulnerability.go",
        "only `VulnerabilityID` counts",
        trivy(trivy_vulnerability("CVE-2026-1", VendorIDs=[ADVISORY])),
        trivy(trivy_vulnerability("CVE-2026-2", VendorIDs=[ADVISORY])),
        trivy(trivy_vulnerability("CVE-2026-1")),
    ),
    _scan(
        "Grype, JSON",
        "`matches[].relatedVulnerabilities`",
        "the CVE of a GHSA identifier, or all CVEs of an advisory",
        "https://github.com/anchore/grype/blob/main/grype/presenter/models/match.go",
        "only `vulnerability.id` counts",
        grype(grype_match("GHSA-aaaa-bbbb-cccc", related=("CVE-2026-1",))),
        grype(grype_match("ELSA-2026-1", related=("CVE-2026-1", "CVE-2026-2"))),
        grype(grype_match("GHSA-aaaa-bbbb-cccc")),
    ),
)
