"""Decides which deadlines are announced. No I/O."""

import math
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Final

from cachetools import LRUCache
from msgspec import Struct

from controller.base.concurrency.clock_changes import ORDINARY_DIFFERENCE
from controller.base.structs import replace
from controller.gate.decision.report import DeadlineCause
from controller.kube.events import Regarding
from controller.messages.deadlines import Announcement, Told
from controller.messages.notifications.refusal_ahead import MAX_NAMED, RefusalAhead
from controller.operator.reverification.results import Tally

_SAME_DATE: Final = 86400.0
"""Dates that are at most this many seconds apart need no announcements of their own."""
_FOLLOW_UP_PAUSE: Final = 86400.0
"""Seconds between two follow-ups for a namespace, owner and cause."""
_STORED_FINDINGS: Final = 2 * MAX_NAMED
"""How many named findings are remembered for a deadline."""
_REMEMBERED: Final = 10_000
"""How many announcements about workloads that have ended are remembered, and how many follow-ups."""
_LASTING_KINDS: Final = frozenset({"CronJob", "DaemonSet", "Deployment", "StatefulSet"})
_Key = tuple[str, ...]


class Announcers(Struct, frozen=True):
    """The receivers of new deadlines.

    Attributes:
        workload: For a deadline that is new, has become urgent, or has moved closer.
        namespace: For such a deadline, unless its owner already has a notification about this cause and date; and
            for a follow-up.
    """

    workload: Callable[[Regarding, Announcement], None]
    namespace: Callable[[RefusalAhead], None]


class DeadlineNews:
    """Announces a deadline when it is new, when it becomes urgent, and when it moves closer by more than a day.

    One that is averted and returns is new. A workload that ends, such as a Job, averts nothing: its deadline is remembered.

    A notification also covers what it does not name: what exceeds its limit, and what is found later. A *follow-up* names
    that rest, once the named part is resolved.
    """

    def __init__(self, announcers: Announcers) -> None:
        self._announcers = announcers
        self._aliases: dict[str, dict[_Key, Told | None]] = {}  # by the identities under the names of ReplicaSets and Jobs
        self._of_ended: LRUCache[tuple[str, _Key], Told] = LRUCache(_REMEMBERED)  # by identity, audience and series
        self._followed_up: LRUCache[_Key, float] = LRUCache(_REMEMBERED)  # by namespace, owner and cause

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
        notified = self._recall(earlier)
        told: dict[_Key, Told] = {}
        uncovered = []
        by_date = sorted(found, key=lambda pair: pair[1].at)
        for workload, each in by_date:
            identity = each.identity
            if identity in told:  # another digest of the repository has an earlier date
                continue
            last = known.get(identity) or _unexpired(self._of_ended.pop((namespace, identity), None), now)
            if last is None and was_omitted(each):
                told[identity] = as_told(each, now)
            elif last is None or _has_moved_closer(each, last) or (each.is_urgent(now) and not last.is_urgent):
                self._announcers.workload(workload, each)
                covered = self._covered(each, notified[_audience(each)], now, is_new=last is None)
                if not covered:
                    uncovered.append(each)
                last = last or _unexpired(self._of_ended.get((namespace, _series(each))), now)
                told[identity] = replace(covered or as_told(each, now), named=last.named if last else ())
            else:
                is_urgent = last.is_urgent and each.is_urgent(now + ORDINARY_DIFFERENCE)  # the last leader may be ahead
                told[identity] = replace(last, at=max(last.at, each.at), is_urgent=is_urgent)
            notified[_audience(each)].add(told[identity])
        for each in [each for _, each in found if told[each.identity].named is None]:
            _note_named(told, each, each.findings[:MAX_NAMED])
        audiences = _grouped((each for _, each in by_date), _audience)
        for first in uncovered:
            others = (each for each in audiences[_audience(first)] if each is not first and each.at >= first.at - _SAME_DATE)
            self._notify([first, *others], told)
        return [(workload, self._with_told(each, told)) for workload, each in found]

    def _recall(self, earlier: Iterable[Announcement]) -> dict[_Key, set[Told]]:
        """Return what each audience has been told, and take over the times of an earlier leader's follow-ups."""
        notified: dict[_Key, set[Told]] = defaultdict(set)
        for each in earlier:
            if each.told:
                notified[_audience(each)].add(each.told)
                if each.told.followed_up is not None:
                    self._followed_up.setdefault(_topic(each), each.told.followed_up)
        return notified

    def follow_up(
        self, found: Sequence[Announcement], in_doubt: Sequence[Announcement], now: float
    ) -> tuple[Sequence[Announcement], float | None]:
        """Send the follow-ups of a namespace that are due. A deadline `in_doubt` is neither resolved nor named.

        Return the `found` deadlines with what their owners have been told, and when the next follow-up is due.
        """
        unresolved = _grouped(filter(_is_named, (*found, *in_doubt)), _audience)
        dates = {audience: min(each.at for each in named) for audience, named in unresolved.items()}
        # A named deadline does not stand for one that is more than a day earlier.
        rest = [each for each in found if now < each.at < dates.get(_audience(each), math.inf) - _SAME_DATE]
        if not rest:
            return found, None
        rest.sort(key=lambda each: (each.is_idle, each.at))  # a team may ignore a notification about an idle workload
        told, due = {each.identity: each.told for each in found if each.told}, []
        for topic, deadlines in _grouped(rest, _topic).items():
            last = self._followed_up.get(topic, -math.inf)
            if last - ORDINARY_DIFFERENCE <= now < last + _FOLLOW_UP_PAUSE:
                due.append(last + _FOLLOW_UP_PAUSE)
            else:
                self._followed_up[topic] = now
                self._notify(deadlines, told)
                due.append(now + _FOLLOW_UP_PAUSE)  # for what has exceeded the limit
        return [self._with_told(each, told) for each in found], min(due)

    def _notify(self, deadlines: Sequence[Announcement], told: dict[_Key, Told]) -> None:
        """Send a notification, and note in `told` what it names."""
        notification = RefusalAhead(deadlines)
        self._announcers.namespace(notification)
        for each in notification.named:
            _note_named(told, each, [name for name in notification.findings if name in each.findings])

    def _with_told(self, deadline: Announcement, told: Mapping[_Key, Told]) -> Announcement:
        return replace(deadline, told=replace(told[deadline.identity], followed_up=self._followed_up.get(_topic(deadline))))

    def _covered(self, deadline: Announcement, notified: Collection[Told], now: float, *, is_new: bool) -> Told | None:
        """Return what the owner knows from a notification that covers the deadline; None if there is none."""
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
        return None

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
                for key in (each.identity, _audience(each), _series(each)):
                    self._of_ended[each.namespace, key] = each.told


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


