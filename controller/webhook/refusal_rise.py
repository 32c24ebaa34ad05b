"""Finds a sudden rise of refused requests in a namespace. Each replica counts the requests that it handles.

A rise is at least 30 refusals within 10 minutes, at a rate at least 5 times that of the hour before. Example: after 60
refusals in an hour, which is 10 per 10 minutes, it takes 50.
"""

from collections import Counter, OrderedDict
from typing import Final

from msgspec import Struct, field

_WINDOW_MINUTES: Final = 10
"""Minutes that are compared with the hour before."""
_HOUR_MINUTES: Final = 60
_MIN_REFUSALS: Final = 30
"""The fewest refusals that count as a rise. A controller that retries one refused workload with backoff stays below it."""
_MIN_FACTOR: Final = 5


class _Refusals(Struct):
    by_minute: Counter[int] = field(default_factory=Counter)
    quiet_until: int = 0  # the minute before which no other rise is reported


class RefusalRise:
    """Counts refusals by namespace. Beyond `max_namespaces`, the namespace with the oldest last refusal is forgotten."""

    def __init__(self, max_namespaces: int) -> None:
        self._max_namespaces = max_namespaces
        self._namespaces: OrderedDict[str, _Refusals] = OrderedDict()

    def add(self, namespace: str, now: float) -> str:
        """Count a refusal at `now` (seconds). Return a sentence that reports a rise, at most once an hour; else empty."""
        minute = int(now // 60)
        refusals = self._namespaces.setdefault(namespace, _Refusals())
        self._namespaces.move_to_end(namespace)
        if len(self._namespaces) > self._max_namespaces:
            self._namespaces.popitem(last=False)
        if minute not in refusals.by_minute:
            oldest = minute - _WINDOW_MINUTES - _HOUR_MINUTES
            refusals.by_minute = Counter({past: count for past, count in refusals.by_minute.items() if past > oldest})
        refusals.by_minute[minute] += 1
        if minute < refusals.quiet_until:
            return ""
        recent = sum(count for past, count in refusals.by_minute.items() if minute - past < _WINDOW_MINUTES)
        in_hour_before = refusals.by_minute.total() - recent
        threshold = max(_MIN_REFUSALS, _MIN_FACTOR * in_hour_before * _WINDOW_MINUTES / _HOUR_MINUTES)
        if recent < threshold:
            return ""
        refusals.quiet_until = minute + _HOUR_MINUTES
        return (
            f"namespace {namespace} had {recent} refusals within {_WINDOW_MINUTES} minutes,"
            f" and {in_hour_before} in the hour before"
        )
