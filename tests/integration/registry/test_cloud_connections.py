"""A request to an identity or key service leaves no connection open."""

import asyncio
import socket
import ssl
from pathlib import Path

from yarl import URL

from controller.base.settings import Settings
from controller.registry.auth.cloud.services import IdentityServices
from tests.support.servers.tls import Authority

_PATIENCE = 20


def answer_and_wait_for_the_end(listener: socket.socket, context: ssl.SSLContext) -> None:
    """Respond to a request, and read until TCP ends. The end of TLS is never confirmed."""
    with context.wrap_socket(listener.accept()[0], server_side=True) as tls:
        tls.settimeout(_PATIENCE)
        tls.recv(4096)
        tls.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
        while socket.socket.recv(tls, 4096):
            pass


async def test_the_connection_ends_although_the_service_does_not_confirm_the_end_of_tls(tmp_path: Path) -> None:
    ca, services = Authority.create(tmp_path), IdentityServices(Settings())
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(_PATIENCE)
        url = URL(f"https://127.0.0.1:{listener.getsockname()[1]}/")
        response, _ = await asyncio.gather(
            services.ask(url, ca_bundle=ca.certificate.read_text()),
            asyncio.to_thread(answer_and_wait_for_the_end, listener, ca.issue("127.0.0.1").context()),
        )
    await services.close()

    assert response.body == b"{}"
