"""Decides which deadlines are announced. No I/O."""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Final

from cachetools import LRUCache
from msgspec import Struct

from controller.base.structs import replace
from controller.kube.events import Regarding
from controller.messages.deadlines import Announcement
from controller.operator.reverification.results import Tally

_REMEMBERED: Final = 10_000
"""How many announcements about workloads that have ended are remembered."""


class Announcers(Struct, frozen=True):
    """The receivers of new deadlines.

    Attributes:
        workload: For a workload with a new cause.
        namespace: For a cause that is new in a namespace, with the workloads that are known to have it.
    """

    workload: Callable[[Regarding, Announcement], None]
    namespace: Callable[[Sequence[Announcement]], None]


class DeadlineNews:
    """Announces each deadline once. One that is averted and returns is announced again.

    A workload that ends, such as a Job or one that is scaled to 0, averts nothing. Its deadline is remembered.
    """

    def __init__(self, announcers: Announcers) -> None:
        self._announcers = announcers
        self._aliases: dict[str, set[tuple[str, ...]]] = {}  # the identities under the names of ReplicaSets and Jobs
        self._of_ended: LRUCache[tuple[str, tuple[str, ...]], float] = LRUCache(_REMEMBERED)  # identities and groups

    def announce(
        self, namespace: str, found: Sequence[tuple[Regarding, Announcement]], earlier: Sequence[Announcement], now: float
    ) -> None:
        """Announce those of the `found` deadlines that are new."""
        known = self._aliases.get(namespace, set()) | {each.identity for each in earlier}
        known_groups = {each.group for each in earlier}
        for workload, each in found:
            if each.identity in known or self._of_ended.pop((namespace, each.identity), now) > now:
                continue
            self._announcers.workload(workload, each)
            if each.group not in known_groups and self._of_ended.get((namespace, each.group), now) <= now:
                known_groups.add(each.group)
                self._announcers.namespace([other for _, other in found if other.group == each.group])

    def remember_owners(self, namespace: str, found: Sequence[tuple[Regarding, Announcement]], tally: Tally) -> None:
        """Remember the deadlines under other names: Pods outlive their deleted ReplicaSet, and then count for it."""
        self._aliases.pop(namespace, None)
        if found:
            self._aliases[namespace] = {
                replace(each, workload=f"{owner.kind}/{owner.name}").identity
                for workload, each in found
                for owner in tally.owners_in(workload)
            }

    def remember_ended(self, missing: Iterable[Announcement], workloads: Collection[str]) -> None:
        """Remember the deadlines whose workloads have ended, and forget the causes that a workload has averted."""
        for each in missing:
            if each.workload in workloads:
                self._of_ended.pop((each.namespace, each.group), None)
            else:
                self._of_ended[each.namespace, each.identity] = self._of_ended[each.namespace, each.group] = each.at
