"""Budgets for times. They scale with a measurement of the machine, so that they hold on fast and slow machines.

The unit, M, is the time of a process that only imports the main libraries. It runs none of Sigward's code, so slower code
does not raise the budgets.
"""

import asyncio
import statistics
import sys
import time
from typing import Final, NamedTuple

from bench.table import Row

_ROUNDS: Final = 5
_LIBRARIES: Final = """
import gc
gc.disable()
import aiohttp, cryptography.hazmat.primitives.serialization, msgspec, pydantic
pydantic.create_model("Model", field=int)
gc.freeze()
"""


class Budget(NamedTuple):
    """The longest time that an operation may take.

    Attributes:
        multiple: The part that depends on the machine, in units of M.
        waiting: The seconds for timers and polling, which a faster machine does not shorten.
    """

    multiple: float
    waiting: float = 0

    def __str__(self) -> str:
        return f"<= {self.multiple:g} M" + (f" + {self.waiting:g} s" if self.waiting else "")

    def row(self, what: str, value: str, seconds: float, unit: float) -> Row:
        """Return the row for an operation that has just taken `seconds`, shown as `value`. M was `unit` seconds."""
        allowed = self.multiple * unit + self.waiting
        return Row(what, value, f"{self} ({allowed:.3g} s with M = {unit:.2f} s)", seconds <= allowed)


# Each budget is less than twice the usual result, so that twice the result misses it.
COLD_BY_DIGEST: Final = Budget(0.015, waiting=0.005)
COLD_BY_TAG: Final = Budget(0.017, waiting=0.007)
COLD_WITH_REFERRERS: Final = Budget(0.018, waiting=0.014)
READY_STANDALONE: Final = Budget(3.2)
READY_IN_CLUSTER: Final = Budget(4.5)
READY_WITH_REAL_API_SERVER: Final = Budget(7)
FRESH_INSTALL: Final = Budget(17, waiting=3)
RESTART_WITH_SHARED_CACHE: Final = Budget(1.1, waiting=0.15)
FIRST_SEARCH: Final = Budget(100)
NEXT_SEARCH: Final = Budget(28)


async def import_libraries() -> float:
    """Return the seconds of one process that only imports the main libraries."""
    return await time_python("-c", _LIBRARIES)


async def measure_unit() -> float:
    """Return M in seconds. Call it close to the operation, because a virtual machine changes its speed during a run."""
    return statistics.median([await import_libraries() for _ in range(_ROUNDS)])


async def time_python(*arguments: str) -> float:
    """Return the seconds of a Python process with these arguments, which must succeed."""
    start = time.perf_counter()
    process = await asyncio.create_subprocess_exec(sys.executable, *arguments, stdout=asyncio.subprocess.DEVNULL)
    assert await process.wait() == 0
    return time.perf_counter() - start
