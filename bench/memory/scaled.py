"""Calculates the size of full caches from caches of a hundredth of the default size."""

from collections.abc import AsyncIterator
from typing import Final, NamedTuple

from bench.table import Row
from controller.base.units import MIB
from controller.gate.decision.report import Verdict
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.builds import HEAVY, Builds, Evidence
from tests.support.drivers.cache_sizes import HUNDREDTH, CachingProcess
from tests.support.drivers.gates import local
from tests.support.signers.sigstore import PrivateSigstore

_IDLE_MIB: Final = 140
"""The budget of `make bench` for a replica with empty caches."""


class Sizes(NamedTuple):
    """MiB with default settings."""

    results: float
    others: float


async def full_caches(evidence: Evidence) -> Sizes:
    """Admit more images than any table holds."""
    builds = Builds(PrivateSigstore("company"), evidence)
    async with (
        EmbeddedRegistry() as registry,
        CachingProcess(local(registry.host, cache=HUNDREDTH), builds.policies(registry.host)) as process,
    ):
        for _ in range(HUNDREDTH.entries + 20):
            report = await process.admit(builds.push(registry))
            assert report.verdict is not Verdict.DENY, report
        # A hundredth of the cache holds only a few heavy results, and so has a gap that the whole cache would not have.
        results = process.size_of(process.results)
        without_gap = results * HUNDREDTH.verdicts * 1024 / process.results.weight
        return Sizes(100 * without_gap / MIB, 100 * (process.size() - results) / MIB)


async def rows() -> AsyncIterator[Row]:
    level = _IDLE_MIB + sum(await full_caches(HEAVY))
    yield Row("a replica with all tables full of heavy images (calculated)", f"{level:.0f} MiB", "<= 700 MiB", level <= 700)
