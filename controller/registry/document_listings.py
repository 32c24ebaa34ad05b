"""List the manifests that may hold documents: SBOMs, scans and statements without a signature of their own.

A *listing* is a list of manifests, such as the referrers of an image. Each listed manifest is an *entry*.
`stored_documents.py` fetches the entries in *rounds*: batches with a limited number of manifests and bytes.

A *gap* records what was not read: a listing that failed, or the entries that a round left over. The errors of registries
become gaps, and are not raised.
"""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct

from controller.base.errors import SigwardError
from controller.base.model.attachments import Gap, ListingEntryId, UnreadEntry
from controller.base.model.evidence import Origin
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, PartialListing, Source
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.base.units import KIB
from controller.registry.discovery import OnListing
from controller.registry.document_layers import may_hold_documents
from controller.registry.gaps import gap_for_error, gap_for_referrers
from controller.registry.manifests import over_limit
from controller.registry.reading_order import reading_order

_ENTRY_BYTES: Final = 2 * KIB
"""The memory of an unread entry without its annotations."""


class ManifestListing(Struct, frozen=True):
    """An entry for each manifest that may hold documents, and the gaps of the listings that failed."""

    entries: list[UnreadEntry]
    gaps: list[Gap]


async def list_document_referrers(
    source: Source, repository: Repository, digest: Digest, listing_name: str, on_listing: OnListing
) -> ManifestListing:
    """List the referrers that may hold documents, the newest first.

    If the registry lists all referrers, `on_listing` is called with them, so that a cache can drop deleted entries.
    """
    gaps = []
    try:
        referrers = await source.referrers(repository, digest)
    except SigwardError as error:
        gaps.append(gap_for_referrers(f"{repository} {listing_name}", error))
        referrers = error.listed if isinstance(error, PartialListing) else ()
    else:
        on_listing(listing_name, (ListingEntryId(listing_name, referrer.digest) for referrer in referrers))
    candidates = [referrer for referrer in referrers if may_hold_documents(referrer)]
    newest_first = [candidates[position] for position in reading_order(candidates)]
    return ManifestListing(unread_entries(newest_first, repository, listing_name, noun="referrer"), gaps)


def unread_entries(
    manifests: Iterable[Descriptor], repository: Repository, listing_name: str, *, noun: str
) -> list[UnreadEntry]:
    """Return an unread entry for each manifest, without duplicates. `noun` names the manifests in messages."""
    entries = {}
    for manifest in manifests:
        origin = Origin(repository, manifest.digest, f"{noun} {manifest.digest.short}")
        # `is_referrer` says that the descriptor is a manifest and not a layer. So it is set for a child of an index, too.
        entry = UnreadEntry(origin, manifest, ListingEntryId(listing_name, manifest.digest), is_referrer=True)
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
