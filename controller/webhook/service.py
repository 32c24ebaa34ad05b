"""The two HTTP servers: admission over TLS for the API server, and health with metrics for the kubelet and Prometheus.

Admission needs TLS 1.2 or later. A new serving certificate is used without closing a connection.
"""

import asyncio
import contextlib
import functools
import os
import random
import ssl
import tempfile
from collections.abc import Callable, Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final, Self

from aiohttp import web
from aiohttp.web_protocol import RequestHandler
from msgspec import Struct

from controller.base.errors import Code, Invalid
from controller.base.net.self_signed import expiry
from controller.base.settings import Limits
from controller.base.telemetry import METRICS_TYPE, Telemetry
from controller.webhook.handler import AdmissionHandler

_HANDSHAKE_TIMEOUT: Final = 10.0
_BACKLOG: Final = 1024
"""Connections that wait to be accepted. The API server must not get a refused connection when many Pods start at once."""
_CLOSE_TIMEOUT: Final = 1.0
_KEEP_ALIVE: Final = 150.0
"""Seconds that an idle connection is kept. Go's HTTP client closes it after 90 s, so the API server always closes first."""
_FIRST_REQUEST: Final = 30.0
"""Seconds within which the first request must arrive on a connection."""
_LINGER: Final = 1.0
"""Seconds during which the rest of a rejected body is read and dropped, so that the answer is not lost."""
_AGE_SPREAD: Final = 0.2
"""The maximum age of a connection varies by this part, so that connections that opened together do not close together."""


class AdmissionServer(web.Server):  # type: ignore[misc, unused-ignore]
    """HTTPS for the API server.

    Connections are kept open for many requests, but not longer than `limits.connectionAge`.

    Args:
        handler: Answers requests.
        context: TLS.
        limits: `connection_age`, `lame_duck`, `drain` and the sizes.
    """

    def __init__(self, handler: AdmissionHandler, context: ssl.SSLContext, limits: Limits) -> None:
        self._handler = handler
        self._context = context
        self._limits = limits
        # aiohttp has one `RequestHandler` per connection. For each: after when it is closed with its next answer, and by
        # when its first request must arrive.
        self._close_at: dict[RequestHandler, float] = {}
        self._first_request_until: dict[RequestHandler, float] = {}
        self._listener: asyncio.Server | None = None
        self._draining = False
        loop = asyncio.get_running_loop()
        self._now = loop.time
        super().__init__(
            self._answer,
            request_factory=functools.partial(web.BaseRequest, loop=loop, client_max_size=limits.review_bytes),
            keepalive_timeout=_KEEP_ALIVE,
            lingering_time=_LINGER,
            max_line_size=limits.headers_bytes,
            max_field_size=limits.headers_bytes,
            auto_decompress=False,  # the API server does not compress; a small compressed body could be huge
            access_log=None,
        )

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port. Port 0 selects a free port.

        Raises:
            OSError: The address is in use or not an address of this machine.
        """
        self._listener = await asyncio.get_running_loop().create_server(
            self, host, port, ssl=self._context, ssl_handshake_timeout=_HANDSHAKE_TIMEOUT, backlog=_BACKLOG
        )
        return int(self._listener.sockets[0].getsockname()[1])

    def connection_made(self, handler: RequestHandler, transport: asyncio.Transport) -> None:
        """Determine how long the connection is kept."""
        super().connection_made(handler, transport)
        now = self._now()
        self._close_at[handler] = now + self._limits.connection_age * random.uniform(1 - _AGE_SPREAD, 1 + _AGE_SPREAD)
        self._first_request_until[handler] = now + _FIRST_REQUEST

    def connection_lost(self, handler: RequestHandler, exc: BaseException | None = None) -> None:
        """Forget the connection."""
        super().connection_lost(handler, exc)
        self._close_at.pop(handler, None)
        self._first_request_until.pop(handler, None)

    async def _answer(self, request: web.BaseRequest) -> web.Response:
        self._first_request_until.pop(request.protocol, None)
        response = await self._handler(request)
        if self._draining or self._now() >= self._close_at.get(request.protocol, 0.0):
            response.force_close()
        return response

    def close_silent(self) -> None:
        """Close connections on which no request has arrived in time."""
        now = self._now()
        for handler, until in list(self._first_request_until.items()):
            if now >= until:
                handler.force_close()

    async def drain(self, *, wait: bool = True) -> None:
        """Stop without failing a request. The process must already report that it is not ready.

        API servers learn later than the replica that it stops. So for `lame_duck` seconds all requests are still answered,
        and every answer closes its connection. Then no new connection is accepted, and requests in progress have `drain`
        seconds.

        Args:
            wait: False skips the `lame_duck` period, for when no API server is sending requests.
        """
        self._draining = True
        if wait:
            await asyncio.sleep(self._limits.lame_duck)
        if self._listener is None:
            return
        self._listener.close()
        self.pre_shutdown()  # close idle connections now, and the others after their answer
        await self.shutdown(self._limits.drain)
        await self._handler.close()


class HealthServer:
    """HTTP without TLS: `/healthz`, `/readyz` and `/metrics`.

    Args:
        not_ready: Returns why the process is not ready; empty if it is.
        telemetry: The metrics.
    """

    def __init__(self, not_ready: Callable[[], str], telemetry: Telemetry) -> None:
        self._not_ready = not_ready
        self._telemetry = telemetry
        self._connections: web.Server | None = None
        self._listener: asyncio.Server | None = None

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port. Port 0 selects a free port.

        Raises:
            OSError: The address is in use or not an address of this machine.
        """
        self._connections = web.Server(self._answer, access_log=None)
        self._listener = await asyncio.get_running_loop().create_server(self._connections, host, port)
        return int(self._listener.sockets[0].getsockname()[1])

    async def stop(self) -> None:
        """Stop immediately."""
        if self._listener is not None and self._connections is not None:
            self._listener.close()
            await self._connections.shutdown(_CLOSE_TIMEOUT)

    async def _answer(self, request: web.BaseRequest) -> web.Response:
        if request.path not in {"/healthz", "/readyz", "/metrics"}:
            return _text(HTTPStatus.NOT_FOUND, "no such path")
        if request.method not in {"GET", "HEAD"}:
            return _text(HTTPStatus.METHOD_NOT_ALLOWED, "read only")
        if request.path == "/metrics":
            return web.Response(body=self._telemetry.render(), headers={"Content-Type": METRICS_TYPE})
        reason = self._not_ready() if request.path == "/readyz" else ""
        return _text(HTTPStatus.SERVICE_UNAVAILABLE, reason) if reason else _text(HTTPStatus.OK, "ok")


