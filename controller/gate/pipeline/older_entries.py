"""Fetch, verify and cache the older evidence of an image that has more evidence than one batch of requests can fetch.

An *entry* is an item of a registry's listing, such as a referrer. It holds *pieces*: single signatures or attestations. The
*gaps* of the evidence record the failed lookups and the unread entries. An entry is cached without its payloads, because an
image may have hundreds of entries.

A *location* is a repository in which evidence for a digest is searched. A *round* fetches one batch of its entries. The
first round is over before this module is called, and has recorded the remaining entries as *unread*.
"""

import asyncio
import math
from collections.abc import Callable, Container, Hashable, Iterable, Sequence
from functools import partial
from typing import Final

from controller.base.concurrency.cache import LruCache, SharedLookups
from controller.base.errors import Code, Reason, Undecided
from controller.base.model.attachments import Gap, ListingEntryId, UnreadEntry
from controller.base.model.evidence import Evidence
from controller.base.model.source import Source
from controller.base.model.verified import EvidenceVerifier
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.base.units import KIB
from controller.gate.decision.findings import RepositoryEvidence, VerifiedPiece
from controller.gate.pipeline.evidence import EvidenceStore
from controller.gate.pipeline.fetched import FetchedEvidence, Location
from controller.gate.pipeline.lookups import AcceptedAnswers, Caller, SharedCache, registry_lookups
from controller.gate.pipeline.verification import PayloadDropped, Verification
from controller.registry.holder_signatures import is_holder_signature_entry
from controller.registry.reading_order import TYPE_HINTS
from controller.registry.rounds import fetch_round, next_round, remaining_gaps
from controller.registry.stored_documents import DocumentSearch

_MAX_ANNOTATION_CHARACTERS: Final = 200
_PIECE_BYTES: Final = KIB
"""The memory of a gap, or of a piece without its payload."""

_EvidenceByEntryId = dict[str, RepositoryEvidence]


