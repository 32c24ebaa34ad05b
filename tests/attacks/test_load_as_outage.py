"""A tenant slows a replica down, so that a registry seems not to respond and `onUnavailable: Warn` admits an unsigned image.

tests/simulation checks the same for earlier evidence, silent hosts and all kinds of policies.
"""

import asyncio
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from aiohttp.abc import ResolveResult

from controller.base.concurrency.load import Load
from controller.base.errors import Code, Undecided
from controller.base.model.verified import StatusRequest
from controller.base.settings import Limits, RegistrySettings, Settings
from controller.base.settings.registries import ProxySettings
from controller.gate.decision.report import Verdict
from controller.registry.certificate_status import StatusClient
from controller.registry.ping import ping_call
from controller.registry.silence import SilentHosts
from controller.registry.transport import RegistryTransport
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.builders.lenient_policies import LENIENT, lenient_pki
from tests.support.builders.reviews import pod, review
from tests.support.drivers.clocks import PATIENT, set_forward, settled, timed_out
from tests.support.drivers.gates import Clock, RunningGate, codes, local
from tests.support.drivers.webhook import Webhook
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.notation import notarize
from tests.support.servers import faults
from tests.support.servers.names import Names
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.tls import Authority
from tests.support.signers.pki import NOW, Responder, StatusSpec, ocsp_response
from tests.support.signers.pki import signer as issue_signer


@pytest.mark.parametrize(("request_time", "read_timeout"), [("3s", 60.0), ("30s", 1.0)], ids=["deadline", "read timeout"])
async def test_a_timeout_while_the_replica_stands_still_is_busy(
    faulty_registry: FaultyRegistry, tmp_path: Path, request_time: str, read_timeout: float
) -> None:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    settings = local(faulty_registry.host, limits=Limits(lame_duck=0, read_timeout=read_timeout))
    held = faulty_registry.inject(faults.hang(), path="/shop/web/")
    async with Webhook(tmp_path, {"corp": LENIENT}, settings) as webhook:
        asking = asyncio.create_task(webhook.validate(review(pod(str(image.pinned))), timeout=request_time))
        await until(lambda: held.hits or asking.done())
        time.sleep(1.5)  # noqa: ASYNC251 - the replica gets no CPU time
        response = await asking

    assert not response.allowed
    assert "short of CPU time" in response.message
    assert "try again" in response.message


@pytest.mark.parametrize(
    ("revocation", "awaited"),
    [("Soft", "/ocsp"), ("Soft", "/list"), ("Strict", "/list")],  # before the list, OCSP has given no usable response
)
async def test_a_status_that_a_slow_replica_has_not_read_is_not_tolerated_as_unknown(
    registry: EmbeddedRegistry, revocation: str, awaited: str
) -> None:
    policies = lenient_pki(revocation)
    image, load = ImageBuilder(registry).image("shop/web", "1"), Load()
    async with Responder() as responder:
        signer = issue_signer(ocsp=(responder.url("/ocsp"),), lists=(responder.url("/list"),))
        notarize(Signer(registry), image, notation.JWS, signer)
        responder.answers[awaited] = 60.0
        settings = local(registry.host, revocation_hosts=(responder.host,), limits=Limits(ocsp_timeout=1, crl_timeout=1))
        async with RunningGate(settings, Clock(NOW)) as gate:
            load.start()
            load.begin_request()
            asking = asyncio.create_task(gate.evaluate(image.reference, policies))
            await until(lambda: awaited in responder.asked or asking.done())
            time.sleep(1.2)  # noqa: ASYNC251 - the replica gets no CPU time
            report = await asking
            load.stop()

    assert (report.verdict, codes(report)) == (Verdict.DENY, ["Busy"])


