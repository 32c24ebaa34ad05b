"""Evidence that passes with a warning: a scan with an old database, and a keyless signature without a proven time."""

from collections.abc import Callable
from typing import Any, Final

import pytest

from controller.gate.decision.report import Report, Verdict
from controller.policy.api.predicate_types import VULN
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import COSIGN_SIGN, SIGSTORE_BUNDLE
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.webhook.response import build_response
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.drivers.gates import START, Clock, RunningGate, authority, codes, local, policy, snapshot
from tests.support.signers.authorities import T0
from tests.support.signers.keyless import trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import SigningParties, attach
from tests.support.signers.pki import DAY
from tests.support.signers.sigstore import PrivateSigstore, written

RELEASE, PRIVATE = signing_key("release"), PrivateSigstore("private")
Scan = Callable[[str], dict[str, Any]]


def _scan(report: Any) -> dict[str, Any]:
    return scans.predicate(report, scanStartedOn=written(START))


def _grype(database: dict[str, Any]) -> dict[str, Any]:
    return _scan(scans.grype(descriptor={"name": "grype", "db": database}))


SCANNERS: Final[dict[str, Scan]] = {
    "Grype": lambda built: _grype({"status": {"built": built}}),
    "older Grype": lambda built: _grype({"built": built}),
    "Trivy with a server": lambda built: _scan(
        scans.trivy(CreatedAt=written(START), Trivy={"Server": {"VulnerabilityDB": {"UpdatedAt": built}}})
    ),
    "in-toto": lambda built: {
        **_grype({}),
        "scanner": {"db": {"lastUpdate": built}, "result": _grype({})["scanner"]["result"]},
    },
}


def attest(signer: Signer, image: Image, scan: dict[str, Any]) -> None:
    attach(signer, image, SigningParties(RELEASE, START, PRIVATE.rekor1), statement(VULN, scan, image.digest))


async def reports(registry: EmbeddedRegistry, image: Image, written_policy: Any, *times: float) -> list[Report]:
    """Evaluate the image at these times, in one process."""
    settings, clock = local(registry.host), Clock(times[0])
    policies = snapshot(written_policy, trust_root_of(PRIVATE), settings=settings)
    found = []
    async with RunningGate(settings, clock) as gate:
        for time in times:
            clock.now = time
            found.append(await gate.evaluate(image.reference, policies))
    return found


def scan_policy(**rule: Any) -> dict[str, Any]:
    trusted = authority("release", RELEASE, trustRoot="private")
    return policy(authorities=[trusted], require=[{"name": "scan", "vulnerabilities": rule}])


@pytest.mark.parametrize("scan", SCANNERS.values(), ids=SCANNERS)
@pytest.mark.parametrize(("max_age", "days"), [("24h", 5), ("240h", 10)])
async def test_a_database_gets_a_warning_after_max_age_and_five_days(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, scan: Scan, max_age: str, days: int
) -> None:
    image, built = images.image("shop/web", "1"), written(START + 10 - days * DAY)
    attest(signer, image, scan(built))
    before, after = await reports(registry, image, scan_policy(maxAge=max_age), START + 8, START + 12)
    assert (before.verdict, after.verdict, codes(after)) == (Verdict.ALLOW, Verdict.WARN, ["TooOld"])
    assert f"database is of {built[:10]}" in str(after.policies[0].requirements[0].reason)


@pytest.mark.parametrize("built", ["0001-01-01T00:00:00Z", "", "2025"])
async def test_a_database_without_a_date_gets_no_warning(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, built: str
) -> None:
    image = images.image("shop/web", "1")
    attest(signer, image, SCANNERS["Grype"](built))
    assert (await reports(registry, image, scan_policy(maxAge="24h"), START + 8))[0].verdict is Verdict.ALLOW


@pytest.mark.parametrize("order", [1, -1])
async def test_an_old_database_needs_no_warning_without_max_age_or_beside_a_new_one(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, order: int
) -> None:
    alone, both = (images.image("shop/web", tag, content=tag.encode()) for tag in "12")
    old, new = (SCANNERS["Grype"](written(START - days * DAY)) for days in (30, 1))
    attest(signer, alone, old)
    for scan in (old, new)[::order]:
        attest(signer, both, scan)
    assert (await reports(registry, alone, scan_policy(), START + 8))[0].verdict is Verdict.ALLOW
    assert (await reports(registry, both, scan_policy(maxAge="24h"), START + 8))[0].verdict is Verdict.ALLOW


@pytest.mark.parametrize(("stamps", "verdict"), [((0,), Verdict.WARN), ((0, 1), Verdict.ALLOW), ((1, 0), Verdict.ALLOW)])
async def test_a_signature_that_ends_with_its_certificate_gets_a_warning(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, stamps: tuple[int, ...], verdict: Verdict
) -> None:
    image = images.image("shop/web", "1")
    for count in stamps:
        bundle = PRIVATE.sign_statement((), stamps=count, content=statement(COSIGN_SIGN, {}, image.digest))
        signer.refer(image, SIGSTORE_BUNDLE, payloads.encode(bundle), {})
    (report,) = await reports(registry, image, policy(authorities=[{**trusting(), "transparencyLog": "Optional"}]), T0 + 60)
    assert report.verdict is verdict
    if verdict is Verdict.WARN:
        warnings = " ".join(build_response([report]).warnings)
        assert f"is valid only until {written(T0 + 600)}" in warnings
        assert "a timestamped signature" in warnings
