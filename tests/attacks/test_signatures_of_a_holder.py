"""`storedAs`: the signature of an index or manifest is deleted, or buried under newer referrers."""

import json

import pytest

from controller.base.model.reference import Digest
from controller.policy.api.predicate_types import VULN
from controller.tools.demo.images import Image
from controller.tools.demo.signer import Style
from tests.support.builders.indexes import CLEAN, DENIED
from tests.support.builders.stored_documents import scanned
from tests.support.drivers.gates import authority
from tests.support.scenes.stored_documents import (
    ALLOWED,
    INDEX,
    MANIFEST,
    RELEASE,
    UNTRUSTED,
    DocumentScene,
    document_scene,
    requiring,
    stored_sbom_policy,
)
from tests.support.servers import faults


async def passes(scene: DocumentScene, image: Image, way: str, failing: str = "") -> bool:
    """Evaluate the image while requests with this path fail."""
    scene.registry.heal()
    if failing:
        scene.registry.inject(faults.status(503), path=failing)
    return (await scene.report(image, stored_sbom_policy(way))).passed


def scan_nightly(scene: DocumentScene, index: Image, nights: range) -> None:
    for night in nights:
        scene.signer.attest(index, RELEASE, predicate_type=VULN, predicate={"night": night}, style=Style.BUNDLE)


@pytest.mark.parametrize("documents_per_image", [16, 2], ids=["first round", "later round"])
@pytest.mark.parametrize("way", [INDEX, MANIFEST])
@pytest.mark.parametrize(("style", "elsewhere"), [(Style.TAG, "/referrers/"), (Style.BUNDLE, ".sig")])
async def test_a_deleted_signature_does_not_bridge_an_outage(
    way: str, style: Style, elsewhere: str, documents_per_image: int
) -> None:
    async with document_scene(documents_per_image=documents_per_image) as scene:
        if way == INDEX:
            image, _ = scene.documents.built(CLEAN)
            holder = image
        else:
            image, _ = scene.documents.platforms()
            holder = scene.documents.attach(image, scanned(CLEAN))
            for number in range(3):
                scene.documents.attach(image, scanned(f"unsigned-{number}"))
        (stored,) = scene.signer.sign(holder, RELEASE, style=style)
        assert await passes(scene, image, way)
        assert await passes(scene, image, way, failing=elsewhere)
        assert await passes(scene, image, way, failing="/v2/")

        scene.registry.delete_manifest(image.path, stored.digest)
        if style is Style.TAG:  # the documents are still listed, and only their signatures cannot be
            elsewhere = f"/referrers/{holder.digest}"
        assert not await passes(scene, image, way, failing=elsewhere)
        assert not await passes(scene, image, way, failing="/v2/")


async def test_a_signature_without_its_blob_does_not_bridge_an_outage() -> None:
    async with document_scene() as scene:
        index, _ = scene.documents.built(CLEAN)
        (stored,) = scene.signer.sign(index, RELEASE, annotations={"build": "1"})
        assert await passes(scene, index, INDEX)
        scene.signer.sign(index, UNTRUSTED)
        scene.registry.delete_blob(index.path, Digest.parse(json.loads(stored.content)["layers"][0]["digest"]))
        assert not await passes(scene, index, INDEX, failing="/referrers/")
        assert not await passes(scene, index, INDEX, failing="/v2/")


async def test_the_deletion_of_another_signature_changes_nothing() -> None:
    async with document_scene() as scene:
        index, _ = scene.documents.built(CLEAN)
        scene.sign(index)
        (other,) = scene.signer.sign(index, UNTRUSTED, style=Style.BUNDLE)
        assert await passes(scene, index, INDEX)
        scene.registry.delete_manifest(index.path, other.digest)
        assert await passes(scene, index, INDEX, failing=".sig")