def _text(status: HTTPStatus, text: str) -> web.Response:
    return web.Response(status=status, text=f"{text}\n")


class CertificateFiles(Struct, frozen=True):
    """The files of the certificate chain and its key. If `client_ca` is set, callers must have a certificate of this CA."""

    certificate: Path
    key: Path
    client_ca: Path | None = None

    @property
    def paths(self) -> tuple[Path, ...]:
        """Return all files."""
        return (self.certificate, self.key, *((self.client_ca,) if self.client_ca else ()))


class ServingCertificate(Struct, frozen=True):
    """A loaded certificate. `expires` is in POSIX seconds."""

    context: ssl.SSLContext
    expires: float

    @classmethod
    def load(cls, files: CertificateFiles) -> "ServingCertificate":
        """Load the certificate from files.

        Raises:
            Invalid: `InvalidFile` with the name of the file.
        """
        context = server_context(files.client_ca)
        try:
            # The empty password makes an encrypted key an error. With none, OpenSSL would ask for it on the terminal.
            context.load_cert_chain(files.certificate, files.key, password="")
        except (OSError, ValueError) as error:  # SSLError is an OSError
            raise _invalid(f"certificate {files.certificate} with key {files.key}", error) from None
        try:
            return cls(context, expiry(files.certificate.read_bytes()))
        except OSError as error:
            raise _invalid(f"certificate {files.certificate}", error) from None

    @classmethod
    def of(cls, certificate: bytes, key: bytes, client_ca: Path | None, origin: str) -> "ServingCertificate":
        """Load the certificate from PEM in memory; errors name its `origin`. The key is never written to a disk.

        Raises:
            Invalid: `InvalidFile`.
        """
        context = server_context(client_ca)
        try:
            with _memory_file(certificate) as certificate_path, _memory_file(key) as key_path:
                context.load_cert_chain(certificate_path, key_path, password="")
            return cls(context, expiry(certificate))
        except (OSError, ValueError) as error:
            raise _invalid(origin, error) from None


def server_context(client_ca: Path | None) -> ssl.SSLContext:
    """Create the TLS settings of the server. Handshakes fail until the caller has loaded a certificate into the context.

    Raises:
        Invalid: `InvalidFile`: the client CA cannot be read.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    # The API server resumes no TLS session, so session tickets would only make every new connection slower.
    context.options |= ssl.OP_NO_RENEGOTIATION | ssl.OP_NO_TICKET
    context.num_tickets = 0
    context.set_alpn_protocols(["http/1.1"])
    if client_ca is not None:
        context.verify_mode = ssl.CERT_REQUIRED
        try:
            context.load_verify_locations(client_ca)
        except (OSError, ValueError) as error:
            raise _invalid(f"client CA {client_ca}", error) from None
    return context


@contextlib.contextmanager
def _memory_file(content: bytes) -> Iterator[str]:
    """Return the path of a file that exists only in memory (Linux), because OpenSSL reads only files."""
    has_memfd = hasattr(os, "memfd_create")  # builds of Python for old C libraries lack it
    with os.fdopen(os.memfd_create("pem"), "wb") if has_memfd else tempfile.TemporaryFile(dir="/dev/shm") as file:
        file.write(content)
        file.flush()
        yield f"/proc/self/fd/{file.fileno()}"


class ExchangeableContext(ssl.SSLContext):
    """The context of a listener. It makes every new connection with the `current` context.

    Loading a new certificate into a context in use could fail halfway, and leave a certificate with the wrong key. Here a
    new connection uses either the old or the new context as a whole, including the client CA.
    """

    current: ssl.SSLContext

    def __new__(cls, current: ssl.SSLContext) -> Self:
        """Start with `current`."""
        self = super().__new__(cls, ssl.PROTOCOL_TLS_SERVER)
        self.current = current
        return self

    def wrap_bio(self, *args: Any, **kwargs: Any) -> ssl.SSLObject:
        """Create the TLS object of a connection. This is the only method that asyncio calls."""
        return self.current.wrap_bio(*args, **kwargs)


def _invalid(subject: str, error: Exception) -> Invalid:
    return Invalid(Code.INVALID_FILE, f"{subject} cannot be used: {getattr(error, 'strerror', None) or error}")
