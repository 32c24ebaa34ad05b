"""A task that does not wait for a silent registry changes nothing for the lookup, or for the tasks that wait."""

import asyncio
import math
from collections.abc import Awaitable, Callable

import pytest

from controller.base.concurrency.cache import SharedLookups
from controller.base.concurrency.lookup import begin_lookup, current_lookup
from controller.base.concurrency.unawaited import Unawaited, not_awaiting
from controller.base.errors import Code, Undecided


def answering(released: asyncio.Event) -> Callable[[], Awaitable[str]]:
    async def lookup() -> str:
        await released.wait()
        return "answer"

    return lookup


async def test_the_lookup_continues_for_a_caller_that_waits() -> None:
    lookups, released = SharedLookups[str, str](4, 600), asyncio.Event()
    with not_awaiting(Unawaited(lambda _: True, grace=0)), pytest.raises(Undecided) as raised:
        await lookups.join("key", answering(released), math.inf, registry="silent.test")
    assert raised.value.reason.code is Code.UNREACHABLE
    released.set()
    never = answering(asyncio.Event())
    assert await lookups.join("key", never, asyncio.get_running_loop().time() + 60, registry="silent.test") == "answer"


@pytest.mark.parametrize(
    ("registry", "grace"), [("other.test", 0), ("", 0), ("silent.test", 60)], ids=["other", "no registry", "shared cache"]
)
async def test_other_lookups_and_the_shared_cache_are_awaited(registry: str, grace: float) -> None:
    lookups, released, loop = SharedLookups[str, str](4, 600), asyncio.Event(), asyncio.get_running_loop()
    loop.call_later(0.02, released.set)
    with not_awaiting(Unawaited(lambda name: name != "other.test", grace)):
        assert await lookups.join("key", answering(released), loop.time() + 60, registry=registry) == "answer"


async def test_a_shared_lookup_does_not_get_the_deadline_of_the_lookup_that_starts_it() -> None:
    async def remaining() -> float:
        with current_lookup(0) as lookup:
            return lookup.remaining

    with begin_lookup(0):
        assert await SharedLookups[str, float](4, 600).join("key", remaining, math.inf) > 0