async def test_a_status_that_waits_for_a_thread_is_no_outage_of_its_server(registry: EmbeddedRegistry) -> None:
    image, others_done = ImageBuilder(registry).image("shop/web", "1"), threading.Event()
    async with Responder() as responder:
        signer = issue_signer(ocsp=(responder.url("/ocsp"),))
        notarize(Signer(registry), image, notation.JWS, signer)
        responder.answers["/ocsp"] = ocsp_response(signer, StatusSpec("revoked"))
        async with RunningGate(local(registry.host, revocation_hosts=(responder.host,)), Clock(NOW)) as gate:
            for _ in range(64):  # the checks of other namespaces
                gate.gate._verification._signature_pool.threads.submit(others_done.wait, 60)
            report = await gate.evaluate(image.reference, lenient_pki("Strict"), within=3)
            others_done.set()

    assert (report.verdict, codes(report)) == (Verdict.DENY, ["Busy"])


async def test_a_status_server_that_is_asked_late_has_no_outage(faulty_registry: FaultyRegistry) -> None:
    """A tenant can use up the time with a slow rule. Here the registry does it."""
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    async with Responder() as responder:
        notarize(Signer(faulty_registry), image, notation.JWS, issue_signer(ocsp=(responder.url("/ocsp"),)))
        responder.answers["/ocsp"] = 3600.0
        settings = local(
            faulty_registry.host, revocation_hosts=(responder.host,), limits=Limits(ocsp_timeout=3600, **PATIENT)
        )
        async with RunningGate(settings, Clock(NOW)) as gate:
            asking = asyncio.create_task(gate.evaluate(image.pinned, lenient_pki("Strict"), within=400))
            in_time = await timed_out(asking, 400, once=lambda: responder.asked)
        responder.asked.clear()
        released = asyncio.Event()
        held = faulty_registry.inject(faults.held_until(released), path="/blobs/")
        async with RunningGate(settings, Clock(NOW)) as gate:
            asking = asyncio.create_task(gate.evaluate(image.pinned, lenient_pki("Strict"), within=400))
            await until(lambda: held.hits)
            set_forward(201)
            released.set()
            await settled()
            late = await timed_out(asking, 199, once=lambda: responder.asked)

    assert (in_time.verdict, codes(in_time)) == (Verdict.WARN, ["Deadline"])
    assert (late.verdict, codes(late)) == (Verdict.DENY, ["Busy"])


@contextmanager
def measuring_load() -> Iterator[None]:
    load = Load()
    load.start()
    load.begin_request()
    try:
        yield
    finally:
        load.stop()


class NamesOfSlowReplica(Names):
    async def resolve(self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET) -> list[ResolveResult]:
        time.sleep(0.6)  # noqa: ASYNC251 - the replica gets no CPU time
        await asyncio.sleep(0.01)
        return await super().resolve(host, port, family)


async def test_a_name_that_a_slow_replica_has_not_resolved_for_the_proxy_is_busy() -> None:
    settings = Settings(proxy=ProxySettings(https_proxy="http://127.0.0.1:1"), limits=Limits(connect_timeout=0.5))
    with measuring_load():
        async with RegistryTransport(settings, resolver=NamesOfSlowReplica()) as transport:
            with pytest.raises(Undecided) as raised:
                await transport.fetch(ping_call(transport.endpoints.of("registry.example.com")[0], settings.limits))

    assert raised.value.reason.code is Code.BUSY


async def test_a_name_that_does_not_exist_is_an_outage_for_a_slow_replica_too() -> None:
    """A cluster behind a proxy often resolves no outside names. The proxy then gets the name of a trusted registry."""
    proxy = ProxySettings(https_proxy="http://127.0.0.1:1", trusted_registries=("registry.example.com",))
    for settings, failed_host in ((Settings(), "registry.example.com"), (Settings(proxy=proxy), "127.0.0.1:1")):
        with measuring_load():
            async with RegistryTransport(settings, resolver=NamesOfSlowReplica()) as transport:
                with pytest.raises(Undecided) as raised:
                    await transport.fetch(ping_call(transport.endpoints.of("registry.example.com")[0], settings.limits))

        assert raised.value.reason.code is Code.UNREACHABLE
        assert failed_host in str(raised.value.reason)


