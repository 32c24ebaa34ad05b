"""The queue of re-verification loses no request, lets nobody block others, and paces the regular round."""

import math
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from controller.base.settings import Limits, Settings
from controller.base.settings.operator import ReverificationSettings
from controller.gate.admission.pods import ImageTable
from controller.kube.running_pods import pod_of
from controller.operator.reverification.rounds import Cause, Expiries, Owed, Pace, Round, retry_pause
from controller.operator.reverification.shapes import Reads, Shape
from controller.operator.reverification.table import Group
from controller.operator.reverification.work_queue import Priority, Work, WorkQueue
from tests.support.drivers.cluster import running_pod

TABLE = ImageTable((), Limits())


def group(namespace: str = "shop", *registries: str) -> Group:
    images = [f"{registry}/web:1" for registry in registries or ["a.example.com"]]
    pod = pod_of(running_pod("web", *images, namespace=namespace), TABLE)
    assert pod
    return Group(Shape.of(pod, Reads(), 1), {"web"})


def take_all(queue: WorkQueue) -> list[Work]:
    return [work for priority in Priority for work in iter(partial(queue.take, priority), None)]


@given(st.lists(st.tuples(st.integers(0, 7), st.sampled_from(Priority), st.sampled_from((0, 3)), st.booleans())))
def test_every_request_gets_an_evaluation_that_begins_after_it(steps: list[tuple[int, Priority, int, bool]]) -> None:
    now, owed, running = 0, Owed(), list[Work]()
    queue = WorkQueue(2, lambda: now)
    groups = [group(f"team-{number % 2}", f"r{number % 3}.example.com") for number in range(8)]
    for step in [*steps, *[None] * 24]:
        if step:
            queue.put(groups[step[0]], step[1], after=step[2])
            owed.add([groups[step[0]]])
        if running and (step is None or step[3]):
            owed.settle(running[0].group)
            queue.done(running.pop(0))
        running += take_all(queue)
        assert len({work.group for work in running}) == len(running)
        now += 1
    assert (len(owed), len(queue)) == (0, 0)


def test_work_that_never_ends_leaves_room_for_other_tenants_registries_and_priorities() -> None:
    queue = WorkQueue(16, lambda: 0)
    for number in range(200):
        queue.put(group("busy"), Priority.CLUSTER)
        queue.put(group("inventive", f"r{number}.example.com"), Priority.CLUSTER)
        queue.put(group(f"team-{number}", "slow.example.com"), Priority.CLUSTER)
    assert len(take_all(queue)) == 8 + 16 + 16
    others = [(group(), Priority.CLUSTER), (group("team-1", "b.example.com"), Priority.CLUSTER)]
    others += [(group("busy", "slow.example.com"), priority) for priority in (Priority.NAMESPACE, Priority.REGULAR)]
    for each, priority in others:
        queue.put(each, priority)
    assert {work.group for work in take_all(queue)} == {each for each, _ in others}


@pytest.mark.slow
@given(st.integers(1, 12), st.booleans())
def test_a_slow_registry_with_sidecars_delays_no_other_workload(sidecars: int, is_first: bool) -> None:  # noqa: FBT001 - generated
    queue = WorkQueue(16, lambda: 0)
    for number in range(120):
        queue.put(group(f"slow-{number}", "slow.example.com", f"r{number % sidecars}.example.com"), Priority.CLUSTER)
    if is_first:
        take_all(queue)
    healthy = {group(f"team-{number}") for number in range(120)}
    for each in healthy:
        queue.put(each, Priority.CLUSTER)
    batches = []
    while batch := [work for work in take_all(queue) if work.group in healthy]:
        batches.append(len(batch))
        for work in batch:
            queue.done(work)
    assert sum(batches) == len(healthy)
    assert is_first or min(batches[:-1]) >= 64 // (sidecars + 1) // 4, "it keeps its part of the common room"


def test_the_pause_before_a_retry_doubles_up_to_the_interval() -> None:
    for interval, longest in ((600, 600), (0, 3600)):
        settings = Settings(reverification=ReverificationSettings(interval=interval))
        assert [retry_pause(retries, settings) for retries in (0, 1, 2, 10**6)] == [60, 120, 240, longest]


@given(st.lists(st.integers(1, 200), min_size=1, max_size=5))
def test_the_regular_round_sends_at_most_2000_requests_a_minute(costs: list[int]) -> None:
    now, sent = 0.0, 0
    pace = Pace(lambda: sent, pause=0.01)
    while (now := now + pace.seconds_to_wait(now)) < 60:
        pace.note_start(now)
        sent += costs[sent % len(costs)]
    assert 1500 < sent <= 2000


def test_a_round_hurries_when_its_interval_needs_that() -> None:
    half_done = Round(Cause.INTERVAL, began=0, began_at=0, size=2)
    half_done.owed.add([group()])
    assert [half_done.is_behind(now, 3600) for now in (0, 1800, 2100)] == [False, False, True]


def test_only_results_that_keep_expiring_soon_are_left_to_the_regular_round() -> None:
    expiries, web, now, followed = Expiries(), group(), 0, []
    for life in (60, 60, 60, 60, 86400, 60):
        expiries.set(web, now + life, now)
        assert not expiries.take_due(now)
        now += life + 1
        followed.append(bool(expiries.take_due(now)))
    assert followed == [True, True, True, False, True, True]
    assert expiries.next == math.inf
