"""Measure how long Pods with a verified image wait while its registry hangs: `python -m bench.outage`."""

import asyncio
import sys
import time
from collections.abc import AsyncIterator

from bench.client import Client
from bench.cluster import running_cluster, without_digest
from bench.table import Row, print_table
from tests.support.servers import faults

_PODS = 8
_TIMEOUT = 10.0
"""Seconds for each webhook, as in the chart."""
_LONGEST = 0.5


async def _start(client: Client, image: str) -> float:
    """Call the webhooks as the API server does, and return the seconds."""
    started = time.monotonic()
    pinned = (await client.ask("/mutate", [image], until=started + _TIMEOUT)).pinned or [image]
    response = await client.ask("/validate", pinned, until=time.monotonic() + _TIMEOUT)
    assert response.allowed, response.status.message
    return time.monotonic() - started


async def _row(*, by_tag: bool) -> Row:
    """Start Pods one after the other, when the replica's evidence has just expired."""
    async with running_cluster() as cluster, cluster.replica(cache={"tagTtl": "1s", "evidenceTtl": "1s"}) as client:
        pinned = cluster.push(cluster.key)
        image = without_digest(pinned) if by_tag else pinned
        await _start(client, image)
        await asyncio.sleep(1)
        cluster.registry.inject(faults.hang())
        seconds = [await _start(client, image) for _ in range(_PODS)]
    what = f"start of {_PODS} Pods by {'tag' if by_tag else 'digest'} while the registry hangs"
    shown = " / ".join(f"{each:.2f}" for each in seconds)
    return Row(what, f"{shown} s", f"<= {_LONGEST:g} s from the third on", max(seconds[2:]) <= _LONGEST)


async def _rows() -> AsyncIterator[Row]:
    for row in await asyncio.gather(_row(by_tag=True), _row(by_tag=False)):  # both mostly wait
        yield row


if __name__ == "__main__":
    sys.exit(asyncio.run(print_table(_rows())))
