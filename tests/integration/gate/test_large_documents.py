"""An SBOM of 50 MB is evaluated under the default limits and within its memory limit (bench/methods.md)."""

import asyncio
import json
import sys
from pathlib import Path
from typing import Any

import pytest

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.documents import syft_components
from tests.support.builders.evidence import bill
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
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


@pytest.mark.slow
async def test_raising_attestation_bytes_alone_admits_a_larger_sbom(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer, tmp_path: Path
) -> None:
    image = images.image("shop/cuda", "1.0")
    document = {**bill(CYCLONEDX), "metadata": {"note": "x" * 54 * MEGABYTE}}  # 69 MiB in its envelope
    signer.attest(image, signing_key(), predicate_type=CYCLONEDX, predicate=document)
    corp = policy(authorities=[authority("release", signing_key())], require=[{"name": "bill", "sbom": {}}])
    (tmp_path / "corp.json").write_text(json.dumps(corp), encoding="utf-8")
    (tmp_path / "settings.yaml").write_text("limits: {attestationBytes: 128Mi}", encoding="utf-8")
    command = ("verify", image.pinned, "--policy", tmp_path / "corp.json", "--insecure-registry", registry.host)

    refused = await sigward(*command)
    assert (refused.code, "limits.attestationBytes" in refused.out) == (1, True), refused.out
    admitted = await sigward(*command, "--config", tmp_path / "settings.yaml")
    assert admitted.code == 0, admitted.out
