"""Signs and attests images, and stores the result as cosign does.

- `Style.TAG`, as cosign 2: a manifest with the tag `sha256-<hex>.sig` (`.att`). Every signature is an additional layer.
- `Style.BUNDLE`, as cosign 3 and GitHub: a Sigstore bundle in a manifest whose `subject` is the image. Without a
  referrers API, the signer updates the fallback tag, as clients must (distribution specification, "Referrers Tag Schema").
- `Style.MESSAGE`: a bundle with a signature over the manifest's bytes.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any, Final, assert_never

from controller.base.errors import Code, Invalid
from controller.base.model.reference import Digest
from controller.base.model.validity import format_time
from controller.tools.demo import payloads
from controller.tools.demo.images import Image
from controller.tools.demo.media_types import (
    BUNDLE_CONTENT,
    BUNDLE_PREDICATE_TYPE,
    COSIGN_SIGN,
    COSIGN_SIGNATURE,
    CREATED,
    DSSE,
    OCI_CONFIG,
    OCI_EMPTY,
    OCI_INDEX,
    OCI_MANIFEST,
    PREDICATE_TYPE,
    SIGSTORE_BUNDLE,
    SIMPLE_SIGNING,
    STATEMENT_V01,
    STATEMENT_V1,
    TITLE,
)
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signing_keys import SigningKey
from controller.tools.demo.store import StoredManifest, fallback_tag

_GO_ZERO_TIME: Final = "0001-01-01T00:00:00Z"
"""Go's zero time, which cosign 2 writes by default."""


class Style(StrEnum):
    """The format in which a signature is stored."""

    TAG = "tag"
    BUNDLE = "bundle"
    MESSAGE = "message"


