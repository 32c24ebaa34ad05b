"""Measure `verify --running` with many equal Pods, and `batch` with many or large files. The start is not counted."""

import hashlib
import json
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, Final

from bench.cluster import Cluster
from bench.processes import Run, run_measured
from bench.table import Row
from controller.base.units import MIB
from tests.support.builders.reviews import pod_spec
from tests.support.signers.authorities import ISSUER, SUBJECT
from tests.support.signers.sigstore import PrivateSigstore

_GROWTH: Final = 13.0
"""The budget for ten times the size."""
_MORE_MEMORY: Final = 32.0
"""MiB that large files may need beyond small ones."""
_FILES: Final = 8


async def _row(what: str, measure: Callable[[int], Awaitable[Run]], sizes: Sequence[int]) -> Row:
    """Compare the two largest sizes. The time at size 1 is taken as the start, and each time is the best of three."""
    start, *times = [min([(await measure(size)).cpu_seconds for _ in range(3)]) for size in (1, *sizes[-2:])]
    costs = [each - start for each in times]
    what = f"{what}: {' / '.join(f'{size:,}' for size in sizes[-2:])}"
    shown = f"{' / '.join(f'{cost:.2f}' for cost in costs)} s"
    if len(costs) < 2:
        return Row(what, shown, "", None)
    growth = costs[1] / max(costs[0], 1e-6)
    return Row(what, f"{shown}: {growth:.1f} x", f"<= {_GROWTH:g} x", growth <= _GROWTH)


async def _passing(*arguments: object) -> Run:
    run = await run_measured(*arguments, "-o", "json", SIGWARD_OFFLINE="1")
    assert json.loads(run.output)["exitCode"] == 0, run.output[-2000:].decode()
    return run


async def pods(cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Verify a namespace with one workload whose Pods are equal."""
    image = cluster.push(cluster.key)
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "web", "controller": True}
    status = {
        "phase": "Running",
        "containerStatuses": [{"name": pod_spec(image)["containers"][0]["name"], "imageID": image}],
    }
    existing = 0

    async def measure(size: int) -> Run:
        nonlocal existing
        spec = {"replicas": size, "template": {"spec": pod_spec(image)}}
        metadata = {"name": "web", "namespace": "shop", "uid": "web"}
        cluster.api.put("replicasets", {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata, "spec": spec})
        for number in range(existing, size):
            of_pod = {"name": f"web-{number}", "namespace": "shop", "ownerReferences": [owner]}
            cluster.api.put(
                "pods", {"apiVersion": "v1", "kind": "Pod", "metadata": of_pod, "spec": pod_spec(image), "status": status}
            )
        existing = size
        with tempfile.TemporaryDirectory() as folder:
            access = (f"--kubeconfig={cluster.api.kubeconfig(Path(folder))}", f"--insecure-registry={cluster.registry.host}")
            return await _passing("verify", "--running", "-n", "shop", *access)

    yield await _row("verify --running; equal Pods of a workload", measure, sizes)


async def files(_cluster: Cluster, sizes: Sequence[int]) -> AsyncIterator[Row]:
    """Verify files that share a signed list of checksums, and large files that have a bundle each."""
    sigstore = PrivateSigstore()

    async def batch(folder: Path, entries: Sequence[dict[str, Any]], signed: bytes) -> Run:
        trust = {"type": "file", "signature": "bundle", "identity": SUBJECT, "issuer": ISSUER, "trusted_root": "root"}
        documents = {
            "bundle": sigstore.sign_message(content=signed),
            "root": sigstore.document(),
            "batch.json": {"artifacts": [each | trust for each in entries]},
        }
        for name, document in documents.items():
            (folder / name).write_text(json.dumps(document), encoding="utf-8")
        return await _passing("batch", folder / "batch.json")

    async def listed(size: int) -> Run:
        names = [f"tool-{number}" for number in range(size)]
        listing = "".join(f"{hashlib.sha256(name.encode()).hexdigest()}  {name}\n" for name in names).encode()
        with tempfile.TemporaryDirectory() as folder:
            for name, content in {"SUMS": listing, **{name: name.encode() for name in names}}.items():
                (Path(folder) / name).write_bytes(content)
            return await batch(Path(folder), [{"path": name, "checksums": "SUMS"} for name in names], listing)

    async def memory(mebibytes: int) -> float:
        content = bytes(mebibytes * MIB)
        with tempfile.TemporaryDirectory() as folder:
            (Path(folder) / "tool").write_bytes(content)
            return (await batch(Path(folder), [{"path": "tool"}] * _FILES, content)).mebibytes

    yield await _row("batch; entries that share a signed list", listed, sizes)
    small, large = await memory(8), await memory(80)
    what = f"batch; peak memory for {_FILES} files with bundles, of 8 / 80 MiB each"
    yield Row(what, f"{small:.0f} / {large:.0f} MiB", f"<= {_MORE_MEMORY:g} MiB more", large - small <= _MORE_MEMORY)
