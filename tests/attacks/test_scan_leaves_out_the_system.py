"""A scan has no findings in the operating system because it has not looked, or because nobody reports them any more."""

import json
from collections.abc import AsyncIterator
from typing import Any, Final

import pytest

from controller.kube.events import Regarding
from controller.messages.denial import message
from controller.messages.warnings import warnings
from controller.operator.reverification.image_results import summarize_report
from controller.policy.api.predicate_types import VULN
from tests.support.builders import scans
from tests.support.scenes.rescans import EXPLOITED, Rescans, day, rescans

ALLOWED: Final[tuple[str, list[str]]] = ("Allow", [])
INCOMPLETE: Final = ("Warn", ["ScanIncomplete"])


@pytest.fixture
async def site() -> AsyncIterator[Rescans]:
    async with rescans() as scene:
        scene.rule = {}
        yield scene


@pytest.mark.parametrize("cause", scans.INCOMPLETE)
async def test_the_warning_names_the_system_and_the_cause(site: Rescans, cause: str) -> None:
    site.attest(0, VULN, scans.predicate(scans.INCOMPLETE[cause]))
    assert await site.result(1) == INCOMPLETE
    report = await site.report(1)
    assert cause in warnings([report])[0]
    (entry,) = summarize_report(Regarding("v1", "Pod", "web"), report).results
    assert entry.result == "warn"


@pytest.mark.parametrize("system", [None, {}, {"Family": ""}, {"Family": "activestate"}, "debian"])
async def test_an_image_without_a_system_gets_no_warning(site: Rescans, system: Any) -> None:
    site.attest(0, VULN, scans.predicate(scans.trivy(Metadata={"OS": system}, Results=[{"Class": "lang-pkgs"}])))
    source = {"type": "image", "target": {"imageID": "pkg:oci/web"}}
    site.attest(0, VULN, scans.predicate(scans.grype(source=source, distro={"name": "", "version": ""})))
    site.rule["select"] = "All"
    assert await site.result(1) == ALLOWED


async def test_findings_still_refuse(site: Rescans) -> None:
    site.attest(0, VULN, scans.predicate(scans.trivy(scans.trivy_vulnerability(), Metadata=scans.END_OF_LIFE)))
    assert await site.result(1) == ("Deny", ["Vulnerable"])


async def test_a_report_without_results_is_refused_with_its_cause(site: Rescans) -> None:
    site.attest(0, VULN, scans.predicate(scans.trivy(Metadata=scans.UNSUPPORTED, Results=None)))
    assert await site.result(1) == ("Deny", ["Malformed"])
    refusal = " ".join(message([await site.report(1)]).split())
    assert "did not check the packages of the operating system, centos-stream 9" in refusal
    assert "use a base image that Trivy supports" in refusal


@pytest.mark.parametrize("select", ["Any", "Newest"])
async def test_only_a_newer_scan_ends_the_warning(site: Rescans, select: str) -> None:
    site.rule["select"] = select
    for at in range(4):
        site.scan(at)
    site.attest(4, VULN, scans.predicate(scans.trivy(Metadata=scans.END_OF_LIFE)))
    assert await site.result(5) == INCOMPLETE
    site.scan(5, scanner="grype")
    assert await site.result(6) == ALLOWED


@pytest.mark.parametrize("cause", scans.INCOMPLETE)
@pytest.mark.parametrize("rule", [{"maxAge": "14d", "advisories": ["daily"]}, {"select": "Newest"}], ids=["feed", "Newest"])
async def test_it_replaces_no_failing_scan_that_checked_the_system(site: Rescans, rule: dict[str, Any], cause: str) -> None:
    site.rule = rule
    site.scan(0, EXPLOITED)
    report = json.loads(json.dumps(scans.INCOMPLETE[cause]).replace(scans.SCANNED, day(1)))
    site.attest(1, VULN, scans.predicate(report, scanFinishedOn=day(1)))
    if "support" in cause:  # such a system was checked
        assert (await site.report(2)).verdict == "Warn"
        return
    assert await site.result(2) == ("Deny", ["Vulnerable"])
    assert "because it did not check the operating system" in " ".join(message([await site.report(2)]).split())
    site.scan(2)
    assert await site.result(3) == ALLOWED


async def test_a_report_that_names_no_system_replaces_no_failing_scan_that_has_seen_one(site: Rescans) -> None:
    site.rule = {"select": "Newest"}
    debian = {"OS": {"Family": "debian", "Name": "12.7"}}
    site.attest(0, VULN, scans.trivy(scans.trivy_vulnerability(), Metadata=debian, CreatedAt=day(0)))
    site.attest(1, VULN, scans.trivy(Metadata={}, Results=[{"Class": "lang-pkgs"}], CreatedAt=day(1)))
    assert await site.result(2) == ("Deny", ["Vulnerable"])
    site.attest(2, VULN, scans.trivy(Metadata=debian, CreatedAt=day(2)))
    assert await site.result(3) == ALLOWED


async def test_it_replaces_a_failing_scan_that_left_out_the_system_too(site: Rescans) -> None:
    site.rule = {"select": "Newest"}
    for at, found in enumerate(([scans.trivy_vulnerability()], [])):
        results = [{"Class": "lang-pkgs", "Vulnerabilities": found}]
        site.attest(at, VULN, scans.trivy(Metadata=scans.UNSUPPORTED, Results=results, CreatedAt=day(at)))
    assert await site.result(2) == INCOMPLETE
