"""Measure a whole `sigward verify --key`, and the time from the start of a replica to its first admitted Pod."""

import asyncio
import compileall
import statistics
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path

import aiohttp

import controller
from bench import machine
from bench.processes import sigward, trusting
from bench.table import Row, print_table
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import put
from tests.support.servers.apiserver import ApiServer

_ROUNDS = 5


async def rows() -> AsyncIterator[Row]:
    """Return the medians. The measurements take turns, so that changes of the machine's speed affect all."""
    compileall.compile_dir(Path(controller.__file__).parent, quiet=1)  # as an installation does
    key = SigningKey.generate()
    with tempfile.TemporaryDirectory() as name:
        async with EmbeddedRegistry() as registry, ApiServer() as api:
            folder, image, trusted = Path(name), f"{registry.host}/web:1", authority("release", key)
            Signer(registry).sign(ImageBuilder(registry).image("web", "1"), key)
            (folder / "key.pub").write_text(trusted["keys"][0]["pem"], encoding="ascii")
            verify = ["verify", image, "--key", str(folder / "key.pub"), "--insecure-registry", registry.host]
            document = policy(match={"images": [f"{registry.host}/**"]}, authorities=[trusted])
            put(api, document)
            measures: dict[str, Callable[[], Awaitable[float]]] = {
                "M: a process that only imports the main libraries": machine.import_libraries,
                "`verify --key`, whole process": lambda: machine.time_python("-m", "controller", *verify),
                "start to first admitted Pod, standalone": lambda: _first_pod(folder, document, image, None),
                "start to first admitted Pod, with a kubeconfig": lambda: _first_pod(folder, document, image, api),
            }
            rounds = [{what: await measure() for what, measure in measures.items()} for _ in range(_ROUNDS)]
    for what in measures:
        yield Row(what, f"{statistics.median(each[what] for each in rounds):.2f} s", "", None)


async def _first_pod(folder: Path, document: object, image: str, api: ApiServer | None) -> float:
    registries = {image.partition("/")[0]: {"insecure": True, "privateAddress": True}}
    settings = {"registries": registries, "roots": {"refresh": "0s"}, "limits": {"lameDuck": "100ms"}}
    async with sigward(folder, [document], settings, api.kubeconfig(folder) if api else None) as server:
        ready, url = time.perf_counter(), f"https://127.0.0.1:{server.port}/validate"
        async with (
            aiohttp.ClientSession() as session,
            session.post(url, json=review(pod(image)), ssl=trusting(server)) as response,
        ):
            assert (await response.json())["response"]["allowed"]
        return server.started + time.perf_counter() - ready


if __name__ == "__main__":
    sys.exit(asyncio.run(print_table(rows())))
