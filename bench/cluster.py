"""A simulated cluster for long measurements: an API server, a registry, and `sigward serve` in its own processes."""

import asyncio
import gc
import itertools
import re
import tempfile
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Any

import aiohttp

from bench.client import Client
from bench.processes import Server, sigward
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import named, put
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry


class Cluster:
    """It starts with the namespace `shop`, and a policy that requires a signature by `key` for the registry's images."""

    def __init__(self, folder: Path, api: ApiServer, registry: FaultyRegistry) -> None:
        self.api = api
        self.registry = registry
        self.key = SigningKey.generate()
        self._folder = folder
        self._numbers = itertools.count()
        put(api, named("shop"))
        self.trust(self.key)

    def trust(self, *keys: SigningKey) -> None:
        """Replace the keys of the policy."""
        put(self.api, policy(match={"images": [f"{self.registry.host}/**"]}, authorities=[authority("release", *keys)]))

    def push(self, *keys: SigningKey, folder: str = "shop") -> str:
        """Push a new image to one of 100 repositories, with a signature by each key. Return `repository:tag@digest`."""
        number = next(self._numbers)
        image = ImageBuilder(self.registry).image(f"{folder}/app{number % 100}", f"v{number}")
        Signer(self.registry).sign(image, *keys)
        return f"{image.reference}@{image.digest}"

    @asynccontextmanager
    async def replica(self, connections: int = 8, **settings: Any) -> AsyncIterator[Client]:
        """Run a replica inside the block."""
        folder = Path(tempfile.mkdtemp(dir=self._folder))
        settings["registries"] = {self.registry.host: {"insecure": True, "privateAddress": True}}
        settings["roots"] = {"refresh": "0s"}
        settings["limits"] = {"lameDuck": "1ms", **settings.get("limits", {})}
        async with sigward(folder, [], settings, self.api.kubeconfig(folder), audit=False) as server:
            with closing(Client(server, connections)) as client:
                yield client


@asynccontextmanager
async def running_cluster() -> AsyncIterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        async with ApiServer() as api, FaultyRegistry() as registry:
            yield Cluster(Path(folder), api, registry)


def without_digest(image: str) -> str:
    return image.partition("@")[0]


def avoid_own_pauses() -> None:
    """Turn off full garbage collections in this process. It holds the registry, and its pauses would count as latency."""
    gc.set_threshold(2000, 10, 2**31 - 1)


def cpu_time(server: Server) -> float:
    """Return the CPU seconds of all threads, from the clock that clock_getcpuclockid(3) names on Linux."""
    return time.clock_gettime(~server.pid << 3 | 2)


def percentile(values: Sequence[float], part: float) -> float:
    return sorted(values)[min(int(len(values) * part), len(values) - 1)] if values else 0.0


async def metric(server: Server, name: str) -> float:
    """Return the sum of all samples of a metric. `name` may end with all labels of a sample."""
    async with (
        aiohttp.ClientSession() as session,
        session.get(f"http://127.0.0.1:{server.metrics_port}/metrics") as response,
    ):
        return sum(map(float, re.findall(rf"^{re.escape(name)}(?:{{.*}})? (\S+)$", await response.text(), re.MULTILINE)))


async def until_metric(server: Server, name: str, least: float) -> None:
    async with asyncio.timeout(300):
        while await metric(server, name) < least:  # noqa: ASYNC110 - the state of another process
            await asyncio.sleep(0.25)
