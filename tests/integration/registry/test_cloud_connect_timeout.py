"""A login service whose first connections time out, as a metadata server may in the first seconds of a Pod."""

import asyncio
import socket
from collections.abc import Iterator

import pytest
from aiohttp import web
from yarl import URL

from controller.base.errors import Code, Undecided
from controller.base.settings import Limits, Settings
from controller.registry.auth.cloud.services import IdentityServices

CONNECT_TIMEOUT = 0.2


@pytest.fixture
def full_listener() -> Iterator[socket.socket]:
    """A socket on loopback whose queue is full, so that the kernel ignores additional attempts to connect."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as listener, socket.create_connection(listener.getsockname()):
        yield listener


async def ask(listener: socket.socket, retries: int) -> bytes:
    limits = Limits(connect_timeout=CONNECT_TIMEOUT, cloud_login_timeout=60, retries=retries, retry_base=0.001)
    services = IdentityServices(Settings(limits=limits))
    try:
        return await services.call(URL(f"http://127.0.0.1:{listener.getsockname()[1]}/token"), "", local=True)
    finally:
        await services.close()


async def test_a_connection_that_times_out_is_tried_again(full_listener: socket.socket) -> None:
    async def token(_: web.BaseRequest) -> web.Response:
        return web.Response(body=b"token")

    response = asyncio.create_task(ask(full_listener, retries=15))
    await asyncio.wait([response], timeout=3 * CONNECT_TIMEOUT)
    runner = web.ServerRunner(web.Server(token))
    await runner.setup()
    try:
        await web.SockSite(runner, full_listener).start()
        assert await response == b"token"
    finally:
        await runner.cleanup()


async def test_the_last_timeout_names_the_network_policy(full_listener: socket.socket) -> None:
    with pytest.raises(Undecided) as caught:
        await ask(full_listener, retries=1)
    assert caught.value.reason.code is Code.UNREACHABLE
    assert "NetworkPolicy" in str(caught.value.reason)
