"""Connections without a handshake take little memory in `sigward serve`."""

import socket
from contextlib import ExitStack

import pytest

from bench.cluster import running_cluster
from bench.processes import resident


@pytest.mark.slow
@pytest.mark.linux
async def test_a_connection_takes_less_than_128_kib() -> None:
    async with running_cluster() as cluster, cluster.replica(connections=2) as client:
        server, image = client.server, cluster.push(cluster.key)
        await client.ask("/validate", [image])
        before = resident(server.pid)
        with ExitStack() as connections:
            for _ in range(128):
                connections.enter_context(socket.create_connection(("127.0.0.1", server.port)))
            await client.ask("/validate", [image])  # its connection is accepted after the others
            assert resident(server.pid) - before < 16
