"""Measure Sigward's share of the nightly job: `python -m bench.prune [IMAGES]`.

Each image has a signature, yesterday's scan and an equal one of tonight, as bundles with reports of 1 MB. The exit status is
1 if a budget is missed.
"""

import asyncio
import json
import random
import resource
import sys
import tempfile
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final, NamedTuple

from bench.processes import peak_memory
from bench.table import Row, print_table
from controller.policy.api.predicate_types import VULN
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import SIGSTORE_BUNDLE
from controller.tools.demo.signer import Signer, Style
from tests.interop import tools
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.scenes.pruning import SCANNER, SIGSTORE, Scanned
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.logged import SigningParties, bundled
from tests.support.signers.pki import DAY

_IMAGES: Final = 500
_REPORT_BYTES: Final = 1_000_000
_CHANGING_NIGHTS: Final = 16
_REQUESTS, _CPU_FACTOR, _MEMORY_GROWTH = 20, 2.0, 1.15
"""The budgets: requests for each image, CPU time against pruning alone, and memory for ten times as many images."""


class Cost(NamedTuple):
    """CPU seconds and requests for each image, and the peak memory in MiB."""

    cpu: float
    requests: float
    memory: float


def _report(scene: Scanned, days_ago: float, variant: int = 0) -> dict[str, Any]:
    """Return cosign's predicate with Trivy's report."""
    rng, findings, size = random.Random(variant), list[dict[str, Any]](), 0
    while size < _REPORT_BYTES:
        references = [f"https://advisories.example.com/{rng.randbytes(20).hex()}" for _ in range(20)]
        name = f"CVE-{2000 + variant}-{len(findings)}"
        findings.append(scans.trivy_vulnerability(name, "LOW", Description=rng.randbytes(300).hex(), References=references))
        size += len(json.dumps(findings[-1]))
    time = scene.time(days_ago)
    return scans.predicate(scans.trivy(*findings, CreatedAt=time), scanStartedOn=time, scanFinishedOn=time)


def _push(scene: Scanned, name: str, count: int, reports: dict[float, dict[str, Any]]) -> list[Image]:
    """Push images with these scans, by their age in days. All have one digest, so the registry stores each scan once."""
    builder, signer = ImageBuilder(scene.registry), Signer(scene.registry)
    images = [builder.image(f"{name}/app{number}", "1", content=b"app") for number in range(count)]
    bundles = [
        bundled(SigningParties(SCANNER, scene.now - age * DAY, SIGSTORE.rekor1), statement(VULN, report, images[0].digest))
        for age, report in reports.items()
    ]
    for image in images:
        signer.sign(image, SCANNER, style=Style.BUNDLE)
        for bundle in bundles:
            signer.refer(image, SIGSTORE_BUNDLE, bundle, {})
    return images


def _cpu_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


async def _measure(scene: Scanned, folder: Path, calls: list[list[str]], images: list[Image]) -> Cost:
    """Run `prune` with each list of flags. Together, the calls must remove one scan of each image."""
    listed = len(scene.listed(images[0]))
    (folder / "images.txt").write_text("".join(f"{image.pinned}\n" for image in images), encoding="utf-8")
    environment = tools.environment(folder, SIGWARD_OFFLINE="1")
    scene.registry.requests.clear()
    before, memory = _cpu_of_children(), 0.0
    place = (f"--policy={scene.write_policies(folder)}", f"--insecure-registry={scene.registry.host}")
    for flags in calls:
        command = (sys.executable, "-m", "controller", "prune", "-", "-o", "json", *place, *flags)
        with (folder / "images.txt").open("rb") as lines, (folder / "log").open("wb") as log:
            process = await asyncio.create_subprocess_exec(*command, stdin=lines, stdout=log, stderr=log, env=environment)
            while process.returncode is None:
                memory = max(memory, peak_memory(process.pid))
                with suppress(TimeoutError):
                    await asyncio.wait_for(process.wait(), 0.05)
        if process.returncode:
            sys.exit(f"prune has failed:\n{(folder / 'log').read_text(encoding='utf-8')[-2000:]}")
    if any(len(scene.listed(image)) != listed - 1 for image in images):
        sys.exit("prune has not removed one scan of each image")
    return Cost((_cpu_of_children() - before) / len(images), len(scene.registry.requests) / len(images), memory)


async def _rows(folder: Path, count: int) -> AsyncIterator[Row]:
    async with FaultyRegistry() as registry:
        scene, tenth = Scanned(registry), max(count // 10, 1)
        equal = {1.0: _report(scene, 1), 0.0: _report(scene, 0)}
        changing = {float(age): _report(scene, age, variant=age) for age in range(_CHANGING_NIGHTS)}
        prune = ["--older-than=15d", "--delete"]
        job = [["--plan=bundles"], [*prune, f"--since={scene.time(0)}"]]
        alone = await _measure(scene, folder, [prune], _push(scene, "alone", count, equal))
        few = await _measure(scene, folder, job, _push(scene, "few", tenth, equal))
        many = await _measure(scene, folder, job, _push(scene, "many", count, equal))
        busy = await _measure(scene, folder, job, _push(scene, "changing", tenth, changing))

    rows = {
        f"pruning alone, {count} images": alone,
        f"the job, {tenth} images": few,
        f"the job, {count} images": many,
        f"the job, {tenth} images whose findings change every night": busy,
    }
    for name, cost in rows.items():
        yield Row(
            name, f"{cost.cpu * 1000:.0f} ms and {cost.requests:.0f} requests for each, {cost.memory:.0f} MiB", "", None
        )
    goals = {
        "requests for each image": (many.requests, _REQUESTS),
        "CPU time against pruning alone": (many.cpu / alone.cpu, _CPU_FACTOR),
        "growth of memory": (many.memory / few.memory, _MEMORY_GROWTH),
    }
    for name, (value, goal) in goals.items():
        yield Row(name, f"{value:.2f}", f"<= {goal}", value <= goal)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        sys.exit(asyncio.run(print_table(_rows(Path(temporary), int(sys.argv[1]) if sys.argv[1:] else _IMAGES))))