class OlderEntries:
    """Adds unread entries to the verified evidence of a location, from the cache or from the registry."""

    def __init__(
        self,
        settings: Settings,
        clock: Callable[[], float],
        store: EvidenceStore,
        verification: Verification,
        shared: SharedCache | None,
    ) -> None:
        self._shared = shared
        self._settings = settings
        self._clock = clock
        self._store = store
        self._verification = verification
        entries = settings.cache.entries
        self._cache: LruCache[Hashable, FetchedEvidence] = LruCache(entries, entries * 2 * _PIECE_BYTES)
        self._lookups: SharedLookups[Hashable, _EvidenceByEntryId] = registry_lookups(settings.limits)

    async def add_cached(
        self,
        caller: Caller,
        location: Location,
        evidence: RepositoryEvidence,
        authorities: Sequence[EvidenceVerifier],
        max_age: float,
        refetch_ids: Container[str],
    ) -> tuple[RepositoryEvidence, dict[str, float]]:
        """Add the unread entries that the cache can supply. Also return when their pieces were fetched, by piece ID.

        An entry is left out if it is older than `max_age` seconds (infinity accepts every age), or if it holds a piece in
        `refetch_ids`. It is also left out if an authority has no cached result for it: without the payload, it cannot
        be verified again.
        """
        contents: _EvidenceByEntryId = {}
        fetched_at: dict[str, float] = {}
        removed_entries = self._store.cache.removed_entries(caller.source, location)
        unread_entries = [entry for gap in evidence.gaps for entry in gap.unread]
        for entry in unread_entries:
            cached = self._cache.get((caller.source.scope, location, entry.id))
            if cached is None or any(piece.id in refetch_ids for piece in cached.value.pieces):
                continue
            ttl = self._time_to_live(location, entry, cached.value, max_age)
            if max_age != math.inf and not cached.is_fresh(self._clock(), ttl):
                continue
            # Leave out the pieces that were deleted from the registry after they were cached. Deletions are noticed by a
            # lookup of the whole location (`removed_entries`), or by a refetch of this entry (the cached `removed_entries`).
            deleted = removed_entries | cached.value.removed_entries
            remaining = cached.value.without(deleted) if deleted else cached.value
            try:
                contents[entry.id] = await self._verification.verify_pieces(remaining, location.digest, authorities, caller)
            except PayloadDropped:
                continue
            fetched_at |= {piece.id: cached.since for piece in cached.value.pieces}
        return _with_contents(evidence, contents), fetched_at

    def _time_to_live(self, location: Location, entry: UnreadEntry, content: FetchedEvidence, max_age: float) -> float:
        """Return for how many seconds the cached content of an entry may be used."""
        cache = self._settings.cache
        # The content of a digest never changes, but missing content (a gap) may appear.
        ttl = cache.refusal_ttl if content.gaps else max_age
        if not location.document_place:
            return ttl

        # This location has documents, such as SBOMs, without a signature of their own. A document is a piece only if its
        # *holder*, the manifest or index that contains it, is signed.
        if content.pieces:  # the holder is signed, but its signature may be removed
            return min(ttl, cache.evidence_ttl)
        # An entry that was fetched in search of the holder's signature gave no piece. Its content cannot change.
        if is_holder_signature_entry(entry.listed):
            return ttl
        return min(ttl, cache.refusal_ttl)  # a manifest without signed documents: its holder may be signed at any time

    async def add_next_round(
        self, caller: Caller, location: Location, evidence: RepositoryEvidence, authorities: Sequence[EvidenceVerifier]
    ) -> tuple[RepositoryEvidence, bool]:
        """Fetch the next unread entries, and add them to the evidence. Also return whether another round may follow."""
        if _count_items(evidence) >= self._settings.limits.evidence_per_image:
            return evidence, False
        entries = next_round(evidence.gaps)
        fingerprints = frozenset(authority.fingerprint for authority in authorities)
        key = (caller.source.scope, location, tuple(entry.id for entry in entries), fingerprints)
        lookup = partial(self._read_entries, caller, location, entries, authorities)
        try:
            contents = await self._lookups.join(
                key, lookup, caller.deadline, registry=location.repository.registry, namespace=caller.namespace
            )
        except Undecided as error:
            return _with_busy_gap(evidence, location, error.reason), False

        # An entry that was interrupted stays unread.
        complete_contents: _EvidenceByEntryId = {}
        interruptions: list[Reason] = []
        for entry_id, content in contents.items():
            if reason := _find_interruption(content):
                interruptions.append(reason)
            else:
                complete_contents[entry_id] = content
        evidence = _with_contents(evidence, complete_contents)
        if interruptions:
            return _with_busy_gap(evidence, location, interruptions[0]), False
        return evidence, True

    async def _read_entries(
        self, caller: Caller, location: Location, entries: Sequence[UnreadEntry], authorities: Sequence[EvidenceVerifier]
    ) -> _EvidenceByEntryId:
        """Fetch, verify and cache entries. This continues after the caller's deadline, so every attempt makes progress."""
        lookup_deadline = asyncio.get_running_loop().time() + self._settings.limits.lookup_timeout
        fetched_by_entry_id, fetched_at = await self._fetch_entries(caller, location, entries)
        caller = caller._replace(deadline=lookup_deadline)
        contents: _EvidenceByEntryId = {}
        for entry_id, fetched in fetched_by_entry_id.items():
            verified = await self._verification.verify_pieces(fetched, location.digest, authorities, caller)
            pieces = tuple(VerifiedPiece(_shrink(piece.evidence), piece.results) for piece in verified.pieces)
            contents[entry_id] = replace(verified, pieces=pieces)

            key = (caller.source.scope, location, entry_id)
            if fetched.is_settled:  # no temporary failure: another fetch would give the same result
                shrunk = tuple(piece.evidence for piece in pieces)
                to_cache = replace(fetched, pieces=shrunk, ids_without_payload=frozenset(piece.id for piece in shrunk))
                self._cache.put(key, to_cache, fetched_at, _count_items(verified) * _PIECE_BYTES)
            elif cached := self._cache.get(key):
                # The fetch failed, so the cached entry stays, but without the pieces that the registry reports as deleted.
                cached.value = cached.value.without({gap.listed for gap in fetched.gaps if gap.is_deleted})
        return contents

    async def _fetch_entries(
        self, caller: Caller, location: Location, entries: Sequence[UnreadEntry]
    ) -> tuple[dict[str, FetchedEvidence], float]:
        """Return the evidence by the ID of its entry, and when the registry was asked."""
        limits, budget = self._settings.limits, self._store.payload_bytes
        started = self._clock()

        def on_listing(listing: str, present: Iterable[ListingEntryId]) -> None:
            """Note in the cached entries which of their items are missing from a listing, whose content is `present`."""
            listed = frozenset(present)
            for entry in entries:
                cached = self._cache.get((caller.source.scope, location, entry.id))
                if cached and cached.since <= started:  # skip an entry cached during this lookup: it may be newer
                    cached.value = cached.value.with_listing(listing, listed)

        async def fetch_from(source: Source) -> dict[str, FetchedEvidence]:
            if query := location.query:
                discoveries = await DocumentSearch(source, query, limits, budget, on_listing=on_listing).read(entries)
            else:
                discoveries = await fetch_round(source, entries, location.digest, location.evidence_kinds, limits, budget)
            parsed = await self._store.parser.parse(source, location, discoveries.values())
            return dict(zip(discoveries, parsed, strict=True))

        if self._shared is None:
            return await fetch_from(caller.source), started
        # The image's verdict will be cached until the evidence of the first round expires. An older answer of another
        # replica would expire before that verdict, so it is not accepted (`not_before`).
        accepted_answers = AcceptedAnswers(
            name=("round", *location.shared_cache_name, *(entry.id for entry in entries)),
            ttl=self._settings.cache.evidence_ttl,
            not_before=self._store.cache.fetched_at(caller.source, location),
        )
        # `shared_at` is when another replica asked the registry; None if this replica had to ask by itself.
        fetched_by_entry_id, shared_at = await self._shared.run(caller, accepted_answers, fetch_from)
        fetched_at = started if shared_at is None else shared_at
        return fetched_by_entry_id, fetched_at

    async def close(self) -> None:
        """Cancel all lookups."""
        await self._lookups.close()


