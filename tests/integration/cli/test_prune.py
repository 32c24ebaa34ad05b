"""`sigward prune` against a running registry: what goes, what stays, and how it is removed."""

import io
import json
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from controller.base.model.reference import Digest, Repository
from controller.base.structs import replace
from controller.gate.decision.report import Verdict
from controller.policy.api.predicate_types import CYCLONEDX, OPENVEX, VULN
from controller.tools.demo import payloads
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import DSSE, SIGSTORE_BUNDLE
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import Clock, RunningGate, authority, local, policy, snapshot
from tests.support.drivers.webhook_in_cluster import asked
from tests.support.scenes.pruning import (
    RECOMMENDED,
    SCANNER,
    SIGSTORE,
    STORAGES,
    Scanned,
    scan_keyless,
    scan_policy,
    timed_authority,
    without_retries,
)
from tests.support.scenes.shared_evidence import Installation
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.authorities import b64
from tests.support.signers.keyless import trust_root_of, trusting
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import SigningParties, attach
from tests.support.signers.pki import DAY
from tests.support.signers.sigstore import STAMP, PrivateSigstore

CVE = "CVE-2026-1"
WRITES = ("POST", "PUT", "DELETE")
in_every_storage = pytest.mark.parametrize("scene", STORAGES, indirect=True)


@pytest.fixture
async def scene(request: pytest.FixtureRequest) -> AsyncIterator[Scanned]:
    async with FaultyRegistry() as registry:
        yield Scanned(registry, getattr(request, "param", "referrers"))


async def removed_days(scene: Scanned, folder: Path, *flags: object) -> list[float]:
    """Prune, and return how many days ago the removed scans were signed."""
    (image,) = (await scene.prune(folder, "--delete", "-o", "json", *flags)).document["images"]
    assert image["result"] != "Error", image["reason"]
    days = {scene.time(day): day for day in range(100)}
    return sorted(days[each["signedAt"]] for each in image["removals"] if each["removed"])


@in_every_storage
async def test_thirty_equal_scans_become_one(scene: Scanned, tmp_path: Path) -> None:
    for day in range(30, 1, -1):
        scene.scan(day, CVE)
    earlier = scene.listed()
    scene.scan(1, CVE)
    newest = scene.listed() - earlier

    printed = await scene.prune(tmp_path)
    assert (printed.code, scene.writes, "add --delete" in printed.err) == (0, [], True)
    assert printed.lines[0] == f"[1/1] {scene.image.reference}: would remove 29 scans, 1 left"
    assert all(line.endswith(f": the scan of {scene.time(1)} repeats it") for line in printed.lines[1:30])

    ran = await scene.prune(tmp_path, "--delete", "-o", "json")
    (image,) = ran.document["images"]
    assert (ran.code, scene.listed(), image["kept"]) == (0, newest, 1)
    times = {"scannedAt": scene.time(1), "signedAt": scene.time(1)}
    assert image["platforms"] == [{"platform": "", "digest": str(scene.image.digest), **times}]
    assert "removed 29 scans, 1 left" in ran.err
    assert not [each for each in scene.registry.requests.of(Kind.BLOB) if each.method == "DELETE"]


@pytest.mark.slow
async def test_thirty_keyless_scans_become_one_unless_another_claim_differs(scene: Scanned, tmp_path: Path) -> None:
    scene.policies = [scan_policy(authorities=[trusting()])]
    scan_keyless(scene, 31, runnerEnvironment="self-hosted")
    for day in range(30, 0, -1):
        scan_keyless(scene, day)
    assert (await removed_days(scene, tmp_path), len(scene.listed())) == (list(range(2, 31)), 2)


@pytest.mark.parametrize(("setting", "removed"), [("Disabled", [2]), ("Require", [])])
async def test_a_scan_without_a_required_second_opinion_is_no_successor(
    scene: Scanned, tmp_path: Path, setting: str, removed: list[int]
) -> None:
    scene.policies = [scan_policy(authorities=[trusting()])]
    for day in (2, 1):
        scan_keyless(scene, day, entries=2)  # the library supports only one log entry
    assert await removed_days(scene, tmp_path, *without_retries(tmp_path, secondOpinion=setting)) == removed


