"""Limits that all lookups (requests for images and evidence) share: their number, payload bytes, threads and connections.

A `Budget` is a semaphore with fair shares; read `Budget.reserve` first. A reservation is charged to a namespace and to a
"holder", usually a registry. Each may use only its `Share` of the total. A namespace at its share waits, and does not delay
other namespaces. Of the waiting namespaces, the one with the lowest use is served first.

Small reservations may overtake a large one, but not for ever. Example: 4 of 10 units are free, and A waits for 6. Later
requests for 2 units are granted while A waits. After three of them, they have got the 6 units that A needs. From then on,
nothing else is granted until 6 units are free and A has them.

An attacker can make the queues long, so no operation looks at all waiting reservations: there is a queue for every
namespace and holder, and only its first reservation is examined.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from heapq import heapify, heappop, heappush
from itertools import count as numbers
from typing import Final, NamedTuple, Self

import msgspec
from msgspec import Struct

from controller.base.concurrency.requesters import InternalDelay, Requesters


class Share(NamedTuple):
    """The largest part of a budget that a holder may use, and the setting that defines it, if any."""

    limit: int
    setting: str

    @classmethod
    def of(cls, total: int, part: float, setting: str, least: int = 1) -> "Share":
        """Return the fraction `part` of `total`, but at least `least`: the amount that a single lookup needs."""
        return cls(max(int(total * part), least), setting)


UNLIMITED: Final = Share(2**63, "")
_RECALL_AFTER: Final = 0.1
"""Seconds until lent units are recalled. Most requests end sooner, and an interrupted one loses its connection."""


class Reservation:
    """Reserved units of a budget. Release them once."""

    __slots__ = ("_budget", "_holders", "count")

    def __init__(self, budget: "Budget", count: int, holders: tuple[str, ...]) -> None:
        self.count = count
        self._budget = budget
        self._holders = holders  # the keys of `Budget._used` that it is charged to; the last is the namespace

    @property
    def namespace(self) -> str:
        """The namespace whose share the units use."""
        return self._holders[-1].removeprefix("namespace ")

    def release(self) -> None:
        """Return the units to the budget."""
        self._budget.take_back(self.count, self._holders)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.release()


@dataclass(slots=True, eq=False)
class _Waiting:
    """A reservation that waits for `count` units. It stands in the queues of all namespaces that requested it."""

    budget: "Budget"
    count: int
    holder: str
    requesters: Requesters
    granted: asyncio.Future[Reservation]
    skipped_since: int | None = None  # `Budget._granted` when it was first passed over; measures how far others overtook
    queues: list[str] = field(default_factory=list)  # the namespaces in whose queues it stands

    @property
    def namespaces(self) -> list[str]:
        return self.requesters.namespaces or [""]

    def why(self) -> str:
        """Return why it waits, for error messages; never empty."""
        reason = self.budget.shortage(self.count, self.holder, self.requesters)
        return reason or f"earlier requests are waiting for {self.budget.what}"

    def join(self, namespace: str) -> None:
        """Let the reservation use the share of this namespace, too."""
        self.budget.enqueue(self, namespace)


class _Queue(Struct):
    """The waiting reservations of a namespace by holder, in order of arrival."""

    by_holder: dict[str, dict[_Waiting, None]] = msgspec.field(default_factory=dict)  # the inner dict is an ordered set
    length: int = 0

    def add(self, waiting: _Waiting) -> None:
        self.by_holder.setdefault(waiting.holder, {})[waiting] = None
        self.length += 1

    def remove(self, waiting: _Waiting) -> None:
        """Remove a reservation, and move its holder to the end, so that the holders take turns."""
        same_holder = self.by_holder.pop(waiting.holder)
        del same_holder[waiting]
        self.length -= 1
        if same_holder:
            self.by_holder[waiting.holder] = same_holder

    def first_of_each_holder(self) -> Iterator[_Waiting]:
        return (next(iter(same_holder)) for same_holder in self.by_holder.values())


class Budget:
    """A limited number of units, such as lookups or bytes, with a fair share for every holder and namespace.

    Args:
        total: The number of units.
        what: Names the units in error messages, for example `lookups under way`.
        each: The share of a holder, usually a registry.
        namespace: The share of a namespace.
    """

    def __init__(self, total: int, what: str, each: Share = UNLIMITED, namespace: Share = UNLIMITED) -> None:
        self.what = what
        self.examined = 0  # how often `_serve` has looked at a reservation; tests check that this stays linear
        self._total = total
        self._free = total
        self._holder_share = each
        self._namespace_share = namespace
        self._used: Counter[str] = Counter()  # reserved units, by keys such as "registry a.example" and "namespace shop"
        self._queues: dict[str, _Queue] = {}  # by namespace; the empty name stands for requests without one
        self._granted = 0  # units granted since the start
        # While any of these three is set, an earlier reservation may have a claim on the free units, so new ones must queue.
        self._is_scheduled = False  # something has changed, and `_serve_queues` runs in the next turn of the event loop
        self._has_skipped = False  # its last run passed over a reservation that needs more units than were free
        self._starved: _Waiting | None = None  # such a reservation that was overtaken enough: all free units are for it

    @property
    def held(self) -> int:
        """The number of reserved units."""
        return self._total - self._free

    @property
    def is_used(self) -> bool:
        """Whether units are reserved or a reservation waits."""
        return bool(self.held or self._queues)

    @property
    def namespaces(self) -> int:
        """The number of namespaces with waiting reservations."""
        return len(self._queues)

    def queued(self, namespace: str) -> int:
        """Return the number of waiting reservations of a namespace."""
        queue = self._queues.get(namespace)
        return queue.length if queue else 0

    async def reserve(self, count: int = 1, holder: str = "", requesters: Requesters | None = None) -> Reservation:
        """Wait for `count` units; return them with `Reservation.release`.

        Args:
            count: The number of units. More than the total could never be granted, so it is reduced to the total.
            holder: The holder whose share they use, for example `registry a.example`; may be empty.
            requesters: The requesting namespaces. The units use the share of the first namespace with room.
        """
        if reservation := self.reserve_now(count, holder, requesters):
            return reservation
        granted: asyncio.Future[Reservation] = asyncio.get_running_loop().create_future()
        waiting = _Waiting(self, min(count, self._total), holder, requesters or Requesters(), granted)
        for namespace in waiting.namespaces:
            self.enqueue(waiting, namespace)
        try:
            with waiting.requesters.waiting(waiting):  # records this time as Sigward's own delay, not the registry's
                return await granted
        except asyncio.CancelledError:
            if granted.done() and not granted.cancelled():
                granted.result().release()  # the units were granted in the turn in which the task was cancelled
            else:
                self._dequeue(waiting)
                self._schedule()  # the reservations behind it may continue
            raise

    def reserve_now(self, count: int = 1, holder: str = "", requesters: Requesters | None = None) -> Reservation | None:
        """Reserve without waiting. None if the units are not free, or an earlier reservation must be served first."""
        count = min(count, self._total)
        if self._is_scheduled or self._has_skipped or self._starved or count > self._free:
            return None
        namespace = self._namespace_with_room(count, holder, requesters.namespaces if requesters else ())
        # Do not overtake a waiting reservation of the same namespace and holder.
        if namespace is None or (namespace in self._queues and holder in self._queues[namespace].by_holder):
            return None
        return self._take(count, holder, namespace)

    def shortage(self, count: int, holder: str, requesters: Requesters) -> str:
        """Return why `count` units are not available now, for error messages; empty if they are."""
        if not self._holder_has_room(holder, count):
            return self._share_is_used(holder, self._holder_share)
        if not any(self._namespace_has_room(namespace, count) for namespace in requesters.namespaces or ("",)):
            return self._share_is_used(f"namespace {requesters.namespaces[0]}", self._namespace_share)
        return "" if count <= self._free else f"there are already {self.held} {self.what} (at most {self._total})"

    def _share_is_used(self, holder: str, share: Share) -> str:
        limit = f"{share.limit} of {self._total}, {share.setting}" if share.setting else f"{share.limit} at once"
        return f"{holder} has reached its share of {self.what} ({limit})"

    def _namespace_has_room(self, namespace: str, count: int) -> bool:
        return not namespace or self._used[f"namespace {namespace}"] + count <= self._namespace_share.limit

    def _holder_has_room(self, holder: str, count: int) -> bool:
        return not holder or self._used[holder] + count <= self._holder_share.limit

    def _namespace_with_room(self, count: int, holder: str, namespaces: Sequence[str]) -> str | None:
        """Return the first namespace with room for the reservation; None if the namespaces or the holder have no room."""
        if self._holder_has_room(holder, count):
            for namespace in namespaces or ("",):
                if self._namespace_has_room(namespace, count):
                    return namespace
        return None

    def enqueue(self, waiting: _Waiting, namespace: str) -> None:
        """Add a reservation to the queue of a namespace. It may stand in the queues of several namespaces."""
        if not waiting.granted.done():
            self._queues.setdefault(namespace, _Queue()).add(waiting)
            waiting.queues.append(namespace)
            self._schedule()

    def _dequeue(self, waiting: _Waiting) -> None:
        for namespace in waiting.queues:
            queue = self._queues[namespace]
            queue.remove(waiting)
            if not queue.length:
                del self._queues[namespace]
        if self._starved is waiting:
            self._starved = None

    def _schedule(self) -> None:
        """Serve the queues once for all changes in this turn of the event loop."""
        if self._queues and not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._serve_queues)

    def _serve_queues(self) -> None:
        """Grant free units to the namespace with the lowest use. Equal namespaces take turns."""
        self._is_scheduled = self._has_skipped = False
        if self._starved:
            namespace = self._namespace_with_room(self._starved.count, self._starved.holder, self._starved.namespaces)
            if namespace is not None and self._starved.count <= self._free and not self._starved.granted.done():
                self._grant(self._starved, namespace)
        if self._starved or not self._free:
            return
        number = numbers()  # among namespaces with equal use, the one that entered the heap first wins
        order = [(self._used[f"namespace {namespace}"], next(number), namespace) for namespace in self._queues]
        heapify(order)
        while order and self._free and not self._starved:
            _, _, namespace = heappop(order)
            if self._serve(namespace):
                heappush(order, (self._used[f"namespace {namespace}"], next(number), namespace))

    def _serve(self, namespace: str) -> bool:
        """Grant units to a waiting reservation of `namespace`; return whether that was possible."""
        if namespace not in self._queues or not self._namespace_has_room(namespace, 1):
            return False
        for waiting in self._queues[namespace].first_of_each_holder():
            self.examined += 1
            has_room = self._holder_has_room(waiting.holder, waiting.count)
            if not has_room or not self._namespace_has_room(namespace, waiting.count) or waiting.granted.done():
                continue  # `done` without a grant: it was cancelled and is about to leave the queue
            if waiting.count <= self._free:
                self._grant(waiting, namespace)
                return True
            self._has_skipped = True  # too few units are free: smaller reservations may overtake this one
            if waiting.skipped_since is None:
                waiting.skipped_since = self._granted
            if self._granted - waiting.skipped_since >= waiting.count:  # but only until they have got as much as it needs
                self._starved = waiting
                return False
        return False

    def _grant(self, waiting: _Waiting, namespace: str) -> None:
        self._dequeue(waiting)
        waiting.granted.set_result(self._take(waiting.count, waiting.holder, namespace))

    def _take(self, count: int, holder: str, namespace: str) -> Reservation:
        """Charge free units to a holder and a namespace. The caller has checked that there is room."""
        if namespace in self._queues:  # move the namespace behind the others
            self._queues[namespace] = self._queues.pop(namespace)
        holders = (holder, f"namespace {namespace}") if holder else (f"namespace {namespace}",)
        self._free -= count
        self._granted += count
        for charged in holders:
            self._used[charged] += count
        return Reservation(self, count, holders)

    def take_back(self, count: int, holders: tuple[str, ...]) -> None:
        """Return units to the budget; `Reservation.release` calls this."""
        self._free += count
        for holder in holders:
            self._used[holder] -= count
            if not self._used[holder]:
                del self._used[holder]
        self._schedule()


class RecalledError(Exception):
    """Work on a lent unit was interrupted for another namespace. The caller repeats it."""


class LendingBudget(Budget):
    """A budget for repeatable work, in which a namespace may use idle units beyond its share (ADR 0031).

    A namespace becomes a borrower when a piece of its work finishes. So one whose work only hangs never exceeds its share.
    If another namespace waits for its own share, the lent units are "recalled": the newest work on them is interrupted.
    """

    def __init__(self, total: int, what: str, namespace: Share) -> None:
        super().__init__(total, what, namespace=namespace)
        self._borrowers: set[str] = set()  # the namespaces that may exceed their share
        # The running blocks of `unit` by namespace, the oldest first. Each runs inside a timeout without a deadline, which
        # is only a handle: `_recall` moves its deadline into the past, and asyncio cancels the block but not its whole task.
        self._running: dict[str, dict[asyncio.Timeout, None]] = {}
        self._will_recall = False  # whether a call of `_recall` is scheduled

    @asynccontextmanager
    async def unit(self, requesters: Requesters, holder: str = "") -> AsyncIterator[None]:
        """Hold a unit inside the block. Within a namespace, the waiting work of different holders takes turns.

        Raises:
            RecalledError: The unit was recalled, and the block interrupted.
        """
        with await self.reserve(1, holder, requesters) as reservation:
            namespace, interruption = reservation.namespace, asyncio.timeout(None)
            running = self._running.setdefault(namespace, {})
            try:
                async with interruption:
                    running[interruption] = None
                    yield
                self._borrowers.add(namespace)
            except TimeoutError:
                if not interruption.expired():  # a timeout of the work itself, and no recall
                    raise
                # This block waits for nothing. Passing through it records that a delay by Sigward has just ended, so that a
                # timeout soon afterwards is not taken for an outage of the registry.
                with requesters.waiting(InternalDelay(f"other namespaces needed their share of {self.what}")):
                    raise RecalledError from None
            finally:
                del running[interruption]
                if not running:
                    del self._running[namespace]
                    if not self.queued(namespace):
                        self._borrowers.discard(namespace)

    def _namespace_has_room(self, namespace: str, count: int) -> bool:
        return namespace in self._borrowers or super()._namespace_has_room(namespace, count)

    def _serve_queues(self) -> None:
        super()._serve_queues()
        if not self._will_recall and self._owed() > 0:
            self._will_recall = True
            asyncio.get_running_loop().call_later(_RECALL_AFTER, self._recall)

    def _owed(self) -> int:
        """Return how many units are missing for the namespaces that wait within their shares."""
        share, used = self._namespace_share.limit, self._used
        # A namespace is entitled to one unit for each waiting reservation, up to what is left of its share.
        wanted = (min(queue.length, max(share - used[f"namespace {name}"], 0)) for name, queue in self._queues.items())
        return sum(wanted) - self._free

    def _recall(self) -> None:
        """Interrupt work beyond the shares, until the units that are owed will be free."""
        self._will_recall = False
        share = self._namespace_share.limit
        lent = []
        for namespace, running in self._running.items():
            if namespace:  # requests without a namespace have no share to exceed
                lent += [(namespace, work) for work in list(running)[share:]]  # its oldest blocks are within the share
        newest_first = lent[::-1]
        for namespace, work in newest_first[: max(self._owed(), 0)]:
            self._borrowers.discard(namespace)
            if not work.expired():
                work.reschedule(0)  # a deadline in the past: asyncio interrupts the block
