"""`storedAs` in the commands: explanations, advice and records."""

import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import Image
from tests.support.builders.indexes import CLEAN, DENIED
from tests.support.builders.stored_documents import scanned
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.scenes.stored_documents import INDEX, MANIFEST, DocumentScene, document_scene, stored_sbom_policy


@pytest.fixture
async def scene() -> AsyncIterator[DocumentScene]:
    async with document_scene() as running:
        yield running


async def run(command: str, image: Image, wanted: dict[str, Any], folder: Path) -> CommandResult:
    (folder / "policy.yaml").write_text(yaml.safe_dump(wanted))
    reach = ("--insecure-registry", image.repository.registry)
    return await sigward(command, image.pinned, "--policy", folder / "policy.yaml", *reach)


def words(result: CommandResult) -> str:
    return re.sub(r"[\s│]+", " ", result.out)


async def test_a_refusal_names_the_value_with_which_an_index_passes(scene: DocumentScene, tmp_path: Path) -> None:
    index, _ = scene.documents.built(CLEAN, CLEAN)
    scene.sign(index)
    refusal = words(await run("explain", index, stored_sbom_policy(), tmp_path))
    assert "only a document in the index, which is accepted only with storedAs: SignedIndex" in refusal
    assert "with storedAs: [Attestation, SignedIndex]" in refusal
    assert "[Attestation, SignedManifest], the document is accepted if a trusted signer has signed the manifest" in refusal

    explained = await run("explain", index, stored_sbom_policy(INDEX), tmp_path)
    assert explained.code == 0
    assert re.search(r"attestation manifest sha256:\S+ layer 1", words(explained))
    assert "document in a signed index" in words(explained)


async def test_a_refusal_names_no_document_of_another_type(scene: DocumentScene, tmp_path: Path) -> None:
    index, _ = scene.documents.built(CLEAN)
    assert "storedAs" not in words(await run("verify", index, stored_sbom_policy(formats=["CycloneDX"]), tmp_path))


async def test_the_advice_for_a_referrer_leads_to_a_pass(scene: DocumentScene, tmp_path: Path) -> None:
    image, _ = scene.documents.platforms()
    without_document = words(await run("verify", image, stored_sbom_policy(MANIFEST), tmp_path))
    assert "oras attach --artifact-type application/vnd.cyclonedx+json" in without_document
    assert "cosign attest" not in without_document

    referrer = scene.documents.attach(image, scanned(CLEAN))
    assert "storedAs: [Attestation, SignedManifest]" in words(await run("explain", image, stored_sbom_policy(), tmp_path))
    unsigned = words(await run("verify", image, stored_sbom_policy(MANIFEST), tmp_path))
    assert "without a signature, which storedAs: SignedManifest needs" in unsigned
    assert referrer.digest.short in unsigned

    scene.sign(referrer)
    assert (await run("verify", image, stored_sbom_policy(MANIFEST), tmp_path)).code == 0


async def test_the_advice_for_an_index_is_to_sign_it_or_to_build_again(scene: DocumentScene, tmp_path: Path) -> None:
    index, _ = scene.documents.built(CLEAN, DENIED)
    unsigned = words(await run("verify", index, stored_sbom_policy(INDEX), tmp_path))
    assert "in an index that is signed by" in unsigned
    assert "IndexOrEach" not in unsigned
    scene.sign(index)
    denied = words(await run("verify", index, stored_sbom_policy(INDEX), tmp_path))
    assert "run your pipeline again" in denied
    assert "cosign attest" not in denied


async def test_a_record_without_a_policy_has_the_documents(scene: DocumentScene, tmp_path: Path) -> None:
    index, manifests = scene.documents.built(CLEAN, CLEAN)
    scene.sign(index, *manifests, scene.documents.attach(index.platforms[0], scanned(CLEAN)))
    recorded = await sigward("record", index.pinned, "-o", tmp_path / "record", "--insecure-registry", scene.registry.host)
    assert recorded.code == 0
    await scene.registry.stop()

    policies = [
        stored_sbom_policy(INDEX, name="index"),
        stored_sbom_policy(MANIFEST, name="manifest", platforms="Each", select="All"),
    ]
    (tmp_path / "policy.yaml").write_text(yaml.safe_dump_all(policies))
    case = {"name": "recorded", "image": str(index.pinned), "expect": {"verdict": "Allow"}}
    (tmp_path / "sigward-test.yaml").write_text(
        yaml.safe_dump({"policies": ["policy.yaml"], "record": "record", "tests": [case]})
    )
    tested = await sigward("test", tmp_path)
    assert tested.code == 0, tested.out
