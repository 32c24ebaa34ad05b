"""Lets a task start lookups in registries that do not respond, without waiting for them (ADR 0057).

Sigward may know from its probes that a registry is down ("silent"). Waiting for the timeout of every lookup there would be
wasted time. Inside `with not_awaiting(...)`, a task still starts such a lookup (`SharedLookups.join` in `cache.py`), but
stops waiting for it after a short grace period.

The choice belongs to the task, and not to the lookup: other requests that share the lookup wait for it as usual.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final, NamedTuple


class Unawaited(NamedTuple):
    """The lookups for which a task does not wait.

    Attributes:
        is_registry_down: Whether a registry is known not to respond.
        grace: Seconds for which the task still waits, counted from the start of the lookup. In this time, the cache that the
            replicas share may supply the response without the registry.
    """

    is_registry_down: Callable[[str], bool]
    grace: float


_CURRENT: Final[ContextVar[Unawaited | None]] = ContextVar("unawaited", default=None)


@contextmanager
def not_awaiting(lookups: Unawaited | None) -> Iterator[None]:
    """Do not wait for these lookups inside the block, and in the tasks that it starts. With None, wait for all."""
    token = _CURRENT.set(lookups)
    try:
        yield
    finally:
        _CURRENT.reset(token)


def grace_for(registry: str) -> float | None:
    """Return `Unawaited.grace` if the current task does not wait for this registry, else None."""
    lookups = _CURRENT.get()
    if lookups is None or not registry or not lookups.is_registry_down(registry):
        return None
    return lookups.grace
