"""Reports as pipelines attest them: without cosign's wrapper, with time zone updates, and with unknown fixes."""

from collections.abc import AsyncIterator, Callable
from typing import Any, Final

import pytest

from controller.messages.denial import message
from controller.messages.warnings import warnings
from controller.policy.api.predicate_types import CYCLONEDX, VULN
from controller.policy.predicates.scans.check import TYPES
from controller.tools.demo.images import Image
from tests.support.builders import scans
from tests.support.scenes.rescans import EXPLOITED, Rescans, day, rescans

ALLOWED: Final[tuple[str, list[str]]] = ("Allow", [])
VULNERABLE: Final = ("Deny", ["Vulnerable"])


@pytest.fixture
async def site() -> AsyncIterator[Rescans]:
    async with rescans() as scene:
        yield scene


def plain(scanner: str, image: Image, *found: str, made: float = 0, kind: str = "image") -> dict[str, Any]:
    names = [str(image.pinned)]
    if scanner == "trivy":
        changes = {"CreatedAt": day(made), "Metadata": {"RepoDigests": names}, "ArtifactType": f"container_{kind}"}
        return scans.trivy(*map(scans.trivy_vulnerability, found), **changes)
    source, descriptor = {"type": kind, "target": {"repoDigests": names}}, {"name": "grype", "timestamp": day(made)}
    return scans.grype(*map(scans.grype_match, found), source=source, descriptor=descriptor)


@pytest.mark.parametrize("scanner", ["trivy", "grype"])
@pytest.mark.parametrize("kind", TYPES)
async def test_a_plain_report_has_all_checks_of_a_wrapped_one(site: Rescans, scanner: str, kind: str) -> None:
    other = site.images.image("shop/api", "1")
    reports: dict[str, Callable[[], object]] = {
        "": lambda: plain(scanner, site.image),
        "Vulnerable": lambda: plain(scanner, site.image, "CVE-2026-1"),
        "TooOld": lambda: plain(scanner, site.image, made=-20),
        "ContentContradicts": lambda: plain(scanner, other),
        "Malformed": lambda: plain(scanner, site.image, kind="directory"),
    }
    for code, report in reports.items():
        site.image = site.images.image("shop/web", f"tag{code}")
        site.attest(0, kind, report())
        assert await site.result(1) == (("Deny", [code]) if code else ALLOWED)


@pytest.mark.parametrize("scanner", ["trivy", "grype"])
async def test_an_unreadable_plain_report_fails_its_own_platform(site: Rescans, scanner: str) -> None:
    site.image = site.images.index("shop/web", "2")
    amd64, arm64 = site.image.platforms
    site.scan(0, about=amd64)
    site.attest(0, VULN, plain(scanner, arm64, kind="directory"))
    (result,) = (await site.report(1)).policies
    assert [(each.platform, each.outcome) for each in result.requirements] == [
        ("linux/amd64", "Pass"),
        ("linux/arm64/v8", "Failed"),
    ]


async def test_an_sbom_under_the_type_for_scans_is_not_a_clean_scan(site: Rescans) -> None:
    site.attest(0, VULN, scans.cyclonedx_scan())
    assert await site.result(1) == ("Deny", ["Malformed"])


TZDATA: Final = "pkg:deb/debian/tzdata@2025a-1"


@pytest.mark.parametrize(
    ("identifier", "severity", "package", "related", "expected"),
    [
        ("DLA-9999-1", "unknown", "tzdata", (), ALLOWED),
        ("DSA-9999-1", "unknown", "tzdata-legacy", (), ALLOWED),
        ("DLA-9999-1", "high", "tzdata", (), VULNERABLE),
        ("DLA-9999-1", "unknown", "tzdata", ("CVE-2026-1",), VULNERABLE),
        ("DLA-9999-1", "unknown", "tzdata", ("CVE-2026-1", "CVE-2026-2"), VULNERABLE),
        ("DLA-9999-1", "unknown", "ca-certificates", (), VULNERABLE),
        ("CVE-2026-1", "unknown", "tzdata", (), VULNERABLE),
        ("MAL-2026-1", "unknown", "tzdata", (), VULNERABLE),
    ],
)
async def test_only_an_unrated_time_zone_update_is_not_a_vulnerability(
    site: Rescans, identifier: str, severity: str, package: str, related: tuple[str, ...], expected: object
) -> None:
    site.rule = {"failOn": "Low"}
    by_trivy = scans.trivy_vulnerability(identifier, severity, PkgName=package, VendorIDs=list(related))
    by_grype = scans.grype_match(identifier, severity, related=related) | {"artifact": {"name": package, "version": "1"}}
    references = [{"id": each} for each in related]
    in_bom = scans.report_vulnerability(identifier, severity, affects=[{"ref": TZDATA}], references=references)
    components = [{"bom-ref": TZDATA, "type": "library", "name": package, "version": "2025a-1", "purl": TZDATA}]
    for number, report in enumerate(
        (scans.trivy(by_trivy), scans.grype(by_grype), scans.cyclonedx_scan(in_bom, components=components))
    ):
        site.image = site.images.image("shop/web", f"tag{number}")
        site.attest(0, CYCLONEDX, report)
        assert await site.result(1) == expected


@pytest.mark.parametrize(
    ("identifier", "fix", "rule", "has_way_out"),
    [
        ("CVE-2026-1", {"state": ""}, {"onlyFixable": True}, True),
        ("CVE-2026-1", {"state": ""}, {}, False),
        ("CVE-2026-1", {"state": "fixed"}, {"onlyFixable": True}, False),
        (EXPLOITED, {"state": ""}, {"onlyFixable": True, "advisories": ["daily"]}, False),
    ],
)
async def test_a_finding_that_counts_because_its_fix_is_unknown_has_a_way_out(
    site: Rescans, identifier: str, fix: dict[str, str], rule: dict[str, Any], *, has_way_out: bool
) -> None:
    site.rule = rule
    site.attest(0, VULN, scans.grype(scans.grype_match(identifier, fix=fix)))
    assert await site.result(1) == VULNERABLE
    advice = "an ignore entry, or use grype --only-fixed, which also hides exploited findings from advisories"
    assert (advice in " ".join(message([await site.report(1)]).split())) is has_way_out
    site.spec["mode"] = "Warn"
    assert (advice in warnings([await site.report(1)])[1]) is has_way_out
