"""Measure the level at which the memory of each process stays. The exit status is 1 if a budget is missed."""

import argparse
import asyncio
import sys
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path

from bench.memory import nights, replica, scaled
from bench.table import Row, print_table

_PARTS = ("replica", "scaled", "operator")


async def _rows(given: argparse.Namespace, folder: Path) -> AsyncIterator[Row]:
    parts = {
        "replica": replica.rows(folder, given.source, given.images),
        "scaled": scaled.rows(),
        "operator": nights.rows(folder, given.source),
    }
    for name in given.parts:
        async for row in parts[name]:
            yield row


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--parts", nargs="+", choices=_PARTS, default=_PARTS, help="default: all")
    add("--images", type=int, default=12_000, metavar="N", help="ordinary images for the replica (default: %(default)s)")
    add("--source", type=Path, default=Path(__file__).parents[2], metavar="DIR", help="the source of the real processes")
    given = parser.parse_args()
    if given.images < replica.FULL_AFTER:
        parser.error(f"--images: expected at least {replica.FULL_AFTER}, which fill the caches")
    if not (given.source / "controller").is_dir():
        parser.error(f"--source: expected a directory that contains controller/, found {given.source}")
    given.source = given.source.resolve()
    with tempfile.TemporaryDirectory() as folder:
        return asyncio.run(print_table(_rows(given, Path(folder))))


if __name__ == "__main__":
    sys.exit(main())
