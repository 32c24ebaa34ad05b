"""Run Sigward with a clock that the benchmark can set forward: `python -P shifted_clock.py FILE ARGUMENT...`.

FILE holds two doubles: the seconds to add to the wall clock, and to the monotonic clock.
"""

import mmap
import runpy
import sys
import time
from pathlib import Path

if __name__ == "__main__":
    with Path(sys.argv.pop(1)).open("rb") as file:
        shift = memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)).cast("d")
    real_time, real_monotonic = time.time, time.monotonic
    time.time = lambda: real_time() + shift[0]
    time.monotonic = lambda: real_monotonic() + shift[1]
    runpy.run_module("controller", run_name="__main__")
