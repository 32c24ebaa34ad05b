"""The whole pipeline against a running registry: verdicts, caches, registry requests and failures."""

import asyncio
import gc
import json
from collections.abc import AsyncIterator

import pytest
from aiohttp import web

from controller.base.model.media_types import OCI_ARTIFACT
from controller.base.settings import CacheSettings, Limits, Unmatched
from controller.gate.decision.report import Outcome, Verdict
from controller.policy.compile.compiled import CompiledPolicy
from controller.registry.discovery import Search
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.clocks import PATIENT, timed_out
from tests.support.drivers.gates import Clock, RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.servers import HangingListener
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
OTHER = signing_key("other")
SIGNED = snapshot(policy(authorities=[authority("release", RELEASE)]))
STYLES = [Style.TAG, Style.BUNDLE, Style.MESSAGE]


@pytest.fixture
async def gate(registry: EmbeddedRegistry) -> AsyncIterator[RunningGate]:
    async with RunningGate(local(registry.host)) as running:
        yield running


class TestVerdicts:
    @pytest.mark.parametrize("style", STYLES)
    async def test_signed_is_admitted(self, gate: RunningGate, images: ImageBuilder, signer: Signer, style: Style) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE, style=style)
        report = await gate.evaluate(image.reference, SIGNED)
        assert report.verdict is Verdict.ALLOW
        assert report.digest == image.digest
        assert report.policies[0].requirements[0].checks[-1].signer

    async def test_unsigned_is_denied(self, gate: RunningGate, images: ImageBuilder) -> None:
        report = await gate.evaluate(images.image("shop/web", "1").reference, SIGNED)
        assert report.verdict is Verdict.DENY
        assert codes(report) == ["NoEvidence"]

    @pytest.mark.parametrize("style", STYLES)
    async def test_wrong_key_is_denied(self, gate: RunningGate, images: ImageBuilder, signer: Signer, style: Style) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, OTHER, style=style)
        report = await gate.evaluate(image.reference, SIGNED)
        assert report.verdict is Verdict.DENY
        assert codes(report) == ["WrongKey"]

    @pytest.mark.parametrize("style", STYLES)
    async def test_another_images_signature_is_denied(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer, style: Style
    ) -> None:
        good, bad = images.image("shop/web", "1", content=b"good"), images.image("shop/web", "2", content=b"bad")
        signer.sign(good, RELEASE, style=style)
        signer.copy(good, bad)
        report = await gate.evaluate(bad.reference, SIGNED)
        assert report.verdict is Verdict.DENY
        assert codes(report) == ["WrongDigest"]

    async def test_no_such_image_is_denied(self, gate: RunningGate, registry: EmbeddedRegistry) -> None:
        report = await gate.evaluate(f"{registry.host}/shop/none:1", SIGNED)
        assert (report.verdict, codes(report)) == (Verdict.DENY, ["NotFound"])

    async def test_an_invalid_reference_is_denied(self, gate: RunningGate) -> None:
        report = await gate.evaluate("registry.example.com/UPPER:1", SIGNED)
        assert (report.verdict, codes(report)) == (Verdict.DENY, ["InvalidReference"])

    @pytest.mark.parametrize(
        ("setting", "verdict"),
        [(Unmatched.ALLOW, Verdict.ALLOW), (Unmatched.WARN, Verdict.WARN), (Unmatched.DENY, Verdict.DENY)],
    )
    async def test_an_unmatched_image_gets_the_verdict_of_the_settings_without_a_request(
        self, registry: EmbeddedRegistry, images: ImageBuilder, setting: Unmatched, verdict: Verdict
    ) -> None:
        image = images.image("shop/web", "1")
        elsewhere = snapshot(policy(match={"images": ["registry.example.com/**"]}, authorities=[authority("a", RELEASE)]))
        async with RunningGate(local(registry.host, unmatched_images=setting)) as gate:
            report = await gate.evaluate(image.reference, elsewhere)
        assert (report.verdict, codes(report)) == (verdict, ["Unmatched"])
        assert len(registry.requests) == 0


