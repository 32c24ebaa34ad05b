"""Documents without a signature of their own, in the layouts of BuildKit and oras (`storedAs`).

BuildKit's layout is that of https://docs.docker.com/build/metadata/attestations/attestation-storage/.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from controller.base.model import media_types
from controller.policy.api.predicate_types import SPDX
from controller.tools.demo import payloads
from controller.tools.demo.images import AMD64, ARM64, Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.store import StoredManifest

SLSA: Final = "https://slsa.dev/provenance/v1"
SPDX_JSON: Final = "application/spdx+json"
BUILDER: Final = "https://github.com/slsa-framework/slsa-github-generator/.github/workflows/container.yml@refs/tags/v2.0.0"
PROVENANCE: Final = {
    "buildDefinition": {"buildType": "https://builder.example.com/v1", "externalParameters": {}},
    "runDetails": {"builder": {"id": BUILDER}},
}
"""Provenance that has level 3 as an attestation."""
_ATTESTATION_ARTIFACT: Final = "application/vnd.docker.attestation.manifest.v1+json"
_FILE: Final = "application/vnd.oci.image.layer.v1.tar"

Statement = Mapping[str, Any]


def scanned(package: str, name: str = "sbom") -> dict[str, Any]:
    """An SBOM with a single package, as BuildKit's scanner writes it for the directory `name`. It names no digest."""
    root = f"SPDXRef-DocumentRoot-Directory-{name}"
    purl = {"referenceCategory": "PACKAGE-MANAGER", "referenceType": "purl", "referenceLocator": f"pkg:npm/{package}@1.0.0"}
    return {
        "spdxVersion": "SPDX-2.3",
        "SPDXID": "SPDXRef-DOCUMENT",
        "name": name,
        "documentNamespace": f"https://sbom.example.com/dir/{name}",
        "creationInfo": {"created": "2026-12-01T09:00:00Z", "creators": ["Tool: syft-v1.42.3"]},
        "packages": [
            {"SPDXID": "SPDXRef-Package-a", "name": package, "versionInfo": "1.0.0", "externalRefs": [purl]},
            {"SPDXID": root, "name": name, "primaryPackagePurpose": "FILE"},
        ],
        "relationships": [
            {"spdxElementId": "SPDXRef-DOCUMENT", "relatedSpdxElement": root, "relationshipType": "DESCRIBES"}
        ],
    }


def stored_statement(about: Image | None, predicate: object, predicate_type: str = SPDX) -> Statement:
    """An in-toto statement; without a subject if `about` is None."""
    subjects = [payloads.subject(about.digest, f"pkg:docker/{about.path}")] if about else []
    return {
        "_type": "https://in-toto.io/Statement/v0.1",
        "predicateType": predicate_type,
        "subject": subjects,
        "predicate": predicate,
    }


class DocumentBuilder:
    """Pushes indexes with attestation manifests, and referrers with documents, into a repository."""

    def __init__(self, registry: EmbeddedRegistry, path: str = "shop/web") -> None:
        self._registry = registry
        self._path = path

    def platforms(self, content: str = "web") -> tuple[Image, Image]:
        """Push images for amd64 and arm64."""
        images = ImageBuilder(self._registry)
        amd64, arm64 = (images.image(self._path, content=content.encode(), platform=each) for each in (AMD64, ARM64))
        return amd64, arm64

    def attestation_manifest(self, *statements: Statement, subject: Image | None = None) -> Image:
        """Push a manifest with these statements. With `subject`, it is a referrer, as with `oci-artifact=true`."""
        layers = []
        for each in statements:
            layer = self._blob(media_types.IN_TOTO, json.dumps(each).encode())
            layers.append({**layer, "annotations": {media_types.PREDICATE_TYPE_ANNOTATION: each["predicateType"]}})
        config = self._blob("application/vnd.oci.image.config.v1+json", b'{"architecture":"unknown","os":"unknown"}')
        manifest = {"schemaVersion": 2, "mediaType": media_types.OCI_MANIFEST, "config": config, "layers": layers}
        if subject:
            manifest |= {"artifactType": _ATTESTATION_ARTIFACT, "subject": subject.descriptor()}
        return self.put(manifest)

    def index(self, platforms: Sequence[Image], attestations: Sequence[Image], tag: str = "") -> Image:
        """Push an index. An attestation manifest is listed for the platform at its position."""
        entries = [
            {**image.descriptor(), "platform": platform.document()}
            for image, platform in zip(platforms, (AMD64, ARM64), strict=False)
        ]
        for image, manifest in zip(platforms, attestations, strict=False):
            names = {"vnd.docker.reference.digest": str(image.digest), "vnd.docker.reference.type": "attestation-manifest"}
            unknown = {"architecture": "unknown", "os": "unknown"}
            entries.append({**manifest.descriptor(), "annotations": names, "platform": unknown})
        index = self.put({"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": entries}, tag)
        return Image(index.repository, index.digest, index.media_type, index.size, tag, tuple(platforms))

    def built(self, *packages: str, tag: str = "") -> tuple[Image, list[Image]]:
        """Push an index with an SBOM and provenance for a platform per package. Also return its attestation manifests."""
        platforms = self.platforms(" ".join((tag, *packages)))[: len(packages)]
        manifests = [
            self.attestation_manifest(stored_statement(image, scanned(package)), stored_statement(image, PROVENANCE, SLSA))
            for image, package in zip(platforms, packages, strict=True)
        ]
        return self.index(platforms, manifests, tag), manifests

    def attach(self, image: Image, document: object, artifact_type: str = SPDX_JSON) -> Image:
        """Attach a file as `oras attach --artifact-type` does, and return its manifest."""
        content = document if isinstance(document, bytes) else json.dumps(document).encode()
        return self._image(Signer(self._registry).refer(image, artifact_type, content, {}, layer_type=_FILE))

    def list_as_referrer(self, image: Image, manifest: Image) -> None:
        """Name any manifest in the fallback tag of an image, which needs only push access."""
        listing = {"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": [manifest.descriptor()]}
        self.put(listing, f"sha256-{image.digest.hex}")

    def put(self, document: Mapping[str, Any], tag: str = "") -> Image:
        """Push any manifest."""
        return self._image(self._registry.put_manifest(self._path, json.dumps(document).encode(), tag=tag))

    def _blob(self, media_type: str, content: bytes) -> dict[str, Any]:
        digest = self._registry.put_blob(self._path, content)
        return {"mediaType": media_type, "size": len(content), "digest": str(digest)}

    def _image(self, stored: StoredManifest) -> Image:
        return Image(self._registry.repository(self._path), stored.digest, stored.media_type, len(stored.content))