def _with_contents(evidence: RepositoryEvidence, contents: _EvidenceByEntryId) -> RepositoryEvidence:
    """Replace unread entries by their content."""
    pieces = {piece.evidence.id: piece for piece in evidence.pieces}
    gaps = remaining_gaps(evidence.gaps, contents)
    unreadable = list(evidence.unreadable)
    for content in contents.values():
        for piece in content.pieces:
            pieces.setdefault(piece.evidence.id, piece)
        gaps += content.gaps
        unreadable += content.unreadable
    return replace(evidence, pieces=tuple(pieces.values()), gaps=tuple(gaps), unreadable=tuple(unreadable))


def _count_items(evidence: RepositoryEvidence) -> int:
    """Return the number of items that count towards `limits.evidencePerImage`."""
    return len(evidence.pieces) + len(evidence.gaps) + len(evidence.unreadable)


def _with_busy_gap(evidence: RepositoryEvidence, location: Location, problem: Reason) -> RepositoryEvidence:
    """Record a failed round as `Busy`, and never as a registry outage, in which a policy may admit unverified images.

    An attacker could otherwise cause such an outage, by pushing evidence until the time or the registry's quota is used up.
    """
    reason = Reason(Code.BUSY, "older evidence is not read yet, the next attempt continues", found=str(problem))
    return replace(evidence, gaps=(*evidence.gaps, Gap(str(location.repository), reason, is_final=False)))


def _find_interruption(content: RepositoryEvidence) -> Reason | None:
    """Return why an entry was not fetched, or not verified in time; None if it is complete."""
    for gap in content.gaps:
        if not gap.is_final:
            return gap.reason
    for piece in content.pieces:
        for result in piece.results.values():
            if isinstance(result, Undecided) and result.reason.code is Code.DEADLINE:
                return result.reason
    return None


def _shrink(piece: Evidence) -> Evidence:
    """Drop the payload, and all annotations but the hints at the predicate type, which appear in messages."""
    hints = {name: piece.annotations[name][:_MAX_ANNOTATION_CHARACTERS] for name in TYPE_HINTS if name in piece.annotations}
    return replace(piece.without_payload(), annotations=hints)
