"""Caches, and the lookups that fill them. A lookup runs once for all callers, and has a deadline.

There are three parts. `LruCache` stores values. `SharedLookups` runs the work that fetches a value: if 100 Pods need the
same image at once, the registry is asked once. `Lookup` is the state of such work while it runs, above all its deadline.

This module does not interpret the cached values. The pipeline caches final answers only. An undecided answer goes to the
callers that wait for it, and is then dropped.

The deadline applies to every request, pause and token of a lookup, including the last redirect. A context variable holds the
lookup, and the tasks that a lookup starts inherit it. So no function has to pass the deadline on.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Coroutine, Hashable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from functools import partial
from typing import Any, Final, Generic, TypeVar

from msgspec import Struct

from controller.base.concurrency.budgets import UNLIMITED, Budget, Share
from controller.base.concurrency.requesters import Requesters
from controller.base.concurrency.unawaited import grace_for
from controller.base.errors import Code, Undecided
from controller.base.model.reference import Repository

K = TypeVar("K", bound=Hashable)
V = TypeVar("V")

_ENTRY_BYTES: Final = 512
"""The memory of an entry without its payload: keys, dataclasses and the slot in the dictionary."""


class Entry(Struct, Generic[V], gc=False):
    """A cached value.

    Attributes:
        value: The value.
        since: Its time, in POSIX seconds on the gate's clock.
        weight: The bytes of its payload.
        passing: Whether its last verification passed.
    """

    value: V
    since: float
    weight: int
    passing: bool = True

    def is_fresh(self, now: float, ttl: float) -> bool:
        """Return whether the entry is younger than `ttl`. An entry from the future is not: the clock was set back."""
        return 0 <= now - self.since < ttl


class LruCache(Generic[K, V]):
    """A least-recently-used cache with limits for entries and bytes. The reader decides how old an entry may be."""

    def __init__(self, entries: int, weight: int) -> None:
        """Hold at most `entries` values and `weight` bytes."""
        self._max_bytes = max(weight, 1)
        self._min_entry_bytes = max(weight // max(entries, 1), 1)
        self._weight = 0
        # The garbage collector should never scan this large container. `gc.freeze()` at the end of the start-up exempts it,
        # but only if the collector tracks it by then. It does track an empty `OrderedDict`, and not an empty `dict`.
        self._entries: OrderedDict[K, Entry[V]] = OrderedDict()

    def get(self, key: K) -> Entry[V] | None:
        """Return the entry, whatever its age; None if there is none."""
        entry = self._entries.get(key)
        if entry is not None:
            self._entries.move_to_end(key)
        return entry

    def put(self, key: K, value: V, since: float, weight: int = 0) -> Entry[V]:
        """Cache `value` and return its entry. A value heavier than the whole cache is not cached."""
        entry = Entry(value, since, weight)
        if self._size(entry) > self._max_bytes:
            return entry
        self.forget(key)
        self._entries[key] = entry
        self._weight += self._size(entry)
        while self._weight > self._max_bytes:
            _, oldest = self._entries.popitem(last=False)
            self._weight -= self._size(oldest)
        return entry

    def forget(self, key: K) -> None:
        """Remove the entry if there is one."""
        entry = self._entries.pop(key, None)
        if entry is not None:
            self._weight -= self._size(entry)

    def _size(self, entry: Entry[V]) -> int:
        """Return the bytes that an entry is charged.

        The minimum is the cache's bytes divided by its number of entries. So the limit on bytes also limits the entries.
        """
        return max(entry.weight + _ENTRY_BYTES, self._min_entry_bytes)

    def __len__(self) -> int:
        return len(self._entries)

    @property
    def weight(self) -> float:
        """The bytes of all entries."""
        return self._weight


class _Flight(Generic[V]):
    """A lookup that runs or waits in the queue, and the namespaces that requested it."""

    def __init__(self, namespace: str, run: "Callable[[_Flight[V]], Coroutine[Any, Any, V]]") -> None:
        self.requesters = Requesters(namespace)
        self.running: Lookup | None = None  # None while it waits in the queue
        self.created = asyncio.get_running_loop().time()
        self.task = asyncio.create_task(run(self))


class SharedLookups(Generic[K, V]):
    """Lookups that run once for all callers with the same key.

    A lookup continues after the deadline of its callers, for at most `longest` seconds, so that the next attempt of the API
    server finds the answer. If it fails, it fails for all callers that wait, and the next caller starts it again. If too
    many lookups are running, a lookup waits in the queue of its namespace.
    """

    def __init__(
        self,
        limit: int,
        longest: float,
        each: Share = UNLIMITED,
        namespace: Share = UNLIMITED,
        what: str = "lookups",
        waiting: int | None = None,
    ) -> None:
        """Run at most `limit` lookups at once, of them at most `each` for a registry and `namespace` for a namespace.

        Up to `limit` lookups of a namespace may wait. If many namespaces wait, they divide `waiting` (by default `limit`)
        among them.
        """
        self._limit = limit
        self._waiting = waiting or limit
        self._longest = longest
        self._budget = Budget(limit, f"{what} under way", each, namespace)
        self._flights: dict[K, _Flight[V]] = {}

    def __len__(self) -> int:
        return len(self._flights)

    def __contains__(self, key: object) -> bool:
        return key in self._flights

    async def join(
        self,
        key: K,
        lookup: Callable[[], Awaitable[V]],
        deadline: float,
        what: str = "",
        *,
        registry: str = "",
        namespace: str = "",
    ) -> V:
        """Start `lookup`, or wait for the running lookup with the same key, until `deadline` (event loop time).

        Args:
            key: Identifies the lookup.
            lookup: Makes the answer for all namespaces that request it. It is called only if none is running for the key.
            deadline: The end of the caller's time.
            what: Names the host or the work in error messages; by default `registry`.
            registry: The registry whose share the lookup uses; empty for none.
            namespace: The namespace that requests the lookup; empty for none.

        Raises:
            Undecided: `Deadline` if there was no answer in time, `Busy` if Sigward itself used up the time or the queue is
                full, `Unreachable` if the caller does not wait for this registry; or the error of the lookup.
        """
        what = what or registry
        holder = f"registry {registry}" if registry else ""
        flight = self._flights.get(key)
        grace = grace_for(registry)  # not None if the registry is known to be down, and the caller does not wait for it
        if flight is None:
            # The namespaces that have waiting lookups divide the places in the queue equally, and each gets at least one.
            queue_share = max(self._waiting // max(self._budget.namespaces, 1), 1)
            if self._budget.queued(namespace) >= min(self._limit, queue_share):
                if grace is not None:
                    raise _silent(registry)
                requester = f"namespace {namespace}" if namespace else "the controller"
                message = f"{requester} has too many lookups in the queue to add one for {what}"
                raise Undecided(Code.BUSY, message, source=what)
            flight = self._flights[key] = _Flight(namespace, partial(self._run, lookup, what, holder))
            flight.task.add_done_callback(partial(self._finish, key))
        flight.requesters.add(namespace)

        if grace is not None:
            deadline = min(deadline, flight.created + grace)
        remaining = deadline - asyncio.get_running_loop().time()
        if not flight.task.done():
            await asyncio.wait((flight.task,), timeout=max(remaining, 0))
        if flight.task.done():
            return flight.task.result()

        # The caller's time is over, and the lookup continues. The error says whether Sigward or the registry was slow.
        if grace is not None:
            raise _silent(registry)
        if delay := flight.requesters.delay_within(remaining):
            raise _busy(flight, what, holder, delay)
        if remaining <= 0:
            raise Undecided(Code.BUSY, f"no time was left for {what}", source=what)
        slow = ", ".join(flight.running.waiting_for if flight.running else ()) or what  # may be a token service or storage
        raise Undecided(Code.DEADLINE, f"no answer in time from {slow}", source=slow)

    async def _run(self, lookup: Callable[[], Awaitable[V]], what: str, holder: str, flight: _Flight[V]) -> V:
        """Wait for the budget, then run the lookup. Each of the two may take `longest` seconds."""
        try:
            reservation = self._budget.reserve_now(1, holder, flight.requesters)
            if reservation is None:
                async with asyncio.timeout(self._longest):
                    reservation = await self._budget.reserve(1, holder, flight.requesters)
            with reservation, begin_lookup(self._longest, flight.requesters) as flight.running:
                # The time starts again after the queue. If the wait counted, the registry could be left too little time to
                # answer, and we would wrongly report it as unreachable.
                async with asyncio.timeout(self._longest):
                    return await lookup()
        except TimeoutError:
            if delay := flight.requesters.delay_within(self._longest):
                raise _busy(flight, what, holder, delay) from None
            raise Undecided(Code.UNREACHABLE, f"no answer within {self._longest:g} s from {what}", source=what) from None

    def _finish(self, key: K, task: asyncio.Task[V]) -> None:
        self._flights.pop(key, None)
        if not task.cancelled():
            task.exception()  # retrieve the exception even if no caller is left: asyncio would log it otherwise

    async def close(self) -> None:
        """Cancel all lookups."""
        tasks = [flight.task for flight in self._flights.values()]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def gather(work: Iterable[Awaitable[V]]) -> list[V]:
    """Run all work at once, and return the results.

    Unlike `asyncio.gather`, it awaits a single coroutine directly. Creating a task would take longer than the usual work, a
    cache hit.
    """
    listed = list(work)
    if len(listed) != 1:
        return await asyncio.gather(*listed) if listed else []
    # A cache hit returns without ever suspending, so a caller with many images could keep the event loop from other work.
    # The callback runs only if the loop gets a turn. If it has not run afterwards, we give the loop a turn ourselves.
    turns: list[None] = []
    asyncio.get_running_loop().call_soon(turns.append, None)
    result = await listed[0]
    if not turns:
        await asyncio.sleep(0)
    return [result]


def _silent(registry: str) -> Undecided:
    """Return the error for a caller that does not wait for a registry that is known to be down (`unawaited.py`)."""
    return Undecided(Code.UNREACHABLE, f"{registry} did not answer", source=registry, found="no answer to Sigward's probes")


def _busy(flight: _Flight[V], what: str, registry: str, delay: str) -> Undecided:
    """Return the error for a lookup that Sigward itself delayed. It never counts as an outage of the registry."""
    not_contacted = "; the registry was not contacted" if registry and not flight.running else ""
    return Undecided(Code.BUSY, f"timed out in the queue for {what}{not_contacted}: {delay}", source=what)


class Lookup:
    """A running lookup.

    Attributes:
        deadline: Its end, in event loop time.
        requesters: The namespaces that requested it.
        image_in: The repository of the image, in a search for evidence that may be stored in another one. None means that
            the image is in whichever repository is searched.
        proofs: Used by the registry client, by credentials, repository and image. Some registries answer 403 for evidence
            that does not exist. A `LoginProof` checks that the login can read the image, so that 403 can mean "absent".
        searches: Also used by the registry client, with the same keys: tasks that find out which login can read an image.
    """

    __slots__ = ("_waiting", "deadline", "image_in", "proofs", "requesters", "searches")

    def __init__(self, deadline: float, requesters: Requesters) -> None:
        self.deadline = deadline
        self.requesters = requesters
        self.image_in: Repository | None = None
        self.proofs: dict[Hashable, Any] = {}
        self.searches: dict[Hashable, asyncio.Task[None]] = {}
        self._waiting: list[str] = []

    @property
    def remaining(self) -> float:
        """Seconds until the deadline; 0 or less after it."""
        return self.deadline - asyncio.get_running_loop().time()

    def holds_image(self, repository: Repository) -> bool:
        """Return whether `repository` holds the image; false if it holds only evidence about the image."""
        return self.image_in in {None, repository}

    @property
    def waiting_for(self) -> tuple[str, ...]:
        """The hosts that have not answered yet. Error messages name them."""
        return tuple(sorted(set(self._waiting)))

    @contextmanager
    def waiting(self, host: str) -> Iterator[None]:
        """Add `host` to `waiting_for` inside the block."""
        self._waiting.append(host)
        try:
            yield
        finally:
            self._waiting.remove(host)


_CURRENT: Final[ContextVar[Lookup | None]] = ContextVar("lookup", default=None)


@contextmanager
def begin_lookup(seconds: float, requesters: Requesters | None = None) -> Iterator[Lookup]:
    """Start a lookup of at most `seconds`.

    Inside another lookup, it ends no later than the outer lookup, and by default has the same `requesters`.
    """
    deadline = asyncio.get_running_loop().time() + seconds
    outer = _CURRENT.get()
    if outer:
        deadline = min(deadline, outer.deadline)
        requesters = requesters or outer.requesters
    lookup = Lookup(deadline, requesters or Requesters())
    token = _CURRENT.set(lookup)
    try:
        yield lookup
    finally:
        _CURRENT.reset(token)
        for search in lookup.searches.values():
            search.cancel()  # after the lookup, no caller waits for a search


def current_lookup(seconds: float) -> AbstractContextManager[Lookup]:
    """Return the current lookup; start one of `seconds` if there is none."""
    lookup = _CURRENT.get()
    return begin_lookup(seconds) if lookup is None else nullcontext(lookup)


def current_requesters() -> Requesters:
    """Return the namespaces that requested the current lookup; empty without a lookup."""
    lookup = _CURRENT.get()
    return lookup.requesters if lookup else Requesters()
