"""Print how the CPU time of replicas and commands grows. The exit status is 1 if a cost grows faster than the work."""

import argparse
import asyncio
import sys
import traceback
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Final

from bench import replicas
from bench.cluster import Cluster, avoid_own_pauses, running_cluster
from bench.growth import commands, drain, pairs, sizes
from bench.table import Row, print_table

_PARTS: Final[dict[str, tuple[Callable[[Cluster, Sequence[int]], AsyncIterator[Row]], Sequence[int]]]] = {
    "policies": (sizes.policies, (1, 10, 100, 1000)),
    "selectors": (sizes.selectors, (1, 10, 100, 1000)),
    "namespaces": (sizes.namespaces, (5, 50, 500, 5000)),
    "containers": (sizes.containers, (1, 4, 16, 64, 256)),
    "signatures": (sizes.signatures, (1, 4, 16, 64, 256)),
    "exceptions": (sizes.exceptions, (10, 256, 1024)),
    "verify": (pairs.verify, (10, 100, 1000)),
    "prune": (pairs.prune, (10, 100, 1000)),
    "jobs": (pairs.jobs, (10, 200, 2000)),
    "pods": (commands.pods, (10, 200, 2000)),
    "files": (commands.files, (10, 200, 2000)),
    "drain": (drain.drain, (10, 100, 1000)),
    "replicas": (lambda _cluster, _sizes: replicas.rows(), ()),
    "images": (sizes.images, (10, 100, 1000, 10_000, 100_000)),
}


async def _rows(name: str, most: int) -> AsyncIterator[Row]:
    measure, steps = _PARTS[name]
    try:
        async with running_cluster() as cluster:
            async for row in measure(cluster, [size for size in steps if size <= most]):
                yield row
    except Exception as error:  # noqa: BLE001 - the other parts are still measured
        traceback.print_exc()
        yield Row(name, type(error).__name__, "no error", met=False)


async def _measure(names: Sequence[str], most: int) -> AsyncIterator[Row]:
    for name in names:
        async for row in _rows(name, most):
            yield row


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.growth", description=__doc__)
    parser.add_argument("--parts", nargs="+", choices=_PARTS, default=list(_PARTS), help="by default all")
    parser.add_argument("--up-to", type=int, default=sys.maxsize, metavar="SIZE", help="leave out larger sizes")
    options = parser.parse_args()
    if options.up_to < 10:
        parser.error(f"--up-to: expected at least 10, found {options.up_to}")
    avoid_own_pauses()
    return asyncio.run(print_table(_measure(options.parts, options.up_to)))


if __name__ == "__main__":
    sys.exit(main())
