"""Measure all budgets and print the table (`make bench`).

Budgets are ratios, counts and memory, because times depend on the machine. With a missed budget, the exit status is 1.
"""

import asyncio
import sys

from bench import find, installing, lookups, replicas, serving, signer_year, startup, verification
from bench.table import HEAD, Row


async def _measure() -> list[Row]:
    print(HEAD, flush=True)
    measured = []
    for part in (startup, lookups, verification, serving, installing, signer_year, replicas, find):
        async for row in part.rows():
            print(row, flush=True)
            measured.append(row)
    return measured


if __name__ == "__main__":
    sys.exit(any(row.met is False for row in asyncio.run(_measure())))
