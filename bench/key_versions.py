"""Measure the CPU time of an image under `hashivault://KEY/*`, with one version and with many."""

import asyncio
import statistics
import sys
import time
from collections.abc import AsyncIterator

from bench.table import Row, print_table
from controller.policy.compile.compiled import Snapshot
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from tests.support.builders.key_versions import ALL_VERSIONS, vault_listing, version
from tests.support.drivers.gates import RunningGate, local, policy, snapshot

_VERSIONS = 400
_RUNS = 60
_BUDGET = 1.5


async def rows() -> AsyncIterator[Row]:
    """Return the rows of the table."""
    written = policy(authorities=[{"name": "release", "keys": [{"kms": ALL_VERSIONS}]}])
    one, many = (
        snapshot(written, *(each.value for each in vault_listing(*range(first, _VERSIONS + 1))), number=first)
        for first in (_VERSIONS, 1)
    )
    for style, name in ((Style.TAG, "cosign tags"), (Style.BUNDLE, "bundles")):
        alone, newest, oldest = await _medians(style, (one, _VERSIONS), (many, _VERSIONS), (many, 1))
        what = f"CPU time of a new image under a key with {_VERSIONS} versions, {name}"
        value = f"{newest / alone:.2f} x one version ({1e3 * newest:.1f} ms); by the oldest {1e3 * oldest:.1f} ms"
        yield Row(what, value, f"<= {_BUDGET} x", newest <= _BUDGET * alone)


async def _medians(style: Style, *cases: tuple[Snapshot, int]) -> list[float]:
    """Return the CPU seconds of each case: the policies, and the version that signs. They include the registry's work."""
    times: list[list[float]] = [[] for _ in cases]
    async with EmbeddedRegistry() as registry, RunningGate(local(registry.host)) as gate:
        for run in range(_RUNS):
            for index, (policies, number) in enumerate(cases):
                image = ImageBuilder(registry).image("shop/web", f"{run}-{index}", content=f"{run}-{index}".encode())
                Signer(registry).sign(image, version(number), style=style)
                start = time.process_time()
                report = await gate.evaluate(image.pinned, policies)
                times[index].append(time.process_time() - start)
                if not report.passed:
                    raise RuntimeError(f"version {number} was refused")
    return list(map(statistics.median, times))


if __name__ == "__main__":
    sys.exit(asyncio.run(print_table(rows())))
