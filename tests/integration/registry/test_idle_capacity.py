"""A namespace uses the idle requests to a host, and gives way when another namespace needs its share."""

import asyncio

import pytest
from aiohttp import web

from controller.base.concurrency.budgets import Share
from controller.base.concurrency.lending import LendingBudget, RecalledError
from controller.base.concurrency.requesters import Requesters
from controller.base.model.reference import Digest
from controller.base.model.source import Descriptor
from controller.base.settings import Limits
from controller.gate.admission.subject import Workload
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.drivers.clocks import PATIENT, settled
from tests.support.drivers.gates import RunningGate, authority, local, policy, snapshot
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

SIGNED = snapshot(policy(authorities=[authority("release", signing_key())]))


async def test_a_burst_uses_all_requests_and_blocks_no_other_namespace(faulty_registry: FaultyRegistry) -> None:
    paths = ["shop/web", *(f"burst/web{number}" for number in range(12))]
    other, *burst = (ImageBuilder(faulty_registry).image(path, "1") for path in paths)
    for image in (other, *burst):
        Signer(faulty_registry).sign(image, signing_key())
    released = asyncio.Event()

    async def hold(call: faults.Call) -> web.StreamResponse:
        await released.wait()
        return await call.proceed()

    held = faulty_registry.inject(hold, path="/burst/", skip=1)
    limits = Limits(requests_per_registry=8, retries=0, **PATIENT)
    async with RunningGate(local(faulty_registry.host, limits=limits)) as gate:
        names = [image.reference for image in burst]
        running = asyncio.create_task(gate.evaluate_all(names, SIGNED, workload=Workload("burst")))
        await until(lambda: held.hits == 8)
        assert (await gate.evaluate(other.reference, SIGNED, workload=Workload("shop"))).passed
        assert held.hits == 8, "a namespace without answers does not borrow again"
        released.set()
        assert [report.passed for report in await running] == [True] * 12, "interrupted requests are repeated"


async def test_only_lent_units_are_recalled_and_the_delay_is_no_outage() -> None:
    budget = LendingBudget(3, "requests", Share(2, ""))

    async def work(requesters: Requesters) -> None:
        async with budget.unit(requesters):
            await asyncio.Event().wait()

    requesters = [Requesters("burst") for _ in range(3)]
    async with budget.unit(Requesters("burst")):
        tasks = [asyncio.create_task(work(each)) for each in requesters]
        await settled()
        assert budget.held == 2
    await settled()
    assert budget.held == 3
    tasks += [asyncio.create_task(work(Requesters("shop"))) for _ in range(2)]
    with pytest.raises(RecalledError):
        await tasks[2]
    await settled()
    assert [task.done() for task in tasks] == [False, False, True, False, False]
    assert (budget.held, budget.queued("shop")) == (3, 1)
    assert requesters[2].delay_within(3600) == "other namespaces needed their share of requests"
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    assert not budget.is_used


async def test_a_signature_does_not_wait_behind_the_sboms_of_its_namespace(faulty_registry: FaultyRegistry) -> None:
    signed = ImageBuilder(faulty_registry).image("shop/web", "1")
    sbom = b" " * (Limits().large_payload_bytes + 1)
    layer = Descriptor("application/json", Digest.of(sbom), len(sbom))
    order: list[str] = []

    async def note(call: faults.Call) -> web.StreamResponse:
        order.append(call.request.path.split("/")[-2])
        return web.Response(body=sbom) if order[-1] == "blobs" else await call.proceed()

    faulty_registry.inject(note, path="/shop/")
    async with RunningGate(local(faulty_registry.host, limits=Limits(requests_per_registry=1, **PATIENT))) as gate:
        repository = signed.reference.repository
        downloads = [gate.source.blob(repository, layer, limit=len(sbom)) for _ in range(6)]
        await asyncio.gather(*downloads, gate.source.manifest(repository, signed.digest))
    assert order == ["blobs", "blobs", "manifests", "blobs", "blobs", "blobs", "blobs"]
