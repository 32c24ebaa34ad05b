"""Measure the installation with a real API server (`make tools`), and the start of a second replica."""

import asyncio
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path

from bench import machine
from bench.table import Row
from tests.e2e.background import Loop
from tests.e2e.cluster import PROGRAMS, running_cluster
from tests.e2e.conftest import settings
from tests.e2e.fresh import Fresh
from tests.e2e.processes import free_port, until
from tests.e2e.shop import Shop
from tests.interop import tools
from tests.support.servers.registry import FaultyRegistry

_WHAT = "fresh install, first pod gated (no image pulled)"
_READY = "start to ready, before a real API server"


async def rows() -> AsyncIterator[Row]:
    """Return the rows of the table."""
    try:
        for name in PROGRAMS:
            tools.find(name)
    except tools.ToolMissingError:
        for what in (_WHAT, _READY):
            yield Row(what, "not measured: make tools", "", None)
        return
    unit = await machine.measure_unit()
    gated, ready = await asyncio.to_thread(_install)
    yield machine.FRESH_INSTALL.row(_WHAT, f"{gated:.1f} s", gated, unit)
    yield machine.READY_WITH_REAL_API_SERVER.row(_READY, f"{ready:.1f} s", ready, unit)


def _install() -> tuple[float, float]:
    """Return the seconds from the installation to the first checked Pod, and from the start of a second replica to ready.

    The first time includes the resource definitions and the certificate."""
    with tempfile.TemporaryDirectory() as name, running_cluster(Path(name)) as cluster, Loop() as loop:
        registry = FaultyRegistry()
        loop.run(registry.start())
        cluster.kubectl("create", "namespace", "shop")
        shop = Shop(cluster, registry, "shop")
        good = shop.signed()
        fresh = Fresh(cluster, Path(name), "sigward-system", settings(registry.host), namespace="shop", crds=True)
        began = time.perf_counter()
        fresh.install()
        with fresh.operator(), fresh.replica():
            until(lambda: shop.create("probe", good, "--dry-run=server").returncode == 0, "an admission")
            gated = time.perf_counter() - began
            with fresh.replica(at=("127.0.0.1", free_port()), name="second") as second:
                ready = time.time() - second.metric("process_start_time_seconds")
        loop.run(registry.stop())
        return gated, ready
