"""Measure how soon the operator has evaluated 3,000 Pods against a new feed of advisories: `python -m bench.new_feed`.

The Pods have 500 images, each with a signature and an SBOM of 300 npm packages. The feeds have 250,000 records, and the
second affects 5 images. All cached evidence has expired when it arrives, as on the next day.
"""

import asyncio
import sys
import tempfile
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any, Final

from bench.cluster import Cluster, avoid_own_pauses, cpu_time, metric, running_cluster, until_metric
from bench.operator_size import ROUNDS, put_pods, running_operator
from bench.processes import resident
from bench.table import Row, print_table
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.advisories import feed_bytes, osv_record
from tests.support.builders.documents import syft_components
from tests.support.builders.evidence import bill
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook_in_cluster import put
from tests.support.scenes.feeds import advisory_feed, push_feed

_IMAGES: Final = 500
_AFFECTED: Final = 5
_RECORDS: Final = 250_000
_TTL: Final = 15


def _sbom(image_number: int) -> dict[str, Any]:
    """Return an SBOM in which every package has a version that no other image has."""
    version = f"1.{image_number}.0"
    components = [
        component | {"version": version, "purl": f"pkg:npm/{component['name']}@{version}"}
        for component in syft_components(300)
    ]
    return bill(CYCLONEDX) | {"components": components}


def _fill(cluster: Cluster) -> None:
    signer = Signer(cluster.registry)
    images = [ImageBuilder(cluster.registry).image(f"shop/app{number}", "1") for number in range(_IMAGES)]
    for number, image in enumerate(images):
        signer.sign(image, cluster.key)
        signer.attest(image, cluster.key, predicate_type=CYCLONEDX, predicate=_sbom(number))
    put_pods(cluster, images)
    require = [{"name": "signed", "signature": {}}, {"name": "sbom", "sbom": {"advisories": ["daily"]}}]
    match = {"images": [f"{cluster.registry.host}/shop/**"]}
    put(cluster.api, policy(match=match, authorities=[authority("release", cluster.key)], require=require))
    put(cluster.api, advisory_feed(cluster.registry))


def _feeds() -> tuple[bytes, bytes]:
    records = [osv_record(f"MAL-2025-{number}", "npm", f"malware-{number}") for number in range(_RECORDS)]
    hijacked = osv_record("MAL-2026-1", "npm", "part-7", versions=[f"1.{number}.0" for number in range(_AFFECTED)])
    return feed_bytes(*records), feed_bytes(*records, hijacked)


async def _rows(folder: Path) -> AsyncIterator[Row]:
    first, second = _feeds()
    async with running_cluster() as cluster:
        _fill(cluster)
        push_feed(cluster.registry, first)
        settings = {"cache": {"evidenceTtl": f"{_TTL}s"}, "limits": {"feedRefresh": "1s"}}
        async with running_operator(cluster, folder, settings) as operator:
            await until_metric(operator, ROUNDS, 1)
            await asyncio.sleep(_TTL)
            cluster.registry.requests.clear()
            rounds, used, started = await metric(operator, ROUNDS), cpu_time(operator), time.monotonic()
            push_feed(cluster.registry, second)
            await until_metric(operator, ROUNDS, rounds + 1)
            seconds, used = time.monotonic() - started, cpu_time(operator) - used
            denied = await metric(operator, 'sigward_running_images{verdict="Deny"}')
            paths = [request.path for request in cluster.registry.requests]
            blobs = sum(f"/shop/app{number}/blobs/" in path for number in range(_AFFECTED, _IMAGES) for path in paths)
            yield Row("from the push to the end of the round", f"{seconds:.0f} s", "<= 60 s", seconds <= 60)
            yield Row("the operator's CPU time and memory", f"{used:.0f} s, {resident(operator.pid):.0f} MiB", "", None)
            yield Row("images that fail", f"{denied:.0f}", str(_AFFECTED), denied == _AFFECTED)
            yield Row("SBOMs of unaffected images that are downloaded again", str(blobs), "0", blobs == 0)


if __name__ == "__main__":
    avoid_own_pauses()
    with tempfile.TemporaryDirectory() as temporary:
        sys.exit(asyncio.run(print_table(_rows(Path(temporary)))))