async def test_a_staging_cluster_keeps_the_last_scan_that_passes_in_production(scene: Scanned, tmp_path: Path) -> None:
    scene.policies = [scan_policy(rule={**RECOMMENDED, "failOn": "Critical"})]
    for day, found in {5: [], 4: [], 3: [CVE], 2: [CVE], 1: [CVE]}.items():
        scene.scan(day, *found)
    assert await removed_days(scene, tmp_path, "--older-than", "15d") == [2, 3, 5]


async def test_fewer_findings_and_an_older_database_are_not_a_repeat(scene: Scanned, tmp_path: Path) -> None:
    scene.scan(5, CVE)
    for day, built in {4: 6, 3: 5, 2: 9}.items():
        scene.attest(day, scene.report(day, Trivy={"Server": {"VulnerabilityDB": {"UpdatedAt": scene.time(built)}}}))
    scene.scan(1)
    assert await removed_days(scene, tmp_path) == [4]


@in_every_storage
async def test_everything_else_stays(scene: Scanned, tmp_path: Path) -> None:
    revoked, expired = signing_key("revoked"), signing_key("expired")
    trusted = timed_authority("scanner", SCANNER, revoked, expired)
    trusted["keys"][2]["notAfter"] = scene.time(50)
    lax = timed_authority("lax", expired)
    scene.policies = [scan_policy(authorities=[trusted, lax], revoked={"keys": [revoked.fingerprint]})]
    signer = Signer(scene.registry)
    for day in (40, 30):
        signer.sign(scene.image, SCANNER, style=Style.BUNDLE, annotations={"day": str(day)})
        scene.attest(day, scans.openvex(scans.vex_statement(), timestamp=scene.time(day)), OPENVEX)
        bom = scans.cyclonedx_scan(scans.report_vulnerability())
        scene.attest(day, bom | {"metadata": bom["metadata"] | {"timestamp": scene.time(day)}}, CYCLONEDX)
        scene.attest(day, scene.report(day, Results=[{"Class": "os-pkgs", "Vulnerabilities": [{}]}]))
        scene.attest(None, scene.report(day))
        for key in (revoked, expired, signing_key("stranger")):
            scene.scan(day, CVE, key=key)
    signer.refer(scene.image, SIGSTORE_BUNDLE, b"{", {})
    others = scene.listed()
    scene.scan(2)
    scene.scan(1)
    assert (await removed_days(scene, tmp_path, "--older-than", "15d"), others < scene.listed()) == ([2], True)


@pytest.mark.parametrize(
    "difference",
    ["signer", "scanner", "storage", "timestamp authority", "gap", "no system", "image", "old report", "no time"],
)
async def test_a_scan_that_differs_in_one_way_is_no_successor(scene: Scanned, tmp_path: Path, difference: str) -> None:
    other = signing_key("other")
    scene.policies = [scan_policy(authorities=[timed_authority("scanner", SCANNER, other)])]
    scene.scan(20)
    report = {
        "scanner": {"scanner": {"result": scans.grype(descriptor={"name": "grype", "timestamp": scene.time(1)})}},
        "gap": scene.report(1, Metadata=scans.END_OF_LIFE),
        "no system": scene.report(1, Results=[{"Class": "lang-pkgs"}]),
        "image": scene.report(1, Metadata={"ImageID": f"sha256:{'ab' * 32}"}),
        "old report": scene.report(21),
        "no time": scene.report(1, CreatedAt=None),
    }.get(difference, scene.report(1))
    if difference == "timestamp authority":
        by = SigningParties(SCANNER, scene.now - DAY, clock=SIGSTORE.tsa)
        attach(Signer(scene.registry), scene.image, by, statement(VULN, report, scene.image.digest))
    else:
        scene.storage = "tag" if difference == "storage" else "referrers"
        scene.attest(1, report, key=other if difference == "signer" else SCANNER)
    assert await removed_days(scene, tmp_path, "--older-than", "15d") == []
    scene.storage = "referrers"
    scene.scan(0, CVE)
    assert 20 in await removed_days(scene, tmp_path, "--older-than", "15d")


