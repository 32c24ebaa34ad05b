"""When the operator keeps a deadline, drops it, and announces it again."""

from collections.abc import Sequence
from typing import Final

import pytest

from controller.base.structs import replace
from controller.base.telemetry import Telemetry
from controller.gate.decision.report import Deadline, DeadlineCause, Forecast, Outcome, Report, Verdict
from controller.operator.reverification.deadline_news import Announcers
from controller.operator.reverification.deadlines import Deadlines
from controller.operator.reverification.results import Tally
from tests.support.builders import reports
from tests.support.builders.cluster_reports import observed_pod

DATE: Final = 1000.0
PROXY: Final = "registry.example.com/mesh/proxy:1"
HEALTHY: Final = reports.allowed()
ENDING: Final = replace(HEALTHY, forecast=Forecast(Deadline(DATE, DeadlineCause.MAX_AGE, reports.CORP, "scan")))


def unreadable(verdict: Verdict, image: str) -> Report:
    return reports.image_report(verdict, reports.failed(reports.UNREACHABLE, Outcome.UNDECIDED), image=image)


class Shop:
    """The deadlines of a namespace, and the workloads that their Events and notifications have named."""

    def __init__(self) -> None:
        self.now = 0.0
        self.events: list[str] = []
        self.notifications: list[str] = []
        announcers = Announcers(
            lambda workload, _: self.events.append(workload.name), lambda found: self.notifications.append(found[0].workload)
        )
        telemetry = Telemetry()
        telemetry.add_operator_metrics()
        self.deadlines = Deadlines(announcers, lambda: None, telemetry, lambda: self.now)

    def run(self, **workloads: Sequence[Report]) -> list[str]:
        """Replace all workloads, and return those with a deadline."""
        tally = Tally()
        for name, found in workloads.items():
            pod = observed_pod(("shop", name))
            tally.add(pod, found, pod.owner)
        self.deadlines.update("shop", tally, is_pending=False)
        return [each.workload.partition("/")[2] for each in self.deadlines.current().entries]


@pytest.mark.parametrize("verdict", [Verdict.WARN, Verdict.DENY])
def test_an_unreadable_sidecar_neither_hides_a_deadline_nor_keeps_one_that_was_averted(verdict: Verdict) -> None:
    shop, sidecar = Shop(), unreadable(verdict, PROXY)
    assert shop.run(web=[ENDING, sidecar]) == ["web"]
    assert shop.run(web=[HEALTHY, sidecar]) == []


@pytest.mark.parametrize(
    "unknown",
    [
        unreadable(Verdict.DENY, reports.IMAGE),
        replace(HEALTHY, stale=True),
        replace(HEALTHY, forecast=Forecast(is_known=False)),
    ],
    ids=["denied", "stale", "unread"],
)
def test_a_deadline_stays_while_its_image_cannot_be_read(unknown: Report) -> None:
    shop = Shop()
    assert [shop.run(web=[report]) for report in (ENDING, unknown, ENDING)] == [["web"]] * 3
    assert shop.events == ["web"]


def test_workloads_that_come_and_go_repeat_no_announcement() -> None:
    shop = Shop()
    for name in ("import1", "import2", "scaled", "scaled"):
        assert shop.run(**{name: [ENDING]}) == [name]
        assert shop.run() == []
    assert (shop.events, len(shop.notifications)) == (["import1", "import2", "scaled"], 1)

    shop.now = DATE + 1
    shop.run(scaled=[replace(HEALTHY, forecast=Forecast(Deadline(2 * DATE, DeadlineCause.MAX_AGE, reports.CORP, "scan")))])
    assert (len(shop.events), len(shop.notifications)) == (4, 2)


def test_a_deadline_that_was_averted_and_returns_is_announced_again() -> None:
    shop = Shop()
    shop.run(web=[ENDING])
    shop.run()
    for report in (ENDING, HEALTHY, ENDING):
        shop.run(web=[report])
    assert (len(shop.events), len(shop.notifications)) == (2, 2)


def test_a_stored_list_that_is_read_after_the_first_round_began_replaces_nothing() -> None:
    earlier, shop = Shop(), Shop()
    earlier.run(deleted=[ENDING])
    shop.deadlines.begin()
    shop.run(web=[ENDING])
    shop.deadlines.inherit(earlier.deadlines.current())
    assert [each.workload for each in shop.deadlines.current().entries] == ["ReplicaSet/web"]
