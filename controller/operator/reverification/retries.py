"""Schedules further attempts for Pods with an undecided result, between two rounds of re-verification.

A lookup that times out continues in the background, so its result may be cached by the next attempt.
"""

import time
from collections import Counter
from collections.abc import Iterable
from typing import Final

from controller.base.settings import Limits
from controller.kube.running_pods import PodKey

_MAX_RETRIES: Final = 3
"""Retries of a Pod between two rounds. An image needs up to three lookups in a row: digest, evidence, contents."""


class PodRetries:
    """The undecided Pods that wait for a retry. At most `limits.followed_pods` are tracked."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._due_at: dict[PodKey, float] = {}  # monotonic seconds, the earliest first
        self._retry_counts: Counter[PodKey] = Counter()

    def schedule(self, keys: Iterable[PodKey]) -> None:
        """Retry these Pods after `limits.lookup_timeout`, when their lookups have ended."""
        due_at = time.monotonic() + self._limits.lookup_timeout
        for key in keys:
            has_room = max(len(self._due_at), len(self._retry_counts)) < self._limits.followed_pods
            if self._retry_counts[key] < _MAX_RETRIES and has_room:
                self._due_at.setdefault(key, due_at)

    def pop_due(self) -> list[PodKey]:
        """Remove and return the Pods that are due, and count their retry."""
        now = time.monotonic()
        due_keys = []
        for key, due_at in self._due_at.items():
            if due_at > now:
                break
            due_keys.append(key)
        for key in due_keys:
            del self._due_at[key]
            self._retry_counts[key] += 1
        return due_keys

    def seconds_to_next(self, default: float) -> float:
        """Return the seconds until the next retry is due; `default` if none is scheduled."""
        if not self._due_at:
            return default
        earliest = next(iter(self._due_at.values()))
        return earliest - time.monotonic()

    def clear(self) -> None:
        """Forget all Pods and their retries. A new round verifies them anyway."""
        self._due_at.clear()
        self._retry_counts.clear()