@pytest.mark.linux
async def test_a_refusal_by_the_last_address_does_not_hide_the_timeout_of_the_first() -> None:
    async def stand_still() -> None:
        await asyncio.sleep(0.05)
        time.sleep(1.5)  # noqa: ASYNC251 - the replica gets no CPU time

    # The first address has a full backlog, and so does not complete a connection.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        host, names = f"registry.test:{full.getsockname()[1]}", Names(registry_test=[["127.0.0.1", "127.0.0.2"]])
        settings = local(host, limits=Limits(connect_timeout=1, retries=0))
        with measuring_load():
            async with RegistryTransport(settings, resolver=names) as transport, asyncio.TaskGroup() as tasks:
                tasks.create_task(stand_still())
                with pytest.raises(Undecided) as raised:
                    await transport.fetch(ping_call(transport.endpoints.of(host)[0], settings.limits))

    assert raised.value.reason.code is Code.BUSY


async def test_a_status_server_whose_name_a_slow_replica_has_not_resolved_is_busy(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("controller.registry.certificate_status.SystemResolver", lambda *_, **__: NamesOfSlowReplica())
    client = StatusClient(Settings(revocation_hosts=("pki.test",), limits=Limits(connect_timeout=0.5, crl_timeout=60)))
    with measuring_load(), pytest.raises(Undecided) as raised:
        await client.fetch(StatusRequest("http://pki.test/list"))
    await client.close()

    assert raised.value.reason.code is Code.BUSY


async def test_a_registry_with_tls_answers_a_patient_probe_however_long_the_turns_are(tmp_path: Path) -> None:
    """The simulation has no handshakes. Here the server needs turns of the same loop, too."""
    ca, load = Authority.create(tmp_path), Load()
    async with EmbeddedRegistry(tls=ca.issue("127.0.0.1").context()) as registry:
        registries = {registry.host: RegistrySettings(private_address=True, ca_file=str(ca.certificate))}
        settings = Settings(registries=registries, limits=Limits(connect_timeout=0.3, read_timeout=0.6))
        hosts = SilentHosts(settings, lambda _: False)
        load.start()
        load.begin_request()
        hosts.start_probing(registry.host)
        while hosts.is_probing and not hosts.is_silent(registry.host):
            time.sleep(0.15)  # noqa: ASYNC251 - each turn of the loop takes so long
            await asyncio.sleep(0)
        is_silent = hosts.is_silent(registry.host)
        load.stop()
        await hosts.close()

    assert not is_silent


async def test_a_probe_that_waits_for_a_resolver_thread_is_no_silence(monkeypatch: pytest.MonkeyPatch) -> None:
    """The name of a tenant's host does not resolve, and holds the threads of a domain that it shares with a registry."""
    resolving, is_over = [], threading.Event()

    def hang(host: str, *_: object) -> list[ResolveResult]:
        resolving.append(host)
        is_over.wait(60)
        raise OSError("no response")

    monkeypatch.setattr("controller.registry.http.addresses._call_getaddrinfo", hang)
    monkeypatch.setattr("controller.registry.silence._PROBE_INTERVAL", 0.1)
    hosts = SilentHosts(Settings(limits=Limits(names_resolved=2, connect_timeout=0.3, read_timeout=0.6)), lambda _: False)
    load = Load()
    load.start()
    load.begin_request()
    try:
        hosts.start_probing("tenant.example.test")
        while len(resolving) < 2:  # once for the usual probes, and once for the patient ones
            time.sleep(0.15)  # noqa: ASYNC251 - each turn of the loop takes so long
            await asyncio.sleep(0)
        hosts.start_probing("registry.example.test")
        for _ in range(200):
            await asyncio.sleep(0.01)
            assert not hosts.is_silent("registry.example.test")
    finally:
        is_over.set()
        load.stop()
        await hosts.close()
    assert "registry.example.test" not in resolving
