"""One real replica in a simulated cluster gets ordinary images, then heavy ones, and then bursts of large SBOMs."""

import sys
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from bench.compare.client import Outcome
from bench.compare.load import admit_new
from bench.compare.sides import Running, memory, running, sigward, with_children
from bench.compare.testbed import Testbed, running_testbed
from bench.compare.workloads import SBOMS, Workload, policies
from bench.processes import peak_memory
from bench.table import Row
from controller.base.structs import replace
from tests.support.advisories import feed_bytes, osv_record
from tests.support.builders.builds import FULL, HEAVY, Builds
from tests.support.builders.clusters import plural_of
from tests.support.drivers.webhook_in_cluster import named
from tests.support.scenes.feeds import advisory_feed, push_feed
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.sigstore import PrivateSigstore

FULL_AFTER: Final = 8000
_HEAVY_IMAGES: Final = 600
"""Their results fill the cache several times."""
_BATCH: Final = 100
_BURST: Final = 100


async def rows(folder: Path, source: Path, images: int) -> AsyncIterator[Row]:
    sigstore = PrivateSigstore("company")
    ordinary, heavy = Builds(sigstore, FULL, "ordinary"), Builds(sigstore, HEAVY, "heavy")
    async with running_testbed(folder, plain_http=False) as bed, ApiServer() as api:
        feed = feed_bytes(osv_record("MAL-2026-1", "npm", "worm"), exploited=["CVE-2020-1000"], built_at=time.time())
        push_feed(bed.registry.store, feed)  # the replica keeps it after the registry is emptied
        documents = [*ordinary.policies(bed.host), *heavy.policies(bed.host), *policies(bed.host, bed.key, SBOMS)]
        for document in (named("shop"), advisory_feed(bed.registry.store), *documents):
            api.load(plural_of(document), document)
        webhook = sigward(bed, "Sigward", sys.executable, source)
        command = list(webhook.command)
        position = command.index("--policies")
        command[position : position + 2] = ["--kubeconfig", str(api.kubeconfig(folder, "sigward"))]

        async with running(bed, replace(webhook, command=command), bed.publisher.trusted(Workload.SIGNATURE), SBOMS) as side:
            full = await _admit(bed, side, ordinary, FULL_AFTER, Outcome.ADMITTED)
            last = await _admit(bed, side, ordinary, images - FULL_AFTER, Outcome.ADMITTED)
            yield Row(f"a replica after {images:,} ordinary images", f"{last:.0f} MiB", "<= 600 MiB", last <= 600)
            yield Row(f"more than after {FULL_AFTER:,}", f"{last - full:.0f} MiB", "<= 25 MiB", last - full <= 25)

            last = await _admit(bed, side, heavy, _HEAVY_IMAGES, Outcome.WARNED)
            yield Row(f"then after {_HEAVY_IMAGES} heavy images", f"{last:.0f} MiB", "<= 700 MiB", last <= 700)

            for workload in SBOMS * 2:
                bed.registry.clear()
                await admit_new(bed.registry, side, bed.trusted(workload, _BURST), connections=_BURST, distance=20)
            assert side.pid
            peak = sum(map(peak_memory, with_children(side.pid)))
            yield Row(f"then its peak in bursts of {_BURST} large SBOMs", f"{peak:.0f} MiB", "< 900 MiB", peak < 900)


async def _admit(bed: Testbed, side: Running, builds: Builds, count: int, outcome: Outcome) -> float:
    """Send new images, and return the resident MiB of the replica and its worker afterwards."""
    for done in range(0, count, _BATCH):
        if done % 1000 == 0:
            print(f"{done:,} of {count:,} images: {memory(side.pid):.0f} MiB", file=sys.stderr)
        bed.registry.clear()
        images = [builds.push(bed.registry.store) for _ in range(min(_BATCH, count - done))]
        await admit_new(bed.registry, side, images, outcome=outcome)
    return memory(side.pid)
