"""`find` searches the documents inside an index and in manifests (`storedAs`)."""

import json

import pytest
import yaml

from controller.tools.demo.images import Image
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer
from tests.support.builders.stored_documents import DocumentBuilder, scanned, stored_statement
from tests.support.drivers.commandline import sigward
from tests.support.scenes.find import CLEAN, SearchScene, policy_trusting
from tests.support.servers import faults
from tests.support.signers.keys import signing_key

EVIL = ("--package", "pkg:npm/evil")


def built(scene: SearchScene, name: str, *packages: str, by: str = "release") -> Image:
    """Deploy an index with an SBOM for a platform per package. Without `by`, it is not signed."""
    index, _ = DocumentBuilder(scene.registry, f"shop/{name}").built(*packages)
    scene.deployments[name] = str(index.pinned)
    if by:
        Signer(scene.registry).sign(index, signing_key(by))
    return index


@pytest.mark.slow
async def test_documents_in_an_index_count_through_its_signature(scene: SearchScene) -> None:
    built(scene, "clean", "good", "good")
    built(scene, "hit", "good", "evil")
    built(scene, "unknown-key", "evil", by="untrusted")
    built(scene, "unsigned", "evil", by="")

    unknown = ["unknown-key linux/amd64", "unsigned linux/amd64"]
    assert await scene.answer(*EVIL) == (1, ["hit linux/arm64/v8"], unknown)
    assert "2 images: documents without a trusted signer were left out" in (await scene.find(*EVIL)).out
    matches = (await scene.find(*EVIL, "--unverified", "-o", "json")).document["matches"]
    assert [(each["workload"], each["verified"]) for each in matches] == [
        ("hit", True),
        ("unknown-key", False),
        ("unsigned", False),
    ]


async def test_attached_files(scene: SearchScene) -> None:
    for name in ("signed", "unsigned"):
        manifest = DocumentBuilder(scene.registry, f"shop/{name}").attach(scene.image(name), scanned("evil"))
        if name == "signed":
            Signer(scene.registry).sign(manifest, signing_key("release"))
    Signer(scene.registry).append(scene.image("tag"), "sbom", "text/spdx+json", json.dumps(scanned("evil")).encode(), {})

    assert await scene.answer(*EVIL) == (1, ["signed"], ["tag", "unsigned"])
    assert await scene.answer(*EVIL, "--unverified") == (1, ["signed", "tag", "unsigned"], [])


async def test_the_sbom_of_a_stage_or_of_another_image_proves_nothing(scene: SearchScene) -> None:
    builder = DocumentBuilder(scene.registry)
    amd64, arm64 = builder.platforms()
    of_stage = builder.attestation_manifest(stored_statement(amd64, scanned("good", "sbom-build")))
    index = builder.index([amd64], [of_stage])
    of_other = builder.attestation_manifest(stored_statement(arm64, scanned("good")), subject=index)
    for holder in (index, of_other):
        Signer(scene.registry).sign(holder, signing_key("release"))
    scene.deployments["web"] = str(index.pinned)

    assert await scene.answer(*EVIL) == (3, [], ["web linux/amd64"])
    assert await scene.answer(*EVIL, "--unverified") == (3, [], ["web linux/amd64"])


async def test_a_requirement_decides_which_storage_proves_absence(scene: SearchScene) -> None:
    built(scene, "clean", "good")
    built(scene, "hit", "evil")

    scene.policies = [policy_trusting("release", require=[{"name": "sbom", "sbom": {}}])]
    assert await scene.answer(*EVIL) == (1, ["hit linux/amd64"], ["clean linux/amd64", "hit linux/amd64"])
    scene.policies = [policy_trusting("release", require=[{"name": "sbom", "sbom": {"storedAs": ["SignedIndex"]}}])]
    assert await scene.answer(*EVIL) == (1, ["hit linux/amd64"], [])


async def test_an_unread_signature_of_the_index_may_hide_a_document(scene: SearchScene) -> None:
    index = built(scene, "web", "evil")
    scene.sbom(index.platforms[0], CLEAN)
    scene.registry.inject(faults.status(401), Kind.MANIFEST, path=r"\.sig$")

    assert await scene.answer(*EVIL) == (3, [], ["web"])


async def test_the_printed_policy_names_the_storage(scene: SearchScene) -> None:
    built(scene, "web", "good", "evil")

    printed = yaml.safe_load((await scene.find(*EVIL, "--print-policy")).out)

    printed["spec"]["mode"] = "Enforce"
    scene.policies = [printed]
    ran = await sigward("verify", *scene.flags())
    assert (ran.code, "PackageDenied" in ran.out) == (1, True)
