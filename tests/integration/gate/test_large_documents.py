"""An SBOM of 50 MB is evaluated under the default limits and within its memory limit (bench/methods.md)."""

import asyncio
import json
import sys
from typing import Any

import pytest

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.documents import syft_components
from tests.support.builders.evidence import bill
from tests.support.signers.keys import signing_key

MEGABYTE = 1_000_000
MEMORY_MIB = 512
"""The additional memory that the process may use to read a document of the largest size (ADR 0014)."""


async def run_document_probe(*arguments: str) -> list[dict[str, Any]]:
    command = (sys.executable, "-m", "tests.support.drivers.document_probe", *arguments)
    process = await asyncio.create_subprocess_exec(*command, stdout=asyncio.subprocess.PIPE)
    out, _ = await process.communicate()
    return [json.loads(line) for line in out.splitlines()]


@pytest.mark.slow
@pytest.mark.linux
async def test_a_large_sbom_is_evaluated_within_the_memory_limit(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    small, large = images.image("shop/small", "1.0"), images.image("shop/web", "1.0")
    parts = syft_components(99_000)
    parts[-1] |= {"purl": "pkg:npm/event-stream@3.3.6", "name": "event-stream", "version": "3.3.6"}
    document: dict[str, Any] = {**bill(CYCLONEDX), "components": parts[:10]}
    signer.attest(small, signing_key(), predicate_type=CYCLONEDX, predicate=document)
    document["components"] = parts
    document["metadata"] = {"note": "x" * (50 * MEGABYTE - len(json.dumps(parts, separators=(",", ":"))))}
    signer.attest(large, signing_key(), predicate_type=CYCLONEDX, predicate=document)
    del document, parts
    warm, result = await run_document_probe(registry.host, str(small.pinned), str(large.pinned), signing_key().public_pem)
    assert (warm["verdict"], warm["codes"]) == ("Allow", [])
    assert (result["verdict"], result["codes"]) == (
        "Deny",
        ["PackageDenied"],
    )  # the denied package is the last in the document
    assert result["growth"] < MEMORY_MIB
