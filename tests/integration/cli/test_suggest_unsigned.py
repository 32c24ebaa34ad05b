"""`sigward suggest` leads to the guide for vendors that do not sign, but only for repositories without signed images."""

from pathlib import Path

import pytest

from controller.base.model.reference import Reference
from controller.tools.demo.signer import Signer
from tests.support.scenes.suggest import SBOM, SuggestScene
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.authorities import Identity
from tests.support.signers.keys import signing_key

SECTION = "Images of vendors that do not sign"
SUSPECT = "Unsigned images in repositories that may have signed ones"


@pytest.fixture
def scene(faulty_registry: FaultyRegistry, tmp_path: Path) -> SuggestScene:
    return SuggestScene(faulty_registry, tmp_path)


async def test_the_last_line_names_the_repositories_without_a_signature(scene: SuggestScene) -> None:
    scene.image(Identity())
    stray, vendor = scene.image(), scene.image(path="vendor/db")
    report = (await scene.suggest()).err
    assert report.splitlines()[-1].startswith(f"next: no signature was found in {vendor.repository}. ")
    assert SECTION in report.splitlines()[-1]
    unsigned, suspect = report.rpartition("\n\n")[0].split(SUSPECT)
    assert [str(image.reference) in unsigned for image in (vendor, stray)] == [True, False]
    assert [str(image.reference) in suspect for image in (vendor, stray)] == [False, True]
    assert SECTION in (await scene.suggest("-o", "html")).out


async def test_an_attestation_does_not_excuse_an_image_beside_signed_ones(scene: SuggestScene) -> None:
    scene.image(Identity())
    attested = scene.image(Identity(), attach=SBOM)
    report = (await scene.suggest()).err
    assert "instead of a signature" not in report
    assert str(attested.reference) in report.partition(SUSPECT)[2]


@pytest.mark.slow
@pytest.mark.parametrize("sign", ["a verified signature", "an unknown key", "an unread image", "a known publisher"])
async def test_a_repository_that_may_have_signed_images_is_not_offered(scene: SuggestScene, sign: str) -> None:
    unsigned, flags = scene.image(), []
    if sign == "a verified signature":
        scene.image(Identity())
    elif sign == "an unknown key":
        Signer(scene.registry).sign(scene.image(), signing_key("other"))
    elif sign == "an unread image":
        scene.names.append(f"{unsigned.repository}:absent")
    else:
        # The name in the workload is a copy of the publisher's, whose registry is mirrored completely.
        copy, original = scene.image(path="kedacore/keda"), Reference.parse("ghcr.io/kedacore/keda").repository
        scene.names[:] = [str(copy.reference)]
        mirror = f"{{mirrors: ['{scene.registry.host}'], mirrorsComplete: true}}"
        settings = f"remap: {{'{copy.repository}': {original}}}\nregistries: {{{original.registry}: {mirror}}}"
        flags = ["--config", str(scene.write("settings.yaml", settings))]
    report = (await scene.suggest(*flags)).err
    assert SUSPECT in report
    assert SECTION not in report
