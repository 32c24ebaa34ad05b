"""With `sharedCache.outages`, a real server holds what does not fit into the Secrets. It can only withhold."""

import asyncio
import itertools
import json
import re
import signal
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from controller.base.concurrency.load import Load
from controller.base.model.reference import Digest
from controller.base.settings import Limits, Settings, SharedCacheSettings
from controller.base.telemetry import Telemetry
from controller.base.units import KIB
from controller.gate.shared_cache.contents import ContentServer
from controller.tools.demo.request_log import Kind
from tests.interop.shared_cache.fleet import REVIEWED, Fleet
from tests.support.builders.reviews import pod, review
from tests.support.drivers.webhook_in_cluster import asked, put
from tests.support.scenes.shared_evidence import ADMITTED, ATTESTED, HOUR, UNKNOWN, Installation, coverage
from tests.support.servers.apiserver import ApiServer

pytestmark = pytest.mark.interop


def connect(site: Installation, fleet: Fleet, *, outages: bool) -> None:
    shared_cache = SharedCacheSettings.model_validate(fleet.server.settings(outages=outages))
    site.settings = site.settings.model_copy(update={"shared_cache": shared_cache})


@pytest.fixture
async def site(fleet: Fleet, tmp_path: Path) -> AsyncIterator[Installation]:
    """The statement of `site.image` is too large for a Secret, and for memory."""
    async with ApiServer() as api:
        site = Installation(api, fleet.registry, tmp_path)
        put(api, ATTESTED)
        site.attest(good=True, padding=80 * KIB)
        connect(site, fleet, outages=True)
        yield site


async def test_without_the_value_the_operator_leaves_the_server_alone(site: Installation, fleet: Fleet) -> None:
    connect(site, fleet, outages=False)
    await site.operate()
    assert not fleet.server.entries()


async def test_a_lost_server_loses_only_what_the_secrets_lack(site: Installation, fleet: Fleet) -> None:
    small = site.run("small")
    site.attest(good=True, image=small)
    await site.operate()
    site.fail()
    async with site.operator() as operator:  # a new leader in the outage
        await site.next_round(operator)
        assert coverage(operator) == {"covered": 2}
    assert await site.verdict() == ADMITTED
    entries = fleet.server.entries()
    for name, other in zip(entries, [*list(entries.values())[1:], b"forged"], strict=True):
        fleet.server.call("SET", name, other)
    assert (await site.verdict(), await site.verdict(small)) == (UNKNOWN, ADMITTED)
    fleet.server.process.kill()
    assert (await site.verdict(), await site.verdict(small)) == (UNKNOWN, ADMITTED)


async def test_lost_entries_are_filled_again_also_those_of_further_rounds(site: Installation, fleet: Fleet) -> None:
    site.settings = site.settings.model_copy(
        update={"limits": site.settings.limits.model_copy(update={"attestations_per_image": 1})}
    )
    site.attest(good=True, padding=81 * KIB)
    async with site.operator() as operator:
        assert await site.next_round(operator) == 0
        for _ in range(3):
            fleet.server.call("FLUSHALL")
            assert await site.next_round(operator) == 2
            assert coverage(operator) == {"covered": 1}
    site.fail()
    assert await site.verdict() == ADMITTED


async def test_what_a_full_server_rejects_is_reported_and_tried_only_once_more(site: Installation, fleet: Fleet) -> None:
    fleet.server.call("CONFIG", "SET", "maxmemory", 1)
    async with site.operator() as operator:
        assert coverage(operator) == {"no_room": 1}
        assert (await site.next_round(operator), coverage(operator)) == (1, {"no_room": 1})
        assert (await site.next_round(operator), coverage(operator)) == (0, {"no_room": 1})
        fleet.server.call("CONFIG", "SET", "maxmemory", 0)
        site.clock.pass_(6 * HOUR)
        assert (await site.next_round(operator), coverage(operator)) == (1, {"covered": 1})


def limit_memory(fleet: Fleet, free_bytes: int) -> None:
    """Give the server the guide's eviction policy, and this much free memory."""
    guide = (Path(__file__).parents[3] / "docs/guides/operations/shared-cache.md").read_text()
    fleet.server.call("CONFIG", "SET", "maxmemory-policy", re.findall(r"--maxmemory-policy, ([\w-]+)", guide)[0])
    fleet.server.call("CONFIG", "SET", "maxmemory", fleet.server.call("INFO", "memory")["used_memory"] + free_bytes)


async def test_a_server_that_is_too_small_keeps_whole_images_and_the_counts_are_true(
    site: Installation, fleet: Fleet
) -> None:
    images = [site.image, *(site.run(f"web{number}") for number in range(9))]
    for image, padding in itertools.product(images[1:], (80 * KIB, 81 * KIB, 82 * KIB)):
        site.attest(good=True, padding=padding, image=image)
    limit_memory(fleet, 2000 * KIB)
    async with site.operator() as operator:
        for _ in range(2):
            await site.next_round(operator)
        counts = coverage(operator)
    site.fail()
    async with site.replica() as replica:
        admitted = sum([await asked(replica, image) == ADMITTED for image in images])
    assert counts == {"covered": admitted, "no_room": len(images) - admitted}
    assert len(images) / 3 < admitted < len(images)


