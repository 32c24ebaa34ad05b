"""List the manifests that may hold documents. The errors of registries become gaps, and are not raised."""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from controller.base.model.attachments import Gap, ListingEntryId, UnreadEntry
from controller.base.model.evidence import Origin
from controller.base.model.locations import OnListing
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, Source
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.base.units import KIB
from controller.registry.document_layers import may_hold_documents
from controller.registry.gaps import gap_for_error
from controller.registry.manifests import over_limit
from controller.registry.reading_order import reading_order
from controller.registry.referrer_entries import list_referrer_entries
from controller.verify.formats.buildkit import platform_digest

_ENTRY_BYTES: Final = 2 * KIB
"""The memory of an unread entry without its annotations."""


class ManifestListing(Struct, frozen=True):
    """An entry for each manifest that may hold documents, and the gaps of the listings that failed."""

    entries: list[UnreadEntry]
    gaps: list[Gap]


async def list_document_referrers(
    source: Source, repository: Repository, digest: Digest, on_listing: OnListing, note: str = ""
) -> ManifestListing:
    """List the referrers that may hold documents, the newest first. `note` is that of `list_referrer_entries`."""
    referrers = await list_referrer_entries(source, repository, digest, on_listing, note)
    candidates = [(referrer, listed) for referrer, listed in referrers.entries if may_hold_documents(referrer)]
    newest_first = [candidates[position] for position in reading_order([referrer for referrer, _ in candidates])]
    return ManifestListing(unread_entries(newest_first, repository, noun="referrer"), referrers.gaps)


def unread_entries(
    manifests: Iterable[tuple[Descriptor, ListingEntryId]], repository: Repository, *, noun: str
) -> list[UnreadEntry]:
    """Return an unread entry for each manifest, without duplicates. `noun` names the manifests in messages."""
    entries = {}
    for manifest, listed in manifests:
        origin = Origin(repository, manifest.digest, f"{noun} {manifest.digest.short}")
        # `is_referrer` says that the descriptor is a manifest and not a layer. So it is set for a child of an index, too.
        entry = UnreadEntry(origin, manifest, listed, is_referrer=True, inherited_hash=str(platform_digest(manifest) or ""))
        entries[entry.id] = entry
    return list(entries.values())


def gap_for_unread(unread: tuple[UnreadEntry, ...], limits: Limits, *, listed_count: int) -> Gap:
    """Return the gap for the entries that a round has left for later rounds, out of `listed_count` entries."""
    repository, listing_name = unread[0].origin.repository, unread[0].listed.listing
    # A round ends at the limit for manifests or at the limit for bytes. The error names the limit that was reached.
    if listed_count > limits.documents_per_image:
        error = over_limit(listing_name, "limits.documentsPerImage", limits.documents_per_image, listed_count)
    else:
        error = over_limit(listing_name, "limits.evidenceBytesPerImage", limits.evidence_bytes_per_image, "more")
    # The gap may be cached. Its weight estimates its memory in bytes.
    weight = sum(_ENTRY_BYTES + len(repr(entry.descriptor)) for entry in unread)
    gap = gap_for_error(f"{repository} {listing_name}", error, hides_attestations=True)
    return replace(gap, unread=unread, per_round=limits.documents_per_image, weight=weight)
