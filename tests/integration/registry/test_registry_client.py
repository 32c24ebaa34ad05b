"""The registry client against the embedded registry: the evidence it finds and the number of requests."""

import json

import pytest

from controller.base.errors import Code, Refused
from controller.base.model import media_types
from controller.base.model.attachments import Discovery, EvidenceKind
from controller.base.model.reference import Digest, Reference
from controller.base.model.source import Descriptor
from controller.registry.client import RegistryClient
from controller.registry.discovery import discover
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.clients import QUICK, transport
from tests.support.signers.keys import signing_key

_KEYS = [signing_key(f"key-{number}") for number in range(3)]
_SIGNATURES = frozenset({EvidenceKind.SIGNATURES})
_ATTESTATIONS = frozenset({EvidenceKind.ATTESTATIONS})
_BOTH = frozenset({EvidenceKind.SIGNATURES, EvidenceKind.ATTESTATIONS})


async def _discover_with_new_client(
    registry: EmbeddedRegistry, image: Image, evidence_kinds: frozenset[EvidenceKind] = _SIGNATURES
) -> Discovery:
    """Resolve the tag and collect the evidence, as an admission does, with a new client without cached data."""
    registry.requests.clear()
    async with transport(registry) as connections:
        client = RegistryClient(connections)
        manifest = await client.resolve(image.reference)
        assert manifest.digest == image.digest
        return await discover(client, [image.repository], manifest.digest, evidence_kinds, QUICK)


async def test_an_image_is_resolved_by_tag_and_by_digest(registry: EmbeddedRegistry, images: ImageBuilder) -> None:
    image = images.index("shop/web", "1.4")
    async with transport(registry) as connections:
        client = RegistryClient(connections)
        by_tag = await client.resolve(image.reference)
        assert by_tag == await client.resolve(image.pinned)
        assert by_tag.is_index
        assert [child.digest for child in by_tag.manifests] == [platform.digest for platform in image.platforms]
        assert [child.platform for child in by_tag.manifests] == ["linux/amd64", "linux/arm64/v8"]


async def test_absent_content_is_a_final_answer(registry: EmbeddedRegistry, images: ImageBuilder) -> None:
    image = images.image("shop/web", "1.4")
    async with transport(registry) as connections:
        client = RegistryClient(connections)
        assert await client.manifest(image.repository, "none") is None
        assert await client.referrers(image.repository, image.digest) == ()
        absent = Descriptor("application/x", Digest.of(b"absent"), 6)
        for question in (
            client.resolve(Reference(image.repository, "none")),
            client.blob(image.repository, absent, limit=9),
        ):
            with pytest.raises(Refused) as caught:
                await question
            assert caught.value.reason.code is Code.NOT_FOUND


@pytest.mark.parametrize("referrers_api", [True, False])
async def test_cosign_tags_need_four_requests_and_a_blob_for_each_signature(*, referrers_api: bool) -> None:
    async with EmbeddedRegistry(referrers_api=referrers_api) as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        for number, key in enumerate(_KEYS):
            Signer(registry).sign(image, key, annotations={"build": str(number)})
        found = await _discover_with_new_client(registry, image)
        assert len(found.attachments) == 3
        assert found.gaps == ()
        assert len(registry.requests.counted) == 4 + 3


