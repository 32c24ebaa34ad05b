"""Attack 34: many names with silent DNS servers, under the suffix or cloud of a real registry, use up the threads.

Each registrable domain has a share of the threads. A host that settings or cluster policies name has its own share.
"""

import asyncio
import socket
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from controller.base.concurrency.lookup import begin_lookup
from controller.base.concurrency.requesters import Requesters
from controller.base.errors import Code
from controller.base.settings import Limits, RegistrySettings, Settings
from controller.registry.http.addresses import SystemResolver, TimedResolver
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.clocks import timed_out
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook import Response, Webhook
from tests.support.drivers.webhook_in_cluster import until
from tests.support.signers.keys import signing_key

FEW = Limits(names_resolved=8, connect_timeout=20, lame_duck=0, drain=5, retries=0)
"""A domain has 4 of 8 threads, a namespace 2. A name may wait ten seconds for a thread."""


class SlowNames:
    """The system's resolver. Names that contain `silent` block their thread."""

    def __init__(self) -> None:
        self.released = threading.Event()
        self.silent: list[str] = []

    def getaddrinfo(self, host: str, port: int, **_: object) -> list[tuple[object, ...]]:
        if "silent" in host:
            self.silent.append(host)
            self.released.wait(60)
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.0.1", port))]


@pytest.fixture
def names(monkeypatch: pytest.MonkeyPatch) -> Iterator[SlowNames]:
    names = SlowNames()
    monkeypatch.setattr(socket, "getaddrinfo", names.getaddrinfo)
    yield names
    names.released.set()


async def test_a_public_suffix_is_not_a_registrable_domain(names: SlowNames) -> None:
    resolver = SystemResolver(FEW, {"named.cloud.example"}.__contains__)

    async def resolve(host: str, namespace: str) -> str:
        with begin_lookup(60, Requesters(namespace)):
            return (await resolver.resolve(host, 443))[0]["host"]

    silent = [f"h.silent{number}.co.uk" for number in range(4)] + [f"silent{number}.cloud.example" for number in range(4)]
    held = [asyncio.ensure_future(resolve(host, f"t{number % 3}")) for number, host in enumerate(silent[:6])]
    await until(lambda: len(names.silent) == 6)
    assert await resolve("registry.shop.co.uk", "shop") == "127.0.0.1"
    held += [asyncio.ensure_future(resolve(host, "t3")) for host in silent[6:]]
    await until(lambda: len(names.silent) == 8)
    names.released.set()
    await asyncio.gather(*held)
    await resolver.close()


async def test_registries_that_cluster_policies_name_are_contacted_during_a_flood_of_similar_names(
    tmp_path: Path, names: SlowNames
) -> None:
    """They are contacted, but do not listen. A registry that no policy or setting names gets no thread."""
    corp = policy(authorities=[authority("release", signing_key())], match={"images": ["named.cloud.example:1/**", "*/**"]})
    settings = Settings(limits=FEW, registries={"listed.cloud.example:1": RegistrySettings(private_address=True)})

    async def asked(host: str, namespace: str) -> Response:
        spec = pod_spec(f"{host}.cloud.example:1/shop/web:1")
        return await webhook.validate(review(workload("Pod", spec, namespace=namespace), namespace=namespace))

    async with Webhook(tmp_path / "app", {"corp": corp}, settings) as webhook:
        flood = [asyncio.ensure_future(asked(f"silent{number}", f"t{number % 2}")) for number in range(4)]
        await until(lambda: len(names.silent) == 4)
        for host in ("named", "listed"):
            assert not (await asked(host, "shop")).allowed
            assert f"'{Code.UNREACHABLE}'" in str(webhook.audit_lines[-1])
        resolver = webhook.app._engine._transport._resolver
        assert isinstance(resolver, TimedResolver)
        assert isinstance(resolver._resolver, SystemResolver)
        waiting = resolver._resolver._thread_budget
        refused = await timed_out(asked("other", "shop"), 10, lambda: waiting.queued("shop"))
        assert not refused.allowed
        assert f"'{Code.BUSY}'" in str(webhook.audit_lines[-1])
        assert (
            "domain cloud.example has reached its share of names being resolved (4 of 8, limits.registryShare)"
            in refused.message
        )
        names.released.set()
        await asyncio.gather(*flood)
