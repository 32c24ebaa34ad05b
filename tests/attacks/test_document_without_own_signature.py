"""Attack 44: a document is accepted through a signature that does not cover it, or for an image it does not describe."""

from collections.abc import AsyncIterator

import pytest

from controller.policy.api.predicate_types import CYCLONEDX, OPENVEX, SPDX, VULN
from controller.tools.demo.signer import Style
from tests.support.builders import scans
from tests.support.builders.indexes import CLEAN, DENIED, config_of, lines, platform_cyclonedx, syft_spdx, trivy_scan
from tests.support.builders.stored_documents import BUILDER, PROVENANCE, SLSA, scanned, stored_statement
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

MISSING = ("Deny", {"NoEvidence"})
OTHER_IMAGE = ("Deny", {"WrongDigest"})


@pytest.fixture
async def scene() -> AsyncIterator[DocumentScene]:
    async with document_scene(referrers_api=False) as running:
        yield running


async def test_a_signed_referrer_is_copied_to_another_image(scene: DocumentScene) -> None:
    good, evil = scene.documents.platforms()
    referrer = scene.documents.attach(good, scanned(CLEAN))
    scene.sign(referrer)
    assert await scene.result(good, stored_sbom_policy(MANIFEST)) == ALLOWED

    scene.documents.list_as_referrer(evil, referrer)
    assert await scene.result(evil, stored_sbom_policy(MANIFEST)) == OTHER_IMAGE

    rewritten = scene.documents.attach(evil, scanned(CLEAN))
    scene.documents.list_as_referrer(evil, rewritten)
    scene.signer.copy(referrer, rewritten)
    assert await scene.result(evil, stored_sbom_policy(MANIFEST)) == OTHER_IMAGE


@pytest.mark.parametrize(
    ("of_manifest", "of_statement", "counts"),
    [("own", None, True), (None, "own", True), (None, None, False), ("own", "other", False), ("other", "own", False)],
)
async def test_every_subject_must_name_the_image(
    scene: DocumentScene, of_manifest: str | None, of_statement: str | None, *, counts: bool
) -> None:
    own, other = scene.documents.platforms()
    named = {"own": own, "other": other, None: None}
    document = stored_statement(named[of_statement], scanned(CLEAN))
    manifest = scene.documents.attestation_manifest(document, subject=named[of_manifest])
    scene.documents.list_as_referrer(own, manifest)
    scene.sign(manifest)
    assert await scene.result(own, stored_sbom_policy(MANIFEST)) == (ALLOWED if counts else OTHER_IMAGE)


@pytest.mark.parametrize("way", [INDEX, MANIFEST])
async def test_attestation_manifests_are_swapped(scene: DocumentScene, way: str) -> None:
    index, (clean, denied) = scene.documents.built(CLEAN, DENIED)
    swapped = scene.documents.index(index.platforms, (clean, clean))
    scene.sign(clean, denied, swapped)
    assert await scene.result(swapped, stored_sbom_policy(way)) == OTHER_IMAGE


async def test_an_attestation_manifest_is_replaced_under_the_signature_of_the_index(scene: DocumentScene) -> None:
    index, (denied,) = scene.documents.built(DENIED)
    scene.sign(index)
    forged = scene.documents.attestation_manifest(stored_statement(index.platforms[0], scanned(CLEAN)))
    changed = scene.documents.index(index.platforms, (forged,))
    scene.signer.copy(index, changed)
    assert await scene.result(changed, stored_sbom_policy(INDEX)) == OTHER_IMAGE

    stored = scene.registry.manifest(forged.path, forged.digest)
    assert stored is not None
    scene.registry.inject(faults.content(stored.content), path=str(denied.digest))
    assert await scene.result(index, stored_sbom_policy(INDEX)) == ("Deny", {"DigestMismatch"})


async def test_an_unsigned_index_is_built_around_signed_platforms(scene: DocumentScene) -> None:
    index, _ = scene.documents.built(CLEAN, CLEAN)
    scene.sign(*index.platforms)
    for platforms in ("Index", "Each"):
        assert await scene.result(index, stored_sbom_policy(INDEX, MANIFEST, platforms=platforms)) == MISSING
    for platform in index.platforms:  # under `platforms: Index`, these count only through the index
        scene.signer.attest(platform, RELEASE, predicate_type=CYCLONEDX, predicate=platform_cyclonedx(CLEAN))
    scene.signer.sign(index, UNTRUSTED)
    each = stored_sbom_policy(platforms="Each", name="each")
    assert await scene.result(index, stored_sbom_policy("Attestation", INDEX), each) == ("Deny", {"WrongKey"})


