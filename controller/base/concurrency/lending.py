"""A `Budget` that lends idle units to busy namespaces, and takes them back when another namespace needs its share.

A `Budget` is a semaphore. Its permits are *units*, such as concurrent requests to a registry. A namespace's *share* is the
number of units that it may hold. `Requesters` lists the namespaces that wait for the same work, and records their delays.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final

from controller.base.concurrency.budgets import Budget, Share
from controller.base.concurrency.requesters import NO_NAMESPACE, InternalDelay, Requesters

_RECALL_AFTER: Final = 0.1
"""Seconds until lent units are recalled. Most requests end sooner, and an interrupted one loses its connection."""


class RecalledError(Exception):
    """Work on a lent unit was interrupted for another namespace. The caller repeats it."""


class LendingBudget(Budget):
    """A budget for repeatable work, in which a namespace may use idle units beyond its share (ADR 0017).

    A namespace becomes a *borrower*, and may exceed its share, when a block of `unit` ends without an error. So if all its
    work hangs, it stays within its share. It stops being a borrower at a recall, or when it has no running or waiting work.

    If a namespace waits although it is below its share, lent units are "recalled": the newest work on them is interrupted.
    """

    def __init__(self, total: int, what: str, namespace: Share) -> None:
        super().__init__(total, what, namespace=namespace)
        self._borrowers: set[str] = set()  # the namespaces that may exceed their share
        # The running blocks of `unit` by namespace, the oldest first. Each runs inside a timeout without a deadline, which
        # is only a handle: `_recall` moves its deadline into the past, and asyncio cancels the block but not its whole task.
        self._running: dict[str, dict[asyncio.Timeout, None]] = {}
        self._is_recall_scheduled = False

    @asynccontextmanager
    async def unit(self, requesters: Requesters, holder: str = "") -> AsyncIterator[None]:
        """Hold a unit inside the block.

        `holder` names a kind of work, such as "long responses". Within a namespace, the waiting kinds take turns.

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
                # This block waits for nothing. It only records in `requesters` that Sigward has just delayed the work. So if
                # the repeated work runs out of time, that is not taken for an outage of the registry.
                with requesters.waiting(InternalDelay(f"other namespaces needed their share of {self.what}")):
                    raise RecalledError from None
            finally:
                del running[interruption]
                if not running:
                    del self._running[namespace]
                    if not self.queued(namespace):
                        self._borrowers.discard(namespace)

    def _namespace_has_room(self, namespace: str, count: int) -> bool:
        """`Budget` asks this before it grants units. A borrower is not limited by its share."""
        return namespace in self._borrowers or super()._namespace_has_room(namespace, count)

    def _serve_queues(self) -> None:
        """Grant free units to waiting work. Schedule a recall if a namespace still waits below its share."""
        super()._serve_queues()
        if not self._is_recall_scheduled and self._count_owed_units() > 0:
            self._is_recall_scheduled = True
            asyncio.get_running_loop().call_later(_RECALL_AFTER, self._recall)

    def _count_owed_units(self) -> int:
        """Return how many units are missing for the namespaces that wait within their shares."""
        entitled_units = 0
        for namespace, queue in self._queues.items():
            unused_share = max(self._namespace_share.limit - self._used_by_namespace[namespace], 0)
            entitled_units += min(queue.length, unused_share)  # a waiting reservation needs a single unit
        return max(entitled_units - self._free, 0)

    def _recall(self) -> None:
        """Interrupt work beyond the shares, until the units that are owed will be free."""
        self._is_recall_scheduled = False
        share = self._namespace_share.limit
        lent_blocks = []
        for namespace, running in self._running.items():
            if namespace != NO_NAMESPACE:  # no share limits work without a namespace, so it borrows nothing
                beyond_share = list(running)[share:]  # the oldest blocks are within the share
                lent_blocks += [(namespace, interruption) for interruption in beyond_share]
        lent_blocks.reverse()  # within a namespace, the newest block comes first
        for namespace, interruption in lent_blocks[: self._count_owed_units()]:
            self._borrowers.discard(namespace)
            if not interruption.expired():
                interruption.reschedule(0)  # a deadline in the past: asyncio interrupts the block
