"""Decides which deadlines are announced. No I/O."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final

from cachetools import LRUCache
from msgspec import Struct

from controller.base.concurrency.clock_changes import ORDINARY_DIFFERENCE
from controller.base.structs import replace
from controller.gate.decision.report import DeadlineCause
from controller.kube.events import Regarding
from controller.messages.deadlines import Announcement, Told
from controller.operator.reverification.results import Tally

_SAME_DATE: Final = 86400.0
"""Dates that are at most this many seconds apart need no announcements of their own."""
_REMEMBERED: Final = 10_000
"""How many announcements about workloads that have ended are remembered."""
_Key = tuple[str, ...]


class Announcers(Struct, frozen=True):
    """The receivers of new deadlines.

    Attributes:
        workload: For a deadline that is new, has become urgent, or has moved closer.
        namespace: For such a deadline, unless its owner already has a notification about this cause and date.
    """

    workload: Callable[[Regarding, Announcement], None]
    namespace: Callable[[Announcement], None]


class DeadlineNews:
    """Announces a deadline when it is new, when it becomes urgent, and when it moves closer by more than a day.

    One that is averted and returns is new. A workload that ends, such as a Job, averts nothing: its deadline is remembered.
    """

    def __init__(self, announcers: Announcers) -> None:
        self._announcers = announcers
        self._aliases: dict[str, dict[_Key, Told | None]] = {}  # by the identities under the names of ReplicaSets and Jobs
        self._of_ended: LRUCache[tuple[str, _Key], Told] = LRUCache(_REMEMBERED)  # by identities and audiences

    def announce(
        self,
        namespace: str,
        found: Sequence[tuple[Regarding, Announcement]],
        earlier: Sequence[Announcement],
        now: float,
        was_omitted: Callable[[Announcement], bool],
    ) -> list[tuple[Regarding, Announcement]]:
        """Announce the news among the `found` deadlines, and return all of them with what their owners have been told.

        `was_omitted` says whether an earlier leader may have announced a deadline without storing it.
        """
        known = self._aliases.get(namespace, {}) | {each.identity: each.told for each in earlier}
        notified: dict[_Key, set[Told]] = defaultdict(set)
        for each in earlier:
            if each.told:
                notified[_audience(each)].add(each.told)
        told: dict[_Key, Told] = {}
        for workload, each in sorted(found, key=lambda pair: pair[1].at):
            identity = each.identity
            if identity in told:  # another digest of the repository has an earlier date
                continue
            last = known.get(identity) or _unexpired(self._of_ended.pop((namespace, identity), None), now)
            if last is None and was_omitted(each):
                told[identity] = as_told(each, now)
            elif last is None or _has_moved_closer(each, last) or (each.is_urgent(now) and not last.is_urgent):
                self._announcers.workload(workload, each)
                told[identity] = self._notify(each, notified[_audience(each)], now, is_new=last is None)
            else:
                is_urgent = last.is_urgent and each.is_urgent(now + ORDINARY_DIFFERENCE)  # the last leader may be ahead
                told[identity] = Told(max(last.at, each.at), is_urgent, last.notified_at)
            notified[_audience(each)].add(told[identity])
        return [(workload, replace(each, told=told[each.identity])) for workload, each in found]

    def _notify(self, deadline: Announcement, notified: Collection[Told], now: float, *, is_new: bool) -> Told:
        """Send a notification, unless one for the same owner and cause covers the deadline."""
        told = as_told(deadline, now)
        of_ended = _unexpired(self._of_ended.get((deadline.namespace, _audience(deadline))), now)
        for other in filter(None, (of_ended, *notified)):
            is_same_date = abs(other.notified_at - told.at) <= _SAME_DATE
            if told.is_urgent:
                is_covered = is_same_date and other.is_urgent
            else:  # a new deadline gets its own notification when it becomes urgent, which a brief exception never does
                is_covered = is_same_date or (is_new and not deadline.is_brief and other.notified_at < told.at)
            if is_covered:
                return replace(told, notified_at=other.notified_at)
        self._announcers.namespace(deadline)
        return told

    def remember_owners(self, namespace: str, found: Sequence[tuple[Regarding, Announcement]], tally: Tally) -> None:
        """Remember the deadlines under other names: Pods outlive their deleted ReplicaSet, and then count for it."""
        self._aliases.pop(namespace, None)
        if found:
            self._aliases[namespace] = {
                replace(each, workload=f"{owner.kind}/{owner.name}").identity: each.told
                for workload, each in found
                for owner in tally.owners_in(workload)
            }

    def remember_ended(self, missing: Iterable[Announcement], workloads: Collection[str]) -> None:
        """Remember the deadlines whose workloads have ended, and forget the causes that a workload has averted."""
        for each in missing:
            if each.workload in workloads:
                self._of_ended.pop((each.namespace, _audience(each)), None)
            elif each.told:
                self._of_ended[each.namespace, each.identity] = self._of_ended[each.namespace, _audience(each)] = each.told


def as_told(deadline: Announcement, now: float) -> Told:
    """Return what the owner knows of a deadline that is announced at this time."""
    return Told(deadline.at, deadline.is_urgent(now), deadline.at)


def _audience(deadline: Announcement) -> _Key:
    """Return what is equal for the deadlines of a namespace that can share a notification.

    A team may ignore idle ones. A postponement has an exception for each digest, so their names do not matter.
    """
    why = "" if deadline.cause == DeadlineCause.EXCEPTION else deadline.why
    return (
        deadline.owner,
        "idle" if deadline.is_idle else "",
        deadline.cause,
        deadline.policy,
        deadline.requirement,
        why,
        deadline.next,
    )


def _has_moved_closer(deadline: Announcement, last: Told) -> bool:
    return deadline.at < last.at - _SAME_DATE


def _unexpired(told: Told | None, now: float) -> Told | None:
    return told if told and told.at > now else None
