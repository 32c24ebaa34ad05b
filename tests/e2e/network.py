"""A TCP proxy between the processes: a connection that tests can cut, and the address of a Service with several replicas.

No kube-proxy runs, so `Network` replaces it: a new connection goes to a ready endpoint, and a change of readiness
does not affect existing connections. As for the kubelet, a replica is ready if its `/readyz` says so.

The endpoint is chosen at random, as by kube-proxy with iptables. The API server has separate connections for `/mutate` and
`/validate`, and renews them alternately. If two replicas took turns, one of them could get no `/validate` call for minutes.
"""

import asyncio
import contextlib
import random
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final, Self

from tests.e2e.background import Loop

Address = tuple[str, int]
"""Address and port."""

_PIECE: Final = 65536


class Network:
    """Forwards TCP connections.

    Args:
        loop: The event loop of the proxy.
        listen: The address for incoming connections.
        targets: Returns the possible targets; called per connection.

    Attributes:
        place: The address of the proxy.
        opened: The number of connections so far.
        sent: The number of bytes that clients have sent so far.
    """

    def __init__(self, loop: Loop, listen: Address, targets: Callable[[], Sequence[Address]]) -> None:
        self._loop = loop
        self._targets = targets
        self._random = random.Random(0)
        self._writers: set[asyncio.StreamWriter] = set()
        self._server: asyncio.Server | None = None
        self.place = listen
        self.opened = self.sent = 0
        self._answers_pass = asyncio.Event()
        self._answers_pass.set()

    def __enter__(self) -> Self:
        self._loop.run(self._listen())
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.run(self._break())

    @contextmanager
    def cut(self) -> Iterator[None]:
        """Close all connections, and refuse new connections while the block runs."""
        self._loop.run(self._break())
        try:
            yield
        finally:
            self._loop.run(self._listen())

    @contextmanager
    def delaying_responses(self) -> Iterator[None]:
        """What the targets send while the block runs, also the end of a connection, arrives after the block."""
        self._loop.run(_call(self._answers_pass.clear))
        try:
            yield
        finally:
            self._loop.run(_call(self._answers_pass.set))

    async def _listen(self) -> None:
        self._server = await asyncio.start_server(self._pass_on, *self.place)
        self.place = self._server.sockets[0].getsockname()[:2]

    async def _break(self) -> None:
        server, self._server = self._server, None
        if server is not None:
            server.close()
        for writer in tuple(self._writers):
            writer.transport.abort()

    async def _pass_on(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.opened += 1
        places = self._targets()
        if not places:
            writer.transport.abort()
            return
        try:
            there, back = await asyncio.open_connection(*self._random.choice(places))
        except OSError:
            writer.transport.abort()
            return
        self._writers |= {writer, back}
        if self._server is None:  # the cut began while this connection was being opened
            await self._break()
        await asyncio.gather(self._copy(reader, back, is_answer=False), self._copy(there, writer, is_answer=True))
        self._writers -= {writer, back}

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_answer: bool) -> None:
        with contextlib.suppress(OSError):
            while piece := await reader.read(_PIECE):
                if is_answer:
                    await self._answers_pass.wait()
                else:
                    self.sent += len(piece)
                writer.write(piece)
                await writer.drain()
        if is_answer:
            await self._answers_pass.wait()
        with contextlib.suppress(OSError):
            writer.close()  # HTTP needs no half-closed connections


async def _call(function: Callable[[], None]) -> None:
    function()
