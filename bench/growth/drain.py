"""A node drain: 100 Pods per second, of 50 images, reach a replica whose caches are empty."""

import asyncio
import time
from collections.abc import AsyncIterator, Sequence
from typing import Final

from bench.client import Client
from bench.cluster import Cluster, cpu_time, percentile, without_digest
from bench.table import Row
from tests.support.servers import faults

_IMAGES: Final = 50
_RATE: Final = 100
_DISTANCE: Final = 0.02


async def drain(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Create as many Pods as the last size. They start at fixed times, so that waiting counts as latency."""
    pods, requests = sizes[-1], cluster.registry.requests
    images = [cluster.push(cluster.key) for _ in range(min(_IMAGES, pods))]
    cluster.registry.inject(faults.slow(_DISTANCE))
    async with cluster.replica(connections=32) as client:
        await _create(client, cluster.push(cluster.key), 0.0)
        needed = len(requests.counted) * len(images)
        requests.clear()
        start, before = time.monotonic() + 0.1, cpu_time(client.server)
        latencies = await asyncio.gather(
            *(_create(client, images[number * len(images) // pods], start + number / _RATE) for number in range(pods))
        )
        used = cpu_time(client.server) - before
    what = f"node drain, {pods:,} Pods of {len(images)} images in {pods / _RATE:g} s, registry 20 ms away"
    shown = " / ".join(f"{percentile(latencies, part) * 1000:.0f}" for part in (0.5, 0.99, 1))
    yield Row(f"{what}: p50 / p99 / slowest", f"{shown} ms", "<= 1 s", max(latencies) <= 1)
    count = len(requests.counted)
    yield Row("node drain, registry requests", str(count), f"<= {needed}, as for one Pod of each image", count <= needed)
    yield Row("node drain, CPU time", f"{used:.1f} s", "", None)


async def _create(client: Client, image: str, due: float) -> float:
    """Call both webhooks as the API server does. Return the seconds since `due`."""
    await asyncio.sleep(due - time.monotonic())
    pinned = (await client.ask("/mutate", [without_digest(image)])).pinned
    assert pinned == [image], f"{image} was pinned as {pinned}"
    response = await client.ask("/validate", pinned)
    assert response.allowed, response.status.message
    return time.monotonic() - due
