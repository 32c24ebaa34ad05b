"""in-toto's predicate for scans, scans that are not about vulnerabilities, and documents in wrappers."""

import json
from typing import Any

import pytest

from controller.policy.api.predicate_types import ALIASES, CYCLONEDX, IN_TOTO_VULNS, OPENVEX, SPDX, VULN
from tests.support.builders.documents import VULNS, code, listing, rated, reason, vulns
from tests.support.builders.evidence import bill
from tests.support.builders.provenances import workflow
from tests.support.builders.scans import (
    cyclonedx_scan,
    openvex,
    predicate,
    report_vulnerability,
    trivy,
    trivy_vulnerability,
    vex_statement,
)

HIGH: dict[str, Any] = {"vulnerabilities": {"failOn": "High"}}
WITH_VEX = {"vulnerabilities": {"vex": {"of": ["release"]}}}
VECTOR = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"
NO_SCAN = "WrongPredicateType"


class TestInToto:
    @pytest.mark.parametrize("kind", IN_TOTO_VULNS)
    def test_each_type(self, kind: str) -> None:
        assert code(HIGH, (kind, vulns())) == ""
        assert code(HIGH, (kind, vulns(rated(("nvd", "high"))))) == "Vulnerable"

    @pytest.mark.parametrize(
        ("entry", "counts"),
        [
            (rated(("nvd", "medium"), ("cvss_score", "5.2")), False),
            (rated(("nvd", "medium"), ("cvss_score", "7.0")), True),
            (rated(("CVSSv3", 6.9), ("cvss_vector", VECTOR), ("EPSS", "0.9")), False),
            (rated(("nvd", "low"), ("cvss_vector", VECTOR)), True),
            (rated(("vendor", "1")), True),
            (rated(("cvss", "nan")), True),
            (rated(("epss", "0.01")), True),
            (rated(), True),
            ({"id": "CVE-2026-1"}, True),
            ({"vulnerability": {"id": "CVE-2026-1", "severity": {"type": "cvss_score", "score": "3.1"}}}, False),
        ],
    )
    def test_severity(self, entry: dict[str, Any], *, counts: bool) -> None:
        assert code(HIGH, (VULNS, vulns(entry))) == ("Vulnerable" if counts else "")

    @pytest.mark.parametrize("scanner", [{}, {"result": None}, {"result": "none"}, {"result": {}}, {"result": [{}]}])
    def test_a_result_is_required(self, scanner: dict[str, Any]) -> None:
        assert code(HIGH, (VULNS, vulns(scanner=scanner))) == "Malformed"

    def test_a_report_of_a_scanner_as_the_result(self) -> None:
        assert code(HIGH, (VULNS, predicate(trivy()))) == ""
        assert code(HIGH, (VULNS, predicate(trivy(trivy_vulnerability())))) == "Vulnerable"

    def test_fixes_and_packages_are_unknown(self) -> None:
        scan = (VULNS, vulns(rated(("nvd", "high"))))
        assert code({"vulnerabilities": {"onlyFixable": True}}, scan) == "Vulnerable"
        assert code(WITH_VEX, scan, (OPENVEX, openvex(vex_statement()))) == ""
        assert code(WITH_VEX, scan, (OPENVEX, openvex(vex_statement(subcomponents=["pkg:npm/a@1"])))) == "Vulnerable"


def invoked(document: dict[str, Any], parameters: Any) -> dict[str, Any]:
    return {**document, "invocation": {"parameters": parameters}}


class TestOtherScans:
    @pytest.mark.parametrize("kind", ["license", "license-file", "config"])
    def test_results_of_another_scanner(self, kind: str) -> None:
        other = (VULN, predicate(listing(kind)))
        found = reason(HIGH, other)
        assert found
        assert found.code == NO_SCAN
        assert "scan with --scanners vuln alone" in str(found)
        assert code(HIGH, other, (VULN, predicate(trivy(trivy_vulnerability())))) == "Vulnerable"
        assert code({"vulnerabilities": {"select": "All"}}, other, (VULN, predicate(listing()))) == ""

    def test_a_secret_beside_packages_is_a_scan_with_the_default_scanners(self) -> None:
        assert code(HIGH, (VULN, predicate(listing("secret")))) == ""
        assert code(HIGH, (VULN, invoked(predicate(listing("secret")), ["--scanners=secret"]))) == NO_SCAN
        assert code(HIGH, (VULN, predicate(trivy(Results=[{"Class": "secret"}])))) == "Malformed"

    def test_a_trace_of_the_scanner_for_vulnerabilities(self) -> None:
        low = trivy(trivy_vulnerability(severity="LOW"))["Results"][0] | {"Packages": [{}]}
        license = {"Class": "license"}
        for document in (
            predicate(trivy(Results=[low, license])),
            predicate(trivy(Results=[{"Class": "os-pkgs"}, license])),
            predicate(listing("license", Metadata={"OS": {"EOSL": True}})),
            invoked(predicate(listing("license")), ["--scanners=vuln,license"]),
        ):
            assert code(HIGH, (VULN, document)) == ""

    @pytest.mark.parametrize("parameters", [["--scanners", "secret"], ["--security-checks=config"], "--scanners license"])
    def test_the_parameters(self, parameters: Any) -> None:
        for kind, document in ((VULN, predicate(listing())), (VULN, predicate(cyclonedx_scan())), (VULNS, vulns())):
            assert code(HIGH, (kind, invoked(document, ["--format=json"]))) == ""
            assert code(HIGH, (kind, invoked(document, parameters))) == NO_SCAN

    def test_the_scanner(self) -> None:
        assert code(HIGH, (VULNS, vulns(scanner={"uri": "pkg:github/gitleaks/gitleaks@8", "result": []}))) == NO_SCAN


@pytest.mark.parametrize(
    ("rule", "kind", "document"),
    [
        ({"sbom": {}}, CYCLONEDX, bill(CYCLONEDX)),
        ({"sbom": {}}, SPDX, bill(SPDX)),
        (HIGH, VULN, predicate(trivy())),
        (HIGH, VULNS, vulns()),
        ({"provenance": {"builders": ["https://**"]}}, ALIASES["slsaprovenance1"], workflow()),
    ],
)
def test_a_wrapper_is_named(rule: dict[str, Any], kind: str, document: dict[str, Any]) -> None:
    assert code(rule, (kind, document)) == ""
    wrappers = {
        "a second in-toto statement": {"predicateType": kind, "predicate": document},
        "a second DSSE envelope": {"payloadType": "application/vnd.in-toto+json", "payload": "e30="},
        "the document in predicate.bom": {"bom": document},
        "the document in predicate.items[0]": {"items": [document]},
        "the document in predicate.Data": {"Data": json.dumps(document), "Format": "json"},
    }
    for name, wrapper in wrappers.items():
        found = reason(rule, (kind, wrapper))
        assert found
        assert (found.code, found.found) == ("Malformed", name)
        assert "inside a wrapper" in found.message


def test_a_wrapper_around_a_report_or_openvex_is_named() -> None:
    scan = (VULN, predicate(trivy(trivy_vulnerability())))
    assert "scanner.result.report" in str(reason(HIGH, (VULN, predicate({"report": trivy()}))))
    assert "inside a wrapper" in str(reason(HIGH, (CYCLONEDX, {"bom": cyclonedx_scan(report_vulnerability())})))
    assert "inside a wrapper" in str(reason(WITH_VEX, scan, (OPENVEX, {"vex": openvex(vex_statement())})))
