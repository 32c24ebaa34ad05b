"""Attack 34: a slow host. The lookup ends at its deadline and names the host that was slow, not the host of the image."""

import asyncio
from collections.abc import Awaitable

import pytest

from controller.base.concurrency.lookup import begin_lookup
from controller.base.errors import Code, Undecided
from controller.base.model.attachments import EvidenceKind
from controller.registry.client import RegistryClient
from controller.registry.discovery import discover
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer
from tests.support.drivers.clients import QUICK, transport
from tests.support.drivers.clocks import PATIENT, timed_out
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

_TIME = 60.0
_PATIENT = QUICK.model_copy(update={**PATIENT, "retry_after_longest": 3600.0})


async def _undecided(pending: Awaitable[object], host: str) -> Undecided:
    """The error of a lookup that reaches its deadline while it waits for `host`."""
    with pytest.raises(Undecided) as caught, begin_lookup(_TIME) as under_way:
        await timed_out(pending, _TIME, lambda: under_way.waiting_for == (host,))
    assert caught.value.reason.code is Code.UNREACHABLE
    return caught.value


def _image(registry: FaultyRegistry) -> Image:
    return ImageBuilder(registry).image("shop/web", "1.4")


@pytest.mark.parametrize("behavior", ["slow", "hang", "drip"])
async def test_the_reason_names_a_slow_registry_at_the_deadline(behavior: str) -> None:
    fault = {"slow": faults.slow(30), "hang": faults.hang(), "drip": faults.endless(b" ", pause=0.02)}[behavior]
    async with FaultyRegistry() as registry:
        image = _image(registry)
        registry.inject(fault, Kind.MANIFEST)
        async with transport(registry, limits=_PATIENT) as connections:
            error = await _undecided(RegistryClient(connections).resolve(image.reference), registry.host)
        assert error.source == registry.host


async def test_the_reason_names_a_slow_token_service_at_the_deadline() -> None:
    async with FaultyRegistry() as slow:
        realm = TokenAuthentication(Account("", ""), realm=f"{slow.url}/token")
        async with FaultyRegistry(authentication=realm) as registry:
            image = _image(registry)
            slow.inject(faults.hang())
            async with transport(registry, slow, limits=_PATIENT) as connections:
                client = RegistryClient(connections)
                error = await _undecided(client.resolve(image.reference), slow.host)
                assert error.source == slow.host
                with begin_lookup(3600) as under_way:
                    first = asyncio.ensure_future(client.resolve(image.reference))
                await until(lambda: under_way.waiting_for == (slow.host,))
                # A lookup that waits for the token of another lookup ends at its own deadline.
                assert (await _undecided(client.resolve(image.reference), slow.host)).source == slow.host
                assert not first.done()
                first.cancel()


async def test_the_reason_names_a_slow_storage_behind_a_redirect_at_the_deadline() -> None:
    async with FaultyRegistry() as registry, FaultyRegistry() as slow:
        image = _image(registry)
        registry.inject(faults.redirect(slow.url), Kind.MANIFEST)
        slow.inject(faults.hang())
        async with transport(registry, slow, limits=_PATIENT) as connections:
            error = await _undecided(RegistryClient(connections).resolve(image.reference), slow.host)
        assert error.source == slow.host


async def test_a_slow_source_does_not_hide_the_evidence_of_other_sources() -> None:
    async with FaultyRegistry() as registry:
        image = _image(registry)
        Signer(registry).sign(image, signing_key(), annotations={"payload": "not predictable"})
        registry.inject(faults.hang(), Kind.REFERRERS)
        async with transport(registry, limits=_PATIENT) as connections:
            with begin_lookup(_TIME) as under_way:
                client, evidence_kinds = RegistryClient(connections), frozenset({EvidenceKind.SIGNATURES})
                found = await timed_out(
                    discover(client, [image.repository], image.digest, evidence_kinds, _PATIENT),
                    _TIME,
                    lambda: registry.requests.of(Kind.BLOB) and under_way._waiting == [registry.host],
                )
        assert len(found.attachments) == 1
        assert [(gap.reason.code, gap.is_final) for gap in found.gaps] == [(Code.UNREACHABLE, False)]
        assert registry.host in found.gaps[0].reason.message


async def test_a_long_retry_after_does_not_delay_the_lookup() -> None:
    async with FaultyRegistry() as registry:
        image = _image(registry)
        registry.inject(faults.too_many_requests("600"), Kind.MANIFEST)
        async with transport(registry, limits=_PATIENT) as connections:
            with pytest.raises(Undecided) as caught, begin_lookup(_TIME):
                async with asyncio.timeout(_TIME):
                    await RegistryClient(connections).resolve(image.reference)
        assert (caught.value.reason.code, caught.value.source) == (Code.RATE_LIMITED, registry.host)
