"""The operator's watch of resources with kopf survives token rotation, broken watches and API server failures."""

import asyncio
import contextlib
import threading
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import kopf
import pytest
from aiohttp import ClientConnectionError, ClientSession, web

from controller.base.concurrency.background import cancel
from controller.base.settings import Settings
from controller.kube import client
from controller.kube.options import ClusterOptions
from controller.operator.kopf_runner import Observer
from controller.operator.options import OperatorOptions
from controller.operator.process import OperatorProcess
from tests.support.builders import policies
from tests.support.drivers.cluster import NAMESPACE, QUICK, operating
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers.apiserver import ApiServer, ResourcePath, cut_off

pytestmark = pytest.mark.slow

CTP = "clustertrustpolicies"


@pytest.fixture
async def api() -> AsyncIterator[ApiServer]:
    async with ApiServer(token="one", bookmarks=0.3) as running:
        put(running, "first")
        yield running


def put(api: ApiServer, name: str) -> None:
    api.put(CTP, policies.policy_document(policies.spec(), name).value)


def written(api: ApiServer, name: str) -> Callable[[], Any]:
    return lambda: (api.get(CTP, name) or {}).get("status")


def of_kopf(request: web.Request) -> bool:
    return request.query.get("watch") == "true"


async def test_watches_continue_after_token_rotation_and_disconnects(
    api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """At the first HTTP 401, kopf would close the connections of its remaining watchers and stop them."""
    monkeypatch.setattr(client, "_RENEWAL", 0.1)
    token = tmp_path / "token"
    token.write_text("one")
    within = ClusterOptions(api.kubeconfig(tmp_path, NAMESPACE, token_file=token), NAMESPACE, "sigward-tls")
    options = OperatorOptions(within, "sigward-operator", "sigward", "sigward-ca", "sigward", "127.0.0.1", 0)
    async with OperatorProcess(Settings(limits=QUICK), options):
        await until(written(api, "first"))
        for number in range(3):
            token.write_text(f"next {number}")
            api.token = f"next {number}"
            api.cut()
            await asyncio.sleep(0.3)
            put(api, f"after-{number}")
            await until(written(api, f"after-{number}"))


async def test_kopf_is_restarted_after_a_watcher_stopped(api: ApiServer, tmp_path: Path) -> None:
    """A response that kopf cannot handle stops its watcher and kopf. The thread of kopf must stop, too."""
    refused: list[float] = []

    def gone(request: web.Request, _: ResourcePath) -> int | None:
        if of_kopf(request) and not refused:
            refused.append(time.monotonic())
            return 410
        return None

    async with operating(api, tmp_path):
        await until(written(api, "first"))
        api.faults[CTP] = gone
        api.cut()
        await until(lambda: refused)
        put(api, "second")
        await until(written(api, "second"))


async def test_kopf_is_restarted_although_a_task_ignores_its_cancellation(
    api: ApiServer, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """A watcher that waits for a response does so, depending on the order in which kopf's tasks are canceled."""
    tasks: dict[threading.Thread, asyncio.Task[None]] = {}

    async def ignore_cancellations() -> None:
        for _ in range(5):
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.Event().wait()

    async def on_event(**_: Any) -> None:
        tasks[threading.current_thread()] = asyncio.create_task(ignore_cancellations())

    def register(registry: kopf.OperatorRegistry, _: kopf.OperatorSettings) -> None:
        kopf.on.event("sigward.dev", "v1alpha1", CTP, registry=registry)(on_event)

    api.faults[CTP] = lambda request, _: 410 if of_kopf(request) else None
    async with await client.ClusterClient.connect(QUICK, api.kubeconfig(tmp_path, NAMESPACE)) as connected:
        running = asyncio.create_task(Observer(connected, lambda: None, QUICK, register).run())
        try:
            await until(lambda: len(tasks) > 1)
        finally:
            await cancel(running)
    await until(lambda: not any(thread.is_alive() for thread in tasks))
    assert "because the test says so" in caplog.text, "the log has the cause"


async def test_a_stop_during_a_request_logs_no_error(
    api: ApiServer, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    waiting: list[web.Request] = []

    def hang(request: web.Request, _: ResourcePath) -> str | None:
        if of_kopf(request):
            waiting.append(request)
        return "hang" if of_kopf(request) else None

    api.faults[CTP] = hang
    async with await client.ClusterClient.connect(QUICK, api.kubeconfig(tmp_path, NAMESPACE)) as connected:
        running = asyncio.create_task(Observer(connected, lambda: None, QUICK).run())
        try:
            await until(lambda: waiting)
        finally:
            await cancel(running)
    assert [record.message for record in caplog.records if record.name == "asyncio"] == []


async def test_the_age_metric_grows_while_kopf_misses_an_object(api: ApiServer, tmp_path: Path) -> None:
    def age(operator: OperatorProcess) -> float:
        return operator.telemetry.registry.get_sample_value("sigward_policy_age_seconds") or 0.0

    def fail(request: web.Request, _: ResourcePath) -> int | None:
        return 503 if of_kopf(request) else None

    async with operating(api, tmp_path) as operator:
        await until(written(api, "first"))
        await until(lambda: age(operator) < 1.5)
        api.faults["trustroots"] = fail  # only requests of kopf fail: the policies in force are up to date
        api.cut()
        await until(lambda: api.asked("trustroots", watch=True))
        api.put("trustroots", policies.trust_root("private", {}).value)
        await until(lambda: age(operator) > 1.5)
        before = age(operator)
        put(api, "second")
        await until(written(api, "second"))
        assert age(operator) > before, "what kopf shows of other kinds does not count"
        api.faults.clear()
        await until(lambda: age(operator) < 1.5)


async def test_the_age_metric_grows_while_the_api_server_is_unavailable(api: ApiServer, tmp_path: Path) -> None:
    async with operating(api, tmp_path) as operator:
        await until(written(api, "first"))
        async with cut_off(api):
            age = operator.telemetry.registry.get_sample_value
            await until(lambda: (age("sigward_policy_age_seconds") or 0.0) > 1.5)
        put(api, "second")
        await until(written(api, "second"))


async def test_kopf_is_restarted_if_it_shows_no_objects_of_a_kind(
    api: ApiServer, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """kopf reads the list of resource kinds once and never watches a kind that was missing then."""
    asked: list[str] = []

    def not_yet(request: web.Request, _: ResourcePath) -> int | None:
        if request.path.endswith("/sigward.dev/v1alpha1"):
            asked.append(request.path)
        return 404 if request.path in asked and len(asked) == 1 else None

    api.faults[""] = not_yet
    settings = Settings(limits=QUICK.model_copy(update={"watch_silence": 1.5}))
    async with operating(api, tmp_path, settings):
        await until(written(api, "first"))
    assert "kopf has not shown an object for" in caplog.text


async def test_kopf_is_not_restarted_while_it_still_shows_objects(
    api: ApiServer, tmp_path: Path, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A restart would begin with the first object again and never reach the last."""
    limits = QUICK.model_copy(update={"watch_silence": 1.5})
    now = 0.0
    monkeypatch.setattr("controller.operator.kopf_runner.time", SimpleNamespace(monotonic=lambda: now))
    names = [f"policy-{number}" for number in range(20)]
    async with await client.ClusterClient.connect(limits, api.kubeconfig(tmp_path, NAMESPACE)) as connected:
        observer = Observer(connected, lambda: None, limits)
        running = asyncio.create_task(observer.run())
        try:
            await until(lambda: observer.objects)
            observer.expect({(CTP, "", name): None for name in names})
            for name in names:
                put(api, name)
                await until(lambda: (CTP, "", name) in observer.objects)  # noqa: B023 - awaited at once
                now += 0.2
                await asyncio.sleep(0.2)  # the observer checks at intervals
            await until(lambda: observer.age() == 0)
        finally:
            running.cancel()
            await asyncio.gather(running, return_exceptions=True)
    assert "it is started again" not in caplog.text


async def test_kopf_leaves_no_connection_open_if_it_is_canceled(
    api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    sessions: list[ClientSession] = []
    create = ClientSession.__init__

    def noted(session: ClientSession, *arguments: Any, **options: Any) -> None:
        create(session, *arguments, **options)
        sessions.append(session)

    async def never_ends(**_: Any) -> None:
        await asyncio.Event().wait()

    def register(registry: kopf.OperatorRegistry, _: kopf.OperatorSettings) -> None:
        kopf.on.cleanup(registry=registry)(never_ends)

    monkeypatch.setattr(ClientSession, "__init__", noted)
    monkeypatch.setattr("controller.operator.kopf_runner._CANCEL_TIMEOUT", 60.0)
    async with await client.ClusterClient.connect(QUICK, api.kubeconfig(tmp_path, NAMESPACE)) as connected:
        sessions.clear()
        running = asyncio.create_task(Observer(connected, lambda: None, QUICK, register).run())
        await until(lambda: sessions)
        await cancel(running)
    assert all(session.closed for session in sessions)


async def test_the_frames_of_closed_watches_are_freed(api: ApiServer, tmp_path: Path) -> None:
    async with operating(api, tmp_path), ClientSession(headers={"Authorization": "Bearer one"}) as session:
        watch = await session.get(f"{api.url}/apis/sigward.dev/v1alpha1/{CTP}?watch=true")
        watch.close()  # as kopf does before each login
        with pytest.raises(ClientConnectionError) as closed:
            await watch.content.read()
        await until(lambda: closed.value.__traceback__ is None)
