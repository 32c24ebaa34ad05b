"""Run Sigward with a clock that the benchmark can set forward: `python -P shifted_clock.py FILE ARGUMENT...`.

FILE holds the seconds to add, as a double. The monotonic clock stays unchanged, so that no lease or request times out.
"""

import mmap
import runpy
import sys
import time
from pathlib import Path

if __name__ == "__main__":
    with Path(sys.argv.pop(1)).open("rb") as file:
        shift = memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)).cast("d")
    real_time = time.time
    time.time = lambda: real_time() + shift[0]
    runpy.run_module("controller", run_name="__main__")
