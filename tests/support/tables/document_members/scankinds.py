"""Rows of the table of meanings: in-toto's predicate for scans, and the fields of Trivy's results beside the findings."""

from typing import Final

from controller.policy.api.predicate_types import OPENVEX, VULN
from tests.support.builders.documents import NET, SHOP, VULNS, go_program, listing, rated, vulns
from tests.support.builders.scans import openvex, predicate, trivy, vex_statement
from tests.support.tables.document_members.row import Row

REPORT: Final = "https://github.com/aquasecurity/trivy/blob/main/pkg/types/report.go"

ROWS: Final[tuple[Row, ...]] = (
    Row(
        field="vulnerabilities",
        tool="Trivy, JSON",
        member="`Results[].Class`",
        meaning="the kind of result. With licenses, and no trace of another scanner, the report is not a scan",
        link=REPORT,
        absent="a report without results for packages is refused",
        require={"vulnerabilities": {}},
        predicate_type=VULN,
        good=predicate(listing()),
        bad=predicate(listing("license")),
        bad_code="WrongPredicateType",
        without=predicate(trivy(Results=[{"Target": "web"}])),
        without_code="Malformed",
    ),
    Row(
        field="vulnerabilities.failOn",
        tool="in-toto `vulns`",
        member="`scanner.result[].severity[].score`",
        meaning="a severity by one method, as a word or a CVSS score. The highest counts",
        link="https://github.com/in-toto/attestation/blob/main/spec/predicates/vulns_02.md",
        absent="the severity is unknown: the finding counts",
        require={"vulnerabilities": {"failOn": "High"}},
        predicate_type=VULNS,
        good=vulns(rated(("nvd", "medium"), ("cvss_score", "5.2"))),
        bad=vulns(rated(("nvd", "medium"), ("cvss_score", "7.5"))),
        bad_code="Vulnerable",
        without=vulns(rated()),
        without_code="Vulnerable",
    ),
    Row(
        field="vulnerabilities.vex",
        tool="Trivy, JSON",
        member="`Results[].Packages[].Relationship`, `DependsOn`",
        meaning="the package with `root` is the program that contains the other packages",
        link=REPORT,
        absent="statements about a library in a program do not apply",
        require={"vulnerabilities": {"vex": {"of": ["release"]}}},
        predicate_type=VULN,
        good=predicate(trivy(Results=[go_program()])),
        bad=predicate(trivy(Results=[go_program("pkg:golang/example.com/tool@v1.2.0")])),
        bad_code="Vulnerable",
        without=predicate(trivy(Results=[go_program(relationship=None)])),
        without_code="Vulnerable",
        beside=((OPENVEX, openvex(vex_statement(products=[{"@id": SHOP, "subcomponents": [{"@id": NET}]}]))),),
    ),
)
