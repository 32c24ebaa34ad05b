"""Accepts connections, and keeps file descriptors free for the process's own requests.

Without a free descriptor, no name is resolved. The resolver's errors are those of an outage, in which
`onUnavailable: Warn` and earlier evidence count. So clients must not be able to take all descriptors (law 4).
"""

import asyncio
import logging
import os
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

with suppress(ImportError):  # Windows does not have it. No server starts there, but help and completion import this module
    import resource

_LOG: Final = logging.getLogger("sigward.webhook")


class Listener:
    """Listens on all addresses of a host. `port` is that of the first address."""

    def __init__(self, servers: list[asyncio.Server]) -> None:
        self._servers = servers
        self.port = int(servers[0].sockets[0].getsockname()[1])

    def close(self) -> None:
        """Accept no more connections."""
        for server in self._servers:
            server.close()


async def listen(protocol: Callable[[], asyncio.BaseProtocol], host: str, port: int, **options: Any) -> Listener:
    """Like `create_server` of asyncio, with its `options`. The clients of all listeners get half of the descriptors.

    Raises:
        OSError: The address is in use or not an address of this machine.
    """
    loop, file_limit = asyncio.get_running_loop(), _raise_file_limit()
    bound = await loop.create_server(protocol, host, port, start_serving=False)
    sockets = [_LimitedSocket(os.dup(each.fileno()), file_limit) for each in bound.sockets]
    bound.close()
    return Listener([await loop.create_server(protocol, sock=each, **options) for each in sockets])


def _raise_file_limit() -> int:
    """Raise the soft limit of open files to the hard one, and return it. With containerd 2, they are 1,024 and 524,288."""
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with suppress(ValueError, OSError):  # macOS reports an unlimited hard limit, but rejects that value
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    return resource.getrlimit(resource.RLIMIT_NOFILE)[0]


class _LimitedSocket(socket.socket):
    """A listening socket that closes a new connection if its descriptor is in the upper half of the limit.

    A connection gets the lowest free number. So this also counts the connections whose TLS handshake has not ended.
    """

    def __init__(self, descriptor: int, file_limit: int) -> None:
        super().__init__(fileno=descriptor)
        self._file_limit = file_limit
        self._has_warned = False

    def accept(self) -> tuple[socket.socket, Any]:
        connection, address = super().accept()
        if self._file_limit == resource.RLIM_INFINITY or connection.fileno() < self._file_limit // 2:
            return connection, address
        connection.close()
        if not self._has_warned:
            self._has_warned = True
            message = "new connections to port %d are closed while half of the limit of %d open files is in use"
            _LOG.warning(message, self.getsockname()[1], self._file_limit)
        raise ConnectionAbortedError  # asyncio goes on to the next connection
