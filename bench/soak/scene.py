"""The course of a soak. A shorter run has the same events and expiries, closer together."""

import asyncio
import itertools
import math
import os
import signal
import statistics
import sys
import time
from contextlib import AsyncExitStack, suppress
from typing import Final

from bench.cluster import Cluster
from bench.processes import resident
from bench.soak.results import Results
from bench.soak.traffic import NEW_EVERY, NEW_FOLDER, Replica, Traffic
from tests.support.servers import faults

FULL: Final = 1200.0
"""Seconds. From this duration on, events have their full intervals, and connections their default lifetime."""
_REPLICAS: Final = 2
_CONNECTIONS: Final = 64
_FAULT_SECONDS: Final = 3.0


class Scene:
    """A soak of `seconds`. The warm-up of each replica takes a quarter of this time."""

    def __init__(self, cluster: Cluster, seconds: float) -> None:
        self.traffic = Traffic(cluster)
        self.warm_up = seconds / 4
        self._cluster = cluster
        self._seconds = seconds
        self._scale = min(seconds / FULL, 1)
        self._fault_interval = max(50 * self._scale, 12)

    async def warm_throughput(self) -> float:
        """Return the Pods per second of one replica, because a single replica must carry the load after the kill."""
        traffic = self.traffic
        async with self._cluster.replica() as client:
            traffic.replicas = [Replica("measured replica", client)]
            for pod in traffic.pods:
                await traffic.validate(pod, time.monotonic())
            rate = statistics.median([await traffic.throughput(2) for _ in range(5)])
        traffic.replicas, traffic.results = [], Results(misses=traffic.results.misses)
        return rate

    def cache_entries(self, rate: float) -> int:
        """Return a size that new images fill three times in the warm-up, with space for the images that stay in use."""
        return max(int(rate / NEW_EVERY / _REPLICAS * self.warm_up / 3), 5 * len(self.traffic.pods))

    async def run(self, rate: float) -> None:
        async with AsyncExitStack() as stack, asyncio.TaskGroup() as tasks:
            for number in range(_REPLICAS):
                await self._start(stack, f"replica {number + 1}", rate)
            # Open the connections before the clock starts. Only the restarted replica meets the load with empty caches.
            await asyncio.gather(*(self.traffic.validate(pod, math.inf) for pod in self.traffic.pods * 2 * _REPLICAS))
            endless = [tasks.create_task(each()) for each in (self._change_policy, self._break_registry, self._observe)]
            tasks.create_task(self._kill_and_restart(stack, rate))
            await self.traffic.run(rate, self._seconds, self.warm_up)
            for task in endless:
                task.cancel()

    async def _start(self, stack: AsyncExitStack, name: str, rate: float) -> None:
        entries = self.cache_entries(rate)
        # Evidence expires during the faults. So outages must be bridged, and the largest bursts are in the warm-up, too.
        cache = {"entries": entries, "verdicts": entries, "evidenceTtl": self._fault_interval - 1, "refusalTtl": 2}
        limits = {"connectionAge": f"{120 * self._scale:.0f}s"}
        client = await stack.enter_async_context(self._cluster.replica(_CONNECTIONS, cache=cache, limits=limits))
        self.traffic.replicas.append(Replica(name, client))
        self.traffic.results.memory[name] = []

    async def _kill_and_restart(self, stack: AsyncExitStack, rate: float) -> None:
        await asyncio.sleep(self._seconds * 0.31)
        killed = self.traffic.replicas.pop()
        os.kill(killed.client.server.pid, signal.SIGKILL)
        del self.traffic.results.memory[killed.name]
        await self._start(stack, f"{killed.name} after its restart", rate)
        self.traffic.results.events["replicas killed and restarted"] += 1

    async def _change_policy(self) -> None:
        """The interval does not divide that of the faults, so that some changes happen during a fault."""
        for signer in itertools.cycle(("green", "blue")):
            await asyncio.sleep(max(23 * self._scale, 7))
            self.traffic.trust(signer)
            self.traffic.results.events["policy changes"] += 1

    async def _break_registry(self) -> None:
        """A full warm-up contains every kind of fault. A silent registry holds a few requests until their deadline."""
        registry, events, silence = self._cluster.registry, self.traffic.results.events, faults.hang()
        kinds = (faults.status(503), silence, faults.reset(), faults.too_many_requests(), faults.truncated())
        for behavior in itertools.cycle(kinds):
            await asyncio.sleep(self._fault_interval - _FAULT_SECONDS)
            now = time.monotonic()
            self.traffic.oracle.fault(now, now + _FAULT_SECONDS)
            if behavior is silence:
                fault = registry.inject(behavior, path=f"/{NEW_FOLDER}/", times=8)
            else:
                fault = registry.inject(behavior)
            await asyncio.sleep(_FAULT_SECONDS)
            registry.heal()
            events["registry faults"] += 1
            events["registry requests that failed"] += fault.hits

    async def _observe(self) -> None:
        """Read the memory every second, and print the progress twenty times."""
        results, start = self.traffic.results, time.monotonic()
        for tick in itertools.count(1):
            await asyncio.sleep(1)
            now, shown = time.monotonic(), []
            self._cluster.registry.requests.clear()
            for replica in self.traffic.replicas:
                with suppress(AssertionError):  # a replica that died has no memory, and its requests are misses
                    memory = resident(replica.client.server.pid)
                    shown.append(f"{memory:.0f} MiB")
                    if now >= max(start, replica.since) + self.warm_up:
                        results.memory[replica.name].append(memory)
            if not tick % int(self._seconds / 20):
                counts = f"{results.verdicts.total():,} Pods, {results.misses.total()} misses"
                print(f"{now - start:.0f} s: {counts}, {', '.join(shown)}", file=sys.stderr, flush=True)
