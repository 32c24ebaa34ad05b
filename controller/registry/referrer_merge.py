"""Join the listings of referrers (ADR 0087). No I/O.

A referrer is read if any available listing calls it evidence. If a listing of the registry fails, its last response is
used. So a listing can add a referrer or a kind of evidence, and never take one away.
"""

from collections.abc import Sequence

from controller.base.model import media_types
from controller.base.model.document_places import DocumentPlace
from controller.base.model.locations import KIND_AT, REFERRERS, Place
from controller.base.model.reference import Digest
from controller.base.model.source import THE_REGISTRY, Descriptor, ReferrerList
from controller.base.structs import replace, shared
from controller.registry.document_layers import may_hold_documents
from controller.registry.evidence_kinds import kinds_in_referrer

Places = frozenset[Place | DocumentPlace]
_Mentions = dict[Digest, list[tuple[ReferrerList, Descriptor]]]
"""The listings that have a referrer, each with its entry. The one that describes it is last."""


def merge(lists: Sequence[ReferrerList], *, has_mirrors: bool) -> tuple[Descriptor, ...]:
    """Return each referrer once, marked with the listings that have it, whatever it claims about them.

    The registry describes a referrer rather than a mirror, and an API rather than a tag, which a push can write.
    """
    mentions: _Mentions = {}
    for listing in sorted(lists, key=lambda each: (each.host == THE_REGISTRY, not each.is_tag)):
        for entry in listing.entries:
            mentions[entry.digest] = mentions.pop(entry.digest, [])  # the last listing determines the position
            mentions[entry.digest].append((listing, entry))
    hosts_with_api = {each.host for each in lists if each.entries and not each.is_tag}
    is_registry_up = not failed_listings(lists)

    merged = []
    for *others, (best, described) in mentions.values():
        entry, hosts = described, {best.host}
        for listing, other in others:
            entry = widened(entry, places_of(other))
            # A cache passes the tag on without having its entries. Reading one through the cache would leave a copy there.
            is_passed_on = listing.is_tag and is_registry_up and best.host == THE_REGISTRY
            if not is_passed_on:
                hosts.add(listing.host)
        # The newest referrers are read first, so a forged date in the tag could displace the entries of the API.
        may_displace = best.is_tag and best.host in hosts_with_api
        merged.append(
            replace(
                entry,
                annotations={} if may_displace else entry.annotations,
                in_fallback_tag=best.is_tag,
                in_both_listings=not best.is_tag and any(each.is_tag and each.host == best.host for each, _ in others),
                listed_by=shared(frozenset(hosts if has_mirrors else ())),
            )
        )
    return tuple(merged)


def failed_listings(lists: Sequence[ReferrerList]) -> set[bool]:
    """Return the listings of the registry that are not among those that have responded, each as its `is_tag`."""
    return {False, True} - {each.is_tag for each in lists if each.host == THE_REGISTRY}


def registry_listings(referrer: Descriptor) -> set[bool]:
    """Return the listings of the registry that have a merged referrer, each as its `is_tag`."""
    if referrer.is_only_in_mirrors:
        return set()
    return {False, True} if referrer.in_both_listings else {referrer.in_fallback_tag}


def widened(referrer: Descriptor, places: Places) -> Descriptor:
    """Drop the type of a referrer if it would hide it from one of these places. Its manifest then decides."""
    is_hidden = not places <= places_of(referrer)
    return replace(referrer, media_type=media_types.OCI_MANIFEST, artifact_type="") if is_hidden else referrer


def places_of(referrer: Descriptor) -> Places:
    """Return the places whose searches read a referrer of this type."""
    kinds = kinds_in_referrer(referrer)
    places: list[Place | DocumentPlace] = [place for place in REFERRERS if KIND_AT[place] in kinds]
    if may_hold_documents(referrer):
        places.append(DocumentPlace.SIGNED_REFERRERS)
    return shared(frozenset(places))
