"""The listings that hold the attestations of a digest, for a caller that wants to remove some of them (`removal.py`).

A *listing* is cosign's `.att` tag, or the referrers. Unlike `discovery.py`, this module has no rounds: the caller fetches
one entry after the other, however many there are. And it has no gaps: a failed request is an error.
"""

from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Refused
from controller.base.model import media_types
from controller.base.model.attachments import Attachment, EvidenceKind
from controller.base.model.evidence import Origin
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, Manifest, Source
from controller.base.settings import Limits
from controller.registry.cosign_tags import cosign_tag
from controller.registry.discovery import belongs_in_tag
from controller.registry.evidence_kinds import kinds_in_layer, kinds_in_referrer
from controller.registry.evidence_manifests import artifact_type_of

_SUFFIX: Final = "att"


class Listing(Struct, frozen=True):
    """A listing at one moment. Two listings are equal if nothing has changed.

    Attributes:
        repository: The repository.
        subject: The digest of the image or index.
        entries: All layers of the tag in their order, or all referrers in the order of their digests.
        tag: The manifest of the `.att` tag; None for referrers.
    """

    repository: Repository
    subject: Digest
    entries: tuple[Descriptor, ...]
    tag: Manifest | None = None

    @property
    def tag_name(self) -> str:
        """The name of the `.att` tag."""
        return cosign_tag(self.subject, _SUFFIX)

    def ways_to(self, position: int) -> frozenset[str]:
        """Return the ways to find an entry. A replica behind a mirror may have only one of them."""
        if self.tag:
            return frozenset({"attestation tag"})
        entry = self.entries[position]
        if entry.in_both_listings:
            return frozenset({"referrers API", "fallback tag"})
        return frozenset({"fallback tag" if entry.in_fallback_tag else "referrers API"})


class EntryContent(Struct, frozen=True):
    """The attachments of an entry. `is_single` says that it holds exactly one, and nothing else."""

    attachments: tuple[Attachment, ...] = ()
    is_single: bool = False


async def read_tag(source: Source, repository: Repository, subject: Digest) -> Listing | None:
    """Return the `.att` tag; None if there is none."""
    if subject.algorithm != "sha256":  # the name would be too long for a tag
        return None
    manifest = await source.manifest(repository, cosign_tag(subject, _SUFFIX))
    return Listing(repository, subject, manifest.layers, manifest) if manifest else None


async def read_referrers(source: Source, repository: Repository, subject: Digest) -> Listing:
    """Return the referrers of the API and of the fallback tag."""
    referrers = await source.referrers(repository, subject)
    return Listing(repository, subject, tuple(sorted(referrers, key=lambda entry: str(entry.digest))))


async def read_again(source: Source, listing: Listing) -> Listing | None:
    """Return the current state of a listing."""
    read = read_tag if listing.tag else read_referrers
    return await read(source, listing.repository, listing.subject)


async def fetch_entry(source: Source, listing: Listing, position: int, limits: Limits) -> EntryContent:
    """Fetch the attestations of an entry. What is deleted, malformed or over a limit is left out, as in an admission.

    Raises:
        Undecided: The registry did not respond, or denied access.
        Refused: It blocks the content, or has sent other content.
    """
    entry, repository = listing.entries[position], listing.repository
    if listing.tag:
        manifest, place = listing.tag, f"tag {listing.subject.short.replace(':', '-')}….{_SUFFIX}, layer {position + 1}"
        layers = [entry] if belongs_in_tag(entry.media_type, _SUFFIX) else []
    else:
        referrer = await _read_referrer(source, listing, entry)
        if referrer is None or len(referrer.layers) > limits.signatures_per_image:
            return EntryContent()
        manifest, place = referrer, f"referrer {entry.digest.short}"
        layers = [layer for layer in manifest.layers if _may_be_attestation(layer, manifest)]
    attachments = []
    for layer in layers:
        annotations = {**manifest.annotations, **layer.annotations}
        if layer.size > limits.attestation_bytes or any(
            len(each) > limits.annotation_bytes for each in annotations.values()
        ):
            continue
        try:
            payload = await source.blob(repository, layer, limit=limits.attestation_bytes)
        except Refused as error:
            if error.reason.code is not Code.NOT_FOUND:
                raise
            continue
        origin = Origin(repository, manifest.digest, place)
        attachments.append(Attachment(origin, layer.media_type, artifact_type_of(manifest), annotations, payload))
    return EntryContent(tuple(attachments), is_single=listing.tag is not None or len(manifest.layers) == 1)


async def _read_referrer(source: Source, listing: Listing, entry: Descriptor) -> Manifest | None:
    """Return the manifest of a referrer that may hold attestations of the listing's subject."""
    if EvidenceKind.ATTESTATIONS not in kinds_in_referrer(entry):
        return None
    try:
        manifest = await source.manifest(listing.repository, entry.digest)
    except Refused as error:
        if error.reason.code not in {Code.MALFORMED, Code.AMBIGUOUS, Code.LIMIT_EXCEEDED}:
            raise
        return None
    # Harbor also lists the manifests of cosign's tags, which have no subject.
    return manifest if manifest and manifest.subject and manifest.subject.digest == listing.subject else None


def _may_be_attestation(layer: Descriptor, manifest: Manifest) -> bool:
    artifact_type = artifact_type_of(manifest)
    is_bundle = artifact_type.startswith(media_types.BUNDLE_PREFIX)
    return is_bundle or EvidenceKind.ATTESTATIONS in kinds_in_layer(layer.media_type)
