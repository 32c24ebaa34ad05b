"""The two HTTP servers: admission over TLS for the API server, and health with metrics for the kubelet and Prometheus.

`tls.py` loads the serving certificate and creates the TLS context.
"""

import asyncio
import functools
import random
import ssl
from collections.abc import Callable
from http import HTTPStatus
from typing import Final

from aiohttp import web
from aiohttp.web_protocol import RequestHandler

from controller.base.concurrency.lifecycle import CollectionAllowance
from controller.base.net.listener import Listener, listen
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
"""Seconds during which the rest of a rejected body is read and dropped, so that the response is not lost."""
_AGE_SPREAD: Final = 0.2
"""The maximum age of a connection varies by this part, so that connections that opened together do not close together."""
_ASK_AGAIN: Final = b"HTTP/1.1 503 Service Unavailable\r\nRetry-After: 0\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
"""Written to an idle connection before it is closed, because a request may be on its way (ADR 0073).

The API server fails a request whose connection closes, but repeats it after this response.
"""


class AdmissionServer(web.Server):  # type: ignore[misc, unused-ignore]
    """HTTPS for the API server.

    Connections are kept open for many requests, but not longer than `limits.connectionAge`.

    Args:
        handler: Responds to requests.
        context: TLS.
        limits: `connection_age`, `lame_duck`, `drain` and the sizes.
    """

    def __init__(self, handler: AdmissionHandler, context: ssl.SSLContext, limits: Limits) -> None:
        self._handler = handler
        self._context = context
        self._limits = limits
        # The keys are connections: aiohttp has one `RequestHandler` per connection. The values are event loop times.
        self._close_at: dict[RequestHandler, float] = {}  # the first response after this time closes the connection
        self._first_request_deadlines: dict[RequestHandler, float] = {}  # only connections without any request so far
        self._idle: set[RequestHandler] = set()  # connections that wait for a request
        self._listener: Listener | None = None
        self._draining = False
        # Raises the garbage collector's threshold for every open connection, so that a burst starts no useless collections.
        self._collection_allowance = CollectionAllowance()
        loop = asyncio.get_running_loop()
        self._now = loop.time
        super().__init__(
            self._respond,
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
        self._listener = await listen(
            self, host, port, ssl=self._context, ssl_handshake_timeout=_HANDSHAKE_TIMEOUT, backlog=_BACKLOG
        )
        return self._listener.port

    def connection_made(self, handler: RequestHandler, transport: asyncio.Transport) -> None:
        """Determine how long the connection is kept."""
        super().connection_made(handler, transport)
        now = self._now()
        self._close_at[handler] = now + self._limits.connection_age * random.uniform(1 - _AGE_SPREAD, 1 + _AGE_SPREAD)
        self._first_request_deadlines[handler] = now + _FIRST_REQUEST
        self._idle.add(handler)
        self._collection_allowance.set_open_connections(len(self._close_at))

    def connection_lost(self, handler: RequestHandler, exc: BaseException | None = None) -> None:
        """Forget the connection."""
        super().connection_lost(handler, exc)
        self._close_at.pop(handler, None)
        self._first_request_deadlines.pop(handler, None)
        self._idle.discard(handler)
        self._collection_allowance.set_open_connections(len(self._close_at))

    async def _respond(self, request: web.BaseRequest) -> web.Response:
        self._first_request_deadlines.pop(request.protocol, None)
        self._idle.discard(request.protocol)
        response = await self._handler(request)
        # A connection that is already lost has no entry in `_close_at`, and counts as too old.
        if self._draining or self._now() >= self._close_at.get(request.protocol, 0.0):
            response.force_close()
        else:
            self._idle.add(request.protocol)
        return response

    def close_unused_connections(self) -> None:
        """Close connections without a first request after `_FIRST_REQUEST` seconds. The process calls this periodically."""
        now = self._now()
        for handler, deadline in list(self._first_request_deadlines.items()):
            if now >= deadline:
                handler.force_close()

    async def drain(self, *, wait: bool = True) -> None:
        """Stop without failing a request. The process must already report that it is not ready.

        API servers keep sending requests for a while after this process has begun to stop. So for `limits.lame_duck` seconds
        all requests are still served, and every response closes its connection. Then no new connection is accepted, and
        requests in progress have `limits.drain` seconds.

        Args:
            wait: False skips the `lame_duck` period, for when no API server is sending requests.
        """
        self._draining = True
        if wait:
            await asyncio.sleep(self._limits.lame_duck)
        if self._listener is None:
            return
        self._listener.close()
        for handler in tuple(self._idle):
            if handler.transport and not handler.transport.is_closing():
                handler.transport.write(_ASK_AGAIN)
            handler.force_close()
        self.pre_shutdown()  # close the other connections after their response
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
        self._listener: Listener | None = None

    async def start(self, host: str, port: int) -> int:
        """Listen, and return the port. Port 0 selects a free port.

        Raises:
            OSError: The address is in use or not an address of this machine.
        """
        self._connections = web.Server(self._respond, access_log=None)
        self._listener = await listen(self._connections, host, port)
        return self._listener.port

    async def stop(self) -> None:
        """Stop immediately."""
        if self._listener is not None and self._connections is not None:
            self._listener.close()
            await self._connections.shutdown(_CLOSE_TIMEOUT)

    async def _respond(self, request: web.BaseRequest) -> web.Response:
        if request.path not in {"/healthz", "/readyz", "/metrics"}:
            return _text(HTTPStatus.NOT_FOUND, "no such path")
        if request.method not in {"GET", "HEAD"}:
            return _text(HTTPStatus.METHOD_NOT_ALLOWED, "read only")
        if request.path == "/metrics":
            return web.Response(body=self._telemetry.render(), headers={"Content-Type": METRICS_TYPE})
        if request.path == "/readyz":
            reason = self._not_ready()
            if reason:
                return _text(HTTPStatus.SERVICE_UNAVAILABLE, reason)
        return _text(HTTPStatus.OK, "ok")


def _text(status: HTTPStatus, text: str) -> web.Response:
    return web.Response(status=status, text=f"{text}\n")
