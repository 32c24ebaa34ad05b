"""The registry and the API server of a measurement. Both count what they are asked."""

import asyncio
import ssl
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import aiohttp
from aiohttp import web

from controller.base.model.reference import Digest
from controller.tools.demo.registry import EmbeddedRegistry, Handler
from controller.tools.demo.request_log import Kind, kind_of
from tests.e2e.cluster import without_controllers
from tests.support.builders.clusters import Document, plural_of
from tests.support.drivers import chart
from tests.support.servers.apiserver import ApiServer


@dataclass
class Traffic:
    """Requests other than for authentication, the bytes of their responses, downloaded blobs, and listed repositories."""

    requests: int = 0
    size: int = 0
    blobs: Counter[Digest] = field(default_factory=Counter)
    listed: set[str] = field(default_factory=set)


class CountingRegistry(EmbeddedRegistry):
    """A registry that is `delay` seconds away, and responds with 503 while `is_down`."""

    def __init__(self, delay: float) -> None:
        super().__init__()
        self.traffic = Traffic()
        self.is_down = False
        self._delay = delay

    def take_traffic(self) -> Traffic:
        """Return the traffic since the last call."""
        traffic, self.traffic = self.traffic, Traffic()
        return traffic

    async def serve(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        await asyncio.sleep(self._delay)
        if self.is_down:
            return web.Response(status=503)
        self.authenticate(request)
        kind = kind_of(request.path)
        if kind in {Kind.PING, Kind.TOKEN}:
            return await handler(request)
        self.traffic.requests += 1
        response = await handler(request)
        if request.method == "GET":
            assert isinstance(response, web.Response)
            body = response.body
            self.traffic.size += (body.size or 0) if isinstance(body, aiohttp.Payload) else len(body or b"")
            if kind is Kind.BLOB:
                self.traffic.blobs[Digest.parse(request.match_info["digest"])] += 1
            if kind is Kind.REFERRERS:
                self.traffic.listed.add(request.match_info["name"])
        return response


@dataclass(frozen=True)
class Api:
    """An API server. `take_requests` returns the paths since its last call, each with whether it was a write."""

    kubeconfig: Path
    session: aiohttp.ClientSession
    take_requests: Callable[[], list[tuple[str, bool]]]
    set_clock: Callable[[Callable[[], float]], None] = lambda _: None

    async def send(self, method: str, path: str, document: Document | None = None) -> Document:
        headers = {"Content-Type": "application/merge-patch+json"} if method == "PATCH" else {}
        async with self.session.request(method, path, json=document, headers=headers) as response:
            assert response.ok, f"{method} {path}: {await response.text()}"
            answer: Document = await response.json()
            return answer


@asynccontextmanager
async def simulated_api(folder: Path, objects: Iterable[Document]) -> AsyncIterator[Api]:
    """Run a simulated API server with these objects."""
    async with ApiServer() as server, aiohttp.ClientSession(server.url) as session:
        for document in objects:
            server.load(plural_of(document), document)

        def take_requests() -> list[tuple[str, bool]]:
            requests = [(request.path, request.method != "GET") for request in server.requests]
            server.requests.clear()
            return requests

        yield Api(server.kubeconfig(folder, chart.NAMESPACE), session, take_requests, partial(setattr, server, "clock"))


@asynccontextmanager
async def real_api(folder: Path, objects: Iterable[Document]) -> AsyncIterator[Api]:
    """Run etcd and kube-apiserver with these objects. The requests come from the audit log."""
    with without_controllers(folder) as cluster:
        own, taken = cluster.own, 0
        cluster.apply(*chart.definitions())
        cluster.wait_for_definitions()

        def take_requests() -> list[tuple[str, bool]]:
            nonlocal taken
            events = own.requests("admin")[taken:]
            taken += len(events)
            return [(each["requestURI"].partition("?")[0], each["verb"] not in {"get", "list", "watch"}) for each in events]

        connector = aiohttp.TCPConnector(ssl=ssl.create_default_context(cafile=own.certificate))
        headers = {"Authorization": f"Bearer {own.token}"}
        async with aiohttp.ClientSession(own.server, connector=connector, headers=headers) as session:
            api = Api(cluster.kubeconfig, session, take_requests)
            uids: dict[str, str] = {}  # the server replaces the generated UIDs
            for document in objects:
                metadata, version = document["metadata"], document["apiVersion"]
                owners = [owner | {"uid": uids[owner["uid"]]} for owner in metadata.get("ownerReferences", ())]
                path = "/api/v1" if version == "v1" else f"/apis/{version}"
                path += f"/namespaces/{metadata['namespace']}" if metadata.get("namespace") else ""
                sent = document | {"metadata": metadata | {"ownerReferences": owners, "managedFields": None}}
                created = await api.send("POST", f"{path}/{plural_of(document)}", sent)
                uids[metadata.get("uid", "")] = created["metadata"]["uid"]
            yield api