def _topic(deadline: Announcement) -> _Key:
    """Return what is equal for the deadlines that share a follow-up."""
    return deadline.namespace, deadline.owner, deadline.cause


def _series(deadline: Announcement) -> _Key:
    """Return what is equal for workloads that follow each other under new names, such as Jobs."""
    kind = deadline.workload.partition("/")[0]
    return deadline.identity if kind in _LASTING_KINDS else (deadline.owner, *replace(deadline, workload=kind).identity)


def _grouped(deadlines: Iterable[Announcement], key: Callable[[Announcement], _Key]) -> dict[_Key, list[Announcement]]:
    groups: dict[_Key, list[Announcement]] = defaultdict(list)
    for each in deadlines:
        groups[key(each)].append(each)
    return groups


def _note_named(told: dict[_Key, Told], deadline: Announcement, findings: Sequence[str]) -> None:
    last = told[deadline.identity]
    named = dict.fromkeys([*(findings if deadline.findings else [""]), *(last.named or ())])
    told[deadline.identity] = replace(last, named=tuple(named)[:_STORED_FINDINGS])


def _is_named(deadline: Announcement) -> bool:
    """Whether a notification has named the workload, and one of its remaining findings if it has any."""
    named = deadline.told.named if deadline.told else None
    return named is None or any(not deadline.findings or name in deadline.findings for name in named)


def _has_moved_closer(deadline: Announcement, last: Told) -> bool:
    return deadline.at < last.at - _SAME_DATE


def _unexpired(told: Told | None, now: float) -> Told | None:
    return told if told and told.at > now else None
