"""Attack 34: thousands of images at a registry that never responds. Their queue uses all the time of the event loop.

Every lookup that arrived, timed out or ended caused a check of all waiting lookups: four Pods of 512 images stopped the
event loop for a quarter of a minute. The tests count the checks of waiting lookups.
"""

import asyncio

from controller.base.concurrency.budgets import Share
from controller.base.concurrency.cache import SharedLookups
from controller.base.errors import Code, Undecided
from tests.support.drivers.webhook_in_cluster import until

_PLACES = 32
_SPACES, _IMAGES = 8, 256


async def test_a_change_in_the_queue_does_not_check_every_waiting_lookup() -> None:
    asked = 0
    ends = asyncio.Event()

    async def silent() -> str:
        nonlocal asked
        asked += 1
        await ends.wait()
        return "asked"

    shares = (Share(_PLACES // 2, "limits.registryShare"), Share(_PLACES // 4, "limits.namespaceShare"))
    flights: SharedLookups[tuple[int, int], str] = SharedLookups(_PLACES, 3600, *shares, waiting=_SPACES * _IMAGES)
    places = flights._budget
    deadline = asyncio.get_running_loop().time() + 3600
    joined = [
        asyncio.create_task(
            flights.join((space, image), silent, deadline, "evil.example", registry=str(image), namespace=f"t{space}")
        )
        for space in range(_SPACES)
        for image in range(_IMAGES)
    ]
    everybody = len(joined)
    async with asyncio.timeout(600):
        while asked < _PLACES or sum(places.queued(f"t{space}") for space in range(_SPACES)) < everybody - _PLACES:  # noqa: ASYNC110 - until nothing moves
            await asyncio.sleep(0)
    assert (asked, places.held) == (_PLACES, _PLACES)
    assert places.examined <= everybody, "each arrival checks at most one lookup"
    async with asyncio.timeout(600):
        ends.set()
        assert {await task for task in joined} == {"asked"}
    assert places.examined <= 2 * everybody, "each lookup is checked at most twice"

    ends.clear()
    again = [
        asyncio.create_task(flights.join((0, image), silent, deadline, "evil.example", namespace="t"))
        for image in range(_IMAGES)
    ]
    await until(lambda: places.queued("t") == _IMAGES - _PLACES // 4)
    examined = places.examined
    await flights.close()
    await asyncio.gather(*again, return_exceptions=True)
    assert places.examined - examined <= _IMAGES, "they give up"
    assert (places.held, places.waiting_namespace_count) == (0, 0)


async def test_the_places_in_the_queue_are_shared_between_namespaces() -> None:
    """A new namespace always finds a place in the queue, and the length of the queue is limited."""
    ends = asyncio.Event()

    async def silent() -> None:
        await ends.wait()

    flights: SharedLookups[tuple[str, int], None] = SharedLookups(4, 3600, namespace=Share(1, ""), waiting=8)
    deadline = asyncio.get_running_loop().time() + 3600

    async def ask(space: str) -> list[Code]:
        found = []
        for number in range(6):
            task = asyncio.ensure_future(flights.join((space, number), silent, deadline, "evil.example", namespace=space))
            for _ in range(4):
                await asyncio.sleep(0)
            if task.done() and isinstance(error := task.exception(), Undecided):
                found.append(error.reason.code)
        return found

    assert [len(await ask(space)) for space in ("a", "b", "c")] == [1, 1, 3]
    assert set(await ask("shop")) == {Code.BUSY}
    assert flights._budget.queued("shop") == 2
    await flights.close()
