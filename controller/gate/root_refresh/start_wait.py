"""The wait of a new replica for the trusted roots, KMS keys and feeds of its first policies."""

import logging
import time
from collections.abc import Collection
from typing import Final

_LOG: Final = logging.getLogger("sigward.roots")


class StartWait:
    """Keeps a new replica from being ready until it has fetched its roots, for at most `max_seconds` seconds.

    It waits only for the roots of the first policies. Otherwise a later policy with an unreachable TUF repository would make
    all replicas unready at the same time.
    """

    def __init__(self, max_seconds: float) -> None:
        self._max_seconds = max_seconds
        self._deadline: float | None = None
        self._awaited_roots: frozenset[str] = frozenset()

    def begin(self, missing: Collection[str]) -> None:
        """Wait for these roots. Only the first call has an effect."""
        if self._deadline is None:
            self._deadline = time.monotonic() + self._max_seconds
            self._awaited_roots = frozenset(missing) if self._max_seconds else frozenset()

    def update(self, missing: Collection[str]) -> None:
        """Stop waiting for the roots that have arrived or are not needed any more, and for all if the time is over.

        `missing` names the roots that the policies in force need and that are not fetched yet.
        """
        self._awaited_roots = self._awaited_roots.intersection(missing)
        if self._awaited_roots and self._deadline is not None and time.monotonic() >= self._deadline:
            _LOG.warning(
                "trusted roots were not fetched within roots.startWait; the replica serves and keeps trying: %s",
                ", ".join(sorted(self._awaited_roots)),
            )
            self._awaited_roots = frozenset()

    def not_ready(self) -> str:
        """Return the reason why the replica is not ready, which names the awaited roots; empty if it waits for none."""
        if not self._awaited_roots:
            return ""
        return f"trusted roots: not fetched yet: {', '.join(sorted(self._awaited_roots))}"
