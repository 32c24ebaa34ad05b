"""A Pod holds many connections to a replica, which then has no file descriptor left to reach a healthy registry.

That must not count as an outage, in which `onUnavailable: Warn` admits an unsigned image.
"""

import asyncio
import json
import socket
import ssl
import sys
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Any

import pytest
import yaml
from aiohttp import ClientSession, TCPConnector

from controller.base.net.self_signed import self_signed
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.lenient_policies import LENIENT
from tests.support.builders.reviews import body, pod, review

FILES = 128


class Replica:
    """A running `sigward serve`. `ports` is its log line with `port` and `metricsPort`."""

    def __init__(self, ports: dict[str, Any], session: ClientSession, held: ExitStack) -> None:
        self.ports = ports
        self._session = session
        self._held = held

    async def validate(self, image: str) -> Any:
        url = f"https://127.0.0.1:{self.ports['port']}/validate?timeout=30s"
        async with self._session.post(url, data=body(review(pod(image)))) as response:
            return (await response.json())["response"]

    async def hold(self, port: str, count: int) -> None:
        """Open connections that send nothing."""
        for _ in range(count):
            connection = self._held.enter_context(socket.socket())
            connection.settimeout(0)
            async with asyncio.timeout(60):
                await asyncio.get_running_loop().sock_connect(connection, ("127.0.0.1", self.ports[port]))


@asynccontextmanager
async def serving(folder: Path, registry: EmbeddedRegistry, *, soft: int, hard: int) -> AsyncIterator[Replica]:
    """Run a replica with these limits of open files."""
    certificate, key = self_signed(["127.0.0.1"]).write(folder)
    (folder / "policy.yaml").write_text(yaml.safe_dump(LENIENT))
    settings = {"registries": {registry.host: {"insecure": True, "privateAddress": True}}}
    (folder / "settings.yaml").write_text(yaml.safe_dump(settings))
    process = await asyncio.create_subprocess_exec(
        *("sh", "-c", f'ulimit -Sn {soft} && ulimit -Hn {hard} && exec "$@"', "sh", sys.executable, "-m", "controller"),
        *("serve", "--policies", folder / "policy.yaml", "--config", folder / "settings.yaml"),
        *("--tls-cert", certificate, "--tls-key", key, "--host", "127.0.0.1", "--port", "0", "--metrics-port", "0"),
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.PIPE,
    )
    assert process.stderr is not None
    line: dict[str, Any] = {}
    try:
        while line.get("message") != "serving":
            line = json.loads(await asyncio.wait_for(process.stderr.readline(), 300))
        reading = asyncio.create_task(process.stderr.read())
        async with ClientSession(connector=TCPConnector(ssl=ssl.create_default_context(cafile=certificate))) as session:
            with ExitStack() as held:
                yield Replica(line, session, held)
        process.kill()
        await reading
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


@pytest.mark.parametrize("port", ["port", "metricsPort"])
async def test_clients_cannot_take_the_descriptors_that_a_lookup_needs(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, port: str
) -> None:
    unsigned = images.image("shop/web", "1")
    async with serving(tmp_path, registry, soft=FILES, hard=FILES) as replica:
        await replica.validate("NOT AN IMAGE")  # the API server's connection is open, and none to the registry
        await replica.hold(port, FILES + 50)
        await replica.validate("NOT AN IMAGE")  # meanwhile the replica accepts what waits
        response = await replica.validate(str(unsigned.pinned))

    assert not response["allowed"], response
    assert "it has no signature" in response["status"]["message"]


async def test_a_low_soft_limit_does_not_limit_the_connections(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    """With containerd 2, a container starts with a soft limit of 1,024 files, and a hard limit of 524,288."""
    unsigned = images.image("shop/web", "1")
    async with serving(tmp_path, registry, soft=FILES, hard=8 * FILES) as replica:
        await replica.hold("metricsPort", 2 * FILES)
        response = await asyncio.wait_for(replica.validate(str(unsigned.pinned)), 60)

    assert "it has no signature" in response["status"]["message"]