async def test_signatures_of_the_same_payload_share_its_blob(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1.4")
    signer.sign(image, *_KEYS, annotations={"payload": "not predictable"})
    found = await _discover_with_new_client(registry, image)
    assert len({attachment.annotations["dev.cosignproject.cosign/signature"] for attachment in found.attachments}) == 3
    assert len(registry.requests.counted) == 5
    assert [str(attachment.origin) for attachment in found.attachments] == [
        f"{image.repository} tag sha256-{image.digest.hex[:12]}….sig, layer {number}" for number in (1, 2, 3)
    ]


@pytest.mark.parametrize("referrers_api", [True, False])
async def test_bundles_need_four_requests_and_two_for_each_signature(*, referrers_api: bool) -> None:
    async with EmbeddedRegistry(referrers_api=referrers_api) as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        Signer(registry).sign(image, *_KEYS, style=Style.BUNDLE)
        found = await _discover_with_new_client(registry, image)
        assert len(found.attachments) == 3
        assert found.gaps == ()
        assert all(attachment.media_type.startswith(media_types.BUNDLE_PREFIX) for attachment in found.attachments)
        assert len(registry.requests.counted) == 4 + 2 * 3


async def test_only_the_required_kinds_of_evidence_are_fetched(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1.4")
    signer.sign(image, _KEYS[0])
    signer.attest(image, _KEYS[0], predicate_type="https://spdx.dev/Document", predicate={})
    found = {
        evidence_kinds: await _discover_with_new_client(registry, image, evidence_kinds)
        for evidence_kinds in (_SIGNATURES, _ATTESTATIONS, _BOTH, frozenset[EvidenceKind]())
    }
    types = {
        evidence_kinds: [attachment.media_type for attachment in found[evidence_kinds].attachments]
        for evidence_kinds in found
    }
    assert types[_SIGNATURES] == [media_types.SIMPLE_SIGNING]
    assert types[_ATTESTATIONS] == [media_types.DSSE]
    assert types[_BOTH] == [media_types.SIMPLE_SIGNING, media_types.DSSE]
    assert types[frozenset()] == []
    assert len(registry.requests.counted) == 1


async def test_other_referrers_are_not_fetched(registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer) -> None:
    image = images.image("shop/web", "1.4")
    for kind in ("application/spdx+json", "application/vnd.example.scan.v1+json", "text/plain"):
        signer.refer(image, kind, b"{}", {})
    signer.sign(image, _KEYS[0], style=Style.BUNDLE)
    found = await _discover_with_new_client(registry, image)
    assert len(found.attachments) == 1
    assert len(registry.requests.of(Kind.BLOB)) == 1
    assert len(registry.requests.counted) == 6


async def test_referrers_without_a_useful_artifact_type_are_fetched(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    """go-containerregistry writes the config's media type, or nothing, into fallback tags (sigstore/cosign issue 4641)."""
    registry.referrers_api = False
    image = images.image("shop/web", "1.4")
    signer.sign(image, _KEYS[0], style=Style.BUNDLE)
    tag = f"sha256-{image.digest.hex}"
    stored = registry.manifest(image.path, tag)
    assert stored
    listing = json.loads(stored.content)
    for kind in (None, "application/vnd.oci.empty.v1+json"):
        listing["manifests"][0] |= {"artifactType": kind}
        registry.put_manifest(image.path, json.dumps(listing).encode(), tag=tag)
        assert len((await _discover_with_new_client(registry, image)).attachments) == 1


async def test_all_pages_of_referrers_are_read(images: ImageBuilder, signer: Signer, registry: EmbeddedRegistry) -> None:
    registry.page_size = 2
    image = images.image("shop/web", "1.4")
    signer.sign(image, *_KEYS, style=Style.BUNDLE)
    signer.refer(image, "application/spdx+json", b"{}", {})
    found = await _discover_with_new_client(registry, image)
    assert len(found.attachments) == 3
    assert len(registry.requests.of(Kind.REFERRERS)) == 2


async def test_evidence_is_found_in_further_repositories(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    image = images.image("shop/web", "1.4")
    elsewhere = registry.repository("signatures/web")
    signer.refer(image, f"{media_types.BUNDLE_PREFIX}.v0.3+json", b"{}", {}, path=elsewhere.path)
    async with transport(registry) as connections:
        found = await discover(RegistryClient(connections), [image.repository, elsewhere], image.digest, _SIGNATURES, QUICK)
    assert [attachment.origin.repository for attachment in found.attachments] == [elsewhere]