async def test_a_document_of_the_index_is_listed_for_the_platform_that_it_does_not_describe(scene: DocumentScene) -> None:
    amd64, arm64 = scene.documents.platforms()
    index = scene.documents.index((amd64, arm64), ())
    manifest = scene.documents.attestation_manifest(stored_statement(index, syft_spdx(index, amd64)), subject=index)
    scene.sign(manifest)
    for image in (index, arm64):
        scene.documents.list_as_referrer(image, manifest)
    report = await scene.report(index, stored_sbom_policy(MANIFEST, platforms="IndexOrEach"))
    assert lines(report) == [("linux/amd64", "Pass"), ("linux/arm64/v8", "WrongDigest")]


async def test_an_attestation_about_the_index_is_no_signature_of_it(scene: DocumentScene) -> None:
    index, _ = scene.documents.built(CLEAN)
    scene.signer.attest(index, RELEASE, predicate_type=SLSA, predicate=PROVENANCE, style=Style.BUNDLE)
    assert await scene.result(index, stored_sbom_policy(INDEX)) == MISSING


async def test_a_revoked_signer_covers_no_document(scene: DocumentScene) -> None:
    index, _ = scene.documents.built(CLEAN)
    scene.sign(index)
    wanted = stored_sbom_policy(INDEX)
    wanted["spec"]["revoked"] = {"keys": [RELEASE.fingerprint]}
    assert await scene.result(index, wanted) == ("Deny", {"Revoked"})


@pytest.mark.parametrize("way", [INDEX, MANIFEST])
@pytest.mark.parametrize(
    ("documents", "codes"),
    [
        ([(DENIED, "sbom"), (CLEAN, "sbom-build")], {"PackageDenied"}),
        ([(DENIED, "web"), (CLEAN, "build")], {"PackageDenied"}),
        ([(CLEAN, "sbom-context")], {"WrongPredicateType"}),
        ([(CLEAN, "sbom"), (DENIED, "sbom-build")], set()),
    ],
)
async def test_the_sbom_of_a_build_stage_stands_in_for_that_of_the_image(
    scene: DocumentScene, way: str, documents: list[tuple[str, str]], codes: set[str]
) -> None:
    image, _ = scene.documents.platforms()
    manifest = scene.documents.attestation_manifest(*(stored_statement(image, scanned(*each), SPDX) for each in documents))
    index = scene.documents.index((image,), (manifest,))
    scene.sign(index, manifest)
    assert (await scene.result(index, stored_sbom_policy(way, select="Any" if codes else "All")))[1] == codes


async def test_embedded_provenance_names_a_builder_of_level_3(scene: DocumentScene) -> None:
    index, _ = scene.documents.built(CLEAN)
    scene.sign(index)
    assert await scene.result(index, requiring("provenance", INDEX, builders=[BUILDER])) == ALLOWED
    assert await scene.result(index, requiring("provenance", INDEX, builders=[BUILDER], level=2)) == (
        "Deny",
        {"LevelNotMet"},
    )


async def test_embedded_vex_suppresses_nothing(scene: DocumentScene) -> None:
    image, _ = scene.documents.platforms()
    scan = trivy_scan(image.digest, config_of(scene.registry, image), "CVE-2026-1")
    not_affected = {**scans.vex_statement(), "products": [{"@id": f"pkg:oci/web@sha256%3A{image.digest.hex}"}]}
    vex = scans.openvex(not_affected)
    manifest = scene.documents.attestation_manifest(
        stored_statement(image, scan, VULN), stored_statement(image, vex, OPENVEX)
    )
    scene.documents.list_as_referrer(image, manifest)
    scene.sign(manifest)
    wanted = requiring("vulnerabilities", MANIFEST, vex={"of": ["release"]})
    assert await scene.result(image, wanted) == ("Deny", {"Vulnerable"})
    assert await scene.result(image, requiring("attestation", MANIFEST, predicateType="openvex")) == (
        "Deny",
        {"WrongFormat"},
    )
    scene.signer.attest(image, RELEASE, predicate_type=OPENVEX, predicate=vex)
    assert await scene.result(image, wanted) == ALLOWED


async def test_a_failing_document_is_hidden_by_an_outage_or_by_foreign_signatures() -> None:
    async with document_scene(signatures_per_document=1) as scene:
        image, _ = scene.documents.platforms()
        scene.sign(scene.documents.attach(image, scanned(CLEAN)))
        failing, wanted = scene.documents.attach(image, scanned(DENIED)), stored_sbom_policy(MANIFEST, select="All")
        assert await scene.result(image, wanted) == ALLOWED

        scene.sign(failing)
        scene.registry.inject(faults.status(503), path="/blobs/")
        assert await scene.result(image, wanted) == ("Deny", {"RegistryError"})

        scene.registry.heal()
        scene.signer.sign(failing, UNTRUSTED)
        assert await scene.result(image, wanted) == ("Deny", {"LimitExceeded"})