@pytest.mark.parametrize("select", ["Any", "All"])
@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
@pytest.mark.parametrize(("package", "expected"), [(CLEAN, ALLOWED), (DENIED, ("Deny", {"PackageDenied"}))])
async def test_scans_do_not_bury_the_signature_of_an_index(
    select: str, style: Style, package: str, expected: tuple[str, set[str]]
) -> None:
    async with document_scene(referrers_per_image=2) as scene:
        index, _ = scene.documents.built(CLEAN, package)
        scan_nightly(scene, index, range(3))
        scene.sign(index, style=style)
        scan_nightly(scene, index, range(3, 6))
        assert await scene.result(index, stored_sbom_policy(INDEX, select=select)) == expected


async def test_a_buried_signature_bridges_an_outage_until_it_is_deleted() -> None:
    async with document_scene(referrers_per_image=2) as scene:
        index, _ = scene.documents.built(CLEAN)
        scan_nightly(scene, index, range(3))
        (stored,) = scene.signer.sign(index, RELEASE, style=Style.BUNDLE)
        scan_nightly(scene, index, range(3, 6))
        assert await passes(scene, index, INDEX)
        assert await passes(scene, index, INDEX, failing="/v2/")
        scene.registry.delete_manifest(index.path, stored.digest)
        assert not await passes(scene, index, INDEX, failing=".sig")


async def test_an_index_does_not_pass_while_referrers_that_may_be_signatures_are_unread() -> None:
    async with document_scene(referrers_per_image=2, evidence_rounds=2) as scene:
        index, _ = scene.documents.built(CLEAN)
        scene.sign(index)
        scan_nightly(scene, index, range(5))
        report = await scene.report(index, stored_sbom_policy(INDEX, select="All"))
        assert not report.passed
        assert "limits.referrersPerImage" in str(report.policies[0].requirements[0].reason)


async def test_an_outage_hides_no_document_of_an_index_that_was_signed_anew() -> None:
    async with document_scene() as scene:
        index, (_, with_denied) = scene.documents.built(CLEAN, DENIED)
        rule = stored_sbom_policy(INDEX, select="All")
        rule["spec"]["require"][0]["onMissing"] = "Ignore"
        (old,) = scene.signer.sign(index, RELEASE)
        assert await scene.result(index, rule) == ("Deny", {"PackageDenied"})
        scene.registry.delete_manifest(index.path, old.digest)
        scene.sign(index, style=Style.BUNDLE)

        for failing in (f"/manifests/{with_denied.digest}", "/v2/"):
            scene.registry.inject(faults.status(503), path=failing)
            assert await scene.result(index, rule) == ("Deny", {"RegistryError"})


async def test_an_outage_hides_no_document_beside_a_missing_layer() -> None:
    async with document_scene() as scene:
        index, (_, with_denied) = scene.documents.built(CLEAN, DENIED)
        rule = stored_sbom_policy(INDEX, select="All")
        rule["spec"]["require"][0]["onMissing"] = "Ignore"
        scene.sign(index)
        stored = scene.registry.manifest(index.path, with_denied.digest)
        assert stored
        _, provenance = json.loads(stored.content)["layers"]
        scene.registry.delete_blob(index.path, Digest.parse(provenance["digest"]))
        assert await scene.result(index, rule) == ("Deny", {"PackageDenied"})

        scene.registry.inject(faults.status(503))
        assert await scene.result(index, rule) == ("Deny", {"RegistryError"})


async def test_the_signature_of_an_older_document_bridges_an_outage_only_within_max_stale() -> None:
    async with document_scene(documents_per_image=1) as scene:
        image, _ = scene.documents.platforms()
        older, newer = (scene.documents.attach(image, scanned(f"{CLEAN}-{number}")) for number in range(2))
        (signature,) = scene.signer.sign(older, RELEASE)
        scene.signer.sign(newer, UNTRUSTED)
        own, neighbors = requiring("sbom", MANIFEST), requiring("sbom", MANIFEST)
        neighbors["spec"]["authorities"] = [authority("release", UNTRUSTED)]
        assert await scene.result(image, own) == ALLOWED
        scene.registry.delete_manifest(image.path, signature.digest)
        scene.gate.clock.pass_(2 * 24 * 3600)
        assert await scene.result(image, neighbors) == ALLOWED  # this renews only the first round

        scene.registry.inject(faults.status(503))
        assert await scene.result(image, own) == ("Deny", {"RegistryError"})
