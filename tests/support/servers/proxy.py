"""An HTTP proxy that resolves no name: it connects every request to the same port on loopback."""

import asyncio
import base64
import ssl
from contextlib import closing, suppress
from typing import Self

from yarl import URL


class Proxy:
    """Demands the credentials in `url`. `targets` are the requested hosts and ports; `refusal` is a status for all."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        self._tls = tls
        self.targets: set[str] = set()
        self.refusal = 0
        self.login = b"jane:s3cret"
        self.port = 0  # if set, all requests go to this port on loopback
        self._tasks: list[asyncio.Task[None]] = []

    async def __aenter__(self) -> Self:
        self._server = await asyncio.start_server(
            lambda reader, writer: self._tasks.append(asyncio.create_task(self._serve(reader, writer))),
            "127.0.0.1",
            0,
            ssl=self._tls,
        )
        self.url = f"http{'s' if self._tls else ''}://jane:s3cret@127.0.0.1:{self._server.sockets[0].getsockname()[1]}"
        return self

    async def __aexit__(self, *_: object) -> None:
        self._server.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer):
            head = await reader.readuntil(b"\r\n\r\n")
            method, target = head.decode().split()[:2]
            url = URL(f"//{target}" if method == "CONNECT" else target)
            self.targets.add(f"{url.host}:{url.port}")
            if self.refusal or b"Basic " + base64.b64encode(self.login) not in head:
                writer.write(b"HTTP/1.1 %d Refused\r\nContent-Length: 0\r\n\r\n" % (self.refusal or 407))
                return
            answers, requests = await asyncio.open_connection("127.0.0.1", self.port or url.port)
            with closing(requests):
                if method == "CONNECT":
                    writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
                else:
                    requests.write(head)
                await asyncio.gather(_copy(reader, requests), _copy(answers, writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
