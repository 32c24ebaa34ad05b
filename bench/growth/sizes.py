"""Measure the CPU time of a replica while one quantity grows. The replica has the default limits and caches."""

import asyncio
import itertools
import statistics
import sys
import time
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

from bench.client import Client
from bench.cluster import Cluster, cpu_time, metric, until_metric
from bench.growth.curve import Curve
from bench.processes import Server, resident
from bench.table import Row
from controller.tools.demo.signing_keys import SigningKey
from tests.support.builders.policies import exception
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import named, put

_ROUNDS: Final = 5
_AT_ONCE: Final = 8
_WITH_EXCEPTIONS: Final = 1.5
"""The budget for an admission that no exception concerns, as a multiple of its cost without exceptions."""
_READY_POLICIES: Final = 'sigward_policies{state="ready"}'
_FULL_MEMORY: Final = 512
"""MiB, as docs/guides/operations/sizing.md states for 100,000 images."""


class _Pod(NamedTuple):
    images: Sequence[str]
    namespace: str = "shop"


class _Cost(NamedTuple):
    """CPU seconds per Pod, and the longest time until a response."""

    each: float
    longest: float


async def images(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Admit more and more images. All CPU time counts, including evictions and garbage collections."""
    cold, warm = Curve("new image; images so far:"), Curve("warm Pod with 5 of the last 10,000 images; images so far:")
    memory, longest, repeated = [], 0.0, 0
    async with cluster.replica() as client:
        for before, size in itertools.pairwise((0, *sizes)):
            pods, again = itertools.tee(itertools.islice(_new_pods(cluster, 5), (size - before) // 5))
            cost = await _admit(client, pods)
            cold.add(size, cost.each / 5)
            longest = max(longest, cost.longest)
            cluster.registry.requests.clear()
            warm.add(size, await _median(client, itertools.cycle(list(again)[-2000:]), 400))
            repeated += len(cluster.registry.requests)
            memory.append(resident(client.server.pid))
            print(f"{size:,} images: {cold.costs[size]:.2f} ms each, {memory[-1]:.0f} MiB", file=sys.stderr, flush=True)
    yield cold.row()
    yield warm.row()
    yield Row("registry requests for these warm Pods", str(repeated), "0", repeated == 0)
    shown = " / ".join(f"{each:.0f}" for each in memory)
    yield Row("resident memory at these sizes", f"{shown} MiB", f"<= {_FULL_MEMORY} MiB", max(memory) <= _FULL_MEMORY)
    yield Row("slowest answer for these new images", f"{longest * 1000:.0f} ms", "", None)


async def policies(cluster: Cluster, sizes: Sequence[int], *, by_label: bool = False) -> AsyncIterator[Row]:
    """Add cluster policies for other teams, which name their repositories or select their namespaces."""
    kind = "policies that select namespaces:" if by_label else "policies that name repositories:"
    cold, warm = Curve(f"Pod with 3 new images; {kind}"), Curve(f"warm Pod; {kind}")
    change = Curve(f"change of a policy; {kind}", proportional=True)
    async with cluster.replica() as client:
        for before, size in itertools.pairwise((1, *sizes)):
            for team in (f"team-{number}" for number in range(before, size)):
                match: dict[str, Any] = {"images": [f"{cluster.registry.host}/{team}/**"]}
                if by_label:
                    match = {"images": ["*/**"], "namespaceSelector": {"matchLabels": {"team": team}}}
                put(cluster.api, policy(team, match=match, authorities=[authority("team", SigningKey.generate())]))
            await until_metric(client.server, _READY_POLICIES, size)
            change.add(size, await _change(cluster, client.server))
            pods = _new_pods(cluster, 3)
            cold.add(size, await _median(client, pods, 16))
            warm.add(size, await _median(client, itertools.repeat(next(pods)), 300))
    for curve in (cold, warm, change):
        yield curve.row()


selectors = partial(policies, by_label=True)


async def namespaces(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Add namespaces with a TrustPolicy each. All of them run the same three images."""
    cold, warm = Curve("Pod with 3 new images; namespaces:"), Curve("warm Pod; namespaces:")
    change = Curve("change of a policy; namespaces:", proportional=True)
    common, trusted = next(_new_pods(cluster, 3)).images, [authority("release", cluster.key)]
    async with cluster.replica() as client:
        for before, size in itertools.pairwise((0, *sizes)):
            names = [f"team-{number}" for number in range(size)]
            for name in names[before:]:
                put(cluster.api, named(name), policy("own", kind="TrustPolicy", namespace=name, authorities=trusted))
            await until_metric(client.server, _READY_POLICIES, size + 1)
            change.add(size, await _change(cluster, client.server))
            cold.add(size, await _median(client, _new_pods(cluster, 3, names), 16))
            pods = [_Pod(common, name) for name in names]
            await _admit(client, pods)
            warm.add(size, await _median(client, itertools.cycle(pods), max(300, size // _ROUNDS)))
    for curve in (cold, warm, change):
        yield curve.row()


async def exceptions(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Add exceptions for other digests, with the repositories and the namespace of the Pods. Compare with none."""
    cold, warm = (
        Curve(f"{what}; exceptions:", tolerance=_WITH_EXCEPTIONS) for what in ("Pod with 3 new images", "warm Pod")
    )
    host = cluster.registry.host
    async with cluster.replica() as client:
        await _admit(client, itertools.islice(_new_pods(cluster, 3), 40))  # the first requests of a process cost more
        for before, size in itertools.pairwise((0, 0, *sizes)):
            for number in range(before, size):
                images = [f"{host}/shop/app{number % 100}", f"{host}/shop/**"]
                match = {"images": images, "namespaces": ["shop"], "digests": [f"sha256:{number:064x}"]}
                put(cluster.api, dict(exception(f"postponed-{number}", ends=86400 + number, match=match).value))
            # Once a later change of a policy is in force, the replica has settled.
            await asyncio.sleep(1)
            await _change(cluster, client.server)
            pods = _new_pods(cluster, 3)
            cold.add(size, await _median(client, pods, 16))
            warm.add(size, await _median(client, itertools.repeat(next(pods)), 300))
    yield cold.row()
    yield warm.row()


async def containers(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Add containers to a Pod, each with another image."""
    cold, warm = (
        Curve("Pod with new images; containers:", proportional=True),
        Curve("warm Pod; containers:", proportional=True),
    )
    async with cluster.replica() as client:
        for size in sizes:
            pods = _new_pods(cluster, size)
            cold.add(size, await _median(client, pods, max(64 // size, 1)))
            warm.add(size, await _median(client, itertools.repeat(next(pods)), max(256 // size, _AT_ONCE)))
    yield cold.row()
    yield warm.row()


async def signatures(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Add signatures by untrusted keys. The trusted signature is the oldest, so that all must be read."""
    cold, warm = Curve("new image; signatures:", proportional=True), Curve("warm Pod; signatures:")
    async with cluster.replica() as client:
        for size in sizes:
            keys, count = [cluster.key, *(SigningKey.generate() for _ in range(size - 1))], max(64 // size, 1)
            pods = [_Pod([cluster.push(*keys)]) for _ in range(count * _ROUNDS)]
            cold.add(size, await _median(client, iter(pods), count))
            warm.add(size, await _median(client, itertools.repeat(pods[-1]), 300))
    yield cold.row()
    yield warm.row()


def _new_pods(cluster: Cluster, size: int, names: Sequence[str] = ("shop",)) -> Iterator[_Pod]:
    return (_Pod([cluster.push(cluster.key) for _ in range(size)], name) for name in itertools.cycle(names))


async def _admit(client: Client, pods: Iterable[_Pod]) -> _Cost:
    waiting, latencies = iter(pods), []

    async def send() -> None:
        for pod in waiting:
            sent = time.monotonic()
            response = await client.ask("/validate", *pod)
            assert response.allowed, response.status.message
            latencies.append(time.monotonic() - sent)

    before = cpu_time(client.server)
    await asyncio.gather(*(send() for _ in range(_AT_ONCE)))
    return _Cost((cpu_time(client.server) - before) / len(latencies), max(latencies))


async def _median(client: Client, pods: Iterator[_Pod], count: int) -> float:
    """Return the CPU seconds per Pod, as the median of rounds of `count` Pods."""
    return statistics.median([(await _admit(client, itertools.islice(pods, count))).each for _ in range(_ROUNDS)])


async def _change(cluster: Cluster, server: Server) -> float:
    """Return the CPU seconds until a changed policy is in force, as the median of three changes."""
    name, costs = "sigward_policy_snapshot_number", []
    for _ in range(3):
        number, before = await metric(server, name), cpu_time(server)
        cluster.trust(cluster.key, SigningKey.generate())
        await until_metric(server, name, number + 1)
        costs.append(cpu_time(server) - before)
    return statistics.median(costs)
