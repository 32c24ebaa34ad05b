"""`Budget`: requests wait in order of arrival, and registries and namespaces have shares."""

import asyncio
from contextlib import ExitStack
from random import Random

import pytest

from controller.base.concurrency.budgets import Budget, Share
from controller.base.concurrency.requesters import InternalDelay, Requesters
from tests.support.drivers.clocks import settled


class TestBudget:
    async def test_late_reservations_wait_in_order(self) -> None:
        budget = Budget(100, "bytes")
        order: list[str] = []

        async def take(name: str, count: int) -> None:
            held = await budget.reserve(count)
            order.append(name)
            await asyncio.sleep(0)
            held.release()

        await asyncio.gather(take("a", 80), take("b", 80), take("c", 10))
        assert order == ["a", "b", "c"]
        assert budget.held == 0

    async def test_a_reservation_larger_than_the_budget_is_reduced_to_it(self) -> None:
        budget = Budget(100, "bytes")
        assert (await budget.reserve(1000)).count == 100

    async def test_a_canceled_waiter_reserves_nothing(self) -> None:
        budget = Budget(100, "bytes")
        held = await budget.reserve(100)
        waiter = asyncio.create_task(budget.reserve(100))
        behind = asyncio.create_task(budget.reserve(10))
        await asyncio.sleep(0)
        waiter.cancel()
        await asyncio.sleep(0)
        held.release()
        assert (await behind).count == 10
        assert budget.held == 10

    async def test_a_waiter_canceled_as_it_is_granted_returns_its_reservation(self) -> None:
        budget = Budget(100, "bytes")
        held = await budget.reserve(100)
        waiter = asyncio.create_task(budget.reserve(100))
        await asyncio.sleep(0)
        held.release()
        await asyncio.sleep(0)  # grants in this turn
        waiter.cancel()
        await asyncio.gather(waiter, return_exceptions=True)
        assert budget.held == 0

    async def test_a_waiter_canceled_before_it_is_granted_takes_nothing(self) -> None:
        budget = Budget(100, "bytes")
        held = await budget.reserve(100)
        waiter, behind = (asyncio.create_task(budget.reserve(100, requesters=Requesters("shop"))) for _ in range(2))
        await asyncio.sleep(0)
        held.release()
        waiter.cancel()
        async with asyncio.timeout(60):
            assert (await behind).count == budget.held == 100

    async def test_a_small_reservation_is_granted_when_the_larger_one_before_it_is_canceled(self) -> None:
        budget = Budget(100, "bytes")
        await budget.reserve(60)
        large = asyncio.create_task(budget.reserve(50, requesters=Requesters("bank")))
        await asyncio.sleep(0)
        for _ in range(2):
            (await budget.reserve(40, requesters=Requesters("shop"))).release()
        behind = asyncio.create_task(budget.reserve(10, requesters=Requesters("shop")))
        await settled()
        assert not behind.done()
        large.cancel()
        async with asyncio.timeout(60):
            assert (await behind).count == 10

    async def test_namespaces_take_turns(self) -> None:
        budget = Budget(1, "places")
        order: list[str] = []

        async def take(name: str) -> None:
            with await budget.reserve(requesters=Requesters(name)):
                order.append(name)
                await asyncio.sleep(0)

        async with asyncio.timeout(60):
            await asyncio.gather(*(take(name) for name in "aaaabbc"))
        assert "".join(order) == "aabcaba", "the first request found an empty queue"

    async def test_the_delay_names_earlier_requests_when_a_larger_one_waits_first(self) -> None:
        budget = Budget(100, "bytes")
        await budget.reserve(60)
        large, small = Requesters("a"), Requesters("b")
        waiting = [asyncio.create_task(budget.reserve(50, requesters=large))]
        await asyncio.sleep(0)
        for _ in range(2):  # as much as it needs goes before it
            (await budget.reserve(25)).release()
        waiting.append(asyncio.create_task(budget.reserve(10, requesters=small)))
        await settled()
        assert large.delay == "there are already 60 bytes (at most 100)"
        assert small.delay == small.delay_within(5) == "earlier requests are waiting for bytes"
        for task in waiting:
            task.cancel()
        await asyncio.gather(*waiting, return_exceptions=True)
        assert small.delay_within(0) == "earlier requests are waiting for bytes", "it ended by waiting"
        assert budget.held == 60

    async def test_the_namespace_that_holds_least_is_served_first(self) -> None:
        budget = Budget(3, "places")
        held = [await budget.reserve(1, "registry a.example", Requesters(name)) for name in ("greedy", "greedy", "shop")]
        order: list[str] = []

        async def take(name: str) -> None:
            await budget.reserve(1, "registry a.example", Requesters(name))
            order.append(name)

        tasks = [asyncio.create_task(take(name)) for name in ("greedy", "greedy", "greedy", "shop", "bank", "shop", "mill")]
        await asyncio.sleep(0)
        held[0].release()
        await settled()
        assert order == ["bank"], "greedy and shop hold one each"
        held[1].release()
        held[2].release()
        await settled()
        assert order == ["bank", "greedy", "shop"], "all hold alike: each has its turn"
        for task in tasks:
            task.cancel()

    async def test_small_reservations_pass_a_larger_one_only_up_to_a_limit(self) -> None:
        budget = Budget(100, "bytes")
        first = await budget.reserve(60)
        large = asyncio.create_task(budget.reserve(50, requesters=Requesters("large")))
        await asyncio.sleep(0)
        for number in range(5):  # 50 bytes go before it
            (await budget.reserve(10, requesters=Requesters(f"small{number}"))).release()
        small = Requesters("small")
        waiting = asyncio.create_task(budget.reserve(10, requesters=small))
        await settled()
        assert (small.delay, budget.held) == ("earlier requests are waiting for bytes", 60)
        first.release()
        assert ((await large).count, (await waiting).count) == (50, 10)

    async def test_a_request_beyond_its_share_waits_while_other_namespaces_continue(self) -> None:
        budget = Budget(8, "places", Share(4, "limits.registryShare"), Share(2, "limits.namespaceShare"))
        first = [await budget.reserve(1, "registry a.example", Requesters("shop")) for _ in range(2)]
        shop = Requesters("shop")
        behind = asyncio.create_task(budget.reserve(1, "registry b.example", shop))
        await asyncio.sleep(0)
        assert shop.delay == "namespace shop has reached its share of places (2 of 8, limits.namespaceShare)"
        for name in ("bank", "mill"):
            await budget.reserve(1, "registry a.example", Requesters(name))
        mill = Requesters("mill")
        other = asyncio.create_task(budget.reserve(1, "registry a.example", mill))
        await asyncio.sleep(0)
        assert mill.delay == "registry a.example has reached its share of places (4 of 8, limits.registryShare)"
        first[0].release()
        assert {(await behind).count, (await other).count} == {1}
        assert (shop.delay, budget.held) == ("", 5)

    async def test_a_namespace_that_joins_a_request_adds_its_share(self) -> None:
        budget = Budget(8, "places", namespace=Share(1, "limits.namespaceShare"))
        await budget.reserve(requesters=Requesters("greedy"))
        requesters = Requesters("greedy")
        waiting = asyncio.create_task(budget.reserve(requesters=requesters))
        await asyncio.sleep(0)
        assert not waiting.done()
        requesters.add("shop")
        (await waiting).release()
        assert budget.held == 1
        assert not budget.shortage(1, "", Requesters("shop"))

    async def test_requests_without_a_namespace_have_no_share_limit(self) -> None:
        budget = Budget(8, "places", namespace=Share(1, "limits.namespaceShare"))
        assert [(await budget.reserve(requesters=Requesters(""))).count for _ in range(8)] == [1] * 8

    async def test_a_shared_token_request_belongs_to_all_its_lookups(self) -> None:
        """Two lookups wait for the same token. A namespace that joins a lookup later adds its share."""
        budget = Budget(8, "places", namespace=Share(1, "limits.namespaceShare"))
        for name in ("greedy", "other"):
            await budget.reserve(requesters=Requesters(name))
        first, second, token = Requesters("greedy"), Requesters("other"), Requesters()
        with first.depending_on(token), second.depending_on(token):
            waiting = asyncio.create_task(budget.reserve(requesters=token))
            await asyncio.sleep(0)
            assert not waiting.done()
            second.add("shop")
            (await waiting).release()
        with Requesters().depending_on(token):
            assert token.namespaces == ["greedy", "other", "shop", ""]


