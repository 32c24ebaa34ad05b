"""Attacks 13, 24 and 37 by a registry: changed bytes, a wrong subject, a document with two readings."""

import json
from collections.abc import AsyncIterator
from typing import Any

import pytest

from controller.base.errors import Code, Refused
from controller.base.model import media_types
from controller.base.model.attachments import Discovery, EvidenceKind
from controller.base.model.reference import Digest, Reference
from controller.base.model.source import Manifest
from controller.registry.client import RegistryClient
from controller.registry.discovery import discover
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.clients import QUICK, transport
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key


@pytest.fixture
async def registry() -> AsyncIterator[FaultyRegistry]:
    async with FaultyRegistry() as running:
        yield running


@pytest.fixture
def image(registry: FaultyRegistry) -> Image:
    return ImageBuilder(registry).image("shop/web", "1.4")


async def _resolve(registry: FaultyRegistry, reference: Reference) -> Manifest:
    async with transport(registry) as connections:
        return await RegistryClient(connections).resolve(reference)


async def _refusal(registry: FaultyRegistry, reference: Reference) -> Refused:
    with pytest.raises(Refused) as caught:
        await _resolve(registry, reference)
    return caught.value


async def _discover(registry: FaultyRegistry, image: Image, digest: Digest | None = None) -> Discovery:
    async with transport(registry) as connections:
        return await discover(
            RegistryClient(connections),
            [image.repository],
            digest or image.digest,
            frozenset({EvidenceKind.SIGNATURES, EvidenceKind.ATTESTATIONS}),
            QUICK,
        )


def _codes(found: Discovery) -> list[tuple[Code, bool]]:
    return [(gap.reason.code, gap.is_final) for gap in found.gaps]


async def test_a_wrong_digest_header_is_rejected(registry: FaultyRegistry, image: Image) -> None:
    """The registry serves Sigward an image under the tag, and names a different digest to the runtime (CVE-2022-47633)."""
    other = ImageBuilder(registry).image("shop/web", "evil")
    for algorithm in ("sha256", "sha512"):
        lie = str(Digest.of(b"other", algorithm)) if algorithm == "sha512" else str(other.digest)
        registry.inject(faults.header("Docker-Content-Digest", lie), Kind.MANIFEST)
        error = await _refusal(registry, image.reference)
        assert error.reason.code is Code.DIGEST_MISMATCH
        assert "Docker-Content-Digest" in error.reason.message
        assert (await _refusal(registry, image.pinned)).reason.code is Code.DIGEST_MISMATCH
        registry.heal()
    for hint in (None, "", "sha384:00", "nonsense"):
        registry.inject(faults.header("Docker-Content-Digest", hint), Kind.MANIFEST)
        assert (await _resolve(registry, image.reference)).digest == image.digest
        registry.heal()


async def test_other_bytes_under_a_digest_are_rejected(registry: FaultyRegistry, image: Image) -> None:
    other = ImageBuilder(registry).image("shop/web", "evil")
    stored = registry.manifest("shop/web", other.digest)
    assert stored
    for behavior in (faults.content(stored.content), faults.status(200, {}, stored.content)):
        registry.inject(behavior, Kind.MANIFEST)
        assert (await _refusal(registry, image.pinned)).reason.code is Code.DIGEST_MISMATCH
        registry.heal()
    # By tag the bytes are another image, and that is what their digest says.
    registry.heal()
    registry.inject(faults.status(200, {"Content-Type": stored.media_type}, stored.content), Kind.MANIFEST)
    assert (await _resolve(registry, image.reference)).digest == other.digest


async def test_other_bytes_of_a_signature_are_rejected(registry: FaultyRegistry, image: Image) -> None:
    Signer(registry).sign(image, signing_key(), annotations={"payload": "not predictable"})
    Signer(registry).sign(image, signing_key(), style=Style.BUNDLE)
    for body in (b"{}", b"", b"x" * 10_000):
        registry.inject(faults.content(body), Kind.BLOB)
        found = await _discover(registry, image)
        assert found.attachments == ()
        assert len(found.gaps) == 2
        assert {code for code, settled in _codes(found) if settled} <= {Code.DIGEST_MISMATCH, Code.LIMIT_EXCEEDED}
        registry.heal()
    assert len((await _discover(registry, image)).attachments) == 2


async def test_other_bytes_of_a_referrer_are_rejected(registry: FaultyRegistry, image: Image) -> None:
    (stored,) = Signer(registry).sign(image, signing_key(), style=Style.BUNDLE)
    registry.inject(faults.content(stored.content + b" "), Kind.MANIFEST, path=str(stored.digest))
    found = await _discover(registry, image)
    assert (found.attachments, _codes(found)) == ((), [(Code.DIGEST_MISMATCH, True)])


@pytest.mark.parametrize("referrers_api", [True, False])
async def test_a_referrer_of_another_image_is_rejected(*, referrers_api: bool) -> None:
    """The registry, or a user with push access, controls both listings of referrers (CVE-2023-33959)."""
    async with FaultyRegistry(referrers_api=referrers_api) as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        other = ImageBuilder(registry).image("shop/web", "1.3")
        (stored,) = Signer(registry).sign(other, signing_key(), style=Style.BUNDLE)
        listing = {"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": [stored.descriptor()]}
        body = json.dumps(listing).encode()
        if referrers_api:
            registry.inject(faults.status(200, {"Content-Type": media_types.OCI_INDEX}, body), Kind.REFERRERS)
        else:
            registry.put_manifest("shop/web", body, tag=f"sha256-{image.digest.hex}")
        found = await _discover(registry, image)
        assert found.attachments == ()
        assert _codes(found) == [(Code.WRONG_DIGEST, True)]
        assert found.gaps[0].reason.expected == image.digest.short
        assert found.gaps[0].reason.found == other.digest.short


