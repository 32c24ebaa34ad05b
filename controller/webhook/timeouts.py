"""Reads from a request how long the API server waits for the response, and says how much of that time is reserved."""

import functools
import math
from contextlib import suppress
from typing import Final
from urllib.parse import parse_qs

from controller.base.settings import Limits
from controller.base.units import duration

_MAX_QUERY: Final = 256
"""Longest query that is read, in characters. The API server's query is `timeout=10s`."""
_ANSWER_FACTOR: Final = 2
"""Responding to the requests of a burst takes up to this many times as long as reading them."""
_LARGEST_MARGIN_SHARE: Final = 0.9


def read_timeout(query: str, limits: Limits) -> tuple[float, float]:
    """Return how long the caller waits, and how much of it is reserved for sending the response, in seconds.

    The time is the `timeout` of the query, up to `limits.requestTimeoutLongest`. Without one, it is the setting
    `limits.requestTimeout`. The reserve is `limits.deadlineMargin`, but at most half of the time.
    """
    timeout = _parse_timeout(query)
    total = min(timeout, limits.request_timeout_longest) if timeout else limits.request_timeout
    return total, min(limits.deadline_margin, total / 2)


def margin_for_lag(total: float, unread: float) -> float:
    """Return how many of `total` seconds a lagging replica cannot use, if the request may have been `unread` so long.

    The API server's time has been running meanwhile, and the response will wait behind other responses.
    """
    return min(unread * (1 + _ANSWER_FACTOR), total * _LARGEST_MARGIN_SHARE)


@functools.lru_cache(maxsize=64)  # the API server always sends the same query
def _parse_timeout(query: str) -> float:
    """Return the `timeout` of a query in seconds; 0 if it is missing or unreadable."""
    if len(query) > _MAX_QUERY:
        return 0.0
    values = parse_qs(query).get("timeout")
    if values:
        with suppress(ValueError):
            seconds = duration(values[0])
            if isinstance(seconds, float) and math.isfinite(seconds):
                return max(seconds, 0.0)
    return 0.0
