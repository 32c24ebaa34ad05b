"""An HTTPS server that receives notifications."""

import asyncio
import json
from pathlib import Path
from typing import Any, Self

from aiohttp import web

from controller.base.settings.operator import NotificationSettings
from tests.support.servers.tls import Authority

KEY = b"a shared secret"


class Receiver:
    """Store received notifications. Respond with the statuses in `answers`, then 204, but only while `hold` is set."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir(exist_ok=True)
        self.authority = Authority.create(folder)
        self.received: list[tuple[dict[str, str], bytes]] = []
        self.answers: list[int] = []
        self.hold = asyncio.Event()
        self.hold.set()
        self.folder = folder
        (folder / "key").write_bytes(KEY + b"\n")

    async def __aenter__(self) -> Self:
        application = web.Application()
        application.router.add_route("*", "/{path:.*}", self._answer)
        self._runner = web.AppRunner(application, access_log=None, handle_signals=False, shutdown_timeout=0.1)
        await self._runner.setup()
        context = self.authority.issue("localhost", "127.0.0.1").context()
        await web.TCPSite(self._runner, "127.0.0.1", 0, ssl_context=context).start()
        return self

    async def __aexit__(self, *_: object) -> None:
        self.hold.set()
        await self._runner.cleanup()

    @property
    def settings(self) -> NotificationSettings:
        url = f"https://127.0.0.1:{self._runner.addresses[0][1]}/hook"
        return NotificationSettings(url=url, secret_file=self.folder / "key", ca_file=self.authority.certificate)

    @property
    def documents(self) -> list[dict[str, Any]]:
        return [json.loads(body) for _, body in self.received]

    async def _answer(self, request: web.Request) -> web.Response:
        self.received.append((dict(request.headers), await request.read()))
        await self.hold.wait()
        status = self.answers.pop(0) if self.answers else 204
        headers = {"Location": "/elsewhere"} if 300 <= status < 400 else {}
        return web.Response(status=status, headers=headers)