class Signer:
    """Writes signatures and attestations to a registry.

    Args:
        registry: The registry of the images and their signatures.
        clock: Returns the time for the unsigned annotation `created` of referrers.
    """

    def __init__(self, registry: EmbeddedRegistry, clock: Callable[[], datetime] = lambda: datetime.now(UTC)) -> None:
        self._registry = registry
        self._clock = clock

    def sign(
        self,
        image: Image,
        *keys: SigningKey,
        style: Style = Style.TAG,
        annotations: Mapping[str, Any] | None = None,
        docker_reference: str = "",
    ) -> tuple[StoredManifest, ...]:
        """Add a signature per key, as `cosign sign --key` does.

        Args:
            image: An image or an index. The images in an index are not signed.
            keys: The keys.
            style: The storage format.
            annotations: Signed annotations (`cosign sign -a`). Message signatures cannot contain any.
            docker_reference: The name in the payload; by default the repository.

        Returns:
            A manifest per key.
        """
        return tuple(self._sign(image, key, style, annotations, docker_reference or str(image.repository)) for key in keys)

    def attest(
        self,
        image: Image,
        *keys: SigningKey,
        predicate_type: str,
        predicate: object,
        style: Style = Style.TAG,
        statement_type: str = STATEMENT_V01,
        subjects: Sequence[Mapping[str, Any]] | None = None,
    ) -> tuple[StoredManifest, ...]:
        """Add an attestation per key, as `cosign attest --key` does.

        Args:
            image: The image to which it is attached.
            keys: The keys.
            predicate_type: The predicate type, for the statement and for the unsigned annotation.
            predicate: Any JSON value.
            style: `TAG` or `BUNDLE`.
            statement_type: The type of the statement. cosign writes v0.1, and GitHub v1.
            subjects: The subjects of the statement; by default the image with the name of its repository.

        Returns:
            A manifest per key.
        """
        subjects = [payloads.subject(image.digest, str(image.repository))] if subjects is None else subjects
        content = payloads.statement(subjects, predicate_type, predicate, kind=statement_type)
        if style is Style.MESSAGE:
            raise Invalid(Code.WRONG_FORMAT, "a message signature cannot contain a statement", found=style)
        if style is Style.TAG:
            return tuple(self.add_attestation(image, payloads.envelope(content, key), predicate_type) for key in keys)
        return tuple(self.add_bundle(image, payloads.envelope(content, key), key, predicate_type) for key in keys)

    def add_signature(
        self, image: Image, payload: bytes, key: SigningKey, annotations: Mapping[str, str] | None = None
    ) -> StoredManifest:
        """Sign any payload, and append it to the `.sig` tag. `annotations` extend or override the layer's annotations."""
        layer_annotations = {COSIGN_SIGNATURE: payloads.signature(payload, key), **(annotations or {})}
        return self.append(image, "sig", SIMPLE_SIGNING, payload, layer_annotations)

    def add_attestation(self, image: Image, envelope: Mapping[str, Any], predicate_type: str) -> StoredManifest:
        """Append any envelope to the `.att` tag, with an unsigned annotation for `predicate_type`."""
        # The signature is inside the envelope, but cosign still writes this annotation, with an empty value.
        annotations = {COSIGN_SIGNATURE: "", PREDICATE_TYPE: predicate_type}
        return self.append(image, "att", DSSE, payloads.encode(envelope), annotations)

    def add_bundle(self, image: Image, envelope: Mapping[str, Any], key: SigningKey, predicate_type: str) -> StoredManifest:
        """Attach any envelope as a bundle, with unsigned hints to `key` and `predicate_type`."""
        content = payloads.bundle(payloads.bundle_envelope(envelope), key.hint)
        annotations = {BUNDLE_CONTENT: "dsse-envelope", BUNDLE_PREDICATE_TYPE: predicate_type}
        return self.refer(image, SIGSTORE_BUNDLE, content, annotations)

    def append(
        self, image: Image, suffix: str, media_type: str, content: bytes, annotations: Mapping[str, str]
    ) -> StoredManifest:
        """Append a layer to the image's cosign tag (`sha256-<hex>.<suffix>`). Create the manifest if necessary."""
        path, tag = image.path, cosign_tag(image.digest, suffix)
        layers = self._layers_at_tag(path, tag)
        layers.append({**self._push_blob(path, media_type, content), "annotations": dict(annotations)})
        manifest = {
            "schemaVersion": 2,
            "mediaType": OCI_MANIFEST,
            "config": self._push_blob(path, OCI_CONFIG, _signatures_config(layers)),
            "layers": layers,
        }
        return self._registry.put_manifest(path, payloads.encode(manifest), tag=tag)

    def refer(
        self,
        image: Image,
        artifact_type: str,
        content: bytes,
        annotations: Mapping[str, str],
        *,
        layer_type: str = "",
        config_type: str = OCI_EMPTY,
        path: str = "",
    ) -> StoredManifest:
        """Attach a blob to an image as a referrer (image specification, "Guidelines for Artifact Usage").

        Args:
            image: The subject.
            artifact_type: The artifact type of the manifest.
            content: The blob.
            annotations: The annotations of the manifest. The time is added, as cosign does.
            layer_type: The media type of the blob; by default the artifact type.
            config_type: The media type of the empty configuration. Older registries use it as the artifact type.
            path: The repository for the manifest; by default the image's.
        """
        path = path or image.path
        layer = self._push_blob(path, layer_type or artifact_type, content)
        layer["annotations"] = {TITLE: f"{layer['digest'].replace(':', '-')}.sigstore.json"}
        created = format_time(self._clock().timestamp())
        manifest = {
            "schemaVersion": 2,
            "mediaType": OCI_MANIFEST,
            "config": {**self._push_blob(path, config_type, b"{}"), "artifactType": artifact_type},
            "layers": [layer],
            "annotations": {**annotations, CREATED: created},
            "subject": image.descriptor(),
            "artifactType": artifact_type,
        }
        stored = self._registry.put_manifest(path, payloads.encode(manifest))
        self._update_fallback_tag(path, image.digest, stored)
        return stored

    def copy(self, source: Image, target: Image) -> None:
        """Copy all signatures and attestations of an image to another image, as an attacker would."""
        for suffix in ("sig", "att"):
            for layer in self._layers_at_tag(source.path, cosign_tag(source.digest, suffix)):
                content = self._layer_content(source.path, layer)
                self.append(target, suffix, layer["mediaType"], content, layer.get("annotations", {}))
        for referrer in self._registry.referrers(source.path, source.digest):
            for layer in json.loads(referrer.content)["layers"]:
                content = self._layer_content(source.path, layer)
                annotations = {name: value for name, value in referrer.annotations.items() if name != CREATED}
                self.refer(target, referrer.artifact_type, content, annotations, layer_type=layer["mediaType"])

    def _sign(
        self, image: Image, key: SigningKey, style: Style, annotations: Mapping[str, Any] | None, docker_reference: str
    ) -> StoredManifest:
        match style:
            case Style.TAG:
                return self.add_signature(image, payloads.claim(image.digest, docker_reference, annotations), key)
            case Style.BUNDLE:
                subject = payloads.subject(image.digest, annotations=annotations)
                content = payloads.statement([subject], COSIGN_SIGN, {}, kind=STATEMENT_V1)
                return self.add_bundle(image, payloads.envelope(content, key), key, COSIGN_SIGN)
            case Style.MESSAGE:
                return self._add_message_signature(image, key)
            case _:
                assert_never(style)

    def _add_message_signature(self, image: Image, key: SigningKey) -> StoredManifest:
        stored = self._registry.manifest(image.path, image.digest)
        if stored is None:
            raise Invalid(Code.NOT_FOUND, "the image is not in this registry", found=str(image.pinned))
        content = payloads.bundle(payloads.message_signature(stored.content, key), key.hint)
        return self.refer(image, SIGSTORE_BUNDLE, content, {BUNDLE_CONTENT: "message-signature"})

    def _update_fallback_tag(self, path: str, subject: Digest, referrer: StoredManifest) -> None:
        """If the registry has no referrers API, add the referrer to the index at the fallback tag.

        The entries are sorted by digest, as cosign's registry library sorts them.
        """
        if self._registry.referrers_api:
            return
        tag = fallback_tag(subject)
        existing_index = self._registry.manifest(path, tag)
        entries = json.loads(existing_index.content)["manifests"] if existing_index else []
        # If the same referrer was pushed before, replace its entry.
        entries = [entry for entry in entries if entry["digest"] != str(referrer.digest)]
        entries = sorted([*entries, referrer.descriptor()], key=lambda entry: str(entry["digest"]))
        index = {"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": entries}
        self._registry.put_manifest(path, payloads.encode(index), tag=tag)

    def _layers_at_tag(self, path: str, tag: str) -> list[dict[str, Any]]:
        """Return the layer descriptors of the manifest with this tag; an empty list if the tag does not exist."""
        manifest = self._registry.manifest(path, tag)
        return json.loads(manifest.content)["layers"] if manifest else []

    def _push_blob(self, path: str, media_type: str, content: bytes) -> dict[str, Any]:
        """Push a blob, and return its descriptor."""
        digest = self._registry.put_blob(path, content)
        return {"mediaType": media_type, "size": len(content), "digest": str(digest)}

    def _layer_content(self, path: str, layer: Mapping[str, Any]) -> bytes:
        digest = Digest.parse(layer["digest"])
        content = self._registry.blob(path, digest)
        if content is None:
            raise Invalid(Code.NOT_FOUND, "a layer is not in this registry", found=str(digest))
        return content


def cosign_tag(digest: Digest, suffix: str) -> str:
    """Return the tag with which cosign 2 stores signatures (`sig`), attestations (`att`) or SBOMs (`sbom`) of a digest."""
    return f"{digest.algorithm}-{digest.hex}.{suffix}"


def _signatures_config(layers: Sequence[Mapping[str, Any]]) -> bytes:
    """Return the image configuration for a manifest of signatures. Such an image is never started."""
    config = {
        "architecture": "",
        "created": _GO_ZERO_TIME,
        "history": [{"created": _GO_ZERO_TIME}] * len(layers),
        "os": "",
        "rootfs": {"type": "layers", "diff_ids": [layer["digest"] for layer in layers]},
        "config": {},
    }
    return payloads.encode(config)
