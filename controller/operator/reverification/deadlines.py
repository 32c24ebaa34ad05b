"""Keeps the deadlines of workloads, announces each once, and stores them beside the list of failing workloads. No I/O."""

import base64
import gzip
import zlib
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from itertools import chain, zip_longest
from typing import Any, Final

import msgspec
from cachetools import LRUCache
from msgspec import Struct

from controller.base.errors import Code, Undecided
from controller.base.structs import replace
from controller.base.telemetry import Telemetry
from controller.gate.decision.report import DeadlineCause
from controller.kube.events import Regarding
from controller.messages.deadlines import URGENT, Announcement
from controller.operator.reverification.results import Tally
from controller.operator.reverification.totals import without_digest

_KEY: Final = "deadlines.json.gz"
"""The key in the ConfigMap of the failing workloads. Versions up to 0.8.0 do not read it, and their operator removes it."""
_STORED_BYTES: Final = 300 * 1024
"""The part of the ConfigMap's 1 MiB that the failing workloads never use."""
_DECODED_BYTES: Final = 32 * 1024 * 1024
_REMEMBERED: Final = 10_000
"""How many announcements about workloads that have ended are remembered."""


class DeadlineList(Struct, frozen=True):
    """The deadlines of all namespaces. `omitted` has the number of entries that did not fit, by namespace."""

    entries: tuple[Announcement, ...] = ()
    omitted: dict[str, int] = {}


class Announcers(Struct, frozen=True):
    """The receivers of new deadlines.

    Attributes:
        workload: For a workload with a new cause.
        namespace: For a cause that is new in a namespace, with the workloads that are known to have it.
    """

    workload: Callable[[Regarding, Announcement], None]
    namespace: Callable[[Sequence[Announcement]], None]


class Deadlines:
    """Remembers the deadlines that were announced. One that is averted and returns is announced again.

    A workload that ends, such as a Job or one that is scaled to 0, averts nothing. Its deadline is remembered.

    Args:
        announcers: Receive the new deadlines.
        changed: Called after `current` has changed.
        telemetry: Exports their number.
        clock: POSIX seconds.
    """

    def __init__(
        self, announcers: Announcers, changed: Callable[[], None], telemetry: Telemetry, clock: Callable[[], float]
    ) -> None:
        self._changed = changed
        self._announcers = announcers
        self._telemetry = telemetry
        self._clock = clock
        self._by_namespace: dict[str, tuple[Announcement, ...]] = {}
        self._aliases: dict[str, set[tuple[str, ...]]] = {}  # the identities under the names of ReplicaSets and Jobs
        self._omitted: dict[str, int] = {}  # by an earlier leader, until the namespace has been evaluated
        self._of_ended: LRUCache[tuple[str, tuple[str, ...]], float] = LRUCache(_REMEMBERED)  # identities and groups
        self._has_begun = False
        self._list: DeadlineList | None = None  # None after a change
        self._most_urgent: Sequence[Announcement] = ()  # one for each workload

    def begin(self) -> Collection[str]:
        """Begin the first round, and return the namespaces that it must update because they have deadlines."""
        self._has_begun = True
        return {*self._by_namespace, *self._omitted}

    def inherit(self, stored: DeadlineList | None) -> None:
        """Take over the deadlines of an earlier leader, unless the first round has begun. Begin to export the metric."""
        if stored is not None and not self._has_begun:
            self._by_namespace = {name: tuple(entries) for name, entries in _by_namespace(stored.entries).items()}
            self._omitted = dict(stored.omitted)
            self._note_change()
        for cause in DeadlineCause:
            for urgent in (True, False):
                gauge = self._telemetry.workloads_with_deadline.labels(cause.value, str(urgent).lower())
                gauge.set_function(partial(self._count, cause, urgent=urgent))

    def update(self, namespace: str, tally: Tally, *, is_pending: bool) -> None:
        """Announce the new deadlines of a namespace. `is_pending` says whether any of its results is outdated or missing."""
        earlier, aliases = self._by_namespace.pop(namespace, ()), self._aliases.pop(namespace, set())
        found = tally.deadlines()
        # What is unknown for the moment stays, so that it is not announced again after an outage or by a new leader.
        identities, now = {each.identity for _, each in found}, self._clock()
        in_doubt = tally.without_forecast() if earlier else set()
        missing = [each for each in earlier if each.identity not in identities]
        kept = [each for each in missing if is_pending or (each.workload, without_digest(each.image)) in in_doubt]
        if missing and not is_pending:
            self._remember_ended(missing, tally.evaluated_workloads())
        current = (*(each for _, each in found), *(each for each in kept if each.at > now))
        if current:
            self._by_namespace[namespace] = current
            # Pods outlive their deleted ReplicaSet for a moment, and then count for it.
            self._aliases[namespace] = {
                replace(each, workload=f"{owner.kind}/{owner.name}").identity
                for workload, each in found
                for owner in tally.owners_in(workload)
            }
        if current != earlier:
            self._note_change()

        if namespace in self._omitted:  # the earlier leader may have announced any of them
            if not is_pending:
                del self._omitted[namespace]
                self._note_change()
            return
        known, known_groups = aliases | {each.identity for each in earlier}, {each.group for each in earlier}
        for workload, each in found:
            if each.identity in known or self._of_ended.pop((namespace, each.identity), now) > now:
                continue
            self._announcers.workload(workload, each)
            if each.group not in known_groups and self._of_ended.get((namespace, each.group), now) <= now:
                known_groups.add(each.group)
                self._announcers.namespace([other for _, other in found if other.group == each.group])

    def _remember_ended(self, missing: Iterable[Announcement], workloads: Collection[str]) -> None:
        """Remember the deadlines whose workloads have ended, and forget the causes that a workload has averted."""
        for each in missing:
            if each.workload in workloads:
                self._of_ended.pop((each.namespace, each.group), None)
            else:
                self._of_ended[each.namespace, each.identity] = self._of_ended[each.namespace, each.group] = each.at

    def _note_change(self) -> None:
        self._list = None
        self._changed()

    def current(self) -> DeadlineList:
        """Return all deadlines. The result is the same object until they change."""
        if self._list is None:
            self._list = DeadlineList(tuple(chain.from_iterable(self._by_namespace.values())), dict(self._omitted))
            last_first = sorted(self._list.entries, key=lambda each: (each.is_brief, each.at), reverse=True)
            self._most_urgent = list({(each.namespace, each.workload): each for each in last_first}.values())
        return self._list

    def _count(self, cause: DeadlineCause, *, urgent: bool) -> int:
        self.current()
        soon = self._clock() + URGENT
        return sum(each.cause == cause and (each.at <= soon and not each.is_brief) == urgent for each in self._most_urgent)