@pytest.mark.parametrize("flaw", ["no time", "other image", "report from the future", "signed late", "no database"])
async def test_a_scan_that_cannot_be_compared_with_a_later_one_stays(scene: Scanned, tmp_path: Path, flaw: str) -> None:
    other_image = {"ImageID": f"sha256:{'ab' * 32}"}
    database = {"Server": {"VulnerabilityDB": {"UpdatedAt": scene.time(2)}}}
    first, second = {
        "no time": (scene.report(5, CreatedAt=None), scene.report(2)),
        "other image": (scene.report(5, Metadata=other_image), scene.report(2, Metadata=other_image)),
        "report from the future": (scene.report(1), scene.report(2)),
        "signed late": (scene.report(8), scene.report(6)),
        "no database": (scene.report(5), scene.report(2, Trivy=database)),
    }[flaw]
    scene.attest(5, first)
    scene.attest(2, second)
    assert await removed_days(scene, tmp_path) == []


@pytest.mark.parametrize("scene", ["fallback"], indirect=True)
async def test_a_successor_is_in_every_listing_that_has_the_scan(scene: Scanned, tmp_path: Path) -> None:
    scene.scan(3)
    scene.registry.referrers_api = True
    scene.scan(1)
    assert await removed_days(scene, tmp_path) == []


async def test_scans_stay_if_another_policy_revokes_their_key(scene: Scanned, tmp_path: Path) -> None:
    scene.policies.append(policy("revoking", authorities=[authority("release", signing_key("release"))]))
    scene.policies[-1]["spec"]["revoked"] = {"keys": [SCANNER.fingerprint]}
    scene.scan(2)
    scene.scan(1)
    assert await removed_days(scene, tmp_path) == []


async def test_scans_that_differ_only_beyond_the_limit_stay(scene: Scanned, tmp_path: Path) -> None:
    scene.scan(2, CVE, "CVE-2026-2", "CVE-2026-3")
    scene.scan(1, CVE, "CVE-2026-2")
    assert await removed_days(scene, tmp_path, *without_retries(tmp_path, limits={"scanVulnerabilities": 1})) == []


@pytest.mark.parametrize(("kind", "expected"), [("ClusterTrustPolicy", (3, 2)), ("TrustPolicy", (0, 1))])
async def test_only_a_cluster_policy_that_cannot_verify_stops_the_command(
    scene: Scanned, tmp_path: Path, api: ApiServer, kind: str, expected: tuple[int, int]
) -> None:
    without_root = [authority("scanner", SCANNER, trustRoot="deleted")]
    place: dict[str, Any] = {"kind": kind, "namespace": "bank"} if kind == "TrustPolicy" else {}
    api.put("namespaces", {"metadata": {"name": "bank"}})
    api.put("trustroots", trust_root_of(SIGSTORE))
    api.put("clustertrustpolicies", scan_policy())
    api.put(kind.lower().replace("policy", "policies"), scan_policy("broken", authorities=without_root, **place))
    scene.scan(2)
    scene.scan(1)
    flags = ("--kubeconfig", api.kubeconfig(tmp_path), "--insecure-registry", scene.registry.host)
    ran = await sigward("prune", scene.image.reference, "--delete", *flags)
    assert (ran.code, len(scene.listed())) == expected, ran.out


