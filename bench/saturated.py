"""Measure a burst of new images with SBOMs on a saturated node: `python -m bench.saturated`, as root on Linux.

The replica and a busy neighbor share one core. Control groups give the replica a tenth of it, as the chart's request of
100m does. The registry and the client use the other cores.
"""

import argparse
import asyncio
import math
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from bench.client import Client
from bench.compare import sides
from bench.compare.testbed import Testbed, running_testbed
from bench.compare.workloads import Workload
from bench.processes import Server
from bench.table import Row, print_table

_TIMEOUT = 10.0
"""Seconds that the API server waits, as in the chart."""
_DISTANCE = 0.02
"""Seconds until the registry responds."""
_BURST = 100
_MEASURED_ALONE = 30
_PAUSE = 0.04
"""Seconds between two Pods of a bystander."""
_ATTEMPTS = 20
_MODULES_LOADED = 4.0
"""Seconds until a new replica has loaded its unused modules."""
_NEIGHBOR = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(1_000_000))"
"""Computes until it is stopped, or its parent has ended."""


@dataclass(frozen=True)
class _Replica:
    running: sides.Running
    client: Client

    async def ask(self, image: str, namespace: str = "shop") -> bool | None:
        """Return whether a Pod is admitted; None without a response in time."""
        try:
            response = await self.client.ask("/validate", [image], namespace, until=time.monotonic() + _TIMEOUT)
        except TimeoutError:
            return None
        return response.allowed

    async def cost(self, images: Sequence[str]) -> float:
        """Admit images one after the other, and return the CPU time for each."""
        before = self.running.cpu()
        for image in images:
            assert await self.ask(image)
        return (self.running.cpu() - before) / len(images)


@asynccontextmanager
async def _replica(bed: Testbed, source: Path, connections: int) -> AsyncIterator[_Replica]:
    """Start a replica with empty caches, and open its connections, as an API server has them."""
    webhook = sides.sigward(bed, "Sigward", sys.executable, source)
    (first,) = bed.trusted(Workload.SBOM_IN_TAGS, 1)
    async with sides.running(bed, webhook, first, [Workload.SBOM_IN_TAGS]) as running:
        assert running.pid
        client = Client(Server(webhook.endpoint.port, running.pid, str(bed.tls_cert), running.startup), connections)
        replica = _Replica(running, client)
        await replica.cost([str(first.pinned)] * connections)
        await asyncio.sleep(_MODULES_LOADED)
        try:
            yield replica
        finally:
            client.close()


@contextmanager
def _control_group(name: str, weight: int, pid: int, cores: set[int]) -> Iterator[None]:
    """Run a process on some cores, with a weight for its share."""
    version_1 = Path("/sys/fs/cgroup/cpu")
    root, weight_file = (version_1, "cpu.shares") if version_1.is_dir() else (version_1.parent, "cpu.weight")
    group = root / f"sigward-bench-{os.getpid()}-{name}"
    group.mkdir()
    try:
        (group / weight_file).write_text(str(weight))
        (group / "cgroup.procs").write_text(str(pid))
        for thread in Path(f"/proc/{pid}/task").iterdir():
            with suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread.name), cores)
        yield
    finally:
        for member in (group / "cgroup.procs").read_text().split():
            (root / "cgroup.procs").write_text(member)
        group.rmdir()


@contextmanager
def _saturated(replica: _Replica, millicores: int) -> Iterator[None]:
    cores = os.sched_getaffinity(0)
    core = max(cores)
    with subprocess.Popen([sys.executable, "-c", _NEIGHBOR, str(os.getpid())]) as neighbor:
        try:
            os.sched_setaffinity(0, cores - {core})
            with (
                _control_group("neighbor", 10 * (1000 - millicores), neighbor.pid, {core}),
                _control_group("replica", 10 * millicores, replica.client.server.pid, {core}),
            ):
                yield
        finally:
            os.sched_setaffinity(0, cores)
            neighbor.kill()


