"""What a source has answered, and how much of that still counts.

An answer never changes. It refers to the `Listing` objects that it has read, and every later lookup updates these, whichever
policy it serves and even if it fails. So no answer needs to be corrected: each use compares it with its listings (law 2).
"""

from collections.abc import Iterable, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct

from controller.base.model.attachments import EvidenceKind, Gap, ListingEntryId
from controller.base.model.locations import PLACES, Entries, EntryKey, Listed, Location
from controller.base.structs import replace
from controller.gate.pipeline.fetched import FetchedEvidence
from controller.registry.holder_signatures import is_holder_listing
from controller.registry.rounds import remaining_gaps

_NO_ENTRIES: Final[Entries] = {}
_NO_KEYS: Final[frozenset[EntryKey]] = frozenset()
_HOLDER_SIGNATURE_PLACES: Final = frozenset({*PLACES[EvidenceKind.SIGNATURES], *PLACES[EvidenceKind.SIMPLE_SIGNING]})


class AskedBy(StrEnum):
    """Who has asked the registry."""

    THIS_PROCESS = "this process"
    REPLICA = "another replica, through the shared cache"
    OPERATOR = "the operator, which has stored the answer in a Secret"


class Changes(Struct, gc=False):
    """Counts the changes of a listing. A cached report keeps this instead of the listing, whose memory the store limits."""

    count: int = 0


class Listing:
    """The latest knowledge of this process about a listing, for one set of logins.

    Attributes:
        entries: Its entries. An equal content stays the same object, so `is` tells whether a reading is the latest.
        disputed: Further entries that it may have: only one of two overlapping lookups has found them.
        deleted: The entries whose content was missing when it was last requested.
        deleted_at: When `deleted` last changed, in POSIX seconds.
        seen_at: When `entries` was received, in POSIX seconds.
        ticket: The same as a ticket of the store, which orders events whatever the clock does.
        changes: Counts the changes of `entries` and `deleted`.
    """

    __slots__ = ("__weakref__", "changes", "deleted", "deleted_at", "disputed", "entries", "seen_at", "ticket")

    def __init__(self, entries: Entries, seen_at: float) -> None:
        self.entries = entries or _NO_ENTRIES
        self.disputed = _NO_ENTRIES
        self.deleted = _NO_KEYS
        self.deleted_at = 0.0
        self.seen_at = seen_at
        self.ticket = 0
        self.changes = Changes()

    def __del__(self) -> None:
        self.changes.count += 1  # from here on, a change would go unnoticed

    def replace_entries(self, entries: Entries, seen_at: float) -> None:
        """Take a content that is newer than `entries`."""
        if entries != self.entries or self.disputed:
            self.entries, self.disputed = entries or _NO_ENTRIES, _NO_ENTRIES
            self.deleted = self.deleted.intersection(entries) or _NO_KEYS
            self.changes.count += 1
        self.seen_at = seen_at

    def dispute(self, entries: Entries, seen_at: float) -> None:
        """Take a content that may be older or newer than `entries`. Only the entries in both are certain."""
        if entries != self.entries:
            either = {**self.disputed, **self.entries, **entries}
            self.entries = {key: places for key, places in self.entries.items() if key in entries}
            self.disputed = {key: places for key, places in either.items() if key not in self.entries}
            self.changes.count += 1
        self.seen_at = seen_at

    def set_deleted(self, deleted: frozenset[EntryKey], seen_at: float) -> None:
        """Replace `deleted`."""
        if deleted != self.deleted:
            self.deleted, self.deleted_at = deleted, seen_at
            self.changes.count += 1

    def lacks(self, key: EntryKey) -> bool:
        """Whether this process has seen the entry removed."""
        return key in self.deleted or key not in self.entries


class Reading(Struct, frozen=True, gc=False):
    """A listing, and the content that one lookup has found in it. `name` is that in the lookup's `ListingEntryId`s."""

    name: str
    listing: Listing
    entries: Entries

    @property
    def is_latest(self) -> bool:
        """Whether no lookup has found other entries since."""
        return self.listing.entries is self.entries and not self.listing.disputed

    @classmethod
    def of(cls, listed: Listed, listing: Listing) -> "Reading":
        """Return the reading of `listed`, after `listing` was updated with it."""
        entries = listing.entries if listed.entries == listing.entries else listed.entries
        return cls(listed.alias or listed.name, listing, entries)


