"""A request shares lookups with others, and does not wait for all of them. That must not show in a verdict (laws 1 to 4)."""

import asyncio
import gc
import json
from typing import Any

import pytest

from controller.base.settings import CacheSettings, Limits
from controller.gate.admission.subject import Subject, Workload
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer, Style
from tests.support.builders.nightly import ADMITTED, TYPE, nightly, review_requirement
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

AUTHORITIES = [authority("release", signing_key())]
SHOP, BANK = Workload(namespace="shop"), Workload(namespace="bank")
HOUR = 3600
TENANT = policy(
    "mine", kind="TrustPolicy", namespace="shop", mode="Audit", authorities=AUTHORITIES, require=[review_requirement("Any")]
)


def lenient(**spec: Any) -> Any:
    return policy(authorities=AUTHORITIES, onUnavailable="Warn", **spec)


async def test_the_timeout_of_a_tenants_source_is_not_that_of_the_signatures() -> None:
    async with FaultyRegistry() as registry, RunningGate(local(registry.host, limits=Limits(retries=0))) as gate:
        image, policies = ImageBuilder(registry).image("shop/web", "1"), snapshot(lenient(), TENANT)
        registry.inject(faults.hang(), path=".att")
        for _ in range(2):  # the second request joins the lookup that still waits for the attestations
            report = await gate.evaluate(image.pinned, policies, workload=SHOP, within=2)
            assert report.verdict is Verdict.DENY
            gate.clock.pass_(HOUR)


@pytest.mark.parametrize("is_signed", [False, True])
async def test_a_failure_does_not_last_while_another_source_hangs(*, is_signed: bool) -> None:
    async with FaultyRegistry() as registry, RunningGate(local(registry.host, limits=Limits(retries=0))) as gate:
        image, policies = ImageBuilder(registry).image("shop/web", "1"), snapshot(lenient(), TENANT)
        if is_signed:
            Signer(registry).sign(image, signing_key(), style=Style.TAG)
        registry.inject(faults.hang(), path=".att")
        registry.inject(faults.status(503), path=".sig", times=1)
        await gate.evaluate(image.pinned, policies, workload=SHOP, within=1)

        release = asyncio.Event()
        held = registry.inject(faults.held_until(release), path=".sig")
        of_bank = asyncio.create_task(gate.evaluate(image.pinned, policies, workload=BANK))
        await until(lambda: held.hits)
        asyncio.get_running_loop().call_later(0.05, release.set)
        of_shop = await gate.evaluate(image.pinned, policies, workload=SHOP, within=3)  # joins both lookups
        expected = Verdict.ALLOW if is_signed else Verdict.DENY
        assert (await of_bank).verdict is expected
        assert of_shop.verdict is (Verdict.AUDIT if is_signed else Verdict.DENY)


async def test_a_new_referrer_is_unread_until_all_its_layers_have_arrived() -> None:
    async with nightly() as night:
        registry, policies = night.registry, snapshot(policy(authorities=AUTHORITIES, require=[review_requirement("All")]))
        night.attest(style=Style.BUNDLE)
        assert (await night.running_gate.evaluate(night.image.pinned, policies)).verdict is Verdict.ALLOW
        night.running_gate.clock.pass_(HOUR)

        elsewhere = ImageBuilder(registry).image("shop/web", "x", content=b"x")
        subjects = [{"name": "x", "digest": {"sha256": night.image.digest.hex}}]
        passing, failing = (
            night.signer.attest(
                elsewhere, signing_key(), predicate_type=TYPE, predicate={"ok": ok}, style=Style.BUNDLE, subjects=subjects
            )[0]
            for ok in (True, False)
        )
        (failing_layer,) = json.loads(failing.content)["layers"]
        both = json.loads(passing.content)
        both |= {"layers": [*both["layers"], failing_layer], "subject": night.image.descriptor()}
        registry.put_manifest("shop/web", json.dumps(both).encode())
        registry.inject(faults.hang(), path=failing_layer["digest"])
        report = await night.running_gate.evaluate(night.image.pinned, policies, within=2)
        assert (report.verdict, report.stale) == (Verdict.DENY, False)


async def test_an_outage_after_a_rejected_login_brings_no_evidence_back() -> None:
    async with nightly() as night:
        policies = snapshot(policy(authorities=AUTHORITIES, require=[review_requirement("Any")]))
        night.attest()
        assert await night.result() == ADMITTED
        night.running_gate.clock.pass_(HOUR)
        for status, code in ((401, "Unauthorized"), (503, "RegistryError")):
            night.registry.heal()
            night.registry.inject(faults.status(status))
            report = await night.running_gate.evaluate(night.image.pinned, policies)
            assert (report.verdict, codes(report)) == (Verdict.DENY, [code])


async def test_a_tenant_gains_nothing_by_using_up_the_time_in_its_own_queue() -> None:
    limits = Limits(lookups_in_flight=32, retries=0)
    async with FaultyRegistry() as registry, RunningGate(local(registry.host, limits=limits)) as gate:
        unsigned, policies = ImageBuilder(registry).image("shop/web", "1"), snapshot(lenient())
        release, loop = asyncio.Event(), asyncio.get_running_loop()
        held = registry.inject(faults.held_until(release), path="/shop/slow/manifests/")
        registry.inject(faults.slow(1.5), path="sha256-")  # slow, but well within the time of a request
        fillers = [Subject(f"{registry.host}/shop/slow:{number}", "/", SHOP, "web") for number in range(20)]
        filling = asyncio.create_task(gate.gate.pin(fillers, policies, gate.source, loop.time() + 20))
        await until(lambda: held.hits)
        loop.call_later(3, release.set)
        report = await gate.evaluate(unsigned.reference, policies, workload=SHOP, within=4)
        await filling
        assert (report.verdict, codes(report)) == (Verdict.DENY, ["Busy"])


async def test_image_names_do_not_pile_up_in_one_entry_of_the_cache() -> None:
    async with FaultyRegistry() as registry, RunningGate(local(registry.host, cache=CacheSettings(entries=10))) as gate:
        digest = ImageBuilder(registry).image("shop/web", "1").digest
        policies = snapshot(policy(authorities=AUTHORITIES, signatureRepositories=[f"{registry.host}/signatures"]))
        for number in range(30):
            await gate.evaluate(f"{registry.host}/shop/name-{number}@{digest}", policies)
        assert sum(len(entry.value) for entry in gate.gate._store._digests._entries.values()) <= 2 * 10


async def test_cached_reports_keep_no_listings_that_the_cache_has_dropped() -> None:
    async with FaultyRegistry() as registry, RunningGate(local(registry.host, cache=CacheSettings(bytes=200_000))) as gate:
        policies = snapshot(policy(authorities=AUTHORITIES))
        for number in range(6):
            image = ImageBuilder(registry).image("shop/web", str(number), content=str(number).encode())
            manifest = json.loads(Signer(registry).sign(image, signing_key())[0].content)
            (layer,) = manifest["layers"]
            manifest["layers"] = [*({**layer, "annotations": {"copy": str(copy)}} for copy in range(250)), layer]
            registry.put_manifest("shop/web", json.dumps(manifest).encode(), tag=f"sha256-{image.digest.hex}.sig")
            await gate.evaluate(image.pinned, policies)
        gc.collect()
        assert sum(len(listing.entries) for listing in gate.gate._store._listings.values()) <= 200_000 // 256