async def _burst(bed: Testbed, options: argparse.Namespace, images: Sequence[str], cost: float) -> AsyncIterator[Row]:
    """Send all images at once. `cost` is the CPU time of an image alone."""
    count, what = len(images), f"saturated node, {len(images):,} new images"
    async with _replica(bed, options.source, count + 1) as replica:
        (known,) = (str(image.pinned) for image in bed.trusted(Workload.SIGNATURE, 1))
        await replica.ask(known)

        def send(numbers: Sequence[int]) -> asyncio.Future[list[bool | None]]:
            return asyncio.gather(*(replica.ask(images[each], f"team-{each % options.namespaces}") for each in numbers))

        with _saturated(replica, options.millicores):
            before, started = replica.running.cpu(), time.perf_counter()
            await asyncio.gather(*(replica.ask(known) for _ in images))
            answer_cost = (replica.running.cpu() - before) / count
            known_seconds = time.perf_counter() - started
            yield Row(f"{what}: as many requests for a known image", f"{known_seconds:.1f} s", "", None)
            await asyncio.sleep(1)

            before, first_attempt = replica.running.cpu(), send(range(count))
            bystander = asyncio.create_task(_bystander(replica, [known] * _BURST, first_attempt, pause=0.25))
            responses = await first_attempt
            latencies = await bystander
            # Every request needs a response, which costs at least as much as for a known image.
            seconds = options.millicores / 1000 * (_TIMEOUT - 0.5) - (count + len(latencies)) * answer_cost
            possible = min(max(seconds, 0) / (cost - answer_cost), count)
            verdicts, late = responses.count(True), responses.count(None) + latencies.count(math.inf)
            # `Busy` costs about 1.5 times as much as a known image. So in a large burst, the responses alone fill the share.
            budget, is_met = (">= 0.6", verdicts >= 0.6 * possible) if known_seconds < 0.2 * _TIMEOUT else ("", None)
            yield Row(f"{what}: verdicts at the first attempt", f"{verdicts} of {possible:.0f} possible", budget, is_met)
            budget, is_met = ("0", not late) if known_seconds < 0.5 * _TIMEOUT else ("", None)
            yield Row(f"{what}: requests without a response in time", str(late), budget, is_met)
            yield Row(
                f"{what}: a known image, median / slowest", f"{median(latencies):.2f} / {max(latencies):.2f} s", "", None
            )
            if count <= _BURST:
                left = [number for number, is_admitted in enumerate(responses) if not is_admitted]
                for _ in range(_ATTEMPTS - 1):
                    if not left:
                        break
                    left = [number for number, is_admitted in zip(left, await send(left), strict=True) if not is_admitted]
                ratio = (replica.running.cpu() - before - len(latencies) * answer_cost) / (count * cost)
                value = f"{ratio:.2f}" + (f", and {len(left)} have no verdict" if left else "")
                yield Row(f"{what}: work with retries, against one by one", value, "<= 1.5", ratio <= 1.5 and not left)
        yield Row(f"{what}: peak memory", f"{_peak_memory(replica.client.server.pid):.0f} MiB", "", None)


async def _bystander(
    replica: _Replica, images: Sequence[str], burst: asyncio.Future[list[bool | None]] | None, pause: float = _PAUSE
) -> list[float]:
    """Admit images of another namespace one by one until the burst ends. Return their seconds; infinite for a failure."""
    latencies = []
    for image in images:
        await asyncio.sleep(pause)
        started = time.perf_counter()
        is_admitted = await replica.ask(image, "bank")
        latencies.append(time.perf_counter() - started if is_admitted else math.inf)
        if burst and burst.done():
            break
    return latencies


async def _idle_bursts(bed: Testbed, source: Path, images: Sequence[str]) -> AsyncIterator[Row]:
    """Send two bursts. The first starts the worker process."""

    def signed(count: int) -> list[str]:
        return [str(image.pinned) for image in bed.trusted(Workload.SIGNATURE, count)]

    async with _replica(bed, source, _BURST + 1) as replica:
        pid = replica.client.server.pid
        alone = median(await _bystander(replica, signed(_MEASURED_ALONE), None))
        for name, part in (("first", images[:_BURST]), ("second", images[_BURST : 2 * _BURST])):
            others, started = signed(_BURST), time.perf_counter()
            burst = asyncio.gather(*map(replica.ask, part))
            bystander = asyncio.create_task(_bystander(replica, others, burst))
            verdicts = (await burst).count(True)
            seconds, slowest = time.perf_counter() - started, max(await bystander) / alone
            what = f"idle node, {name} burst of {_BURST}"
            yield Row(f"{what}: verdicts", f"{verdicts} in {seconds:.1f} s", "all", verdicts == _BURST)
            value = f"{slowest:.1f} x {1000 * alone:.0f} ms alone"
            yield Row(f"{what}: slowest new signature of another namespace", value, "<= 7 x", slowest <= 7)
        yield Row("idle node: peak memory without the worker", f"{_peak_memory(pid):.0f} MiB", "", None)


def _peak_memory(pid: int) -> float:
    status = Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(status.partition("VmHWM:")[2].split()[0]) / 1024


async def _rows(bed: Testbed, options: argparse.Namespace) -> AsyncIterator[Row]:
    images = [str(image.pinned) for image in bed.trusted(Workload.SBOM_IN_TAGS, max([2 * _BURST, *options.images]))]
    bed.registry.begin(delay=_DISTANCE)
    if options.idle:
        async for row in _idle_bursts(bed, options.source, images):
            yield row
    if not options.images:
        return
    async with _replica(bed, options.source, 1) as replica:
        with _saturated(replica, options.millicores):
            cost = await replica.cost(images[:_MEASURED_ALONE])
    yield Row("saturated node: CPU time of a new image alone", f"{1000 * cost:.1f} ms", "", None)
    for count in options.images:
        async for row in _burst(bed, options, images[:count], cost):
            yield row


async def _measure(options: argparse.Namespace) -> int:
    with tempfile.TemporaryDirectory() as folder:
        async with running_testbed(Path(folder), plain_http=False) as bed:
            return await print_table(_rows(bed, options))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--images", type=int, nargs="*", default=[_BURST, 500, 1000], help="the sizes of the bursts")
    parser.add_argument("--namespaces", type=int, default=1, help="the namespaces that share a burst")
    parser.add_argument("--millicores", type=int, default=100, help="the replica's request, below 1000")
    parser.add_argument("--idle", action=argparse.BooleanOptionalAction, default=True, help="a burst on an idle node")
    parser.add_argument("--source", type=Path, default=Path(), help="the checkout to measure")
    sys.exit(asyncio.run(_measure(parser.parse_args())))