async def test_a_scan_that_another_cluster_may_trust_differently_stays(scene: Scanned, tmp_path: Path) -> None:
    """The first scan also has a timestamp that is unknown here, and the second a signature by an unknown key."""
    signer, unknown_clock = Signer(scene.registry), PrivateSigstore("production").tsa
    by = SigningParties(SCANNER, scene.now - 4 * DAY, SIGSTORE.rekor1, unknown_clock)
    attach(signer, scene.image, by, statement(VULN, scene.report(4), scene.image.digest))
    content = statement(VULN, scene.report(3), scene.image.digest)
    envelope = payloads.envelope(content, SCANNER)
    envelope["signatures"] += payloads.envelope(content, signing_key("production"))["signatures"]
    stored = payloads.encode(envelope)
    stamp = {"SignedRFC3161Timestamp": b64(SIGSTORE.tsa.stamp(stored, scene.now - 3 * DAY))}
    signer.append(scene.image, "att", DSSE, stored, {STAMP: json.dumps(stamp)})
    stored = payloads.encode(payloads.envelope(statement(VULN, scene.report(2), scene.image.digest), SCANNER))
    stamp = {"SignedRFC3161Timestamp": b64(SIGSTORE.tsa.stamp(stored, scene.now - 2 * DAY))}
    signer.append(scene.image, "att", DSSE, stored, {STAMP: json.dumps(stamp)})
    scene.scan(1)
    (image,) = (await scene.prune(tmp_path, "-o", "json")).document["images"]
    assert (image["removals"], image["kept"]) == ([], 4)


async def test_unknown_timestamp_authorities_are_told_apart(scene: Scanned, tmp_path: Path) -> None:
    production, other = PrivateSigstore("production").tsa, PrivateSigstore("other").tsa
    for day, clock in ((3, production), (2, production), (1, other)):
        by = SigningParties(SCANNER, scene.now - day * DAY, SIGSTORE.rekor1, clock)
        attach(Signer(scene.registry), scene.image, by, statement(VULN, scene.report(day), scene.image.digest))
    assert await removed_days(scene, tmp_path) == [3]


async def test_a_tenants_scanner_hides_no_missing_scan(scene: Scanned, tmp_path: Path) -> None:
    own = signing_key("tenant")
    scene.policies.append(
        scan_policy("own", kind="TrustPolicy", namespace="team", authorities=[timed_authority("own", own)])
    )
    scene.scan(9)
    scene.scan(0, key=own)
    (image,) = (await scene.prune(tmp_path, "-o", "json")).document["images"]
    assert image["platforms"][0]["signedAt"] == scene.time(9)


async def test_every_visible_authority_must_accept_the_successor(scene: Scanned, tmp_path: Path) -> None:
    rotated = timed_authority("scanner", SCANNER)
    scene.policies.append(scan_policy("bank", authorities=[rotated]))
    for day in (2, 1):
        scene.scan(day)
    assert (await scene.prune(tmp_path, "-o", "json")).document["images"][0]["kept"] == 1
    rotated["keys"][0]["notAfter"] = scene.time(1.5)
    assert await removed_days(scene, tmp_path) == []


@pytest.mark.parametrize("copy_signed", [1, None])
async def test_the_earliest_copy_stays_while_another_one_does(scene: Scanned, tmp_path: Path, copy_signed: int) -> None:
    for day in (5, 4):
        scene.attest(day, scene.report(5))
    scene.scan(3)
    scene.attest(copy_signed, scene.report(5))
    assert await removed_days(scene, tmp_path) == [4]


