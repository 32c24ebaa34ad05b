"""What the notification `RefusalAhead` names, and when a follow-up names the rest."""

from typing import Any, Final

import pytest

from controller.base.errors import Code, Reason
from controller.base.structs import replace
from controller.base.telemetry import Telemetry
from controller.gate.decision.report import Deadline, DeadlineCause, Forecast, Verdict
from controller.messages.deadlines import Told
from controller.operator.reverification import stored_deadlines
from controller.operator.reverification.deadline_news import Announcers
from controller.operator.reverification.deadlines import Deadlines, IdleResults
from controller.operator.reverification.outlook import Outlook
from controller.operator.reverification.results import Tally
from tests.support.builders import reports
from tests.support.builders.cluster_reports import observed_pod

DAY: Final = 86400.0
FIXED: Final = Forecast()


def found(*findings: str, day: float = 12) -> Forecast:
    reason = Reason(Code.VULNERABLE, "vulnerable").listing(findings)
    return Forecast(Deadline(day * DAY, DeadlineCause.FAILING_SCAN, reports.CORP, "scan", reason=reason))


class Shop:
    """A namespace in which each workload has its own image."""

    def __init__(self, *, changes_leader: bool) -> None:
        self.now, self.changes_leader = 0.0, changes_leader
        self.sent: list[dict[str, Any]] = []
        self.lead(stored_deadlines.DeadlineList())

    def lead(self, stored: stored_deadlines.DeadlineList) -> None:
        telemetry = Telemetry()
        telemetry.add_operator_metrics()
        announcers = Announcers(lambda *_: None, lambda each: self.sent.append(each.fields(self.now)))
        self.deadlines = Deadlines(announcers, lambda: None, telemetry, lambda: self.now)
        self.deadlines.inherit(stored_deadlines.decode({"binaryData": stored_deadlines.encode(stored, 100)}))

    def run(self, *, is_pending: bool = False, **workloads: Forecast) -> list[str]:
        """Replace all workloads, and return the workloads and findings of each new notification."""
        if self.changes_leader:
            self.lead(self.deadlines.current())
        tally = Tally()
        for name, forecast in workloads.items():
            pod = observed_pod(("shop", name))
            report = reports.image_report(Verdict.ALLOW, *reports.allowed().policies, image=f"example.com/{name}:1")
            found = [replace(report, forecast=forecast)]
            tally.add(pod, found, pod.owner, outlook=Outlook(found))
        self.sent.clear()
        self.deadlines.update("shop", tally, IdleResults(Tally()), is_pending=is_pending)
        return self._names()

    def wait_until(self, day: float) -> list[str]:
        self.now = day * DAY
        self.sent.clear()
        self.deadlines.follow_up()
        return self._names()

    def _names(self) -> list[str]:
        return [" ".join(each["objects"] + each["findings"]).replace("ReplicaSet/", "") for each in self.sent]


@pytest.fixture(params=[False, True], ids=["one leader", "new leaders"])
def shop(request: pytest.FixtureRequest) -> Shop:
    return Shop(changes_leader=request.param)


def test_all_findings_images_and_workloads_are_named_once(shop: Shop) -> None:
    assert shop.run(web=found("CVE-1", "CVE-2"), api=found("CVE-1", "CVE-3")) == ["web api CVE-1 CVE-2 CVE-3"]
    (sent,) = shop.sent
    assert [each.partition("@")[0] for each in sent["images"]] == ["example.com/web:1", "example.com/api:1"]
    assert all(name in sent["message"] for name in sent["objects"] + sent["images"] + sent["findings"])
    assert "more" not in sent["message"]
    assert shop.run(web=FIXED, api=found("CVE-3")) == []


def test_workloads_beyond_the_limit_are_counted_and_named_later(shop: Shop) -> None:
    shop.run(is_pending=False, **{f"w{number}": found("A") for number in range(22)})
    (sent,) = shop.sent
    assert (len(sent["objects"]), sent["omittedObjects"], sent["omittedImages"], sent["omittedFindings"]) == (20, 2, 2, 0)
    assert "2 more workloads and 2 more images. `sigward verify --running -n shop`" in sent["message"]
    assert shop.run(w20=found("A"), w21=found("A")) == ["w20 w21 A"]


def test_findings_beyond_the_limit_are_counted_and_named_later_and_not_stored(shop: Shop) -> None:
    names = [f"CVE-{number}" for number in range(100)]
    for day, start in enumerate(range(0, 100, 20)):
        shop.wait_until(day)
        shop.run(web=found(*names[start:]))
        assert [(each["findings"], each["omittedFindings"]) for each in shop.sent] == [(names[start:][:20], 80 - start)]
    shop.lead(shop.deadlines.current())
    (stored,) = shop.deadlines.current().entries
    assert stored.told
    assert (stored.findings, len(stored.told.named or ())) == ((), 40)


def test_a_later_result_is_named_once_the_first_is_certainly_resolved(shop: Shop) -> None:
    assert shop.run(monthly=found("A")) == ["monthly A"]
    assert shop.run(monthly=found("A"), api=found("A")) == []
    assert shop.run(monthly=Forecast(is_known=False), api=found("A")) == []
    assert shop.run(monthly=found("B"), api=found("A"), is_pending=True) == []
    assert shop.run(monthly=FIXED, api=found("A")) == ["api A"]
    assert shop.wait_until(2) == shop.run(api=found("A")) == []


def test_a_named_workload_with_a_later_date_hides_no_other(shop: Shop) -> None:
    shop.run(web=found("A", day=5), late=found("A"))
    assert shop.run(web=FIXED, api=found("A", day=5), late=found("A")) == ["api A"]


def test_a_second_follow_up_waits_for_a_day_and_delays_nothing_else(shop: Shop) -> None:
    assert [shop.run(web=found(name)) for name in "ABC"] == [["web A"], ["web B"], []]
    assert shop.run(web=found("C"), api=found("D")) == ["api D"]
    assert shop.run(web=found("C"), api=found("E")) == []
    assert [shop.wait_until(day) for day in (0.99, 1, 8.5)] == [[], ["web api C E"], []]
    assert shop.run(web=found("F")) == ["web F"]
    shop.wait_until(9)
    assert shop.run(web=found("F", "G")) == ["web F G"]  # the reminder


def test_a_waiting_follow_up_ends_with_its_deadline(shop: Shop) -> None:
    for forecast in (*map(found, "ABC"), FIXED):
        shop.run(web=forecast)
    assert shop.wait_until(2) == []


def test_the_deadlines_of_version_0_10_count_as_named(shop: Shop) -> None:
    shop.run(web=found("A"), api=found("A"))
    told = Told(12 * DAY, is_urgent=False, notified_at=12 * DAY)
    shop.lead(stored_deadlines.DeadlineList(tuple(replace(each, told=told) for each in shop.deadlines.current().entries)))
    assert [shop.run(api=found(*names)) for names in ("AB", "B", "C")] == [[], [], ["api C"]]
