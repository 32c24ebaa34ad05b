"""The referrers of a digest as two listings: that of the referrers API, and the fallback tag.

Each of the two can fail while the other shows that an entry was removed. A referrer in both is read once, through the API.
"""

from msgspec import Struct

from controller.base.errors import SigwardError
from controller.base.model.attachments import Gap, ListingEntryId
from controller.base.model.document_places import DocumentPlace
from controller.base.model.locations import KIND_AT, REFERRERS, EntryKey, Listed, OnListing, Place
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, PartialListing, Source
from controller.base.structs import shared
from controller.registry.document_layers import may_hold_documents
from controller.registry.evidence_kinds import kinds_in_referrer
from controller.registry.gaps import gap_for_referrers


class Referrers(Struct, frozen=True):
    """The listed referrers with their IDs, and the gap if a listing has failed."""

    entries: list[tuple[Descriptor, ListingEntryId]]
    gaps: list[Gap]


def referrers_name(digest: Digest) -> str:
    """Return the name of a digest's referrers in messages."""
    return f"referrers of {digest.short}"


async def list_referrer_entries(
    source: Source, repository: Repository, digest: Digest, on_listing: OnListing, note: str = ""
) -> Referrers:
    """List the referrers. `note` ends their name, if a search lists those of the same digest in two repositories."""
    name = referrers_name(digest)
    names = {False: name, True: f"{name} in the fallback tag"}  # by `in_fallback_tag`
    gaps = []
    try:
        referrers = await source.referrers(repository, digest)
    except SigwardError as error:
        gaps.append(gap_for_referrers(f"{repository} {name}{note}", error))
        if not isinstance(error, PartialListing):
            return Referrers([], gaps)
        referrers, names = error.listed, {error.is_from_tag: names[error.is_from_tag]}
    for in_fallback_tag, listing in names.items():
        entries: dict[EntryKey, frozenset[Place | DocumentPlace]] = {
            (referrer.digest, 0): _places_of(referrer)
            for referrer in referrers
            if referrer.in_fallback_tag is in_fallback_tag or referrer.in_both_listings
        }
        on_listing(Listed(repository, digest, listing, entries, alias=listing + note))
    return Referrers([(each, ListingEntryId(names[each.in_fallback_tag] + note, each.digest)) for each in referrers], gaps)


def _places_of(referrer: Descriptor) -> frozenset[Place | DocumentPlace]:
    kinds = kinds_in_referrer(referrer)
    places: list[Place | DocumentPlace] = [place for place in REFERRERS if KIND_AT[place] in kinds]
    if may_hold_documents(referrer):
        places.append(DocumentPlace.SIGNED_REFERRERS)
    return shared(frozenset(places))