@pytest.mark.parametrize(
    ("requirement", "objection"),
    [
        ({"vulnerabilities": RECOMMENDED}, ""),
        ({"vulnerabilities": {**RECOMMENDED, "advisories": ["daily"]}}, ""),
        ({"vulnerabilities": {"select": "Newest", "maxAge": "15d"}}, ""),
        ({"attestation": {"predicateType": "cyclonedx"}}, ""),
        ({"vulnerabilities": {**RECOMMENDED, "maxAge": "30d"}}, "has a longer `maxAge`"),
        ({"vulnerabilities": {"select": "Any"}}, "has no `maxAge`"),
        ({"vulnerabilities": {**RECOMMENDED, "select": "All"}}, "has `select: All`"),
        ({"attestation": {"predicateType": "vuln"}}, "reads scans as an `attestation`"),
    ],
)
async def test_a_policy_that_may_need_an_old_scan_is_named(
    scene: Scanned, tmp_path: Path, requirement: dict[str, Any], objection: str
) -> None:
    match = {"images": ["*/**"], "objectSelector": {"matchLabels": {"tier": "payments"}}}
    scene.policies.append(scan_policy("strict", match=match, mode="Audit", require=[{"name": "own", **requirement}]))
    for day, found in {20: [], 2: [CVE], 1: [CVE]}.items():
        scene.scan(day, *found)
    printed = await scene.prune(tmp_path, "--older-than", "15d")
    line = f'  --older-than does not apply, because of policy strict: its requirement "own" {objection}'
    assert (printed.code, line in printed.lines) == (0, bool(objection))
    assert ("it is older than --older-than" in printed.out) == (not objection)
    assert await removed_days(scene, tmp_path, "--older-than", "15d") == ([2] if objection else [2, 20])


@pytest.mark.parametrize(("select", "removed"), [("Any", [20]), ("Newest", [])])
async def test_an_old_scan_that_fails_at_any_age_stays_for_select_newest(
    scene: Scanned, tmp_path: Path, select: str, removed: list[int]
) -> None:
    scene.policies = [scan_policy(rule={**RECOMMENDED, "select": select})]
    scene.scan(20, CVE, "CVE-2026-2")
    scene.scan(1)
    flags = without_retries(tmp_path, limits={"vulnerabilitiesKept": 1})
    assert await removed_days(scene, tmp_path, "--older-than", "15d", *flags) == removed


@pytest.mark.parametrize(("original", "removed"), [("shop", []), ("bank", [20])])
async def test_a_policy_for_another_name_objects_only_for_a_copy_of_the_image(
    scene: Scanned, tmp_path: Path, original: str, removed: list[int]
) -> None:
    scene.policies.append(scan_policy("copies", {"select": "Any"}, match={"images": ["copies.example.com/**"]}))
    scene.scan(20, CVE)
    scene.scan(1)
    flags = without_retries(tmp_path, remap={"copies.example.com/all": f"{scene.registry.host}/{original}"})
    assert await removed_days(scene, tmp_path, "--older-than", "15d", *flags) == removed


async def test_the_policies_of_all_namespaces_are_asked(scene: Scanned, tmp_path: Path, api: ApiServer) -> None:
    api.put("clustertrustpolicies", scan_policy())
    api.put("trustroots", trust_root_of(SIGSTORE))
    scene.scan(20)
    scene.scan(1, CVE)

    async def ask() -> tuple[int, list[str], str]:
        place = ("--kubeconfig", api.kubeconfig(tmp_path), "--insecure-registry", scene.registry.host)
        ran = await sigward("prune", scene.image.reference, "--older-than", "15d", "-o", "json", *place)
        (image,) = ran.document["images"]
        return len(image["removals"]), [each["policy"] for each in image["objections"]], ran.err

    assert (await ask())[:2] == (1, [])
    api.put("namespaces", {"metadata": {"name": "bank"}})
    api.put("trustpolicies", scan_policy("own", {"select": "Any", "maxAge": "30d"}, kind="TrustPolicy", namespace="bank"))
    assert (await ask())[:2] == (0, ["bank/own"])
    api.put("trustpolicies", scan_policy("own", {**RECOMMENDED, "of": ["unknown"]}, kind="TrustPolicy", namespace="bank"))
    assert (await ask())[:2] == (0, ["bank/own"])
    api.faults["trustpolicies"] = 403
    removals, _, errors = await ask()
    assert (removals, "you may not list the TrustPolicies" in errors) == (0, True)


