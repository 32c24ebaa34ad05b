"""The clock of the event loop, which a test sets forward.

A test sets a long deadline, waits for all earlier events, and then sets the clock forward. So the deadline is the
last event, also on a busy machine.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any, Final, TypeVar

import pytest

from controller.base.concurrency import load

T = TypeVar("T")

PATIENT: Final[dict[str, Any]] = {"connect_timeout": 3600.0, "read_timeout": 3600.0, "lookup_timeout": 3600.0}
"""Limits of lookups that continue after the clock is set forward."""

LATE: Final[dict[str, Any]] = {"request_timeout_longest": 400.0, "deadline_margin": 200.0}
"""Limits of a webhook for requests with `timeout="400s"`: after 200 seconds it has 200 more for its answer."""

_GUARD: Final = 60.0
"""Seconds after which a test that hangs fails."""


def set_forward(seconds: float) -> None:
    """Advance the clock by `seconds`. Every timer that is due by then fires next."""
    loop = asyncio.get_running_loop()
    before = loop.time
    loop.time = lambda: before() + seconds  # type: ignore[method-assign]


async def starve(monkeypatch: pytest.MonkeyPatch) -> None:
    """Give the event loop no processor time for a while, and shorten a replica's five minutes so that this matters."""
    monkeypatch.setattr(load, "_HISTORY_SECONDS", 12.0)
    time.sleep(1.5)  # noqa: ASYNC251 - blocking is the purpose
    await settled()


async def settled() -> None:
    """Run all tasks until they wait for something other than tasks."""
    for _ in range(50):
        await asyncio.sleep(0)


async def timed_out(asking: Awaitable[T], seconds: float, once: Callable[[], object] = lambda: True) -> T:
    """Return the answer to a request that may take `seconds`, which pass as soon as `once` holds."""
    task = asyncio.ensure_future(asking)
    await settled()
    async with asyncio.timeout(_GUARD):
        while not once():  # noqa: ASYNC110 - no event announces the change
            await asyncio.sleep(0.01)
    await settled()
    set_forward(seconds)
    async with asyncio.timeout(_GUARD):
        return await task
