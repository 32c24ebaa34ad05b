"""Count the registry requests of 1 to 10 `sigward serve` processes, with and without the shared cache."""

import asyncio
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import AbstractAsyncContextManager, AsyncExitStack
from pathlib import Path
from typing import Any

import aiohttp

from bench import machine
from bench.processes import Server, sigward, trusting
from bench.table import Row, print_table
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.interop.cache_server import cache_server, program
from tests.interop.tools import ToolMissingError
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import authority, policy
from tests.support.signers.keys import signing_key

_KEY = signing_key("bench")
_POLICY = policy(authorities=[authority("release", _KEY)])
_COUNTS = (1, 2, 5, 10)
_IMAGES = 50


async def rows() -> AsyncIterator[Row]:
    """Return the rows of the table."""
    try:
        program()
    except ToolMissingError:
        yield Row("replicas with a shared cache", "needs valkey-server or redis-server", "", None)
        return
    with cache_server() as cache:
        for each in (None, cache.defaults()):
            for row in await _measure(each):
                yield row


async def _measure(cache: dict[str, Any] | None) -> list[Row]:
    """Send each new image to all replicas at the same moment. Then stop them, and send the last images to a new process."""
    counts: list[int] = []
    with tempfile.TemporaryDirectory() as folder:
        async with EmbeddedRegistry() as registry:
            images = {count: _signed(registry, f"team{count}") for count in _COUNTS}
            async with AsyncExitStack() as stack:
                starts = (replica(Path(folder, str(number)), registry, _POLICY, cache) for number in range(max(_COUNTS)))
                servers = [await stack.enter_async_context(each) for each in starts]
                for count in _COUNTS:
                    assert all(await asyncio.gather(*(admits(server, images[count]) for server in servers[:count])))
                    counts.append(len(registry.requests.counted))
                    registry.requests.clear()
            async with replica(Path(folder, "restarted"), registry, _POLICY, cache) as server:
                start = time.perf_counter()
                assert await admits(server, images[max(_COUNTS)])
                seconds, again = time.perf_counter() - start, len(registry.requests.counted)
    scaled = f"registry requests for {_IMAGES} new images at 1, 2, 5, 10 replicas", ", ".join(map(str, counts))
    restart = f"restarted replica, from ready to {_IMAGES} images admitted"
    if cache is None:
        return [Row(*scaled, "", None), Row(restart, f"{again} requests, {seconds:.2f} s", "", None)]
    unit = await machine.measure_unit()
    return [
        Row(f"{scaled[0]} (shared cache)", scaled[1], f"<= {counts[0]}", max(counts) <= counts[0]),
        machine.RESTART_WITH_SHARED_CACHE.row(f"{restart} (shared cache)", f"{seconds:.2f} s", seconds, unit),
        Row("its registry requests", str(again), "0", again == 0),
    ]


def replica(
    folder: Path, registry: EmbeddedRegistry, document: dict[str, Any], cache: dict[str, Any] | None
) -> AbstractAsyncContextManager[Server]:
    settings = {
        "registries": {registry.host: {"insecure": True, "privateAddress": True}},
        "roots": {"refresh": "0s"},
        "limits": {"lameDuck": "0s"},
        "cache": {"tagTtl": "10m"},  # so that the counts do not depend on the speed of the machine
        "sharedCache": cache,
    }
    return sigward(folder, [document], settings)


async def admits(server: Server, images: Sequence[Image]) -> bool:
    """Send a Pod for each image in turn: to `/mutate` by tag, and to `/validate` by digest."""
    connector, allowed = aiohttp.TCPConnector(ssl=trusting(server)), []
    async with aiohttp.ClientSession(f"https://127.0.0.1:{server.port}", connector=connector) as session:
        for image in images:
            for path, name in (("/mutate", image.reference), ("/validate", image.pinned)):
                async with session.post(f"{path}?timeout=30s", json=review(pod(str(name)))) as response:
                    allowed.append((await response.json())["response"]["allowed"])
    return all(allowed)


def _signed(registry: EmbeddedRegistry, team: str) -> list[Image]:
    images = [ImageBuilder(registry).image(f"{team}/web{number}", "1", content=bytes([number])) for number in range(_IMAGES)]
    for image in images:
        Signer(registry).sign(image, _KEY)
    return images


if __name__ == "__main__":
    sys.exit(asyncio.run(print_table(rows())))
