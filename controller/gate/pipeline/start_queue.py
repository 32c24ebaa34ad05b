"""Lets a replica finish the evaluations that it has started before it starts more (ADR 0068).

Only an image without a cached report comes here. It waits for the CPU alone: a started evaluation holds no place in
this queue, so a registry that hangs delays no other image.

    the image's policies read    it starts
    only signatures              at once; while the event loop lags, one image starts in each turn of the loop
    attestations or documents    when the started evaluations leave the event loop idle, and the threads have little backlog
"""

import asyncio
import time
from collections.abc import Callable, Hashable
from typing import Final

from cachetools import LRUCache

from controller.base.concurrency.cache import wait_for_all
from controller.base.concurrency.load import Load, note_lost_time
from controller.base.errors import Code, Undecided
from controller.base.model.reference import Reference
from controller.gate.pipeline.caller import Caller

_TOLERATED_LAG: Final = 0.1
"""Seconds of lag up to which an image with only signatures starts at once."""
_BACKLOG_OF_NAMESPACE: Final = 2
_BACKLOG: Final = 4 * _BACKLOG_OF_NAMESPACE
"""No image with attestations starts while the threads have so much work. Fewer than four namespaces cannot fill it."""
_SHORTEST_PAUSE: Final = 0.003
"""Seconds between the starts of two images with attestations, about the least CPU time that such an image needs.

The size of its payloads is known only some round trips later. Without a delay, a whole burst would have started by then.
"""
_QUIET: Final = 0.5
"""After so many seconds without such an image, the next starts at once."""
_MOST_OTHER_WORK: Final = 0.25
"""After so much CPU time an image starts although the loop is not idle, so that known images cannot block it."""
_IDLE_CHECK: Final = 0.001
_IDLE_WORK: Final = 0.0004
"""The loop is idle if it uses less CPU time than `_IDLE_WORK` within `_IDLE_CHECK` seconds."""
_REVIEWS: Final = (0.4, 0.6, 0.75)
"""After these shares of its time, an image stops waiting if more images wait than can still start.

So the responses to a burst are spread, and need no time at the end.
"""
_WAIT_SHARE: Final = 0.85
"""An image waits at most for this share of its time. The rest would be too short for its evaluation."""
_OPTIMISM: Final = 2
_SHORT_LINE: Final = 8
"""A review keeps twice as many images as could start at the rate so far, and this number in addition."""
_LEAST_TIME_IN_LAGS: Final = 2
"""An image behind more than `_SHORT_LINE` others gets `Busy` at once if its time is below so many `Load.unread_seconds`.

Waiting would cost as much CPU time as its response, and the replica needs that time for the other responses.
"""

_Start = asyncio.Future[None]
"""Tells a waiting request that its image may start."""
_Image = tuple[Reference, str]
"""A name and the scope of the credentials. All requests for it share their lookups, so they start together."""


class _Line:
    """Waiting images. The namespaces take turns, and so do the groups within a namespace.

    Attributes:
        length: The number of waiting images.
        started: The number of images that the line has started.
    """

    def __init__(self) -> None:
        self._by_namespace: dict[str, dict[Hashable, dict[_Image, list[_Start]]]] = {}
        self.length = 0
        self.started = 0

    def add(self, namespace: str, group: Hashable, image: _Image, start: _Start) -> None:
        starts = self._by_namespace.setdefault(namespace, {}).setdefault(group, {}).setdefault(image, [])
        if not starts:
            self.length += 1
        starts.append(start)

    def remove(self, namespace: str, group: Hashable, image: _Image, start: _Start) -> None:
        groups = self._by_namespace[namespace]
        groups[group][image].remove(start)
        if groups[group][image]:
            return
        del groups[group][image]
        self.length -= 1
        if not groups[group]:
            del groups[group]
        if not groups:
            del self._by_namespace[namespace]

    def count_ahead(self, namespace: str, group: Hashable, image: _Image) -> int:
        """Return how many images of the same group would start before this one; 0 if it waits already."""
        images = self._by_namespace.get(namespace, {}).get(group, {})
        return 0 if image in images else len(images)

    def next_namespace(self, has_room: Callable[[str], bool] = lambda _: True) -> str | None:
        return next(filter(has_room, self._by_namespace), None)

    def start_next(self, namespace: str) -> None:
        """Start an image of a namespace, and move the namespace and the image's group to the end."""
        groups = self._by_namespace[namespace] = self._by_namespace.pop(namespace)
        group = next(iter(groups))
        images = groups[group] = groups.pop(group)
        image = next(iter(images))
        for start in tuple(images[image]):
            self.remove(namespace, group, image, start)
            start.set_result(None)
        self.started += 1