@in_every_storage
async def test_the_index_and_each_platform_are_pruned(scene: Scanned, tmp_path: Path) -> None:
    scene.image = ImageBuilder(scene.registry).index("shop/multi", "1", attestations=["https://spdx.dev/Document"])
    amd, arm = scene.image.platforms
    for day in (3, 2):
        scene.scan(day, on=amd)
        scene.attest(day, scene.report(day, Metadata={"RepoDigests": [str(amd.pinned)]}))
    ran = await scene.prune(tmp_path, "--delete")
    assert (ran.code, len(scene.listed()), len(scene.listed(amd))) == (1, 1, 1)
    assert "linux/arm64" in ran.lines[0].partition("removed 2 scans, 2 left; ")[2]
    scene.scan(1, on=arm)
    ran = await scene.prune(tmp_path, "-o", "json")
    times = [each["scannedAt"] for each in ran.document["images"][0]["platforms"]]
    assert (ran.code, times) == (0, [scene.time(2), scene.time(1)])


@in_every_storage
async def test_a_signature_repository_is_pruned_for_all_its_readers(scene: Scanned, tmp_path: Path) -> None:
    elsewhere = replace(scene.image, repository=Repository(scene.registry.host, "sigs/all"))
    places: dict[str, Any] = {"signatureRepositories": [str(elsewhere.repository)]}
    other_name = {"images": [f"{scene.registry.host}/production/**"]}
    scene.policies = [scan_policy(**places), scan_policy("production", {"select": "Any"}, match=other_name, **places)]
    for day, found in {20: [CVE], 3: [], 2: []}.items():
        scene.scan(day, *found, on=elsewhere)
    scene.scan(1)
    assert (await removed_days(scene, tmp_path, "--older-than", "15d"), len(scene.listed(elsewhere))) == ([3], 2)


@pytest.mark.parametrize("scene", ["tag"], indirect=True)
async def test_no_mirror_is_asked(scene: Scanned, tmp_path: Path) -> None:
    scene.scan(2)
    scene.scan(1)
    async with FaultyRegistry() as mirror:
        registries = {scene.registry.host: {"mirrors": [mirror.host], "mirrorsComplete": True}}
        flags = (*without_retries(tmp_path, registries=registries), "--insecure-registry", mirror.host)
        assert (await removed_days(scene, tmp_path, *flags), list(mirror.requests)) == ([2], [])


@in_every_storage
async def test_a_registry_without_delete_only_unlists(scene: Scanned, tmp_path: Path) -> None:
    for day in (3, 2, 1):
        scene.scan(day)
    scene.registry.inject(faults.status(405), methods=["DELETE"])
    ran = await scene.prune(tmp_path, "--delete")
    expected = {"tag": (0, 1, False), "fallback": (0, 1, True), "referrers": (3, 3, False)}[scene.storage]
    assert (ran.code, len(scene.listed()), "stay in its storage" in ran.out) == expected


