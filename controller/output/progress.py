"""Work on many images at the same time, with a progress bar."""

import asyncio
import sys
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, TypeVar

_BAR_WIDTH: Final = 20
_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


async def map_parallel(
    work: Callable[[_Item], Awaitable[_Result]], items: Sequence[_Item], parallel: int, unit: str
) -> list[_Result]:
    """Return the results in the order of the items. The bar is shown only if standard error is a terminal."""
    at_once = asyncio.Semaphore(parallel)
    done = 0

    def show_bar() -> None:
        _show(f"{bar(done, len(items))} {done}/{len(items)} {unit}")

    async def run(item: _Item) -> _Result:
        nonlocal done
        async with at_once:
            result = await work(item)
        done += 1
        show_bar()
        return result

    show_bar()
    try:
        return await asyncio.gather(*map(run, items))
    finally:
        _show("")


def bar(done: int, total: int) -> str:
    """Return the bar for `done` of `total` items: `[#####---------------]`."""
    filled = "#" * (_BAR_WIDTH * done // max(total, 1))
    return f"[{filled.ljust(_BAR_WIDTH, '-')}]"


def _show(text: str) -> None:
    """Replace the current line of the terminal."""
    if sys.stderr.isatty():
        sys.stderr.write(f"\r\x1b[K{text}")  # go to the start of the line, and erase it
        sys.stderr.flush()
