"""Docker BuildKit's attestations: unsigned documents inside an image index (BuildKit's attestation-storage.md).

For each platform, BuildKit adds a manifest with the SBOM and the provenance to the index. Its entry in the index has
the platform `unknown/unknown`, which no container runtime selects. Its annotations give its type, and the digest of the
image that it describes. This module tells these entries from runnable images.

A policy accepts the documents only if it says so (`storedAs`), and if the index or their manifest is signed.
"""

from collections import Counter
from collections.abc import Iterable
from typing import Any, Final

from controller.base.errors import Invalid
from controller.base.model import media_types
from controller.base.model.reference import Digest
from controller.base.model.source import OTHER_PLATFORMS, Descriptor, Manifest

PREDICATE_TYPE: Final = media_types.PREDICATE_TYPE_ANNOTATION
"""The annotation of a layer that names the predicate type of its unsigned statement."""

_REFERENCE_TYPE: Final = "vnd.docker.reference.type"
_REFERENCE_DIGEST: Final = "vnd.docker.reference.digest"
_ATTESTATION_MANIFEST: Final = "attestation-manifest"
_NO_PLATFORM: Final = "unknown/unknown"
_SBOM_TYPES: Final = ("https://spdx.dev/Document", "https://cyclonedx.org/bom")


def is_attestation(entry: Descriptor) -> bool:
    """Whether an entry of an index holds attestations and can never run.

    The annotation alone is not enough: an entry with a real platform can run, and must be verified.
    """
    return entry.platform == _NO_PLATFORM and entry.annotations.get(_REFERENCE_TYPE) == _ATTESTATION_MANIFEST


def attestations(index: Manifest) -> tuple[Descriptor, ...]:
    """Return the entries of an index that hold unsigned attestations. An image has none."""
    return tuple(entry for entry in index.manifests if is_attestation(entry))


def subject_digest(entry: Descriptor) -> str:
    """Return the digest of the platform's image that the attestations in `entry` describe. It is not verified."""
    return entry.annotations.get(_REFERENCE_DIGEST, "")


def platform_digest(entry: Descriptor) -> Digest | None:
    """Return the text of `subject_digest` parsed into a `Digest`; None if the entry names no valid digest."""
    try:
        return Digest.parse(subject_digest(entry))
    except Invalid:
        return None


def is_sbom_of_stage(predicate_type: str, predicate: Any, *, is_first: bool) -> bool:
    """Whether a statement is the SBOM of a build stage or of the build context, and not of the image.

    All these SBOMs have the image as their subject, so only their order and their names tell them apart:

    - BuildKit stores the image's SBOM first (moby/buildkit, exporter/attestation/unbundle.go). `is_first` says that no
      earlier layer of the manifest has this predicate type.
    - BuildKit calls the image `sbom` and a stage `sbom-NAME` (frontend/attestations/sbom/sbom.go). The scanner uses these
      names for its documents (docker/buildkit-syft-scanner, internal/target.go). `sbom-sha256:…` is not a stage's name.

    The position decides, unless the name contradicts it.
    """
    if not predicate_type.startswith(_SBOM_TYPES):
        return False
    name = predicate.get("name") if isinstance(predicate, dict) else None
    if is_first:  # the image's SBOM, unless it is named like a stage
        return isinstance(name, str) and name.startswith("sbom-") and not name.startswith("sbom-sha256:")
    return name != "sbom"  # a stage's SBOM, unless it is named like the image


def platforms(entries: Iterable[Descriptor]) -> tuple[tuple[str, Digest], ...]:
    """Return the name and digest of every entry that a runtime can select. `entries` must cover nested indexes, too.

    The name is the platform (`linux/amd64`), or the short digest if there is no platform. If several manifests have the same
    platform, the name has both. A manifest that is listed several times is returned once, and its name shows if it has
    other platforms, too. Names are unique, because callers use them as keys.
    """
    platforms_by_digest: dict[Digest, str] = {}
    for entry in entries:
        if entry.platform != _NO_PLATFORM and entry.media_type not in media_types.INDEXES:
            first = platforms_by_digest.setdefault(entry.digest, entry.platform)
            if first and first != entry.platform:
                platforms_by_digest[entry.digest] = first.removesuffix(OTHER_PLATFORMS) + OTHER_PLATFORMS
    manifests_per_platform = Counter(platforms_by_digest.values())

    digests_by_name: dict[str, Digest] = {}
    for digest, platform in platforms_by_digest.items():
        if not platform:
            name = digest.short
        elif manifests_per_platform[platform] > 1:
            name = f"{platform} {digest.short}"
        else:
            name = platform
        digests_by_name[name] = digest
    # The author of an index can choose a platform that equals the name of another entry. Then use full digests for all.
    has_equal_names = len(digests_by_name) < len(platforms_by_digest)
    if has_equal_names:
        digests_by_name = {str(digest): digest for digest in platforms_by_digest}
    return tuple(digests_by_name.items())
