"""After a response has expired, content that is named by its digest is confirmed, and not downloaded again."""

import asyncio
import json
import random
from collections.abc import AsyncIterator
from typing import Any

import pytest

from controller.base.model.reference import Digest
from controller.base.units import KIB
from controller.registry.auth.credentials import Anonymous, DockerConfig
from controller.registry.auth.pull_secret_logins import PullSecret, PullSecrets
from controller.registry.client import RegistryClient
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Style
from tests.support.drivers.gates import RunningGate, authority, codes, policy, snapshot
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.shared_evidence import ALL_GOOD, ATTESTED, TYPE
from tests.support.scenes.stored_documents import (
    ALLOWED,
    INDEX,
    RELEASE,
    UNTRUSTED,
    DocumentScene,
    document_scene,
    stored_sbom_policy,
)
from tests.support.servers import faults

LONG = 100 * KIB
EDITED = policy(
    authorities=[authority("release", RELEASE)],
    require=[{"name": "good", "attestation": ALL_GOOD | {"validations": [{"expression": "predicate.good == true"}]}}],
)


@pytest.fixture
async def scene() -> AsyncIterator[DocumentScene]:
    async with document_scene(attestations_per_image=3, referrers_per_image=3) as running:
        yield running


@pytest.fixture
def image(scene: DocumentScene) -> Image:
    return ImageBuilder(scene.registry).image("shop/web", "1")


def attest(
    scene: DocumentScene,
    image: Image,
    size: int = LONG,
    style: Style = Style.BUNDLE,
    key: Any = RELEASE,
    *,
    good: bool = True,
) -> Digest:
    """Return the digest of the statement's blob."""
    predicate = {"good": good, "padding": "x" * size}
    (manifest,) = scene.signer.attest(image, key, predicate_type=TYPE, predicate=predicate, style=style)
    return Digest.parse(json.loads(manifest.content)["layers"][-1]["digest"])


def downloads(scene: DocumentScene, *kinds: Kind) -> set[Digest]:
    """Return the content that was sent by its digest since the last call."""
    sent = [
        each.path for each in scene.registry.requests.of(Kind.BLOB, *kinds) if (each.method, each.status) == ("GET", 200)
    ]
    scene.registry.requests.clear()
    return {Digest.parse(path.rpartition("/")[2]) for path in sent if "/sha256:" in path}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(6))
async def test_a_repeated_lookup_downloads_nothing_and_answers_like_a_new_process(
    scene: DocumentScene, image: Image, seed: int
) -> None:
    chance, blobs = random.Random(seed), list[Digest]()
    for number in range(9):
        if blobs and chance.random() < 0.25:
            scene.registry.delete_blob(image.path, blobs.pop(chance.randrange(len(blobs))))
        else:
            size, style = chance.choice((0, LONG)) + number, chance.choice((Style.TAG, Style.BUNDLE))
            blobs.append(
                attest(scene, image, size, style, chance.choice((RELEASE, RELEASE, UNTRUSTED)), good=chance.random() < 0.85)
            )
        rules = chance.choice((ATTESTED, EDITED))
        first = await scene.result(image, rules)
        downloads(scene)
        assert await scene.result(image, rules) == first
        # A refusal reads the image's manifest, because the registry may have dropped the image.
        assert downloads(scene, Kind.MANIFEST) <= ({image.digest} if first[0] == "Deny" else set())
        async with RunningGate(scene.gate.settings) as new:
            assert await DocumentScene(scene.registry, new).result(image, rules) == first


@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
async def test_only_new_statements_and_those_for_new_rules_are_downloaded(
    scene: DocumentScene, image: Image, style: Style
) -> None:
    short, long = attest(scene, image, 0, style), attest(scene, image, LONG, style)
    assert (await scene.result(image, ATTESTED), downloads(scene)) == (ALLOWED, {short, long})
    new = attest(scene, image, LONG + 1, style)
    assert (await scene.result(image, ATTESTED), downloads(scene)) == (ALLOWED, {new})
    assert (await scene.result(image, EDITED), downloads(scene)) == (ALLOWED, {long, new})


async def test_a_request_with_new_rules_does_not_join_a_lookup_that_skips_its_payload(
    scene: DocumentScene, image: Image
) -> None:
    attest(scene, image)
    await scene.result(image, ATTESTED)
    held = scene.registry.inject(faults.held_until(released := asyncio.Event()), Kind.BLOB)
    confirming = asyncio.create_task(scene.result(image, ATTESTED))
    await until(lambda: held.hits == 1)
    verifying = asyncio.create_task(scene.gate.evaluate(image.pinned, snapshot(EDITED, number=2)))
    await until(lambda: held.hits == 2)
    released.set()
    assert (await confirming, codes(await verifying)) == (ALLOWED, [])


@pytest.mark.parametrize("status", [200, 403, 404, 405, 500])
async def test_a_get_decides_if_the_head_confirms_nothing(scene: DocumentScene, image: Image, status: int) -> None:
    blob = attest(scene, image)
    await scene.result(image, ATTESTED)
    scene.registry.inject(faults.status(status, body=b"<html>"), Kind.BLOB, Kind.MANIFEST, methods=["HEAD"])
    assert await scene.result(image, ATTESTED) == ALLOWED
    scene.registry.delete_blob(image.path, blob)
    assert "NoEvidence" in (await scene.result(image, ATTESTED))[1]


async def test_one_login_gains_nothing_from_the_downloads_of_another(scene: DocumentScene, image: Image) -> None:
    attest(scene, image)
    sent = []
    for user in ("shop", "bank"):
        config = DockerConfig.parse(
            json.dumps({"auths": {scene.registry.host: {"username": user, "password": "x"}}}).encode()
        )
        scene.gate.source = RegistryClient(
            scene.gate.transport, PullSecrets([PullSecret(user, config)], Anonymous(), max_logins=4)
        )
        assert await scene.result(image, ATTESTED) == ALLOWED
        sent.append(downloads(scene, Kind.MANIFEST))
    assert sent[0] == sent[1] != set()


async def test_documents_in_a_signed_index_are_downloaded_once_and_their_deletion_is_noticed(scene: DocumentScene) -> None:
    (index, _), rules = scene.documents.built("koa"), stored_sbom_policy(INDEX, platforms="Each")
    scene.sign(index)
    assert await scene.result(index, rules) == ALLOWED
    documents = downloads(scene)
    assert (await scene.result(index, rules), downloads(scene)) == (ALLOWED, set())
    for blob in sorted(documents, key=lambda each: b"SPDX-2.3" in (scene.registry.blob(index.path, each) or b"")):
        scene.registry.delete_blob(index.path, blob)
        async with RunningGate(scene.gate.settings) as new:
            assert await scene.result(index, rules) == await DocumentScene(scene.registry, new).result(index, rules)
    assert await scene.result(index, rules) != ALLOWED