class Answer(Struct, frozen=True, gc=False):
    """An *answer*: what a lookup has found at a source, or in one of its entries. It knows nothing about policies.

    Attributes:
        evidence: The pieces and gaps.
        asked_by: Who has asked the registry.
        since: When it was asked, in POSIX seconds.
        readings: The listings that the lookup has read.
    """

    evidence: FetchedEvidence
    asked_by: AskedBy
    since: float
    readings: tuple[Reading, ...] = ()

    @property
    def is_current(self) -> bool:
        """Whether this process has seen no change of the source since."""
        for reading in self.readings:
            if not reading.is_latest:
                return False
            # An entry with several layers may both hold a piece and lack one. This answer has then seen that by itself.
            if reading.listing.deleted and self._removed_entries([reading]) - self.evidence.deleted_entries():
                return False
        return True

    def is_younger_than(self, seconds: float, now: float) -> bool:
        """Whether it is younger. An answer from the future is not: the clock was set back."""
        return 0 <= now - self.since < seconds

    def remaining_evidence(self, further_readings: Iterable[Reading] = ()) -> FetchedEvidence:
        """Return the evidence without the entries that this process has seen removed."""
        readings = [*further_readings, *self.readings]
        unread = [entry.listed for gap in self.evidence.gaps for entry in gap.unread]
        removed = self._removed_entries(readings, unread)
        return self.evidence.without(removed) if removed else self.evidence

    def _removed_entries(self, readings: Iterable[Reading], unread: Iterable[ListingEntryId] = ()) -> set[ListingEntryId]:
        listings = {reading.name: reading.listing for reading in readings}
        entries = self.evidence.held_entries().union(unread)
        return {entry for entry in entries if entry.listing in listings and listings[entry.listing].lacks(entry.key)}

    def has_read(self, name: str) -> set[EntryKey]:
        """Return the entries of a listing that this answer accounts for, with their pieces or with a final gap."""
        missing = {digest for gap in self.evidence.gaps if not gap.is_final or gap.is_deleted for digest in gap.unfetched}
        return {key for reading in self.readings if reading.name == name for key in reading.entries if key[0] not in missing}


def with_earlier_evidence(location: Location, failed: Answer, earlier: Sequence[Answer]) -> FetchedEvidence:
    """Return the *earlier evidence* of a source: the pieces of a `failed` lookup, completed by earlier answers.

    The temporary gaps of the failed lookup are closed only if an earlier answer is settled, and if one of the lookups
    accounts for every entry that is known to be listed. An unread entry may be a new scan that fails the image. For the
    same reason, a lookup that accounts for an entry with a final gap passes this gap on.
    """
    remaining = [(answer, answer.remaining_evidence()) for answer in earlier]
    merged = failed.evidence.with_pieces_of(*(evidence for _, evidence in remaining))
    settled = [pair for pair in remaining if pair[0].evidence.is_settled]
    base, evidence = max(settled, key=lambda pair: pair[0].since) if settled else (failed, failed.evidence)
    gaps = list(evidence.gaps)
    if settled and not all(_is_read(location, reading, failed, earlier) for reading in base.readings):
        gaps += [gap for gap in failed.evidence.gaps if not gap.is_final]
    for answer, own in [(failed, failed.evidence), *remaining]:
        if answer is not base:
            gaps += [gap for gap in _final_gaps_beyond(base, answer, own) if gap not in gaps]
    return replace(merged, gaps=tuple(gaps), unreadable=evidence.unreadable, unused_documents=evidence.unused_documents)


def _final_gaps_beyond(base: Answer, answer: Answer, evidence: FetchedEvidence) -> list[Gap]:
    """Return the final gaps in the evidence of an answer, without what `base` accounts for or has superseded."""
    gaps = [gap for gap in evidence.gaps if gap.is_final]
    if not gaps:
        return gaps
    known = {reading.name: base.has_read(reading.name) for reading in answer.readings}
    has_more = any(not answer.has_read(name) <= keys for name, keys in known.items())
    if not has_more and answer.since < base.since and base.evidence.is_settled:
        return []
    entries = (entry for gap in gaps for entry in gap.unread)
    return remaining_gaps(gaps, {entry.id for entry in entries if entry.listed.key in known.get(entry.listed.listing, ())})


def _is_read(location: Location, reading: Reading, failed: Answer, earlier: Sequence[Answer]) -> bool:
    """Whether the answers account for all entries of a listing that may matter at the location."""
    listing = reading.listing
    places = _HOLDER_SIGNATURE_PLACES if is_holder_listing(reading.name) else {location.place}
    read = failed.has_read(reading.name) | listing.deleted
    for answer in earlier:
        read.update(key for key in answer.has_read(reading.name) if not listing.lacks(key))
    entries = {**listing.entries, **listing.disputed}
    return all(key in read or places.isdisjoint(entry_places) for key, entry_places in entries.items())
