"""The load generator admits a Pod as an API server does (mutate, apply the patch, validate), and checks each response."""

import asyncio
import base64
import itertools
import json
import ssl
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from enum import Enum
from typing import Any

import jsonpatch

from bench.compare.responder import CONTENT_LENGTH
from controller.tools.demo.images import Image
from tests.support.builders.reviews import UID, body, pod, review

_NUMBERS = itertools.count()
# The peer is on loopback and may have any certificate. The requests contain no secret.
_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
_TLS.check_hostname = False
_TLS.verify_mode = ssl.CERT_NONE


class ComparisonError(Exception):
    """A side gave a wrong verdict or none, so its figures are invalid."""


class Outcome(Enum):
    """The right response for a Pod. The value names it in the table."""

    ADMITTED = "admitted"
    WARNED = "warned"
    REFUSED = "refused"


@dataclass(frozen=True)
class Endpoint:
    """A webhook's name in messages, its address and its routes."""

    name: str
    address: str
    port: int
    mutate: str = "/mutate"
    validate: str = "/validate"


class Pod:
    """The prepared reviews of a Pod with one image, which is named by tag unless `pinned` is set."""

    def __init__(self, image: Image, outcome: Outcome = Outcome.ADMITTED, *, pinned: bool = False) -> None:
        self.image = image
        self.outcome = outcome
        self._name = str(image.pinned if pinned else image.reference)
        self.review = body(review(self._document()))
        self._patched: dict[str, bytes | None] = {}

    def patched(self, patch: str) -> bytes | None:
        """Return the review after a patch in base64; None if the image does not have its digest then."""
        if patch not in self._patched:
            operations = json.loads(base64.b64decode(patch) or "null") or []
            document = jsonpatch.apply_patch(self._document(), operations, in_place=True)
            pinned = document["spec"]["containers"][0]["image"].endswith(f"@{self.image.digest}")
            self._patched[patch] = body(review(document)) if pinned else None
        return self._patched[patch]

    def _document(self) -> dict[str, Any]:
        # For this name, policy-controller reads no ServiceAccount. It allows itself only 40 API requests per second.
        return pod(self._name, serviceAccountName="no service account")


class Connection:
    """An HTTP/1.1 connection over TLS with one request at a time. It opens again if the server ends keep-alive."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._endpoint = endpoint
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None

    async def open(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        self._streams = await asyncio.open_connection(self._endpoint.address, self._endpoint.port, ssl=_TLS)
        return self._streams

    def close(self) -> None:
        if self._streams:
            self._streams[1].transport.abort()
        self._streams = None

    async def expect(self, workload: Pod) -> None:
        """Send a Pod through both routes. Raise `ComparisonError` unless it has its `outcome`."""
        name, allowed = self._endpoint.name, workload.outcome is not Outcome.REFUSED
        response = await self._ask(self._endpoint.mutate, workload.review)
        pinned = workload.patched(response.get("patch") or "")
        if response["allowed"]:
            response = await self._ask(self._endpoint.validate, pinned or workload.review)
        if response["allowed"] and not allowed:
            raise ComparisonError(f"{name} admitted {workload.image.reference}, which it must deny")
        if allowed and not response["allowed"]:
            raise ComparisonError(f"{name} denied {workload.image.reference}: {response.get('status')}")
        if allowed and not pinned:
            raise ComparisonError(f"{name} did not pin {workload.image.reference} to its digest")
        if workload.outcome is Outcome.WARNED and not response.get("warnings"):
            raise ComparisonError(f"{name} admitted {workload.image.reference} without a warning")

    async def _ask(self, path: str, content: bytes) -> dict[str, Any]:
        uid = f"{UID[:-12]}{next(_NUMBERS):012x}"
        head = f"POST {path}?timeout=30s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
        request = f"{head}Content-Length: {len(content)}\r\n\r\n".encode() + content.replace(UID.encode(), uid.encode())
        try:
            response: dict[str, Any] = json.loads(await self._exchange(request))["response"]
            valid = response["uid"] == uid and isinstance(response["allowed"], bool)
        except (OSError, EOFError, ValueError, KeyError, TypeError) as error:
            raise ComparisonError(f"{self._endpoint.name} sent no AdmissionReview at {path}: {error!r}") from None
        if not valid:
            raise ComparisonError(f"{self._endpoint.name} sent no verdict for request {uid}: {response}")
        return response

    async def _exchange(self, request: bytes) -> bytes:
        reader, writer = self._streams or await self.open()
        writer.write(request)
        head = await reader.readuntil(b"\r\n\r\n")
        if head[9:12] != b"200":
            raise ValueError(head.splitlines()[0].decode("latin-1"))
        length = CONTENT_LENGTH.search(head)
        content = await (reader.readexactly(int(length[1])) if length else _chunks(reader))
        if b"\r\nconnection: close" in head.lower():
            self.close()
        return content


async def _chunks(reader: asyncio.StreamReader) -> bytes:
    content = b""
    while size := int(await reader.readline(), 16):
        content += (await reader.readexactly(size + 2))[:-2]
    await reader.readline()
    return content


@asynccontextmanager
async def connected(endpoint: Endpoint, count: int = 1) -> AsyncIterator[list[Connection]]:
    """Open connections before a measurement, because an API server keeps its connections open."""
    connections = [Connection(endpoint) for _ in range(count)]
    try:
        for connection in connections:
            await connection.open()
        yield connections
    finally:
        for connection in connections:
            connection.close()
