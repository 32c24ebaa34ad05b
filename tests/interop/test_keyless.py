"""The webhook verifies keyless signatures of a private Sigstore in real registries, and refuses each after one change."""

import asyncio
from pathlib import Path

import pytest

from controller.base.settings import Limits
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.interop.registry_client import Repository, mirror
from tests.interop.tools import RunningRegistry
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook import Response, Webhook, reasons
from tests.support.signers.authorities import Identity
from tests.support.signers.keyless import PRIVATE_REPOSITORY, SHAPES, trust_root_of, trusting
from tests.support.signers.sigstore import PrivateSigstore

pytestmark = pytest.mark.interop

PRIVATE, SPARE = PrivateSigstore("private"), PrivateSigstore("spare")
UNLOGGED = "bundle, timestamp alone"
EVERY = {**SHAPES, UNLOGGED: PRIVATE_REPOSITORY}


async def push_signed(peer: RunningRegistry, shape: str) -> str:
    """Push an image with a signature of this shape to the real registry. Return its reference by digest."""
    path = f"keyless/{''.join(letter if letter.isalnum() else '-' for letter in shape.lower())}".replace("--", "-")
    async with EmbeddedRegistry(referrers_api=peer.referrers_api) as registry:
        image: Image = ImageBuilder(registry).image(path, "1")
        EVERY[shape](registry, image, PRIVATE, PRIVATE.holder())
        target = Repository(peer.host, path)
        await asyncio.to_thread(mirror, Repository(registry.host, path), target)
    return target.named(str(image.digest))


async def validate(
    folder: Path, host: str, image: str, root: PrivateSigstore = PRIVATE, *, log: str = "Optional", **identity: object
) -> tuple[Response, list[str]]:
    authority = {**trusting(**identity), "transparencyLog": log}
    documents = {"corp": policy(authorities=[authority]), "private": trust_root_of(root)}
    async with Webhook(folder, documents, local(host, limits=Limits(lame_duck=0))) as webhook:
        response = await webhook.validate(review(pod(image)))
        return response, reasons(webhook, response)


@pytest.mark.parametrize("shape", EVERY)
async def test_every_shape_is_verified_in_each_kind_of_registry(peer: RunningRegistry, shape: str, tmp_path: Path) -> None:
    image = await push_signed(peer, shape)
    response, why = await validate(tmp_path / "good", peer.host, image, log="Required")
    if shape == UNLOGGED:
        assert (response.allowed, why) == (False, ["LogRequired"])
        response, _ = await validate(tmp_path / "unlogged", peer.host, image)
    assert response.allowed, response.message
    _, why = await validate(tmp_path / "identity", peer.host, image, subject={"exact": "https://github.com/acme/other"})
    assert why == ["WrongSubject"]
    _, why = await validate(tmp_path / "root", peer.host, image, SPARE)
    assert why == ["CertificateUntrusted"]


async def test_an_untrusted_identity_of_the_same_root_is_refused(peer: RunningRegistry, tmp_path: Path) -> None:
    other = PRIVATE.holder(Identity(subject="https://github.com/evil/shop/.github/workflows/release.yml@refs/heads/main"))
    async with EmbeddedRegistry(referrers_api=peer.referrers_api) as registry:
        image = ImageBuilder(registry).image("keyless/evil", "1")
        SHAPES["bundle, Rekor 1"](registry, image, PRIVATE, other)
        target = Repository(peer.host, "keyless/evil")
        await asyncio.to_thread(mirror, Repository(registry.host, "keyless/evil"), target)
    response, why = await validate(tmp_path, peer.host, target.named(str(image.digest)))
    assert (response.allowed, why) == (False, ["WrongSubject"])