class TestCaches:
    async def test_a_second_evaluation_needs_no_request(
        self, gate: RunningGate, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        await gate.evaluate(image.reference, SIGNED)
        registry.requests.clear()
        assert (await gate.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW
        assert len(registry.requests) == 0

    async def test_a_moved_tag_is_resolved_again_after_the_tag_ttl(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1", content=b"good")
        signer.sign(image, RELEASE)
        assert (await gate.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW
        moved = images.image("shop/web", "1", content=b"bad")
        gate.clock.pass_(59)
        assert (await gate.evaluate(image.reference, SIGNED)).digest == image.digest
        gate.clock.pass_(2)
        report = await gate.evaluate(image.reference, SIGNED)
        assert (report.verdict, report.digest) == (Verdict.DENY, moved.digest)

    async def test_a_tag_ttl_of_zero_resolves_every_time(
        self, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1", content=b"good")
        signer.sign(image, RELEASE)
        async with RunningGate(local(registry.host, cache=CacheSettings(tag_ttl=0))) as gate:
            assert (await gate.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW
            images.image("shop/web", "1", content=b"bad")
            assert (await gate.evaluate(image.reference, SIGNED)).verdict is Verdict.DENY

    async def test_a_signature_added_after_a_denial_counts_after_20_seconds(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        assert (await gate.evaluate(image.pinned, SIGNED)).verdict is Verdict.DENY
        signer.sign(image, RELEASE)
        gate.clock.pass_(19)
        assert (await gate.evaluate(image.pinned, SIGNED)).verdict is Verdict.DENY
        gate.clock.pass_(2)
        assert (await gate.evaluate(image.pinned, SIGNED)).verdict is Verdict.ALLOW

    async def test_passing_evidence_is_cached_for_ten_minutes(
        self, gate: RunningGate, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        await gate.evaluate(image.pinned, SIGNED)
        registry.requests.clear()
        gate.clock.pass_(599)
        await gate.evaluate(image.pinned, SIGNED)
        assert len(registry.requests) == 0
        gate.clock.pass_(2)
        await gate.evaluate(image.pinned, SIGNED)
        assert len(registry.requests) > 0

    async def test_a_changed_key_takes_effect_at_once_without_a_request(
        self, gate: RunningGate, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        await gate.evaluate(image.reference, SIGNED)
        registry.requests.clear()
        rotated = snapshot(policy(authorities=[authority("release", OTHER)]), number=2)
        report = await gate.evaluate(image.reference, rotated)
        assert (report.verdict, codes(report)) == (Verdict.DENY, ["WrongKey"])
        both = snapshot(policy(authorities=[authority("release", OTHER, RELEASE)]), number=3)
        assert (await gate.evaluate(image.reference, both)).verdict is Verdict.ALLOW
        assert len(registry.requests) == 0

    @pytest.mark.slow
    async def test_cached_verdicts_do_not_keep_a_replaced_policy_in_memory(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        first = snapshot(policy("short-lived", authorities=[authority("release", RELEASE)]), number=1)
        await gate.evaluate(image.reference, first)
        del first
        await gate.evaluate(image.reference, snapshot(policy(authorities=[authority("release", OTHER)]), number=2))
        gc.collect()
        alive = [thing for thing in gc.get_objects() if isinstance(thing, CompiledPolicy) and thing.id.name == "short-lived"]
        assert alive == []

    @pytest.mark.slow
    @pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
    async def test_a_finished_search_is_freed_without_a_garbage_collection(
        self, gate: RunningGate, images: ImageBuilder, signer: Signer, style: Style
    ) -> None:
        """A search holds its downloads, so a burst of SBOMs would otherwise need 100 MiB more."""
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE, style=style)
        gc.collect()
        before = sum(isinstance(thing, Search) for thing in gc.get_objects())
        gc.disable()
        try:
            assert (await gate.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW
            await asyncio.sleep(0)
            assert sum(isinstance(thing, Search) for thing in gc.get_objects()) == before
        finally:
            gc.enable()

    async def test_a_revoked_key_takes_effect_at_once(self, gate: RunningGate, images: ImageBuilder, signer: Signer) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        assert (await gate.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW
        key = f"sha256:{RELEASE.fingerprint}" if not RELEASE.fingerprint.startswith("sha256:") else RELEASE.fingerprint
        revoking = snapshot(policy(authorities=[authority("release", RELEASE)], revoked={"keys": [key]}), number=2)
        report = await gate.evaluate(image.reference, revoking)
        assert report.verdict is Verdict.DENY
        assert report.policies[0].requirements[0].checks[0].reason is not None
        assert report.policies[0].requirements[0].checks[0].reason.code == "Revoked"

    async def test_payloads_too_long_for_the_cache_are_fetched_again_for_a_new_key(
        self, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        async with RunningGate(local(registry.host, cache=CacheSettings(payload_kept_bytes=10))) as gate:
            assert (await gate.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW
            registry.requests.clear()
            renamed = snapshot(policy("renamed", authorities=[authority("release", RELEASE)]), number=2)
            assert (await gate.evaluate(image.reference, renamed)).verdict is Verdict.ALLOW
            assert len(registry.requests) == 0  # the verdict is cached, the payload is not
            both = snapshot(policy(authorities=[authority("release", RELEASE, OTHER)]), number=3)
            assert (await gate.evaluate(image.reference, both)).verdict is Verdict.ALLOW
            assert len(registry.requests) > 0

    async def test_large_payloads_are_verified_in_the_worker_pool(
        self, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        async with RunningGate(local(registry.host, limits=Limits(large_payload_bytes=1))) as gate:
            reports = await asyncio.gather(*(gate.evaluate(image.reference, SIGNED) for _ in range(20)))
        assert {report.verdict for report in reports} == {Verdict.ALLOW}


class TestRequests:
    @pytest.mark.parametrize(("style", "most"), [(Style.TAG, 6), (Style.BUNDLE, 4 + 2 * 3)])
    async def test_fifteen_keys_and_three_signatures_stay_within_the_request_limit(
        self,
        gate: RunningGate,
        registry: EmbeddedRegistry,
        images: ImageBuilder,
        signer: Signer,
        style: Style,
        most: int,
    ) -> None:
        keys = [signing_key(f"budget-{number}") for number in range(15)]
        image = images.image("shop/web", "1")
        signer.sign(image, *keys[:3], style=style)
        names = [f"a{number}" for number in range(15)]
        policies = snapshot(
            policy(
                authorities=[authority(name, key) for name, key in zip(names, keys, strict=True)],
                require=[{"name": "signed", "signature": {"threshold": 3, "of": names}}],
            )
        )
        report = await gate.evaluate(image.reference, policies)
        assert report.verdict is Verdict.ALLOW
        assert len(registry.requests.counted) <= most

    @pytest.mark.slow
    async def test_a_thousand_simultaneous_evaluations_need_the_requests_of_a_single_evaluation(
        self, gate: RunningGate, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image, alone = images.image("shop/web", "1"), images.image("shop/alone", "1")
        signer.sign(image, RELEASE)
        signer.sign(alone, RELEASE)
        await gate.evaluate(alone.reference, SIGNED)
        one = len(registry.requests.counted)
        registry.requests.clear()
        reports = await asyncio.gather(*(gate.evaluate(image.reference, SIGNED, within=60) for _ in range(1000)))
        assert {report.verdict for report in reports} == {Verdict.ALLOW}
        assert len(registry.requests.counted) == one

    async def test_one_tag_in_many_containers_is_resolved_once(
        self, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        async with RunningGate(local(registry.host, cache=CacheSettings(tag_ttl=0))) as gate:
            reports = await gate.evaluate_all([image.reference] * 5, SIGNED)
        assert len({report.digest for report in reports}) == 1
        assert sum(entry.path.endswith("/manifests/1") for entry in registry.requests.of(Kind.MANIFEST)) == 1

    async def test_attestations_are_fetched_only_if_a_policy_requires_them(
        self, gate: RunningGate, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
    ) -> None:
        image = images.image("shop/web", "1")
        signer.sign(image, RELEASE)
        await gate.evaluate(image.reference, SIGNED)
        assert not [entry for entry in registry.requests if entry.path.endswith(".att")]


class TestFailure:
    @pytest.fixture
    async def unavailable(self, faulty_registry: FaultyRegistry) -> AsyncIterator[RunningGate]:
        quick = Limits(retries=0, connect_timeout=60, read_timeout=60, lookup_timeout=60)
        async with RunningGate(local(faulty_registry.host, limits=quick)) as running:
            yield running

    async def test_an_unavailable_registry_is_undecided_and_not_cached(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        faulty_registry.inject(faults.status(503))
        report = await unavailable.evaluate(image.reference, SIGNED)
        assert report.verdict is Verdict.DENY
        assert report.undecided
        faulty_registry.heal()
        assert (await unavailable.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW

    async def test_on_unavailable_warn_admits_with_a_warning(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        faulty_registry.inject(faults.status(503))
        lenient = snapshot(policy(authorities=[authority("release", RELEASE)], onUnavailable="Warn"))
        report = await unavailable.evaluate(image.reference, lenient)
        assert report.verdict is Verdict.WARN
        assert report.undecided

    async def test_a_tag_signature_passes_while_the_referrers_api_fails(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        faulty_registry.inject(faults.status(503), Kind.REFERRERS)
        assert (await unavailable.evaluate(image.reference, SIGNED)).verdict is Verdict.ALLOW

    async def test_missing_evidence_is_undecided_while_the_referrers_api_fails(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        faulty_registry.inject(faults.status(503), Kind.REFERRERS)
        report = await unavailable.evaluate(image.reference, SIGNED)
        assert report.policies[0].requirements[0].outcome is Outcome.UNDECIDED

    async def test_a_verified_digest_stays_verified_while_its_registry_is_unavailable(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        await unavailable.evaluate(image.reference, SIGNED)
        faulty_registry.inject(faults.status(503))
        unavailable.clock.pass_(3600)
        report = await unavailable.evaluate(image.reference, SIGNED)
        assert (report.verdict, report.stale) == (Verdict.ALLOW, True)
        rotated = snapshot(policy(authorities=[authority("release", OTHER)]), number=2)
        assert (await unavailable.evaluate(image.reference, rotated)).verdict is Verdict.DENY
        unavailable.clock.pass_(90_000)
        assert (await unavailable.evaluate(image.reference, SIGNED)).undecided

    async def test_without_pinning_a_stale_tag_is_undecided(self, faulty_registry: FaultyRegistry) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        settings = local(faulty_registry.host, mutate=False, limits=Limits(retries=0))
        async with RunningGate(settings, Clock()) as gate:
            await gate.evaluate(image.reference, SIGNED)
            faulty_registry.inject(faults.status(503))
            gate.clock.pass_(3600)
            by_tag = await gate.evaluate(image.reference, SIGNED)
            by_digest = await gate.evaluate(image.pinned, SIGNED)
        assert (by_tag.verdict, by_tag.undecided) == (Verdict.DENY, True)
        assert (by_digest.verdict, by_digest.stale) == (Verdict.ALLOW, True)

    async def test_a_registry_that_answers_403_is_not_unavailable(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        await unavailable.evaluate(image.pinned, SIGNED)
        faulty_registry.inject(faults.status(403))
        unavailable.clock.pass_(3600)
        report = await unavailable.evaluate(image.pinned, SIGNED)
        assert (report.verdict, report.undecided, report.stale) == (Verdict.DENY, True, False)

    async def test_an_evaluation_ends_at_the_deadline_and_a_retry_uses_the_late_answer(
        self, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        answered = asyncio.Event()

        async def slow(call: faults.Call) -> web.StreamResponse:
            await answered.wait()
            return await call.proceed()

        fault = faulty_registry.inject(slow)
        async with RunningGate(local(faulty_registry.host, limits=Limits(**PATIENT))) as gate:
            late = await timed_out(gate.evaluate(image.pinned, SIGNED), 60, lambda: fault.hits)
            assert (late.verdict, codes(late)) == (Verdict.DENY, ["Deadline"])
            assert faulty_registry.host in str(late.policies[0].requirements[0].reason)
            answered.set()
            report = await gate.evaluate(image.pinned, SIGNED)
            assert report.verdict is Verdict.ALLOW
        assert len([entry for entry in faulty_registry.requests.counted if entry.path.endswith(".sig")]) == 1

    async def test_a_deadline_reason_names_the_slow_storage_host(self, faulty_registry: FaultyRegistry) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE, annotations={"payload": "not predictable"})
        with HangingListener() as storage:
            async with RunningGate(local(faulty_registry.host, storage.host, limits=Limits(**PATIENT))) as gate:
                faulty_registry.inject(faults.redirect(f"http://{storage.host}"), Kind.BLOB)
                late = await timed_out(gate.evaluate(image.pinned, SIGNED), 60, storage.called)
            assert (late.verdict, codes(late)) == (Verdict.DENY, ["Deadline"])
            assert storage.host in str(late.policies[0].requirements[0].reason)

    @pytest.mark.parametrize("document", [{"mediaType": OCI_ARTIFACT, "blobs": []}, {"schemaVersion": 1}])
    async def test_a_tag_that_has_moved_to_a_refused_manifest_has_no_earlier_digest(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry, document: dict[str, object]
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        await unavailable.evaluate(image.reference, SIGNED)
        faulty_registry.put_manifest(image.path, json.dumps(document).encode(), tag="1")
        unavailable.clock.pass_(61)
        assert codes(await unavailable.evaluate(image.reference, SIGNED)) == ["WrongFormat"]
        faulty_registry.inject(faults.status(503))
        report = await unavailable.evaluate(image.reference, SIGNED)
        assert (report.verdict, report.digest) == (Verdict.DENY, None)

    async def test_a_stale_tag_is_not_used_when_the_registry_answers_401(
        self, unavailable: RunningGate, faulty_registry: FaultyRegistry
    ) -> None:
        image = ImageBuilder(faulty_registry).image("shop/web", "1")
        Signer(faulty_registry).sign(image, RELEASE)
        await unavailable.evaluate(image.reference, SIGNED)
        faulty_registry.inject(faults.status(401), path="/manifests/1")
        unavailable.clock.pass_(61)
        report = await unavailable.evaluate(image.reference, SIGNED)
        assert (report.verdict, report.undecided, report.digest) == (Verdict.DENY, True, None)