class StartQueue:
    """The images that wait for the start of their evaluation. It remembers `known_images` that it has started before."""

    def __init__(self, load: Load, known_images: int) -> None:
        self._load = load
        self._known: LRUCache[int, None] = LRUCache(known_images)  # by the hash of the reference
        self._light = _Line()
        self._heavy = _Line()
        self._last_heavy_start = -_QUIET
        self._work_at_last_heavy_start = 0.0
        self._next_turn: asyncio.Handle | None = None
        self._idle_check: asyncio.TimerHandle | None = None
        load.on_relief = self._serve_heavy

    async def wait(self, caller: Caller, reference: Reference, *, is_heavy: bool) -> Caller:
        """Wait until an evaluation may start. `is_heavy` says that it may fetch long payloads.

        Return the caller, with an earlier deadline if the replica has been lagging meanwhile.

        Raises:
            Undecided: `Busy`: the evaluation cannot start in time.
        """
        if not is_heavy:
            if self._light.length or self._load.lag > _TOLERATED_LAG:
                caller = await self._wait_in(self._light, caller, reference)
        else:
            now = asyncio.get_running_loop().time()
            if self._heavy.length or self._load.backlog or now < self._last_heavy_start + _QUIET:
                caller = await self._wait_in(self._heavy, caller, reference)
            else:
                self._last_heavy_start, self._work_at_last_heavy_start = now, time.thread_time()
        self._known[hash(reference)] = None
        return caller

    async def _wait_in(self, line: _Line, caller: Caller, reference: Reference) -> Caller:
        loop = asyncio.get_running_loop()
        since, started_before = loop.time(), line.started
        seconds = caller.deadline - since
        # An image that runs already, or whose first attempt has run out of time, does not wait behind a burst of new images.
        group = (reference.repository.registry, hash(reference) in self._known)
        image = (reference, caller.source.scope)
        is_behind_many = line.count_ahead(caller.namespace, group, image) > _SHORT_LINE
        if is_behind_many and seconds < _LEAST_TIME_IN_LAGS * self._load.unread_seconds:
            raise _busy()
        start: _Start = loop.create_future()
        line.add(caller.namespace, group, image, start)
        self._load.is_postponing = True
        if line is self._heavy:
            self._serve_heavy()
        elif self._next_turn is None:
            self._next_turn = loop.call_soon(self._serve_light)
        try:
            for share in (*_REVIEWS, _WAIT_SHARE):
                await wait_for_all([start], since + seconds * share - loop.time())
                further_starts = (line.started - started_before) * (_WAIT_SHARE - share) / share
                if start.done() or line.length > _OPTIMISM * further_starts + _SHORT_LINE:
                    break
        finally:
            if not start.done():
                line.remove(caller.namespace, group, image, start)
            self._load.is_postponing = bool(self._light.length or self._heavy.length)
        if not start.done():
            raise _busy()
        now = loop.time()
        margin = min(self._load.response_delay, max(caller.deadline - now, 0) / 2)
        note_lost_time(now - since + margin)
        return caller._replace(deadline=caller.deadline - margin)

    def _serve_light(self) -> None:
        self._next_turn = None
        if (namespace := self._light.next_namespace()) is not None:
            self._light.start_next(namespace)
            self._next_turn = asyncio.get_running_loop().call_soon(self._serve_light)

    def _serve_heavy(self) -> None:
        """Watch for an idle moment, if an image may start in it."""
        if self._idle_check is None and self._next_with_room() is not None:
            self._idle_check = asyncio.get_running_loop().call_later(_IDLE_CHECK, self._start_if_idle, time.thread_time())

    def _start_if_idle(self, earlier_work: float) -> None:
        self._idle_check = None
        now, work = asyncio.get_running_loop().time(), time.thread_time()
        is_idle = work - earlier_work < _IDLE_WORK and now >= self._last_heavy_start + _SHORTEST_PAUSE
        if is_idle or work - self._work_at_last_heavy_start > _MOST_OTHER_WORK:
            namespace = self._next_with_room()
            if namespace is not None:
                self._heavy.start_next(namespace)
                self._last_heavy_start, self._work_at_last_heavy_start = now, work
        self._serve_heavy()

    def _next_with_room(self) -> str | None:
        backlog = self._load.backlog
        if sum([min(count, _BACKLOG_OF_NAMESPACE) for count in backlog.values()]) >= _BACKLOG:
            return None
        return self._heavy.next_namespace(lambda namespace: backlog[namespace] < _BACKLOG_OF_NAMESPACE)


def _busy() -> Undecided:
    return Undecided(Code.BUSY, "this replica is short of CPU time, and is still verifying earlier images")
