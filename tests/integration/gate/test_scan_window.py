"""With `select: Any` and `maxAge`, an image starts until a date after its last passing scan, which the warning names."""

import random
from collections.abc import AsyncIterator
from datetime import datetime
from typing import Any, Final

import pytest

from controller.base.errors import Clue
from controller.gate.decision.report import Report, Verdict
from controller.messages.causes import requirement_results
from controller.messages.denial import message
from controller.messages.warnings import warnings
from controller.policy.api.predicate_types import VULN
from tests.support.builders import scans
from tests.support.scenes.rescans import EXPLOITED, Rescans, day, ignore, rescans
from tests.support.signers.authorities import T0
from tests.support.signers.pki import DAY

CVE, OTHER = "CVE-2026-1", "CVE-2026-2"
SECOND: Final = 1 / DAY


@pytest.fixture
async def site() -> AsyncIterator[Rescans]:
    async with rescans() as scene:
        yield scene


def announced(report: Report, code: str = "FailingDocumentOutvoted") -> set[str]:
    reasons = (result.reason for result in requirement_results(report))
    return {reason.value_of(Clue.TIME) for reason in reasons if reason and reason.code == code}


async def test_the_warning_names_the_finding_and_the_date_and_then_the_finding_refuses(site: Rescans) -> None:
    for at, found in ((0, ()), (2, ()), (3, (CVE,)), (15, (CVE,))):
        site.scan(at, *found)
    lines = warnings([await site.report(15)])
    assert f"it has a vulnerability that the policy tolerates only until {day(16)}: {CVE} (High)" in lines[0]
    assert lines[0].endswith("Until then, this is only a warning.")
    assert "select" not in f"{lines}{await site.report(15)}".replace("select=", "")

    assert await site.result(16 + SECOND) == ("Deny", ["Vulnerable"])
    refusal = message([await site.report(16 + SECOND)])
    assert f"it is vulnerable to {CVE}" in refusal
    assert "days old" not in refusal


@pytest.mark.parametrize(
    ("spec", "requirement"), [({"mode": "Warn"}, {}), ({}, {"mode": "Warn"}), ({}, {"onFailure": "Warn"})]
)
async def test_there_is_no_date_if_nothing_would_be_refused(
    site: Rescans, spec: dict[str, str], requirement: dict[str, str]
) -> None:
    site.spec, site.requirement = spec, requirement
    site.scan(0)
    site.scan(1, CVE)
    assert announced(await site.report(2)) == {""}


@pytest.mark.parametrize(("clean_at", "end"), [(0, 14), (-12, 4)])
async def test_an_earlier_clean_scan_may_outlast_a_grace(site: Rescans, clean_at: float, end: float) -> None:
    site.rule["grace"] = "3d"
    site.scan(0, made=day(clean_at))
    site.scan(1, scans.trivy_vulnerability(PublishedDate=day(1)))
    assert announced(await site.report(1.5), "VulnerableInGrace") == {day(end)}


async def test_select_all_does_not_call_an_old_scan_the_newest(site: Rescans) -> None:
    site.rule["select"] = "All"
    site.scan(0)
    assert "its newest vulnerability scan is 20 days old" in message([await site.report(20)])
    site.scan(20)
    refusal = " ".join(message([await site.report(20.5)]).split())
    assert "one of its vulnerability scans is 20 days old" in refusal
    assert "select: Any" in refusal
    assert "new digest" not in refusal


def _write_history(site: Rescans, rng: random.Random) -> None:
    """Scans until day 5, of which the last fails. The findings of the others are excused until different times."""
    site.rule |= {"grace": f"{rng.randint(6, 20)}d", "advisories": ["daily"], "ignore": ignore(OTHER, rng.randint(7, 20))}
    site.feed = {"ignore": ignore(EXPLOITED, rng.randint(7, 30))}
    targets: list[dict[str, Any]] = [{}]
    if rng.random() < 0.5:
        site.image = site.images.index("shop/web", "2")
        site.requirement = {"platforms": "IndexOrEach"}
        targets = [{"about": each, "on": rng.choice([each, site.image])} for each in site.image.platforms]
    excused = [
        scans.trivy_vulnerability(OTHER),
        scans.trivy_vulnerability(OTHER, PublishedDate=day(2)),
        scans.trivy_vulnerability("CVE-2026-3", PublishedDate=day(1)),
        scans.trivy_vulnerability(EXPLOITED, "LOW"),
    ]
    for target in targets:
        for at in rng.sample(range(5), rng.randint(1, 3)):
            site.scan(at, *rng.sample(excused, rng.randint(0, 2)), **target)
    site.scan(5, CVE, *rng.sample(excused, rng.randint(0, 2)), **rng.choice(targets))
    if rng.random() < 0.3:
        site.suppress(rng.choice([OTHER, "CVE-2026-3", EXPLOITED]))


@pytest.mark.parametrize("seed", [*range(4), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(4, 40))])
async def test_the_image_is_admitted_just_before_the_date_and_refused_just_after(site: Rescans, seed: int) -> None:
    _write_history(site, random.Random(seed))
    (date,) = announced(await site.report(6))
    end = (datetime.fromisoformat(date).timestamp() - T0) / DAY
    assert (await site.report(end - SECOND)).verdict is Verdict.WARN
    assert (await site.report(end + SECOND)).verdict is Verdict.DENY


async def test_the_warning_locates_the_failing_scan(site: Rescans) -> None:
    site.scan(0)
    site.scan(1, CVE)
    (result,) = requirement_results(await site.report(2))
    assert result.reason
    assert result.reason.found.startswith(f"the failing scan in {site.image.repository}@sha256:")


@pytest.mark.parametrize(
    ("max_age", "days", "age"), [("14d", 20, "20d"), ("14d", 14 + 0.1 / 24, "14d0.1h"), ("24h", 1.5, "36h")]
)
async def test_an_age_is_written_as_in_a_policy(site: Rescans, max_age: str, days: float, age: str) -> None:
    site.rule["maxAge"] = max_age
    site.scan(0)
    (result,) = requirement_results(await site.report(days))
    assert result.reason
    assert (result.reason.expected, result.reason.found) == (f"at most {max_age} old", age)


async def test_a_pass_notes_an_unusable_scan_but_not_an_old_one(site: Rescans) -> None:
    site.scan(0)
    site.scan(15)
    (result,) = requirement_results(await site.report(16))
    assert result.note == ""
    site.attest(16, VULN, scans.predicate(None))
    report = await site.report(17)
    (result,) = requirement_results(report)
    assert report.verdict is Verdict.ALLOW
    assert "has no effect: the scan is empty: expected the scanner's report in scanner.result" in result.note
