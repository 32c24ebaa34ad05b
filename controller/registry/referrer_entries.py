"""The referrers of a digest as two listings: that of the referrers API, and the fallback tag.

Each of the two can fail while the other shows that an entry was removed. A referrer in both is read once, through the API.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from msgspec import Struct

from controller.base.errors import Code, SigwardError
from controller.base.model.attachments import Gap, ListingEntryId
from controller.base.model.document_places import DocumentPlace
from controller.base.model.locations import KIND_AT, REFERRERS, Listed, OnListing, Place
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, MirrorListing, PartialListing, Source
from controller.base.structs import replace, shared
from controller.registry.document_layers import may_hold_documents
from controller.registry.evidence_kinds import kinds_in_referrer, without_type
from controller.registry.gaps import gap_for_referrers


class Referrers(Struct, frozen=True):
    """The listed referrers with their IDs, and the gap if a listing has failed."""

    entries: list[tuple[Descriptor, ListingEntryId]]
    gaps: list[Gap]


def referrers_name(digest: Digest) -> str:
    """Return the name of a digest's referrers in messages."""
    return f"referrers of {digest.short}"


def listing_names(digest: Digest) -> dict[bool, str]:
    """Return the names of the two listings, by `Descriptor.in_fallback_tag`."""
    name = referrers_name(digest)
    return {False: name, True: f"{name} in the fallback tag"}


async def list_referrer_entries(
    source: Source, repository: Repository, digest: Digest, on_listing: OnListing, note: str = ""
) -> Referrers:
    """List the referrers. `note` ends their name, if a search lists those of the same digest in two repositories."""
    name = referrers_name(digest)
    names = listing_names(digest)
    source_name = f"{repository} {name}{note}"
    gaps = []
    try:
        referrers = await source.referrers(repository, digest)
    except MirrorListing as error:
        referrers = error.listed
        counted: defaultdict[Digest, set[Place | DocumentPlace]] = defaultdict(set)
        for in_fallback_tag, listing in names.items():
            has_answered = error.has_half and in_fallback_tag is error.is_from_tag
            known = referrers if has_answered else (*error.stored, *referrers)
            listed = _listed(repository, digest, listing, note, known, in_fallback_tag=in_fallback_tag)
            entries = on_listing(replace(listed, lacks_registry=not has_answered)) or listed.entries
            for (entry, _), places in entries.items():
                counted[entry] |= places
        referrers = tuple(_distrusting_tag(each, counted[each.digest]) for each in referrers)
        # The mirrors stand in for the registry, unless they lack evidence that it has listed before.
        present = {each.digest for each in referrers}
        if missing := tuple(each for each, places in counted.items() if places and each not in present):
            if error.reason.code is Code.MALFORMED:  # no outage: a push to the fallback tag can cause this answer
                gaps.append(Gap(source_name, error.reason, is_final=True, hides_attestations=True))
            else:
                gaps.append(replace(gap_for_referrers(source_name, error), unfetched=missing))
        return Referrers(_with_ids(referrers, names, note), gaps)
    except SigwardError as error:
        gaps.append(gap_for_referrers(source_name, error))
        if not isinstance(error, PartialListing):
            return Referrers([], gaps)
        referrers, names = error.listed, {error.is_from_tag: names[error.is_from_tag]}
    for in_fallback_tag, listing in names.items():
        on_listing(_listed(repository, digest, listing, note, referrers, in_fallback_tag=in_fallback_tag))
    return Referrers(_with_ids(referrers, names, note), gaps)


def _distrusting_tag(referrer: Descriptor, known_places: set[Place | DocumentPlace]) -> Descriptor:
    """Drop the type that the fallback tag gives a known referrer, if it would hide it. A push can write this tag."""
    if referrer.in_fallback_tag and not known_places <= _places_of(referrer):
        return without_type(referrer)
    return referrer


def _listed(
    repository: Repository, digest: Digest, name: str, note: str, referrers: Sequence[Descriptor], *, in_fallback_tag: bool
) -> Listed:
    """Return the content of one of the two listings."""
    own = [each for each in referrers if each.in_fallback_tag is in_fallback_tag or each.in_both_listings]
    listed = Listed(repository, digest, name, {(each.digest, 0): _places_of(each) for each in own}, alias=name + note)
    if any(each.is_only_in_mirrors for each in own):
        in_registry = [(each.digest, 0) for each in own if not each.is_only_in_mirrors]
        return replace(listed, only_in_mirrors=frozenset(listed.entries).difference(in_registry))
    return listed


def _with_ids(
    referrers: Sequence[Descriptor], names: Mapping[bool, str], note: str
) -> list[tuple[Descriptor, ListingEntryId]]:
    return [(each, ListingEntryId(names[each.in_fallback_tag] + note, each.digest)) for each in referrers]


def _places_of(referrer: Descriptor) -> frozenset[Place | DocumentPlace]:
    kinds = kinds_in_referrer(referrer)
    places: list[Place | DocumentPlace] = [place for place in REFERRERS if KIND_AT[place] in kinds]
    if may_hold_documents(referrer):
        places.append(DocumentPlace.SIGNED_REFERRERS)
    return shared(frozenset(places))
