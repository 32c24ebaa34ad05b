"""`find --vulnerability` reads plain reports, and does not call an image searched whose scan leaves out its system."""

from controller.policy.api.predicate_types import VULN
from controller.policy.predicates.scans.check import TYPES
from tests.support.builders import scans
from tests.support.scenes.find import SearchScene

CVE = "CVE-2026-1234"
QUESTION = ("--vulnerability", CVE)


async def test_a_scan_that_leaves_out_the_system_proves_no_absence(scene: SearchScene) -> None:
    names = [f"incomplete-{number}" for number in range(len(scans.INCOMPLETE))]
    for name, report in zip(names, scans.INCOMPLETE.values(), strict=True):
        scene.attest(scene.image(name), VULN, scans.predicate(report))
    scene.attest(scene.image("clean"), VULN, scans.predicate(scans.trivy()))
    assert await scene.answer(*QUESTION) == (3, [], names)
    output = " ".join((await scene.find(*QUESTION, "--show-unknown")).out.split())
    assert "the support of debian 10.13 has ended" in output

    with_match = scans.trivy(scans.trivy_vulnerability(CVE), Metadata=scans.END_OF_LIFE)
    scene.attest(scene.image("hit"), VULN, scans.predicate(with_match))
    assert (await scene.answer(*QUESTION))[:2] == (1, ["hit"])


async def test_plain_reports_are_searched(scene: SearchScene) -> None:
    for number, kind in enumerate(TYPES):
        scene.attest(scene.image(f"trivy-{number}"), kind, scans.trivy())
        scene.attest(scene.image(f"grype-{number}"), kind, scans.grype())
    assert await scene.answer(*QUESTION) == (0, [], [])
    scene.attest(scene.image("hit"), VULN, scans.grype(scans.grype_match(CVE)))
    scene.attest(scene.image("old"), VULN, scans.trivy(CreatedAt="2025-01-01T00:00:00Z"))
    assert await scene.answer(*QUESTION) == (1, ["hit"], ["old"])


async def test_a_time_zone_update_is_found(scene: SearchScene) -> None:
    update = scans.trivy_vulnerability("DLA-9999-1", "UNKNOWN", PkgName="tzdata")
    scene.attest(scene.image("web"), VULN, scans.predicate(scans.trivy(update)))
    assert await scene.answer("--vulnerability", "DLA-9999-1") == (1, ["web"], [])