async def test_the_lookups_of_replicas_give_way_to_content_in_a_full_server(site: Installation, fleet: Fleet) -> None:
    member = fleet.replica(outages=True)
    images = [fleet.signed(f"shop/large{number}") for number in range(8)]
    for image in images:
        fleet.review(image, good=True, note="x" * 300 * KIB)
        assert await member.admits(image.pinned, REVIEWED)
    limit_memory(fleet, -1000 * KIB)
    assert await member.admits(fleet.signed("shop/rejected").pinned)
    assert member.counted("writes") == {"stored": len(images), "failed": 1}
    async with site.operator() as operator:
        assert coverage(operator) == {"no_room": 1}
        fleet.server.call("FLUSHALL")  # the lookups expire, on the server's own clock
        fleet.clock.pass_(HOUR / 3)
        for image in images:
            assert await member.admits(image.pinned, REVIEWED)
        assert not fleet.server.entries()
        await site.next_round(operator)
        assert coverage(operator) == {"covered": 1}
    fleet.clock.pass_(HOUR)
    before = len(fleet.server.entries())
    assert await member.admits(fleet.signed().pinned)
    assert len(fleet.server.entries()) == before + 1


async def test_the_refusal_tells_a_slow_server_from_lost_content(site: Installation, fleet: Fleet) -> None:
    await site.operate()
    site.fail()
    limits = site.settings.limits.model_copy(update={"object_timeout": 1.0})
    slow = SharedCacheSettings.model_validate(fleet.server.settings(outages=True, timeout="50ms"))
    request = review(pod(f"{site.image.reference}@{site.image.digest}"))
    fleet.server.call("FLUSHALL")
    async with site.replica() as replica:
        assert "no earlier evidence that admits this image was stored" in (await replica.validate(request)).message
    site.settings = site.settings.model_copy(update={"limits": limits, "shared_cache": slow})
    fleet.server.process.send_signal(signal.SIGSTOP)
    async with site.replica() as replica:
        message = (await replica.validate(request)).message
    assert "the shared cache, which holds the earlier evidence, did not respond, try again" in message
    assert "was stored" not in message


@pytest.mark.parametrize("event", ["deleted", "rejected"])
async def test_the_server_cannot_bring_back_what_the_operator_has_seen_go(
    site: Installation, fleet: Fleet, event: str
) -> None:
    async with site.operator() as operator:
        entries = fleet.server.entries()
        tag = site.registry.manifest(site.image.path, f"sha256-{site.image.digest.hex}.att")
        assert tag
        if event == "deleted":
            site.registry.delete_blob(site.image.path, Digest.parse(json.loads(tag.content)["layers"][0]["digest"]))
        else:
            site.fail(Kind.BLOB, status=401)
        await site.next_round(operator)
    for name, entry in entries.items():
        fleet.server.call("SET", name, entry)
    site.fail()
    assert await site.verdict() == UNKNOWN


async def test_entries_last_while_a_stored_listing_needs_them(site: Installation, fleet: Fleet) -> None:
    async with site.operator() as operator:
        names = list(fleet.server.entries())
        for name in names:
            fleet.server.call("EXPIRE", name, HOUR)
        await site.next_round(operator)
        assert min(fleet.server.call("TTL", name) for name in names) > 24 * HOUR
        site.api.delete("pods", "web", "shop")
        site.clock.pass_(24 * HOUR)
        await site.next_round(operator)
        await site.next_round(operator)
        assert not fleet.server.entries()


async def test_the_lag_of_a_replica_is_no_failure_of_the_server(fleet: Fleet) -> None:
    settings, load = Settings(limits=Limits(object_timeout=0.3)), Load()
    operator, replica = (
        ContentServer(SharedCacheSettings.model_validate(fleet.server.settings(timeout=timeout)), settings, Telemetry())
        for timeout in ("60s", "300ms")
    )
    await operator.write_some({b"fingerprint": b"content"})
    load.start()
    load.begin_request()
    reading = asyncio.create_task(replica.read(b"fingerprint"))
    while not reading.done():
        time.sleep(0.4)  # noqa: ASYNC251 - each turn of the loop takes longer than the timeout
        await asyncio.sleep(0)
    load.stop()
    await asyncio.gather(operator.close(), replica.close())
    assert reading.result() == b"content"


@pytest.mark.parametrize(("step", "is_paused"), [(-HOUR, False), (HOUR, False), (-5, True), (5, True)])
async def test_only_the_correction_of_a_wrong_clock_ends_the_backoff_from_a_full_server(
    fleet: Fleet, step: float, *, is_paused: bool
) -> None:
    member = fleet.replica(outages=True)
    fleet.server.call("CONFIG", "SET", "maxmemory", 1)
    assert await member.admits(fleet.signed("shop/rejected").pinned)
    fleet.server.call("CONFIG", "SET", "maxmemory", 0)
    fleet.clock.pass_(step)
    assert await member.admits(fleet.signed("shop/next").pinned)
    assert ("stored" not in member.counted("writes")) is is_paused


async def test_only_the_content_that_no_other_namespace_needs_leaves_with_a_namespace(
    site: Installation, fleet: Fleet
) -> None:
    async with site.operator() as operator:
        before = set(fleet.server.entries())
        site.run("web", "bank")
        site.attest(good=True, padding=80 * KIB, image=site.run("preview", "bank"))
        await site.next_round(operator)
        assert set(fleet.server.entries()) > before
        for name in ("web", "preview"):
            site.api.delete("pods", name, "bank")
        site.api.delete("namespaces", "bank")
        await site.next_round(operator)
        await site.next_round(operator)
        assert (set(fleet.server.entries()), coverage(operator)) == (before, {"covered": 1})
