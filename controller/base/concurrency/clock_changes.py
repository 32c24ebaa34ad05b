"""How a process notices that a clock was wrong. All times are POSIX seconds."""

import time
from typing import Final, NamedTuple

ORDINARY_DIFFERENCE: Final = 30.0
"""Seconds by which two clocks may differ, or one may be corrected, before a time is treated as wrong."""


def is_in_future(past: float, now: float) -> bool:
    """Whether a time that should have passed was taken from a clock that was ahead."""
    return past > now + ORDINARY_DIFFERENCE


def corrected(past: float, now: float) -> float:
    """Return a time that should have passed, or `now` in place of one in the future."""
    return now if is_in_future(past, now) else past


class TwoClocks(NamedTuple):
    """The same moment by this process and by the API server. If they differ, nothing tells which one is wrong."""

    own: float
    server: float

    @property
    def earlier(self) -> float:
        """The time that neither prolongs new evidence, nor lets stored evidence expire too soon."""
        return min(self)

    @property
    def later(self) -> float:
        """The time by which evidence is oldest."""
        return max(self)

    @property
    def differ(self) -> bool:
        """Whether one of them is wrong. `ClusterClient.checked_time` has removed an ordinary difference."""
        return self.own != self.server


class ClockSetbacks:
    """Notices that a clock was set back, even if it has caught up again by the next look at it."""

    def __init__(self, now: float) -> None:
        self._last_time, self._last_monotonic = now, time.monotonic()

    def wrong_from(self, now: float) -> float | None:
        """If the clock was set back since the last call, return the time above which earlier readings of it are wrong."""
        monotonic = time.monotonic()
        last_time, right_time = self._last_time, now - (monotonic - self._last_monotonic)
        self._last_time, self._last_monotonic = now, monotonic
        return right_time + ORDINARY_DIFFERENCE if is_in_future(last_time, right_time) else None
