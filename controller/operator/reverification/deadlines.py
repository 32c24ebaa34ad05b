"""Keeps the deadlines of all workloads, and exports their number. No I/O."""

from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import chain

from controller.base.structs import replace
from controller.base.telemetry import Telemetry
from controller.gate.decision.report import DeadlineCause
from controller.messages.deadlines import Announcement
from controller.operator.reverification.deadline_news import Announcers, DeadlineNews, as_told
from controller.operator.reverification.results import Tally
from controller.operator.reverification.stored_deadlines import DeadlineList, group_by_namespace
from controller.operator.reverification.totals import without_digest


class Deadlines:
    """The deadlines of all namespaces.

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
        self._news = DeadlineNews(announcers)
        self._telemetry = telemetry
        self._clock = clock
        self._by_namespace: dict[str, tuple[Announcement, ...]] = {}
        self._omitted: dict[str, int] = {}  # by an earlier leader, until the namespace has been evaluated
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
            told = (replace(each, told=each.told or as_told(each, self._clock())) for each in stored.entries)
            self._by_namespace = {name: tuple(entries) for name, entries in group_by_namespace(told).items()}
            self._omitted = dict(stored.omitted)
            self._note_change()
        for cause in DeadlineCause:
            for urgent in (True, False):
                gauge = self._telemetry.workloads_with_deadline.labels(cause.value, str(urgent).lower())
                gauge.set_function(partial(self._count, cause, urgent=urgent))

    def update(self, namespace: str, tally: Tally, *, is_pending: bool) -> None:
        """Announce the new deadlines of a namespace. `is_pending` says whether any of its results is outdated or missing."""
        earlier, found, now = self._by_namespace.pop(namespace, ()), tally.deadlines(), self._clock()
        identities = {each.identity for _, each in found}
        missing = [each for each in earlier if each.identity not in identities]
        if missing and not is_pending:
            self._news.remember_ended(missing, tally.evaluated_workloads())
        found = self._news.announce(namespace, found, earlier, now, lambda _: namespace in self._omitted)
        if namespace in self._omitted and not is_pending:
            del self._omitted[namespace]
            self._note_change()
        self._news.remember_owners(namespace, found, tally)

        kept = missing if is_pending else _in_doubt(missing, tally)
        current = (*(each for _, each in found), *(each for each in kept if each.at > now))
        if current:
            self._by_namespace[namespace] = current
        if current != earlier:
            self._note_change()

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
        now = self._clock()
        return sum(each.cause == cause and each.is_urgent(now) == urgent for each in self._most_urgent)


def _in_doubt(missing: Sequence[Announcement], tally: Tally) -> list[Announcement]:
    """Return the deadlines whose images cannot be read. They stay, so that they are not announced again after an outage."""
    unknown = tally.without_forecast() if missing else set()
    return [each for each in missing if (each.workload, without_digest(each.image)) in unknown]
