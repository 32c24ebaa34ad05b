"""The registry shows that evidence was deleted, and fails elsewhere. The remembered copy must not count."""

import json
import time
from collections.abc import AsyncIterator

import pytest

from controller.base.model.reference import Digest
from controller.base.settings import Limits, RegistrySettings, Settings
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style, cosign_tag
from tests.support.drivers.gates import RunningGate, authority, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.lookaside import LookasideServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers import openpgp
from tests.support.signers.keys import signing_key

RELEASE, OTHER = signing_key("release"), signing_key("other")
SIGNED = snapshot(policy(authorities=[authority("release", RELEASE)]))
EXPIRED = 601


class Site:
    """An image in a registry, and a gate that reads two entries of a tag per round."""

    def __init__(self, registry: FaultyRegistry, gate: RunningGate) -> None:
        self.registry, self.gate, self.signer = registry, gate, Signer(registry)
        self.image: Image = ImageBuilder(registry).image("shop/web", "1")
        self.tag = cosign_tag(self.image.digest, "sig")

    async def passes(self, failing: str = "") -> bool:
        """Evaluate the image after its evidence has expired, while requests with this path fail."""
        self.registry.heal()
        if failing:
            self.registry.inject(faults.status(503), path=failing)
        self.gate.clock.pass_(EXPIRED)
        return (await self.gate.evaluate(self.image.pinned, SIGNED)).passed

    def remove_first_layer(self) -> None:
        stored = self.registry.manifest(self.image.path, self.tag)
        assert stored
        manifest = json.loads(stored.content)
        del manifest["layers"][0]
        self.registry.put_manifest(self.image.path, payloads.encode(manifest), tag=self.tag)


@pytest.fixture
async def site(faulty_registry: FaultyRegistry) -> AsyncIterator[Site]:
    async with RunningGate(local(faulty_registry.host, limits=Limits(retries=0, signatures_per_image=2))) as gate:
        yield Site(faulty_registry, gate)


@pytest.mark.parametrize(("style", "elsewhere"), [(Style.TAG, "/referrers/"), (Style.BUNDLE, ".sig")])
async def test_a_deleted_signature_does_not_count(site: Site, style: Style, elsewhere: str) -> None:
    (stored,) = site.signer.sign(site.image, RELEASE, style=style)
    assert await site.passes()
    assert await site.passes(failing="/v2/")
    site.registry.delete_manifest(site.image.path, stored.digest)
    assert not await site.passes(failing=elsewhere)
    assert not await site.passes(failing="/v2/")


@pytest.mark.parametrize("newer", [1, 4], ids=["first round", "later round"])
async def test_a_layer_is_told_from_others_with_the_same_payload(site: Site, newer: int) -> None:
    site.signer.sign(site.image, OTHER, RELEASE, *(signing_key(f"key {number}") for number in range(newer)))
    assert await site.passes()
    site.remove_first_layer()
    assert await site.passes(failing="/referrers/")
    assert await site.passes(failing="/v2/")
    site.remove_first_layer()
    assert not await site.passes(failing="/referrers/")
    assert not await site.passes(failing="/v2/")


async def test_a_signature_whose_tag_was_overwritten_does_not_count(site: Site) -> None:
    site.signer.sign(site.image, RELEASE)
    assert await site.passes()
    index = {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": []}
    site.registry.put_manifest(site.image.path, payloads.encode(index), tag=site.tag)
    assert not await site.passes(failing="/referrers/")
    assert not await site.passes(failing="/v2/")


async def test_a_signature_that_is_listed_again_counts_again(site: Site) -> None:
    (stored,) = site.signer.sign(site.image, RELEASE)
    assert await site.passes()
    site.registry.delete_tag(site.image.path, site.tag)
    assert not await site.passes(failing="/referrers/")
    site.registry.put_manifest(site.image.path, stored.content, tag=site.tag)
    assert await site.passes(failing="/referrers/")
    assert await site.passes(failing="/v2/")


async def test_a_deleted_blob_does_not_count_after_its_tag_has_grown(site: Site) -> None:
    (stored,) = site.signer.sign(site.image, RELEASE, annotations={"build": "1"})
    assert await site.passes()
    site.signer.sign(site.image, OTHER)
    assert await site.passes(failing="/blobs/")
    site.registry.delete_blob(site.image.path, Digest.parse(json.loads(stored.content)["layers"][0]["digest"]))
    assert not await site.passes(failing="/referrers/")


async def test_a_signature_that_left_a_lookaside_server_does_not_count(faulty_registry: FaultyRegistry) -> None:
    image, key = ImageBuilder(faulty_registry).image("shop/web", "1"), openpgp.openpgp_key()
    vendor = {"name": "vendor", "openpgp": {"keyring": {"armored": openpgp.armored(key)}}}
    require = [{"name": "signed", "signature": {"of": ["vendor", "release"], "threshold": 1}}]
    either = snapshot(policy(authorities=[vendor, authority("release", RELEASE)], require=require))
    async with LookasideServer() as server:
        server.add(image, openpgp.signed_message(openpgp.claim(image.digest, str(image.reference)), key))
        reach = RegistrySettings(insecure=True, private_address=True, lookaside=(server.base,))
        async with RunningGate(Settings(registries={faulty_registry.host: reach}, limits=Limits(retries=0))) as gate:
            gate.clock.now = time.time()
            assert (await gate.evaluate(image.pinned, either)).passed
            server.files.clear()
            faulty_registry.inject(faults.status(503), Kind.REFERRERS)
            gate.clock.pass_(EXPIRED)
            assert not (await gate.evaluate(image.pinned, either)).passed
