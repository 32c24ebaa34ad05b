"""Measure `sigward serve` in its own process: throughput with cached results, memory, and the time until it is ready."""

import asyncio
import json
import statistics
import tempfile
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import aiohttp

from bench import machine
from bench.load import Order
from bench.processes import Server, echo, load, resident, sigward, trusting
from bench.table import Row
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.builders.reviews import pod, realistic_pod, review
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import named, put
from tests.support.servers.apiserver import ApiServer

_ALLOWED = '"allowed":true'
_PATH = "/validate?timeout=10s"
_ROUNDS = 5
_TAIL_ROUNDS = 15
_TAIL_BUDGET = 10
"""The highest p99, as a multiple of the p50."""
_SECONDS = 2.0
_IMAGES = 10_000
_AT_ONCE = 32
_MODULES_LOADED = 5.0
"""Seconds until a new replica has loaded its unused modules, which count as its memory."""


async def rows() -> AsyncIterator[Row]:
    """Return the rows of the table."""
    key, unit = SigningKey.generate(), await machine.measure_unit()
    with tempfile.TemporaryDirectory() as folder:
        async with EmbeddedRegistry() as registry:
            places = {registry.host: {"insecure": True, "privateAddress": True}}
            async with sigward(Path(folder), _twenty(key, registry.host), {"registries": places}) as server:
                yield machine.READY_STANDALONE.row(
                    "start to ready, standalone", f"{server.started:.1f} s", server.started, unit
                )
                await asyncio.sleep(_MODULES_LOADED)
                idle = resident(server.pid)
                yield Row("resident memory, standalone, idle", f"{idle:.0f} MiB", "<= 110 MiB", idle <= 110)
                async for row in _warm(Path(folder), server, registry, key):
                    yield row
                full = await _fill(server, registry, key)
                yield Row("resident memory, 10,000 distinct images cached", f"{full:.0f} MiB", "<= 256 MiB", full <= 256)
    async for row in _inside(key):
        yield row


async def _inside(key: SigningKey) -> AsyncIterator[Row]:
    """Measure a replica in a cluster with a hundred namespaces. The API server is simulated, so that it takes no time."""
    unit = await machine.measure_unit()
    with tempfile.TemporaryDirectory() as folder:
        async with ApiServer() as api:
            put(api, *_twenty(key, "registry.example.com"), *(named(f"team-{number}") for number in range(100)))
            async with sigward(Path(folder), [], {}, api.kubeconfig(Path(folder))) as server:
                yield machine.READY_IN_CLUSTER.row(
                    "start to ready, in cluster", f"{server.started:.1f} s", server.started, unit
                )
                await asyncio.sleep(_MODULES_LOADED)
                idle = resident(server.pid)
                yield Row("resident memory, in cluster, idle", f"{idle:.0f} MiB", "<= 140 MiB", idle <= 140)


def _twenty(key: SigningKey, host: str) -> list[dict[str, Any]]:
    """Return twenty policies. One of them matches the images."""
    others = [
        policy(f"team-{number}", match={"images": [f"registry-{number}.example.com/**"]}, authorities=[authority("a", key)])
        for number in range(19)
    ]
    return [*others, policy("corp", match={"images": [f"{host}/**"]}, authorities=[authority("release", key)])]


async def _warm(folder: Path, server: Server, registry: EmbeddedRegistry, key: SigningKey) -> AsyncIterator[Row]:
    bodies = {count: _body(registry, key, count) for count in (3, 10)}
    async with echo(folder) as plain:
        for count, least in ((3, 0.50), (10, 0.40)):
            ratios, rates = await _compare(server, plain, bodies[count])
            ratio = statistics.median(ratios)
            value = f"{ratio:.0%} ({statistics.median(rates):.0f}/s)"
            what = f"warm admission against a bare JSON echo, {count}-container pod of {len(bodies[count]) // 1024} KiB"
            yield Row(what, value, f">= {least:.0%}", ratio >= least)
            if count == 3:
                rate = 0.7 * statistics.median(rates)
                paced = Order(server.port, _PATH, bodies[count], server.ca, seconds=_SECONDS, rate=rate, expect=_ALLOWED)
                yield tail_row([await load(paced) for _ in range(_TAIL_ROUNDS)])


async def _compare(server: Server, plain: Server, body: str) -> tuple[list[float], list[float]]:
    """Measure both servers in turns, so that changes of the machine's speed affect both."""
    ratios, rates = [], []
    for _ in range(_ROUNDS):
        ours = await load(Order(server.port, _PATH, body, server.ca, seconds=_SECONDS, expect=_ALLOWED))
        theirs = await load(Order(plain.port, "/echo", body, plain.ca, seconds=_SECONDS))
        ratios.append(ours["rate"] / theirs["rate"])
        rates.append(ours["rate"])
    return ratios, rates


def tail_row(rounds: Sequence[Mapping[str, float]]) -> Row:
    """Compare the median p99 of the rounds with their lowest p50. The p50 of the same round would hide an overload."""
    p50 = min(each["p50"] for each in rounds)
    ratios = [each["p99"] / p50 for each in rounds]
    ratio = statistics.median(ratios)
    value = f"{ratio:.1f} x p50 (rounds: {min(ratios):.1f} to {max(ratios):.1f})"
    return Row("warm p99 at 70 % of that throughput", value, f"<= {_TAIL_BUDGET} x p50", ratio <= _TAIL_BUDGET)


def _body(registry: EmbeddedRegistry, key: SigningKey, count: int) -> str:
    build, sign = ImageBuilder(registry), Signer(registry)
    images = [build.image(f"shop/part{number}", "1", content=bytes([number])) for number in range(count)]
    for image in images:
        sign.sign(image, key)
    return json.dumps(review(realistic_pod([str(image.reference) for image in images])))


async def _fill(server: Server, registry: EmbeddedRegistry, key: SigningKey) -> float:
    """Admit many different images, and return the memory of the process."""
    build, sign = ImageBuilder(registry), Signer(registry)
    gate = asyncio.Semaphore(_AT_ONCE)
    context = trusting(server)
    async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=context, limit=_AT_ONCE)) as session:

        async def admit(number: int) -> None:
            async with gate:
                image = build.image(f"many/image{number}", "1", content=number.to_bytes(4, "big"))
                sign.sign(image, key)
                url = f"https://localhost:{server.port}/validate?timeout=10s"
                async with session.post(url, json=review(pod(str(image.reference)))) as response:
                    assert _ALLOWED in (await response.text()).replace(" ", "")

        await asyncio.gather(*(admit(number) for number in range(_IMAGES)))
    return resident(server.pid)