def _by_namespace(entries: Iterable[Announcement]) -> dict[str, list[Announcement]]:
    by_namespace: dict[str, list[Announcement]] = defaultdict(list)
    for each in entries:
        by_namespace[each.namespace].append(each)
    return by_namespace


def encode(deadlines: DeadlineList, limit: int) -> dict[str, str]:
    """Return the `binaryData` with at most `limit` entries. Namespaces take turns, each with its earliest first."""
    queues = _by_namespace(sorted(deadlines.entries, key=lambda each: (each.at, each.workload))).values()
    interleaved = [each for turn in zip_longest(*queues) for each in turn if each is not None]
    count = min(len(interleaved), limit)
    while True:
        omitted = dict(deadlines.omitted)
        for each in interleaved[count:]:
            omitted[each.namespace] = omitted.get(each.namespace, 0) + 1
        raw = msgspec.json.encode(DeadlineList(tuple(interleaved[:count]), omitted))
        stored = gzip.compress(raw, compresslevel=6, mtime=0)
        if len(stored) <= _STORED_BYTES and len(raw) <= _DECODED_BYTES:
            return {_KEY: base64.b64encode(stored).decode()}
        if not count:  # even the names of the namespaces do not fit
            return {}
        count = count * 3 // 4


def decode(config_map: Mapping[str, Any]) -> DeadlineList | None:
    """Read the deadlines from the ConfigMap of the failing workloads; None if its operator has not written any.

    Raises:
        Undecided: `ClusterError`: they are damaged.
    """
    encoded = (config_map.get("binaryData") or {}).get(_KEY)
    if encoded is None:
        return None
    try:
        raw = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16).decompress(base64.b64decode(encoded), _DECODED_BYTES)
        return msgspec.json.decode(raw, type=DeadlineList)
    except (ValueError, zlib.error):
        message = "the list of deadlines is unreadable"
        raise Undecided(Code.CLUSTER_ERROR, message, expected=f"{_KEY}, as the operator writes it") from None
