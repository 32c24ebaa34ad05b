"""Measure one check for deadlocks in a cluster with many add-ons: `python -m bench.cold_start`.

Each of 50 add-ons has a webhook with a match condition of its own, which blocks the Pods of all others. 100 DaemonSets look
like a network plugin. The CPU time includes that of the simulated API server. The exit status is 1 if it misses its budget.
"""

import asyncio
import statistics
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Final

from bench.table import Row, print_table
from controller.base.settings import Limits
from controller.kube.client import ClusterClient
from controller.operator.cold_start.reader import check
from controller.operator.cold_start.rules import Service
from tests.support.servers.apiserver import ApiServer
from tests.support.tables.add_ons import OWN, AddOn, Case, condition, network_plugin

_ADD_ONS, _PLUGINS, _RUNS = 50, 100, 5
_BUDGET: Final = 1.0
"""Seconds of CPU time."""


def _cluster() -> Case:
    names = [f"add-on-{number}" for number in range(_ADD_ONS)]
    skips_itself = "request.namespace != '{}' && !('system:nodes' in request.userInfo.groups)"
    add_ons = tuple(AddOn(name, name, {"matchConditions": condition(skips_itself.format(name))}) for name in names)
    plugins = tuple(network_plugin(f"plugin-{number}") for number in range(_PLUGINS))
    for plugin in plugins:  # a real plugin's template has about 10 KB
        variables = [{"name": f"SETTING_{number}", "value": "x" * 60} for number in range(100)]
        plugin["spec"]["template"]["spec"]["containers"][0]["env"] = variables
    return Case((), add_ons, plugins=plugins)


async def rows() -> AsyncIterator[Row]:
    """Yield the CPU time of the first check, which also loads the CEL library, and of later ones."""
    case, limits, times = _cluster(), Limits(), list[float]()
    async with ApiServer() as api:
        for each in (*case.sigward(), *case.others()):
            api.load(f"{each['kind'].lower()}s", each)
        with tempfile.TemporaryDirectory() as folder:
            client = await ClusterClient.connect(limits, api.kubeconfig(Path(folder)))
        async with client:
            for _ in range(1 + _RUNS):
                started = time.process_time()
                found = await check(client, Service(OWN, "sigward"), limits)
                times.append(time.process_time() - started)
                if len(found.risks) != _ADD_ONS + _PLUGINS:
                    raise RuntimeError(f"the check has found {len(found.risks)} risks")
    for what, seconds in (("the first check", times[0]), ("a later check", statistics.median(times[1:]))):
        title = f"{what} of {_ADD_ONS} webhook configurations and {_PLUGINS} DaemonSets"
        yield Row(title, f"{seconds:.2f} s of CPU time", f"<= {_BUDGET:g} s", seconds <= _BUDGET)


if __name__ == "__main__":
    sys.exit(asyncio.run(print_table(rows())))
