"""With `sharedCache.outages`, a real server holds what does not fit into the Secrets. It can only withhold."""

import asyncio
import json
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
from tests.interop.shared_cache.fleet import Fleet
from tests.support.drivers.webhook_in_cluster import put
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


async def test_what_a_full_server_rejects_is_reported_and_not_downloaded_again(site: Installation, fleet: Fleet) -> None:
    fleet.server.call("CONFIG", "SET", "maxmemory", 1)
    async with site.operator() as operator:
        assert (await site.next_round(operator), coverage(operator)) == (0, {"no_room": 1})
        fleet.server.call("CONFIG", "SET", "maxmemory", 0)
        site.clock.pass_(6 * HOUR)
        assert (await site.next_round(operator), coverage(operator)) == (1, {"covered": 1})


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
