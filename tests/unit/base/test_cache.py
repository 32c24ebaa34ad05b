"""The cache, and lookups that several callers share."""

import asyncio

import pytest

from controller.base.concurrency.cache import Entry, LruCache, SharedLookups
from controller.base.errors import Code, Refused, Undecided
from tests.support.drivers.clocks import timed_out


def _deadline(seconds: float = 60.0) -> float:
    return asyncio.get_running_loop().time() + seconds


class TestLruCache:
    def test_the_number_of_entries_is_limited(self) -> None:
        memory: LruCache[int, str] = LruCache(entries=4, weight=4 * 1024)
        for number in range(50):
            memory.put(number, "x", since=0)
        assert len(memory) == 4
        assert memory.get(49) is not None
        assert memory.get(45) is None

    def test_the_total_weight_is_limited(self) -> None:
        memory: LruCache[int, bytes] = LruCache(entries=1000, weight=10_000)
        for number in range(50):
            memory.put(number, b"", since=0, weight=4000)
        assert len(memory) == 2
        assert memory.weight <= 10_000

    def test_an_entry_above_the_weight_limit_is_returned_but_not_stored(self) -> None:
        memory: LruCache[str, str] = LruCache(entries=10, weight=10_000)
        memory.put("small", "kept", since=0)
        memory.put("huge", "outdated", since=0)
        entry = memory.put("huge", "answer", since=0, weight=20_000)
        assert entry.value == "answer"
        assert memory.get("huge") is None
        assert memory.get("small") is not None

    def test_a_forgotten_entry_is_gone(self) -> None:
        memory: LruCache[str, str] = LruCache(entries=10, weight=10_000)
        memory.put("key", "value", since=0)
        memory.forget("key")
        memory.forget("key")
        assert memory.get("key") is None

    @pytest.mark.parametrize(
        ("now", "ttl", "fresh"), [(100, 60, True), (159.9, 60, True), (160, 60, False), (100, 0, False), (99, 60, False)]
    )
    def test_freshness(self, now: float, ttl: float, *, fresh: bool) -> None:
        assert Entry("value", since=100, weight=0).is_fresh(now, ttl) is fresh


class TestSharedLookups:
    async def test_callers_of_one_key_share_a_lookup(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=10, longest=3600)
        asked = 0

        async def lookup() -> int:
            nonlocal asked
            asked += 1
            await asyncio.sleep(0.01)
            return 42

        answers = await asyncio.gather(*(flights.join("key", lookup, _deadline(), "a host") for _ in range(1000)))
        assert set(answers) == {42}
        assert asked == 1
        assert len(flights) == 0

    async def test_a_lookup_continues_after_its_callers_deadline(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=10, longest=3600)
        release = asyncio.Event()

        async def lookup() -> int:
            await release.wait()
            return 42

        with pytest.raises(Undecided) as late:
            await timed_out(flights.join("key", lookup, _deadline(), "registry.example.com"), 60)
        assert late.value.reason.code is Code.DEADLINE
        assert late.value.source == "registry.example.com"
        release.set()
        assert await flights.join("key", _never, _deadline(), "registry.example.com") == 42

    async def test_a_lookup_continues_when_its_caller_is_canceled(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=10, longest=3600)
        release = asyncio.Event()

        async def lookup() -> int:
            await release.wait()
            return 42

        first = asyncio.create_task(flights.join("key", lookup, _deadline(), "a host"))
        await asyncio.sleep(0)
        second = asyncio.create_task(flights.join("key", _never, _deadline(), "a host"))
        await asyncio.sleep(0)
        first.cancel()
        await asyncio.sleep(0)
        release.set()
        assert await second == 42

    async def test_a_failure_reaches_every_waiting_caller_and_is_not_stored(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=10, longest=3600)

        async def failing() -> int:
            await asyncio.sleep(0)
            raise Refused(Code.NOT_FOUND, "there is no such image")

        async def working() -> int:
            return 42

        answers = await asyncio.gather(
            *(flights.join("key", failing, _deadline(), "a host") for _ in range(3)), return_exceptions=True
        )
        assert [type(answer) for answer in answers] == [Refused] * 3
        assert await flights.join("key", working, _deadline(), "a host") == 42

    async def test_a_lookup_ends_at_its_time_limit(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=10, longest=30)
        with pytest.raises(Undecided) as slow:
            await timed_out(flights.join("key", _never, _deadline(), "slow.example.com"), 30)
        assert slow.value.reason.code is Code.UNREACHABLE
        assert "slow.example.com" in str(slow.value)

    async def test_a_lookup_that_timed_out_in_the_queue_is_busy(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=1, longest=0.01)

        async def long() -> int:
            try:
                return await _never()
            finally:
                await asyncio.sleep(0.05)

        first, second = (asyncio.create_task(flights.join(key, long, _deadline(), "a host")) for key in ("one", "two"))
        answers = await asyncio.gather(first, second, return_exceptions=True)
        assert [answer.reason.code for answer in answers if isinstance(answer, Undecided)] == [Code.UNREACHABLE, Code.BUSY]

    async def test_a_lookup_after_the_deadline_is_busy(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=10, longest=3600)
        with pytest.raises(Undecided, match="no time was left for") as late:
            await flights.join("key", _never, _deadline(-0.01), "a host")
        assert late.value.reason.code is Code.BUSY
        await flights.close()

    async def test_lookups_above_the_limit_wait_in_a_queue_and_a_full_queue_refuses(self) -> None:
        flights: SharedLookups[str, int] = SharedLookups(limit=1, longest=3600)
        under_way = asyncio.create_task(flights.join("one", _never, _deadline(3600), "a host"))
        await asyncio.sleep(0)
        for key, message in (
            ("two", "timed out in the queue for a host: there are already 1 lookups under way"),
            ("three", "too many"),
        ):
            with pytest.raises(Undecided, match=message) as full:
                await timed_out(flights.join(key, _never, _deadline(), "a host"), 60)
            assert full.value.reason.code is Code.BUSY
        await flights.close()
        with pytest.raises(asyncio.CancelledError):
            await under_way


async def _never() -> int:
    await asyncio.Event().wait()
    raise AssertionError
