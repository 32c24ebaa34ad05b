"""Measure `sigward find` in 300 images, without and with its cache. `python -m bench.find` runs this part alone."""

import asyncio
import json
import sys
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

from bench import machine
from bench.processes import run_measured
from bench.table import Row, print_table
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.request_log import Kind
from tests.support.builders.documents import syft_components
from tests.support.scenes.find import LOG4J, OLD_LOG4J, SearchScene
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry

_IMAGES = 300
_COMPONENTS = 2000
_AFFECTED = 3
_LATENCY = 0.02
_MEBIBYTES = 500
_BUDGETS = {"first": machine.FIRST_SEARCH, "next": machine.NEXT_SEARCH}


async def rows() -> AsyncIterator[Row]:
    """Return the rows of the table."""
    async with FaultyRegistry() as registry:
        with tempfile.TemporaryDirectory() as folder:
            scene = SearchScene(registry, Path(folder))
            _push_images(scene)
            registry.inject(faults.slow(_LATENCY))
            for which, budget in _BUDGETS.items():
                unit = await machine.measure_unit()
                registry.requests.clear()
                seconds, cpu_seconds, mebibytes = await _search(scene)
                what = f"`find` in {_IMAGES} SBOMs of {_COMPONENTS:,} components, R = 20 ms, {which} search"
                downloads = len(registry.requests.of(Kind.BLOB))
                value = f"{downloads} downloads, {seconds:.1f} s (CPU {cpu_seconds:.1f} s)"
                yield budget.row(what, value, seconds, unit)
                yield Row("its peak memory", f"{mebibytes:.0f} MiB", f"<= {_MEBIBYTES} MiB", mebibytes <= _MEBIBYTES)


def _push_images(scene: SearchScene) -> None:
    """Give each image its own SBOM, with components as Syft writes them."""
    components = syft_components(_COMPONENTS)
    affected = [*components[1:], {"type": "library", "name": "log4j-core", "version": LOG4J.version, "purl": LOG4J.purl}]
    for number in range(_IMAGES):
        listed = affected if number < _AFFECTED else components
        document = {"bomFormat": "CycloneDX", "specVersion": "1.6", "components": listed}
        scene.attest(scene.image(f"app-{number}"), CYCLONEDX, document)


async def _search(scene: SearchScene) -> tuple[float, float, float]:
    """Run the command in its own process. Return its seconds, its CPU seconds, and its peak memory in MiB."""
    folder = str(scene.folder)
    arguments = (*OLD_LOG4J, *scene.flags(), "--offline", "-o", "json")
    run = await run_measured("find", *arguments, XDG_CACHE_HOME=folder, DOCKER_CONFIG=folder)
    summary = json.loads(run.output)["summary"]
    assert (summary["images"], summary["found"], summary["unknown"]) == (_IMAGES, _AFFECTED, 0), summary
    return run.seconds, run.cpu_seconds, run.mebibytes


if __name__ == "__main__":
    sys.exit(asyncio.run(print_table(rows())))
