"""The delays between the refreshes of feeds, trusted roots and KMS keys. Times are in seconds."""

import random
from typing import Final

_FIRST_RETRY: Final = 1.0
_LONGEST_RETRY: Final = 60.0
_JITTER: Final = 0.1
"""Each delay is shortened at random by up to this fraction, so that the replicas do not all ask at once."""


class RefreshSchedule:
    """Gives the `interval` after a success. After a failure the delay is short, and doubles with each additional failure."""

    def __init__(self, interval: float) -> None:
        self._interval = interval
        self._retry = _FIRST_RETRY

    def next_pause(self, *, has_failed: bool, longest_retry: float = _LONGEST_RETRY) -> float:
        """Return the delay after a refresh."""
        pause = min(self._retry, longest_retry, self._interval) if has_failed else self._interval
        self._retry = 2 * pause if has_failed else _FIRST_RETRY
        return pause * random.uniform(1 - _JITTER, 1)