@in_every_storage
async def test_a_token_is_requested_for_each_permission(
    scene: Scanned, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scene.registry.authentication = TokenAuthentication(Account("job", "secret"), Account("reader", "secret", push=()))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    scene.scan(2)
    scene.scan(1)
    for user, expected in {"reader": (3, 2), "job": (0, 1)}.items():
        logins = {"auths": {scene.registry.host: {"username": user, "password": "secret"}}}
        (tmp_path / "config.json").write_text(json.dumps(logins), encoding="utf-8")
        ran = await scene.prune(tmp_path, "--delete")
        assert (ran.code, len(scene.listed())) == expected, ran.out


@in_every_storage
async def test_an_image_whose_listing_has_changed_is_left_alone(scene: Scanned, tmp_path: Path) -> None:
    scene.scan(2)
    scene.scan(1)

    async def attest_meanwhile(call: faults.Call) -> web.StreamResponse:
        scene.attest(0, scans.openvex(scans.vex_statement()), OPENVEX)
        return await call.proceed()

    scene.registry.inject(attest_meanwhile, Kind.BLOB, times=1)
    ran = await scene.prune(tmp_path, "--delete")
    assert (ran.code, len(scene.listed()), "has changed the listing" in ran.out) == (3, 3, True)


@pytest.mark.parametrize("scene", ["tag"], indirect=True)
async def test_a_change_of_a_listing_without_removals_also_counts(scene: Scanned, tmp_path: Path) -> None:
    scene.scan(2)
    scene.scan(1)

    async def sign_a_copy_meanwhile(call: faults.Call) -> web.StreamResponse:
        scene.storage = "referrers"
        scene.attest(0, scene.report(2))
        return await call.proceed()

    scene.registry.inject(sign_a_copy_meanwhile, Kind.BLOB, times=1)
    ran = await scene.prune(tmp_path, "--delete")
    assert (ran.code, scene.writes, "has changed the listing" in ran.out) == (3, [], True)


@in_every_storage
async def test_a_write_without_effect_is_noticed(scene: Scanned, tmp_path: Path) -> None:
    scene.scan(2)
    scene.scan(1)
    scene.registry.inject(faults.status(201), Kind.MANIFEST, methods=WRITES)
    ran = await scene.prune(tmp_path, "--delete")
    assert (ran.code, "still lists what was removed" in ran.out, "did not finish removing" in ran.out) == (3, True, True)


@pytest.mark.parametrize("storage", [*STORAGES, "both listings"])
@pytest.mark.slow
async def test_the_image_starts_after_each_write_and_the_next_run_finishes(storage: str, tmp_path: Path) -> None:
    policies = snapshot(scan_policy(rule={"select": "Newest", "maxAge": "14d"}), trust_root_of(SIGSTORE))
    for writes in range(10):
        async with FaultyRegistry() as registry:
            scene, settings = Scanned(registry, storage.replace("both listings", "fallback")), local(registry.host)
            for day in (3, 2, 1):
                scene.scan(day)
            registry.referrers_api |= storage == "both listings"
            async with RunningGate(settings, Clock(scene.now)) as warm, RunningGate(settings, Clock(scene.now)) as new:
                assert (await warm.evaluate(scene.image.pinned, policies)).verdict is Verdict.ALLOW
                cut = registry.inject(faults.reset(), methods=WRITES, skip=writes)
                ran = await scene.prune(tmp_path, "--delete", *without_retries(tmp_path))
                for gate in (new, warm, warm):
                    assert (await gate.evaluate(scene.image.pinned, policies)).verdict is Verdict.ALLOW
                    gate.clock.pass_(settings.cache.evidence_ttl + 1)
            assert ran.code == (3 if cut.hits and "stay in its storage" not in ran.out else 0)
            registry.heal()
            assert ((await scene.prune(tmp_path, "--delete")).code, len(scene.listed())) == (0, 1)
            if not cut.hits:
                assert writes >= 2
                return
    pytest.fail("the command never finished")


@pytest.mark.slow
@pytest.mark.linux
@in_every_storage
async def test_the_evidence_for_outages_admits_before_and_after_its_renewal(
    scene: Scanned, tmp_path: Path, api: ApiServer
) -> None:
    site = Installation(api, scene.registry, tmp_path)
    for each in api.all("clustertrustpolicies"):
        api.delete("clustertrustpolicies", each["metadata"]["name"])
    api.put("clustertrustpolicies", scan_policy())
    api.put("trustroots", trust_root_of(SIGSTORE))
    scene.image = site.image
    for day, found in {4: [], 3: [], 2: [CVE], 1: [CVE]}.items():
        scene.scan(day, *found)

    async def starts_in_an_outage() -> bool:
        site.fail()
        async with site.replica() as replica:
            is_admitted, _ = await asked(replica, scene.image)
        scene.registry.heal()
        return is_admitted

    async with site.operator() as operator:
        assert (await removed_days(scene, tmp_path), await starts_in_an_outage()) == ([2, 4], True)
        await site.next_round(operator)
    assert await starts_in_an_outage()


@pytest.mark.slow
async def test_an_error_affects_only_its_image(scene: Scanned, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    silent, limited = (ImageBuilder(scene.registry).image(f"shop/{name}", "1") for name in ("silent", "limited"))
    for image in (silent, limited, scene.image):
        scene.scan(2, on=image)
        scene.scan(1, on=image)
    scene.registry.inject(faults.hang(), Kind.REFERRERS, path="silent")
    scene.registry.inject(faults.status(429), Kind.BLOB, path="limited", times=1)
    deleted = f"{scene.image.repository}@{Digest.of(b'deleted')}"
    lines = "\n".join(map(str, (silent.reference, limited.reference, "wrong name:1", deleted, "", scene.image.reference)))
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(lines.encode())))
    ran = await scene.prune(tmp_path, "--delete", "--timeout=2s", "-o", "json", *without_retries(tmp_path), images=["-"])
    assert [each["result"] for each in ran.document["images"]] == ["Error", "Error", "Error", "NotFound", "Scanned"]
    assert (ran.code, [len(scene.listed(each)) for each in (silent, limited, scene.image)]) == (3, [2, 2, 1])
    assert (await scene.prune(tmp_path, images=[deleted])).code == 0


