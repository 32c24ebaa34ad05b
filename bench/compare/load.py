"""Sends Pods to a running webhook, and measures a single round."""

import asyncio
import math
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import repeat
from statistics import median

from bench.compare.client import Connection, Outcome, Pod, connected
from bench.compare.sides import PATIENCE, Running
from bench.compare.testbed import Registry
from controller.tools.demo.images import Image

CONNECTIONS = 8
_BYSTANDER_PAUSE = 0.04
"""Seconds between two Pods of a bystander, which must add little to the load."""


@dataclass(frozen=True)
class Load:
    """The result of a round. Times are milliseconds. `cpu`, `tool_cpu` and `requests` are per admission."""

    elapsed: float
    latency: float
    rate: float
    cpu: float
    tool_cpu: float
    requests: float
    round_trips: int


@dataclass(frozen=True)
class Burst:
    """The duration of a burst, its CPU time per image, and the p99 of Pods that arrive meanwhile, in milliseconds."""

    elapsed: float
    cpu: float
    known_image: float
    new_signature: float


async def admit_new(
    registry: Registry,
    side: Running,
    images: Sequence[Image],
    *,
    connections: int = CONNECTIONS,
    distance: int = 0,
    outcome: Outcome = Outcome.ADMITTED,
) -> Load:
    """Send each image once. `distance` is the registry's delay in milliseconds."""
    pods = [Pod(image, outcome) for image in images]
    async with asyncio.timeout(PATIENCE), connected(side.endpoint, connections) as opened:
        return await _measure(registry, side, opened, iter(pods), distance)


async def admit_known(
    registry: Registry, side: Running, images: Sequence[Image], *, seconds: float, outcome: Outcome = Outcome.ADMITTED
) -> Load:
    """Send the first image again and again."""
    known = Pod(images[0], outcome)
    async with asyncio.timeout(PATIENCE + seconds), connected(side.endpoint, CONNECTIONS) as opened:
        await opened[0].expect(known)
        return await _measure(registry, side, opened, _repeated(known, time.perf_counter() + seconds), 0)


async def burst_with_bystanders(
    registry: Registry, side: Running, images: Sequence[Image], *, count: int, distance: int
) -> Burst:
    """Admit the first `count` images at once. Meanwhile, admit the next image repeatedly, and the others one by one."""
    burst = [Pod(image) for image in images[:count]]
    known, *new = (Pod(image) for image in images[count:])
    async with asyncio.timeout(PATIENCE), connected(side.endpoint, count + 2) as (for_known, for_new, *opened):
        await for_known.expect(known)
        load = asyncio.create_task(_measure(registry, side, opened, iter(burst), distance))
        result, of_known, of_new = await asyncio.gather(
            load, _bystander(for_known, repeat(known), load), _bystander(for_new, iter(new), load)
        )
    return Burst(result.elapsed, result.cpu, _p99(of_known), _p99(of_new))


async def _measure(
    registry: Registry, side: Running, connections: Sequence[Connection], queue: Iterator[Pod], distance: int
) -> Load:
    registry.begin(delay=distance / 1000)
    cpu, tool_cpu, begun = side.cpu(), time.process_time(), time.perf_counter()
    parts = await asyncio.gather(*(_admit_all(connection, queue) for connection in connections))
    elapsed, cpu, tool_cpu = time.perf_counter() - begun, side.cpu() - cpu, time.process_time() - tool_cpu
    registry.delay = 0
    latencies = [latency for part in parts for latency in part]
    count = len(latencies)
    return Load(
        elapsed=1000 * elapsed,
        latency=median(latencies),
        rate=count / elapsed,
        cpu=1000 * cpu / count,
        tool_cpu=1000 * tool_cpu / count,
        requests=registry.requests / count,
        round_trips=registry.round_trips,
    )


async def _admit_all(connection: Connection, queue: Iterator[Pod]) -> list[float]:
    return [await _admit(connection, workload) for workload in queue]


async def _bystander(connection: Connection, queue: Iterator[Pod], load: asyncio.Task[Load]) -> list[float]:
    latencies = []
    for workload in queue:
        await asyncio.sleep(_BYSTANDER_PAUSE)
        latencies.append(await _admit(connection, workload))
        if load.done():
            break
    return latencies


async def _admit(connection: Connection, workload: Pod) -> float:
    begun = time.perf_counter()
    await connection.expect(workload)
    return 1000 * (time.perf_counter() - begun)


def _repeated(workload: Pod, until: float) -> Iterator[Pod]:
    yield workload
    while time.perf_counter() < until:
        yield workload


def _p99(latencies: Sequence[float]) -> float:
    return sorted(latencies)[math.ceil(0.99 * len(latencies)) - 1]
