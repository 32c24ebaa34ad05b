"""Run two replicas under load and faults. The exit status is 1 after a wrong verdict, a missed deadline or a leak."""

import argparse
import asyncio
import math
import sys
import time

from bench.cluster import avoid_own_pauses, running_cluster
from bench.soak.scene import FULL, Scene
from bench.table import HEAD, Row


async def _soak(seconds: float, load: float) -> bool:
    async with running_cluster() as cluster:
        scene = Scene(cluster, seconds)
        throughput = await scene.warm_throughput()
        rate = load * throughput
        rows = [
            Row("duration / warm-up", f"{seconds:.0f} / {scene.warm_up:.0f} s", "", None),
            Row("Pods per second", f"{rate:.0f}, {load:.0%} of a warm replica's {throughput:.0f}", "", None),
            Row("`cache.entries` and `cache.verdicts`", f"{scene.cache_entries(rate):,}", "", None),
        ]
        before = time.process_time()
        try:
            await scene.run(rate)
        finally:  # an interrupted run has results, too
            cores = (time.process_time() - before) / seconds
            rows.append(Row("CPU use of the load generator and the registry", f"{cores:.2f} cores", "", None))
            rows += scene.traffic.results.rows()
            print(HEAD, *rows, sep="\n", flush=True)
    return any(row.met is False for row in rows)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=FULL / 60, help="the duration (default: %(default)g)")
    parser.add_argument("--load", type=float, default=0.7, help="part of a replica's warm throughput (default: %(default)g)")
    options = parser.parse_args()
    if not 1 <= options.minutes < math.inf:
        parser.error(f"--minutes: expected at least 1, found {options.minutes:g}")
    if not 0 < options.load <= 1:
        parser.error(f"--load: expected more than 0 and at most 1, found {options.load:g}")
    avoid_own_pauses()
    return asyncio.run(_soak(options.minutes * 60, options.load))


if __name__ == "__main__":
    sys.exit(main())
