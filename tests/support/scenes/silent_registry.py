"""A replica that has verified an image an hour ago, and registries that stop responding."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from controller.tools.demo.request_log import Kind
from tests.support.builders.reviews import pod, review
from tests.support.drivers.clocks import LATE, PATIENT
from tests.support.drivers.webhook import Response, Webhook
from tests.support.drivers.webhook_in_cluster import asked, put, until
from tests.support.scenes.shared_evidence import ADMITTED, ATTESTED, HOUR, Installation
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry

_GUARD = 60.0
"""Seconds after which a test fails. A request that waits for a held lookup would end only after 200."""


class Outage:
    """Faults for `replica`. Lookups are held: they hang until `release`, and then get the registry's true response."""

    def __init__(self, site: Installation, replica: Webhook) -> None:
        self.site = site
        self.replica = replica
        self.hosts = replica.app._engine.gate._hosts
        self._released = asyncio.Event()

    def hold(self, registry: FaultyRegistry, probe: faults.Behavior | None = None, path: str = "") -> None:
        """Hold the lookups with this path, and treat probes as `probe` does; by default they get a response."""
        registry.heal()
        if probe:
            registry.inject(probe, Kind.PING, before_authentication=True)
        registry.inject(faults.held_until(self._released), path=path or "^/v2/.")

    def release(self) -> None:
        self._released.set()

    async def probe(self, *registries: FaultyRegistry) -> None:
        """Let the replica probe the registries until all have been found silent or have responded."""
        for registry in registries:
            self.hosts.start_probing(registry.host)
        await until(lambda: all(host.is_silent for host in self.hosts._hosts.values()))

    async def silence(self, *registries: FaultyRegistry) -> None:
        """Make the registries silent for the replica."""
        for registry in registries:
            self.hold(registry, faults.reset())
        await self.probe(*registries)

    async def ask(self, *images: object, path: str = "/validate") -> Response:
        async with asyncio.timeout(_GUARD):
            return await self.replica.post(path, review(pod(*map(str, images))), timeout="400s")

    async def ask_and_release(self, *images: object, path: str = "/validate") -> Response:
        """Return the response to a request during which the held lookups end. It has their results only if it has waited."""
        asking = asyncio.ensure_future(self.ask(*images, path=path))
        await asyncio.wait([asking], timeout=0.15)
        self.release()
        return await asking


def with_settings(site: Installation, **changes: Any) -> None:
    site.settings = site.settings.model_copy(update=changes)


@asynccontextmanager
async def outage_after_admission(site: Installation, policy: Any = ATTESTED) -> AsyncIterator[Outage]:
    """Admit `site.image`, which must have only good statements. An hour later, the block begins."""
    put(site.api, policy)
    site.attest(good=True)
    with_settings(site, limits=site.settings.limits.model_copy(update=PATIENT | LATE))
    async with site.replica() as replica:
        assert await asked(replica, site.image) == ADMITTED
        await replica.mutate(review(pod(str(site.image.reference))))
        await replica.validate(review(pod(str(site.image.reference))))
        site.clock.pass_(HOUR)
        outage = Outage(site, replica)
        try:
            yield outage
        finally:
            outage.release()
