"""Pods that come and go, or a registry that never responds, keep the leader from the re-verification of running images."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
from aiohttp import web

from controller.base.settings.operator import ReverificationSettings
from controller.operator.process import OperatorProcess
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer
from tests.support.drivers.cluster import QUICK, operating, running_pod
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer, ResourcePath
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

CTP = "clustertrustpolicies"
RELEASE = signing_key("release")
OFTEN = ReverificationSettings(delay=0.1, follow=0.2, interval=0.5, reports=False)


@pytest.fixture
async def api() -> AsyncIterator[ApiServer]:
    async with ApiServer() as running:
        running.put("namespaces", {"metadata": {"name": "shop"}})
        running.put(CTP, policy(match={"images": ["*/**"]}, authorities=[authority("release", RELEASE)]))
        yield running


@pytest.fixture
async def silent() -> AsyncIterator[str]:
    """A registry that accepts connections and never responds, until the test ends."""
    over = asyncio.Event()

    async def hold(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await over.wait()
        writer.close()

    server = await asyncio.start_server(hold, "127.0.0.1", 0)
    yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    over.set()
    server.close()


def rounds(operator: OperatorProcess) -> float:
    return operator.telemetry.registry.get_sample_value("sigward_reverification_rounds_total", {"outcome": "done"}) or 0


@contextlib.asynccontextmanager
async def churning(api: ApiServer, image: str, pause: float) -> AsyncIterator[None]:
    """Every `pause` seconds a Pod is created and the previous Pod deleted."""

    async def churn() -> None:
        for number in range(100_000):
            api.put("pods", running_pod(f"x-{number}", f"{image}{number}"))
            if number:
                api.delete("pods", f"x-{number - 1}", "shop")
            await asyncio.sleep(pause)

    task = asyncio.create_task(churn())
    yield
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_constantly_changing_pods_do_not_delay_reverification(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    signer.sign(images.image("shop/web", "1"), RELEASE)
    settings = local(registry.host, limits=QUICK.model_copy(update={"scan_pause": 0.05}), reverification=OFTEN)
    async with operating(api, tmp_path, settings) as operator:
        await until(lambda: rounds(operator))
        async with churning(api, f"{registry.host}/shop/web:", 0.03):
            await until(lambda: rounds(operator) >= 4)


async def test_reverification_ends_although_its_listing_expires(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """In a large cluster it takes longer than the five minutes after which etcd forgets the version of a listing."""
    for number in range(5):
        image = images.image(f"shop/web-{number}", "1")
        signer.sign(image, RELEASE)
        api.put("pods", running_pod(f"web-{number}", str(image.reference)))
    api.largest_page = 2

    forgotten: set[str] = set()

    def forgetful(request: web.Request, _: ResourcePath) -> None:
        start = request.query.get("continue", "").partition(":")[2]
        if start and start not in forgotten:
            forgotten.add(start)
            api.version += 1
            api.compact()

    api.faults["pods"] = forgetful
    quiet = ReverificationSettings(delay=0.1, follow=0, reports=False)
    async with operating(api, tmp_path, local(registry.host, limits=QUICK, reverification=quiet)) as operator:
        await until(lambda: rounds(operator))
        sample = operator.telemetry.registry.get_sample_value
        assert sample("sigward_running_images", {"verdict": "Allow"}) == 5


async def test_a_registry_that_never_answers_does_not_delay_reverification(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, silent: str
) -> None:
    """Otherwise every Pod could delay the following Pods for the time limit of an uncached lookup."""
    limits = QUICK.model_copy(update={"lookup_timeout": 1.5, "follow_timeout": 0.1, "scanned_images": 1})
    settings = local(registry.host, silent, limits=limits, reverification=OFTEN)
    async with operating(api, tmp_path, settings) as operator:
        await until(lambda: rounds(operator))
        async with churning(api, f"{silent}/a/b:", 0.2):
            await until(lambda: rounds(operator) >= 3)


async def test_a_pod_whose_verification_timed_out_is_verified_again(api: ApiServer, tmp_path: Path) -> None:
    """A new Pod from a slow registry is verified soon, and not only by the next full re-verification an hour later."""
    limits = QUICK.model_copy(update={"lookup_timeout": 4.0, "follow_timeout": 0.15})
    often = ReverificationSettings(delay=0.1, follow=0.1)

    def counted() -> dict[str, int] | None:
        found: dict[str, int] | None = ((api.get(CTP, "corp") or {}).get("status") or {}).get("images")
        return found

    answering = asyncio.Event()

    async def late(call: faults.Call) -> web.StreamResponse:
        await answering.wait()
        return await faults.slow(0.2)(call)

    async with FaultyRegistry() as slow:
        image = ImageBuilder(slow).image("shop/web", "1")
        Signer(slow).sign(image, RELEASE)
        slow.inject(late, Kind.MANIFEST)
        async with operating(api, tmp_path, local(slow.host, limits=limits, reverification=often)) as operator:
            await until(lambda: counted() == {"passing": 0, "failing": 0, "undecided": 0})
            api.put("pods", running_pod("web-1-a", str(image.reference)))
            await until(lambda: counted() == {"passing": 0, "failing": 0, "undecided": 1})
            answering.set()
            await until(lambda: counted() == {"passing": 1, "failing": 0, "undecided": 0})
            assert rounds(operator) == 1


async def test_a_retry_that_falls_due_during_other_work_is_not_forgotten(api: ApiServer, tmp_path: Path) -> None:
    """The operator gathers changes for longer than the delay before the retry, and nothing wakes it afterwards."""
    limits = QUICK.model_copy(update={"lookup_timeout": 1.0, "follow_timeout": 0.3})
    settings = ReverificationSettings(delay=0.1, follow=1.1)

    def counted() -> dict[str, int]:
        return dict(((api.get(CTP, "corp") or {}).get("status") or {}).get("images") or {})

    async with FaultyRegistry() as registry:
        late, prompt = (ImageBuilder(registry).image(path, "1") for path in ("shop/late", "shop/prompt"))
        Signer(registry).sign(late, RELEASE)
        answering = asyncio.Event()
        registry.inject(faults.held_until(answering), Kind.MANIFEST, path="/late/")
        async with operating(api, tmp_path, local(registry.host, limits=limits, reverification=settings)) as operator:
            await until(counted)
            api.put("pods", running_pod("late-1-a", str(late.reference)))
            await until(lambda: counted()["undecided"] == 1)
            answering.set()
            api.put("pods", running_pod("prompt-1-a", str(prompt.reference)))
            await until(lambda: counted() == {"passing": 1, "failing": 1, "undecided": 0})
            assert rounds(operator) == 1
