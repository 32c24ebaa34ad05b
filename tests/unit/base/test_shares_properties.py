"""Fair shares of a budget hold for any order of requests, joins, releases and cancellations."""

import asyncio
from collections import Counter
from dataclasses import dataclass
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from controller.base.concurrency.budgets import Budget, Reservation, Share
from controller.base.concurrency.requesters import Requesters

TOTAL = 12
EACH, NAMESPACE = Share(6, "limits.registryShare"), Share(4, "limits.namespaceShare")
NAMESPACES = ("", "bank", "mill", "shop")
HOLDERS = ("", "registry a.example", "registry b.example")


@dataclass(eq=False)
class _Request:
    count: int
    holder: str
    requesters: Requesters
    task: asyncio.Task[Reservation]
    joined: bool = False

    @property
    def held(self) -> Reservation | None:
        return self.task.result() if self.task.done() and not self.task.cancelled() else None


class _Requests:
    """Random requests to a budget. The limits are checked after each step of the event loop."""

    def __init__(self, random: Random) -> None:
        self.random = random
        self.budget = Budget(TOTAL, "places", EACH, NAMESPACE)
        self.all: list[_Request] = []

    def add(self) -> None:
        requesters = Requesters(*self.random.sample(NAMESPACES, self.random.randint(0, 2)))
        count, holder = self.random.choice((1, 1, 1, 2, NAMESPACE.limit)), self.random.choice(HOLDERS)
        self.all.append(
            _Request(count, holder, requesters, asyncio.ensure_future(self.budget.reserve(count, holder, requesters)))
        )

    def release_or_cancel(self) -> None:
        """Release held reservations and cancel waiting requests, at most two at once."""
        for one in self.random.sample(self.all, min(len(self.all), 2)):
            if one.held:
                one.held.release()
                self.all.remove(one)
            else:
                one.task.cancel()

    def join(self) -> None:
        if self.all:
            one = self.random.choice(self.all)
            one.requesters.add(self.random.choice(NAMESPACES))
            one.joined = True

    async def run_loop(self, number: int) -> None:
        for _ in range(number):
            await asyncio.sleep(0)
        self.all = [one for one in self.all if not one.task.cancelled()]
        self.check_limits()

    def check_limits(self) -> None:
        holding = [one for one in self.all if one.held]
        by_holder = Counter[str]()
        for one in holding:
            by_holder[one.holder] += one.count
        assert self.budget.held <= TOTAL
        assert max((by_holder[holder] for holder in HOLDERS[1:]), default=0) <= EACH.limit
        most = sum(one.count for one in holding if one.requesters.namespaces == ["shop"] and not one.joined)
        assert most <= NAMESPACE.limit, "requests of a single namespace stay within its share"

    def check_idle(self) -> None:
        """Without additional events no unit is lost, and some waiting request gives a share or the total as its reason."""
        holding, waiting = [one for one in self.all if one.held], [one for one in self.all if not one.held]
        assert self.budget.held == sum(one.count for one in holding)
        reasons = {one.requesters.delay for one in waiting}
        assert "" not in reasons
        assert not waiting or any("share" in reason or "already" in reason for reason in reasons)

    async def release_all(self) -> None:
        """Release every reservation: all waiting requests are served, and the budget is empty at the end."""
        for _ in range(len(self.all) + 1):
            for one in [one for one in self.all if one.held]:
                assert one.held
                one.held.release()
                self.all.remove(one)
            await self.run_loop(4)
        assert not self.all
        assert (self.budget.held, self.budget.waiting_namespace_count) == (0, 0)


@pytest.mark.slow
@settings(max_examples=80)
@given(st.randoms(use_true_random=False), st.lists(st.integers(0, 9), max_size=60))
def test_reservations_stay_within_limits_and_every_request_is_served(random: Random, steps: list[int]) -> None:
    async def run() -> None:
        requests = _Requests(random)
        for step in steps:
            if step < 5:
                requests.add()
            elif step < 8:
                requests.release_or_cancel()
            else:
                requests.join()
            await requests.run_loop(random.randint(0, 2))
        await requests.run_loop(6)
        requests.check_idle()
        await requests.release_all()

    asyncio.run(run())
