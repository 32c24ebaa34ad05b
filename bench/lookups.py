"""Measure the number of registry requests, and the time of an admission without cached results."""

import asyncio
import statistics
import time
from collections.abc import AsyncIterator

from bench import machine
from bench.table import Row
from controller.gate.admission.subject import Workload
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from controller.tools.demo.signing_keys import SigningKey
from tests.support.drivers.gates import RunningGate, authority, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

_KEYS = [signing_key(f"bench-{number}") for number in range(15)]
_NAMES = [f"a{number}" for number in range(15)]
_QUORUM = snapshot(
    policy(
        authorities=[authority(name, key) for name, key in zip(_NAMES, _KEYS, strict=True)],
        require=[{"name": "signed", "signature": {"threshold": 3, "of": _NAMES}}],
    )
)
_LATENCY = 0.05
_RUNS = 15
_BURST_LATENCY = 0.5
"""Seconds. It is long, so that round trips and not the CPU determine the time."""
_BURST_TRIPS = 20


async def rows() -> AsyncIterator[Row]:
    """Return the rows of the table."""
    yield await _count(Style.TAG, "cosign tags", 4, referrers_api=True)
    yield await _count(Style.BUNDLE, "bundles", 4 + 2 * 3, referrers_api=True)
    yield await _count(Style.BUNDLE, "bundles, no referrers API", 4 + 2 * 3, referrers_api=False)
    yield await _concurrent()
    yield await _cold(Style.TAG, "cosign tags", 2, machine.COLD_BY_TAG)
    yield await _cold(Style.TAG, "cosign tags", 1, machine.COLD_BY_DIGEST, by="digest")
    yield await _cold(Style.BUNDLE, "referrers", 4, machine.COLD_WITH_REFERRERS)
    yield await _burst()


async def _count(style: Style, name: str, budget: int, *, referrers_api: bool) -> Row:
    async with EmbeddedRegistry(referrers_api=referrers_api) as registry, RunningGate(local(registry.host)) as running_gate:
        image = ImageBuilder(registry).image("shop/web", "1")
        Signer(registry).sign(image, *_KEYS[:3], style=style)
        report = await running_gate.evaluate(image.reference, _QUORUM)
        assert report.verdict == "Allow"
        count = len(registry.requests.counted)
    return Row(
        f"registry requests, 15 keys, 3 signatures, cold by tag ({name})", str(count), f"<= {budget}", count <= budget
    )


async def _concurrent() -> Row:
    async with EmbeddedRegistry() as registry, RunningGate(local(registry.host)) as running_gate:
        build, sign = ImageBuilder(registry), Signer(registry)
        one, many = build.image("shop/one", "1"), build.image("shop/many", "1")
        sign.sign(one, *_KEYS[:3])
        sign.sign(many, *_KEYS[:3])
        await running_gate.evaluate(one.reference, _QUORUM)
        alone = len(registry.requests.counted)
        registry.requests.clear()
        await asyncio.gather(*(running_gate.evaluate(many.reference, _QUORUM) for _ in range(1000)))
        count = len(registry.requests.counted)
    return Row("registry requests for 1,000 concurrent admissions of one cold image", str(count), f"{alone}", count == alone)


async def _cold(style: Style, name: str, trips: int, budget: machine.Budget, by: str = "tag") -> Row:
    """Return the median for new images in a registry that responds after `_LATENCY` seconds, over an open connection.

    The budget applies to the time beyond `trips` round trips.
    """
    key, unit = SigningKey.generate(), await machine.measure_unit()
    one = snapshot(policy(authorities=[authority("release", key)]))
    async with FaultyRegistry() as registry, RunningGate(local(registry.host)) as running_gate:
        images = _signed(registry, key, style)
        registry.inject(faults.slow(_LATENCY), Kind.MANIFEST, Kind.BLOB, Kind.REFERRERS)
        await running_gate.evaluate(images[0].reference, one)
        taken = []
        for image in images[1:]:
            start = time.perf_counter()
            report = await running_gate.evaluate(image.reference if by == "tag" else image.pinned, one)
            taken.append(time.perf_counter() - start)
            assert report.verdict == "Allow"
    beyond = statistics.median(taken) - trips * _LATENCY
    what = f"cold admission by {by}, registry R = 50 ms away ({name})"
    return budget.row(f"{what}, beyond {trips} R", f"{1000 * beyond:.0f} ms", beyond, unit)


async def _burst() -> Row:
    """Return the round trips for 200 new images of one namespace: 800 requests, of which the namespace's share is 16."""
    one = snapshot(policy(authorities=[authority("release", _KEYS[0])]))
    async with FaultyRegistry() as registry, RunningGate(local(registry.host)) as running_gate:
        names = [image.reference for image in _signed(registry, _KEYS[0], Style.TAG, 200)]
        registry.inject(faults.slow(_BURST_LATENCY))
        start = time.perf_counter()
        reports = await running_gate.evaluate_all(names, one, workload=Workload("shop"))
        trips = (time.perf_counter() - start) / _BURST_LATENCY
        assert all(report.passed for report in reports)
    what = "burst of 200 new images in one namespace, R = 500 ms"
    return Row(what, f"{trips:.0f} R", f"<= {_BURST_TRIPS} R", trips <= _BURST_TRIPS)


def _signed(registry: EmbeddedRegistry, key: SigningKey, style: Style, count: int = _RUNS + 1) -> list[Image]:
    build, sign = ImageBuilder(registry), Signer(registry)
    images = [build.image(f"shop/web{number}", "1", content=bytes([number])) for number in range(count)]
    for image in images:
        sign.sign(image, key, style=style)
    return images
