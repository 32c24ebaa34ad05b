"""The pace of requests that arrive in the background of a test."""

import os
from typing import Final

_MOST: Final = 3.0


def stretched(pause: float) -> float:
    """Lengthen a pause as much as a busy machine lengthens the steps of a test, up to three times.

    A step then meets as many requests as on an idle machine. At a fixed rate, they would take the CPU from that step.
    """
    waiting_per_core = os.getloadavg()[0] / (os.cpu_count() or 1)
    return pause * min(max(waiting_per_core, 1.0), _MOST)