async def test_a_sha512_image_does_not_get_the_referrers_of_another_image_with_the_same_fallback_tag(
    registry: FaultyRegistry,
) -> None:
    """The fallback tag holds 64 of 128 digits (distribution specification, "Referrers Tag Schema")."""
    registry.referrers_api = False
    image = ImageBuilder(registry).image("shop/web", "1.4")
    stored = registry.manifest("shop/web", image.digest)
    assert stored
    digest = Digest.of(stored.content, "sha512")
    twin = Digest("sha512", digest.hex[:64] + "0" * 64)
    kind = f"{media_types.BUNDLE_PREFIX}.v0.3+json"
    blob = registry.put_blob("shop/web", b"{}")
    part = {"mediaType": kind, "digest": str(blob), "size": 2}
    entries = []
    for subject in (digest, twin):
        about = {"mediaType": image.media_type, "digest": str(subject), "size": image.size}
        document = {"schemaVersion": 2, "config": part, "layers": [part], "artifactType": kind, "subject": about}
        entries.append(registry.put_manifest("shop/web", json.dumps(document).encode()).descriptor())
    listing = {"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": entries}
    registry.put_manifest("shop/web", json.dumps(listing).encode(), tag=f"sha512-{digest.hex[:64]}")
    found = await _discover(registry, image, digest)
    assert len(found.attachments) == 1
    assert _codes(found) == [(Code.WRONG_DIGEST, True)]


async def test_a_listed_image_without_a_subject_is_not_a_referrer(registry: FaultyRegistry, image: Image) -> None:
    """GitLab's fallback and some tools list images. An image is not evidence about another image."""
    registry.referrers_api = False
    other = ImageBuilder(registry).image("shop/web", "1.3")
    listing = {"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": [other.descriptor()]}
    registry.put_manifest("shop/web", json.dumps(listing).encode(), tag=f"sha256-{image.digest.hex}")
    found = await _discover(registry, image)
    assert (found.attachments, _codes(found)) == ((), [])


def _descriptor(media_type: str = "application/x", **more: Any) -> dict[str, Any]:
    return {"mediaType": media_type, "digest": str(Digest.of(b"x")), "size": 1, **more}


_IMAGE: dict[str, Any] = {"schemaVersion": 2, "config": _descriptor(), "layers": [_descriptor()]}
_INDEX: dict[str, Any] = {"schemaVersion": 2, "manifests": [_descriptor(media_types.OCI_MANIFEST)]}


@pytest.mark.parametrize(
    "document",
    [
        {**_IMAGE, **_INDEX},
        {**_IMAGE, "Manifests": _INDEX["manifests"]},
        {**_INDEX, "Layers": _IMAGE["layers"]},
        {**_INDEX, "LAYERS": []},
        {**_IMAGE, "mediatype": media_types.OCI_INDEX},
        {**_IMAGE, "mediaType": media_types.OCI_INDEX},
        {**_INDEX, "mediaType": media_types.DOCKER_MANIFEST},
        {**_INDEX, "manifests": [_descriptor(media_types.OCI_MANIFEST, Digest=str(Digest.of(b"y")))]},
        {**_INDEX, "manife\u017ft\u017f": []},
        {**_IMAGE, "fsLayers": [{"blobSum": str(Digest.of(b"y"))}]},
    ],
)
async def test_a_document_with_two_readings_is_rejected(
    registry: FaultyRegistry, image: Image, document: dict[str, Any]
) -> None:
    raw = json.dumps(document).encode()
    for content_type in (media_types.OCI_MANIFEST, media_types.OCI_INDEX, "application/json"):
        registry.inject(faults.status(200, {"Content-Type": content_type}, raw), Kind.MANIFEST)
        assert (await _refusal(registry, image.reference)).reason.code is Code.AMBIGUOUS
        registry.heal()


async def test_a_repeated_json_name_is_rejected(registry: FaultyRegistry, image: Image) -> None:
    raw = json.dumps(_IMAGE).encode()
    twice = raw[:-1] + b',"layers":' + json.dumps(_IMAGE["layers"]).encode() + b"}"
    registry.inject(faults.status(200, {}, twice), Kind.MANIFEST)
    assert (await _refusal(registry, image.reference)).reason.code is Code.AMBIGUOUS


async def test_the_media_type_in_the_document_overrides_the_header(registry: FaultyRegistry, image: Image) -> None:
    for document, kind, header in (
        (_IMAGE, media_types.OCI_MANIFEST, media_types.OCI_INDEX),
        (_INDEX, media_types.DOCKER_LIST, media_types.OCI_MANIFEST),
    ):
        raw = json.dumps({**document, "mediaType": kind}).encode()
        registry.inject(faults.status(200, {"Content-Type": header}, raw), Kind.MANIFEST)
        manifest = await _resolve(registry, image.reference)
        assert (manifest.media_type, manifest.is_index) == (kind, kind in media_types.INDEXES)
        registry.heal()
        # Without one inside, a header that contradicts the fields is a second reading.
        registry.inject(faults.status(200, {"Content-Type": header}, json.dumps(document).encode()), Kind.MANIFEST)
        assert (await _refusal(registry, image.reference)).reason.code is Code.AMBIGUOUS
        registry.heal()


async def test_an_index_in_place_of_a_signature_manifest_is_rejected(registry: FaultyRegistry, image: Image) -> None:
    raw = json.dumps({**_INDEX, "mediaType": media_types.OCI_INDEX}).encode()
    registry.put_manifest("shop/web", raw, tag=f"sha256-{image.digest.hex}.sig")
    found = await _discover(registry, image)
    assert (found.attachments, _codes(found)) == ((), [(Code.MALFORMED, True)])
