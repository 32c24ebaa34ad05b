"""A real operator follows 300 images, whose scans are replaced every night."""

import asyncio
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from bench.cluster import metric
from bench.compare.sides import memory
from bench.memory.scaled import full_caches
from bench.scale.installation import Options, Testbed
from bench.scale.servers import CountingRegistry
from bench.table import Row
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.builds import FULL, Builds
from tests.support.builders.clusters import Document, GeneratedCluster, Size

_SIZE: Final = Size(pods=900, namespaces=30, images=300, documented=300)
_NIGHTS: Final = 10
_WARM_UP: Final = 3
_HALF_DAY: Final = 43_200
_TRIMMING: Final = 6
"""Seconds in which a process returns its free memory."""


class _RescannedCluster(GeneratedCluster):
    """Its images have one platform, and the evidence `FULL`."""

    def _push_images(self, now: int) -> None:
        self._now = now
        self._builds = Builds(self.sigstore, FULL, clock=lambda: self._now)
        self.images += [self._builds.push(self._registry) for _ in range(self.size.images)]

    def documents_policy(self, *_: object, **__: object) -> Document:
        return self._builds.policies(self._registry.host)[0]

    def rescan_a_day_later(self) -> None:
        self._now += 2 * _HALF_DAY
        for image in self.images:
            self._builds.scan(self._registry, image)


async def rows(folder: Path, source: Path) -> AsyncIterator[Row]:
    levels = []
    async with CountingRegistry(0.0) as registry, EmbeddedRegistry() as feed_registry:
        cluster = _RescannedCluster(_SIZE, registry, feed_registry)
        bed = Testbed(cluster, registry, feed_registry, Options(source, patience=600))
        async with bed.installed(folder) as sigward, sigward.operator() as (operator, _):
            for night in range(1, _NIGHTS + 1):
                sigward.skip(_HALF_DAY)
                await sigward.next_round(operator, after=0)
                await asyncio.to_thread(cluster.rescan_a_day_later)
                sigward.skip(_HALF_DAY)
                await sigward.next_round(operator, after=0)
                await asyncio.sleep(_TRIMMING)
                assert await metric(operator, 'sigward_workloads{state="verified"}') == len(cluster.deployments)
                levels.append(memory(operator.pid))
                print(f"night {night}: {levels[-1]:.1f} MiB", file=sys.stderr)
    gain = (levels[-1] - levels[_WARM_UP - 1]) / (_NIGHTS - _WARM_UP)
    yield Row(f"the operator after {_NIGHTS} nights", f"{levels[-1]:.0f} MiB", "", None)
    yield Row("its gain for each night after the third", f"{gain:.1f} MiB", "<= 1.5 MiB", gain <= 1.5)
    level = levels[-1] + (await full_caches(FULL)).others
    yield Row("its final level, with all other tables full (calculated)", f"{level:.0f} MiB", "< 512 MiB", level < 512)
