"""The row of `make scale` in which all images with documents get a failing scan in one night."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Final

from bench.processes import Server
from bench.scale.installation import Cost, Installation, Testbed
from bench.table import Row
from controller.operator.reverification import failing_workloads, stored_deadlines
from tests.support.drivers.chart import NAMESPACE

WINDOW: Final = {"select": "Any", "maxAge": "14d", "failOn": "High"}
"""The rule for scans that the manual recommends."""
_LIST: Final = f"/api/v1/namespaces/{NAMESPACE}/configmaps/sigward-operator-workloads"
_PUBLISHING: Final = 15
"""Seconds that the list may take to follow the end of the round."""


async def failing_night(bed: Testbed, sigward: Installation, operator: Server) -> Cost:
    """Add the failing scans, and run a round."""
    await asyncio.to_thread(bed.cluster.scan_all, int(time.time()), fails=True)  # the operator must keep its Lease
    return await sigward.next_round(operator)


async def announcements(bed: Testbed, sigward: Installation, *, has_failed: bool) -> AsyncIterator[Row]:
    """Compare the stored deadlines with the workloads whose images have a failing scan."""
    cluster = bed.cluster
    failing = set(cluster.documented) if has_failed else set()
    deployments = enumerate(cluster.deployments)
    affected = {f"Deployment/app-{number}" for number, (_, image) in deployments if failing & {image, cluster.sidecar}}
    with suppress(TimeoutError):
        async with asyncio.timeout(_PUBLISHING):
            while True:
                config_map = await sigward.api.send("GET", _LIST)
                stored = stored_deadlines.decode(config_map) or stored_deadlines.DeadlineList()
                announced = {each.workload for each in stored.entries}
                if affected <= announced:
                    break
                await asyncio.sleep(0.5)
    refused = len(failing_workloads.decode(config_map).images)
    yield Row(
        f"{'after' if has_failed else 'before'} the failing scans: workloads announced / others / refused",
        f"{len(announced & affected):,} / {len(announced - affected):,} / {refused:,}",
        f"{len(affected):,} / 0 / 0",
        announced == affected and not refused,
    )
