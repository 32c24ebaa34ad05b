"""The listing of referrers that the operator stores while a listing of the registry fails (ADR 0087). No I/O."""

from collections.abc import Mapping, Sequence

from msgspec import Struct

from controller.base.model import media_types
from controller.base.model.locations import Entries
from controller.base.model.reference import Digest
from controller.base.model.source import THE_REGISTRY, Descriptor, ReferrerList
from controller.base.structs import replace
from controller.registry.referrer_merge import failed_listings, merge, places_of, registry_listings, widened


class MirroredListing(Struct, frozen=True):
    """What the operator knows of the referrers.

    Attributes:
        entries: The referrers that a replica must read.
        lacking: Those of them that no available listing has.
        has_last_answer: Whether entries come from the registry's stored answer. The listing is then as old as that answer.
    """

    entries: tuple[Descriptor, ...]
    lacking: tuple[Digest, ...]
    has_last_answer: bool


def mirrored_listing(
    lists: Sequence[ReferrerList], stored: Sequence[Descriptor], remembered: Mapping[bool, Entries]
) -> MirroredListing:
    """Join the listings that have responded with the last answers of those of the registry that have failed.

    Args:
        lists: The listings that have responded. If no mirror is among them, an entry goes only if the registry has
            removed it.
        stored: The stored listing. Its entries keep their order and form, because a replica that has seen the registry's
            answer ignores a stored one that differs and is not newer.
        remembered: The registry's listings in the operator's memory, by `is_tag`. The operator's own verdict respects them.
    """
    failed = failed_listings(lists)
    has_mirrors = any(each.host != THE_REGISTRY for each in lists)
    present = {each.digest: each for each in merge(lists, has_mirrors=has_mirrors)}
    kept = {
        each.digest: _updated(each, present.get(each.digest), failed)
        for each in stored
        if registry_listings(each) & failed or (not has_mirrors and (each.is_only_in_mirrors or each.digest in present))
    }
    in_order = {each.digest: each for each in stored if each.digest in kept or each.digest in present}
    entries = in_order | present | kept
    for is_tag in failed:
        for (digest, _), places in remembered[is_tag].items():
            if places:
                untyped = Descriptor(media_types.OCI_MANIFEST, digest, size=0, in_fallback_tag=is_tag)
                entries[digest] = widened(entries.get(digest, untyped), places)
    lacking = tuple(digest for digest in entries if digest not in present)
    return MirroredListing(tuple(entries.values()), lacking, has_last_answer=bool(kept))


def _updated(stored: Descriptor, present: Descriptor | None, failed: set[bool]) -> Descriptor:
    """Return a stored entry, with what the available listings say about it."""
    listings = (registry_listings(stored) & failed) | (registry_listings(present) if present else set())
    entry = widened(stored, places_of(present or stored))
    if listings and entry.is_only_in_mirrors:
        entry = replace(entry, listed_by=entry.listed_by | {THE_REGISTRY})
    return replace(entry, in_fallback_tag=listings == {True}, in_both_listings=listings == {False, True})