@pytest.mark.parametrize("seed", range(30))
async def test_a_delay_counts_for_exactly_the_lookups_that_wait_for_it(seed: int) -> None:
    """Lookups wait for each other in a random graph, which may have cycles. Only the first is in a queue."""
    random, lookups = Random(seed), [Requesters("shop") for _ in range(6)]
    edges = [(random.choice(lookups), random.choice(lookups)) for _ in range(7)]
    delayed = {lookups[0]}
    for _ in lookups:
        delayed |= {waiting for waiting, awaited in edges if awaited in delayed}

    def blamed() -> set[Requesters]:
        return {lookup for lookup in lookups if lookup.delay_within(3600)}

    with lookups[0].waiting(InternalDelay("a full queue")), ExitStack() as waits:
        for waiting, awaited in edges:
            waits.enter_context(waiting.depending_on(awaited))
        assert blamed() == delayed
    assert {lookups[0]} | {waiting for waiting, awaited in edges if awaited is lookups[0]} <= blamed() <= delayed
    assert not any(lookup.delay_within(0) for lookup in lookups), "no delay is in progress"


async def test_a_delay_that_ended_before_the_wait_does_not_count() -> None:
    lookup, search = Requesters("shop"), Requesters("other")
    with search.waiting(InternalDelay("a full queue")):
        await asyncio.sleep(0)
    with lookup.depending_on(search):
        assert (search.delay_within(3600), lookup.delay_within(3600)) == ("a full queue", "")
    assert lookup.delay_within(3600) == ""