async def test_an_empty_list_is_wrong_usage(scene: Scanned, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"\n")))
    ran = await scene.prune(tmp_path, images=["-"])
    assert (ran.code, "standard input has no image" in ran.err) == (2, True)


@pytest.mark.parametrize(
    ("key", "day", "found"),
    [
        ("stranger", 1, "no trusted key made this signature"),
        ("release", 1, "a scan by a signer that no requirement for scans names"),
        ("scanner", None, "a scan without a proven signing time"),
    ],
)
async def test_an_image_without_a_usable_scan_says_why(
    scene: Scanned, tmp_path: Path, key: str, day: int | None, found: str
) -> None:
    scene.policies.append(policy("signed", authorities=[timed_authority("release", signing_key("release"))]))
    scene.attest(day, scene.report(1), key=signing_key(key))
    ran = await scene.prune(tmp_path)
    assert (ran.code, f"it has no trusted and usable scan (found {found}" in ran.out) == (1, True), ran.out
    assert "0 left" not in ran.out


async def test_a_scan_with_a_malformed_statement_says_why(scene: Scanned, tmp_path: Path) -> None:
    content = statement(VULN, scene.report(1), scene.image.digest).replace(b"{", b'{"predicate": {}, ', 1)
    attach(Signer(scene.registry), scene.image, SigningParties(SCANNER, scene.now - DAY, SIGSTORE.rekor1), content)
    ran = await scene.prune(tmp_path)
    assert (ran.code, "twice" in ran.out) == (1, True), ran.out


async def test_an_index_without_platforms_has_no_scan(scene: Scanned, tmp_path: Path) -> None:
    scene.image = ImageBuilder(scene.registry).index("shop/empty", "1", platforms=())
    ran = await scene.prune(tmp_path)
    assert (ran.code, "the index has no platform" in ran.out) == (1, True), ran.out


async def test_a_copy_without_a_platform_says_to_copy_all(scene: Scanned, tmp_path: Path) -> None:
    scene.image = ImageBuilder(scene.registry).index("shop/multi", "1")
    scene.registry.inject(faults.status(404), Kind.MANIFEST, path=str(scene.image.platforms[1].digest))
    ran = await scene.prune(tmp_path)
    assert (ran.code, "copy the image with all platforms" in ran.out) == (3, True), ran.out


async def test_an_unreadable_image_does_not_count_as_deleted(scene: Scanned, tmp_path: Path) -> None:
    scene.registry.inject(faults.status(200), Kind.MANIFEST)
    ran = await scene.prune(tmp_path, "-o", "json", *without_retries(tmp_path))
    assert (ran.code, ran.document["images"][0]["result"]) == (3, "Error")


async def test_an_image_that_no_policy_matches_is_not_looked_up(scene: Scanned, tmp_path: Path) -> None:
    scene.policies = [scan_policy(match={"images": [f"{scene.registry.host}/bank/**"]})]
    ran = await scene.prune(tmp_path)
    assert (ran.code, "no policy matches it" in ran.out, list(scene.registry.requests)) == (1, True, [])
