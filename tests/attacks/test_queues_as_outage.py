"""A tenant fills a queue of the replica, so that a healthy source seems not to respond. The result must be `Busy`.

In an outage, `onUnavailable: Warn` would admit an unsigned image, and `revocation: Soft` a revoked signer.
"""

import asyncio
import errno
import socket
import threading
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
from yarl import URL

from controller.base.errors import Code, Undecided
from controller.base.model.verified import StatusRequest
from controller.base.settings import Limits, Settings
from controller.gate.admission.subject import Workload
from controller.gate.decision.report import Verdict
from controller.kube.client import ClusterClient
from controller.registry.auth.cloud.services import IdentityServices
from controller.registry.certificate_status import StatusClient
from controller.registry.http.addresses import ResolverBusyError, SystemResolver
from controller.registry.ping import ping_call
from controller.registry.transport import RegistryTransport
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify.formats import notation
from tests.support.builders.lenient_policies import LENIENT, lenient_pki
from tests.support.drivers.gates import Clock, RunningGate, codes, local, snapshot
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.notation import notarize
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.pki import NOW, Responder, StatusSpec, ocsp_response
from tests.support.signers.pki import signer as issue_signer

SHOP, OTHER = Workload(namespace="shop"), Workload(namespace="other")
PATIENT: dict[str, Any] = {"read_timeout": 600, "lookup_timeout": 600, "crl_timeout": 600}


@asynccontextmanager
async def meanwhile(work: Coroutine[Any, Any, object]) -> AsyncIterator[None]:
    task = asyncio.create_task(work)
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


async def test_a_token_that_waits_in_the_queue() -> None:
    """The namespace's requests to one repository hang. The token service and `shop/web` would respond at once."""
    async with FaultyRegistry(authentication=TokenAuthentication(Account("", ""))) as registry:
        builder, policies = ImageBuilder(registry), snapshot(LENIENT)
        hanging = [builder.image("shop/slow", str(number), content=bytes([number])).pinned for number in range(30)]
        known, unsigned = builder.image("shop/known", "1"), builder.image("shop/web", "1", content=b"web")
        held = registry.inject(faults.hang(), path="/v2/shop/slow/")
        async with RunningGate(local(registry.host, limits=Limits(**PATIENT))) as gate:
            await gate.evaluate(known.pinned, policies, workload=SHOP)  # the replica learns that it needs tokens
            async with meanwhile(gate.evaluate_all(hanging, policies, workload=SHOP, within=600)):
                await until(lambda: held.hits >= 16)
                report = await gate.evaluate(unsigned.pinned, policies, workload=SHOP, within=2)

    assert (report.verdict, codes(report)) == (Verdict.DENY, ["Busy"])


async def test_a_status_that_waits_for_a_connection(registry: EmbeddedRegistry) -> None:
    builder, policies, are_sent = ImageBuilder(registry), lenient_pki("Soft"), threading.Event()
    async with Responder() as responder:
        others = [builder.image("other/app", path, content=path.encode()) for path in ("first", "second")]
        for other, path in zip(others, ("/first", "/second"), strict=True):
            notarize(Signer(registry), other, notation.JWS, issue_signer(lists=(responder.url(path),)))
            responder.answers[path] = lambda _: bytes(are_sent.wait(60))
        image, revoked = builder.image("shop/web", "1"), issue_signer(ocsp=(responder.url("/ocsp"),))
        notarize(Signer(registry), image, notation.JWS, revoked)
        responder.answers["/ocsp"] = ocsp_response(revoked, StatusSpec("revoked"))
        limits = Limits(requests_per_registry=2, ocsp_timeout=4, **PATIENT)
        async with (
            RunningGate(local(registry.host, revocation_hosts=(responder.host,), limits=limits), Clock(NOW)) as gate,
            meanwhile(gate.evaluate_all([other.pinned for other in others], policies, workload=OTHER, within=600)),
        ):
            await until(lambda: len(responder.asked) == 2)
            queued = await gate.evaluate(image.pinned, policies, workload=SHOP, within=6)
            are_sent.set()
            answered = await gate.evaluate(image.pinned, policies, workload=SHOP)

    assert (queued.verdict, codes(queued)) == (Verdict.DENY, ["Busy"])
    assert (answered.verdict, codes(answered)) == (Verdict.DENY, ["CertificateRevoked"])


async def ask_registry(settings: Settings) -> None:
    async with RegistryTransport(settings) as transport:
        await transport.fetch(ping_call(transport.endpoints.of("localhost:1")[0], settings.limits))


async def ask_status_server(settings: Settings) -> None:
    client = StatusClient(settings)
    try:
        await client.fetch(StatusRequest("http://localhost:1/list"))
    finally:
        await client.close()


async def ask_cloud(settings: Settings) -> None:
    services = IdentityServices(settings)
    try:
        await services.ask(URL("http://localhost:1/token"), local=True)
    finally:
        await services.close()


def refuse_sockets(patch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object, **__: object) -> None:
        raise OSError(errno.EMFILE, "Too many open files")

    patch.setattr(socket, "socket", refuse)


def refuse_threads(patch: pytest.MonkeyPatch) -> None:
    async def refuse(*_: object) -> None:
        raise ResolverBusyError("too many names are being resolved")

    patch.setattr(SystemResolver, "_reserve_thread", refuse)


@pytest.mark.parametrize("shortage", [refuse_sockets, refuse_threads])
@pytest.mark.parametrize("ask", [ask_registry, ask_status_server, ask_cloud])
async def test_a_request_without_a_descriptor_or_a_thread(
    ask: Callable[[Settings], Awaitable[None]], shortage: Callable[[pytest.MonkeyPatch], None]
) -> None:
    settings = local("localhost:1", revocation_hosts=("localhost:1",), limits=Limits(retries=0))
    with pytest.raises(Undecided) as refused:
        await ask(settings)
    with pytest.MonkeyPatch.context() as patch:
        shortage(patch)
        with pytest.raises(Undecided) as short:
            await ask(settings)

    assert (refused.value.reason.code, short.value.reason.code) == (Code.UNREACHABLE, Code.BUSY)


async def test_a_read_of_the_api_server_without_a_descriptor(tmp_path: Path) -> None:
    async with ApiServer() as api, await ClusterClient.connect(Limits(), api.kubeconfig(tmp_path)) as client:
        with pytest.MonkeyPatch.context() as patch:
            refuse_sockets(patch)
            with pytest.raises(Undecided) as short:
                await client.get("/api/v1/namespaces/shop/secrets/login")

    assert short.value.reason.code is Code.BUSY
