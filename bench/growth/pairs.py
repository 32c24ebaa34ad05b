"""Measure CPU time while two quantities grow tenfold together, such as policies and images. The start is not counted."""

import asyncio
import json
import resource
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from bench.cluster import Cluster
from bench.table import Row
from controller.base.structs import replace
from controller.gate.decision.report import Deadline, DeadlineCause, Forecast
from controller.operator.reverification.outlook import Outlook
from controller.tools.demo.images import Image, ImageBuilder
from tests.interop import tools
from tests.support.builders import reports
from tests.support.builders.policies import exception
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.pruning import Scanned, scan_policy

_GROWTH: Final = 13.0
"""The budget for ten times the size."""
_COMPARED, _EVALUATED = 100.0, 300.0
"""The budgets in microseconds for a pair that is only compared, and for one whose requirement is evaluated."""
_HOUR: Final = 3600

_Measure = Callable[[int], Awaitable[float]]
"""Returns the CPU seconds at a size."""


async def _rows(what: str, measure: _Measure, sizes: Sequence[int], pair_budget: float = 0) -> AsyncIterator[Row]:
    """Compare the two largest sizes. The time at size 1 is taken as the start. Give `pair_budget` if every pair applies."""
    start = min([await measure(1) for _ in range(3)])
    costs = {size: await measure(size) - start for size in sizes[-2:]}
    what = f"{what}: {' / '.join(f'{size:,}' for size in costs)}"
    shown = f"{' / '.join(f'{cost:.2f}' for cost in costs.values())} s"
    if len(costs) < 2:
        yield Row(what, shown, "", None)
        return
    (small, small_cost), (large, large_cost) = costs.items()
    if pair_budget:  # what grows faster than the size is the cost of the pairs
        each = max(large_cost - small_cost * large / small, 0) / (large * (large - small)) * 1e6
        yield Row(what, f"{shown}: {each:.0f} µs for each pair", f"<= {pair_budget:g} µs", each <= pair_budget)
    else:
        growth = large_cost / max(small_cost, 1e-6)
        yield Row(what, f"{shown}: {growth:.1f} x", f"<= {_GROWTH:g} x", growth <= _GROWTH)


async def _command(cluster: Cluster, folder: Path, *arguments: str) -> float:
    """Run `sigward` in `folder`, where it reads `policies.yaml`. Return its CPU seconds."""
    place = ("--policy=policies.yaml", f"--insecure-registry={cluster.registry.host}", "--timeout=10m")
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", "controller", *arguments, *place),
        cwd=folder,
        env=tools.environment(folder, SIGWARD_OFFLINE="1", PYTHONPATH=str(Path(__file__).parents[2])),
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await process.communicate()
    assert process.returncode == 0, output[-2000:].decode()
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _write(path: Path, documents: Sequence[Any]) -> None:
    path.write_text("\n---\n".join(map(json.dumps, documents)), encoding="utf-8")


async def prune(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Prune images with one scan each, with and without the nightly job's check that each requirement can use the scan."""
    scene = Scanned(cluster.registry)
    images = [ImageBuilder(cluster.registry).image(f"team-{number}/app", "1") for number in range(sizes[-1])]
    for image in images:
        scene.scan(0, on=image)

    async def measure(pattern_of: Callable[[Image], str], flags: Sequence[str], size: int) -> float:
        patterns = enumerate(map(pattern_of, images[:size]))
        scene.policies = [scan_policy(f"team-{number}", match={"images": [pattern]}) for number, pattern in patterns]
        with tempfile.TemporaryDirectory() as folder:
            scene.write_policies(Path(folder))
            names = (str(image.pinned) for image in images[:size])
            return await _command(cluster, Path(folder), "prune", *flags, *names)

    since, fewer = f"--since={scene.time(1)}", [size // 5 for size in sizes]
    own = partial(measure, lambda image: str(image.repository), [since])
    shared = partial(measure, lambda _: "*/**")
    for rows in (
        _rows("prune --since; images, each with its own policy", own, sizes),
        _rows("prune; images, and policies for all of them", partial(shared, []), fewer, _COMPARED),
        _rows("prune --since; images, and policies for all of them", partial(shared, [since]), fewer, _EVALUATED),
    ):
        async for row in rows:
            yield row


async def verify(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Verify unsigned images that exceptions admit. All exceptions have the same pattern, and expire at different times."""
    host = cluster.registry.host
    images = [ImageBuilder(cluster.registry).image("shop/web", f"v{number}") for number in range(sizes[-1])]
    corp = policy(match={"images": [f"{host}/**"]}, authorities=[authority("release", cluster.key)])

    async def measure(match_of: Callable[[int], dict[str, Any]], size: int) -> float:
        matches = [{"images": [f"{host}/shop/**"], "namespaces": ["*"], **match_of(number)} for number in range(size)]
        granted = [exception(f"e{number}", ends=_HOUR + number, match=each).value for number, each in enumerate(matches)]
        pods = [workload("Pod", pod_spec(str(images[each].pinned)), namespace=f"team-{each}") for each in range(size)]
        with tempfile.TemporaryDirectory() as name:
            _write(Path(name, "policies.yaml"), [corp, *granted])
            _write(Path(name, "pods.yaml"), pods)
            return await _command(cluster, Path(name), "verify", "-f", "pods.yaml")

    kinds: dict[str, Callable[[int], dict[str, Any]]] = {
        "each with an exception for its digest": lambda number: {"digests": [str(images[number].digest)]},
        "each with an exception for its namespace": lambda number: {"namespaces": [f"team-{number}"]},
    }
    for kind, match_of in kinds.items():
        async for row in _rows(f"verify; Pods, {kind}", partial(measure, match_of), sizes):
            yield row
    overlapping = partial(measure, lambda _: {})
    async for row in _rows("verify; Pods, and exceptions for all of them", overlapping, sizes, _COMPARED):
        yield row


async def jobs(_: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Find the deadlines of a CronJob, as the operator does for each new Job. A policy selects only the Pods of the Jobs."""
    deadline = Deadline(time.time() + _HOUR, DeadlineCause.MAX_AGE, reports.CORP, "scan")
    running = replace(reports.allowed(), forecast=Forecast(deadline))
    template = replace(reports.allowed(), policies=())

    async def measure(size: int) -> float:
        outlook = Outlook(certain=[replace(template) for _ in range(size)], running=[replace(running) for _ in range(size)])
        costs = []
        for _ in range(5):
            before = time.process_time()
            assert len(outlook.announcements("shop", "CronJob/nightly", "")) == 1
            assert not list(outlook.without_forecast())
            costs.append(time.process_time() - before)
        return min(costs)

    async for row in _rows("deadlines of a CronJob; active Jobs", measure, sizes):
        yield row
