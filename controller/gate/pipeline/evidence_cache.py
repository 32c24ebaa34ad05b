"""The cache of the evidence that `evidence.py` has fetched, by credentials and location.

New evidence may appear at any time, so cached evidence expires: after `cache.evidenceTtl` if the image passed, and already
after `cache.refusalTtl` if not. Expired evidence stays in the cache, because it may admit the image during an outage of the
registry (`bridge_outage`). Later lookups, even if they fail, update it with the additions and deletions that they have seen.

- A *location* is a repository, the digest of an image, and the kinds of evidence to fetch for it.
- A *listing* is a cosign tag or the list of referrers. Its *entries* hold the *pieces*: single signatures or attestations.
- A *lookup* fetches the evidence of a location. A *gap* is a part that it could not read. A gap is either final (a document
  is too large) or temporary (a timeout). Evidence is *settled* if it has no temporary gap.
- Evidence is *partial* if only the `.sig` tag or only the referrers were asked for signatures.
"""

import math
from collections.abc import Callable, Hashable, Iterable, Mapping

from controller.base.concurrency.cache import Entry, LruCache
from controller.base.model.attachments import ListingEntryId
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Source
from controller.base.settings import CacheSettings
from controller.base.structs import replace
from controller.gate.pipeline.fetched import FetchedEvidence, Location


class EvidenceCache:
    """Caches settled evidence, and whether the image passed with it. All times are POSIX seconds."""

    def __init__(self, settings: CacheSettings, clock: Callable[[], float]) -> None:
        self._settings = settings
        self._clock = clock
        self._cache: LruCache[Hashable, FetchedEvidence] = LruCache(settings.entries, settings.bytes)
        # When `expire` was last called for an image's repository. The key None stands for all repositories.
        self._expired_at: dict[Repository | None, float] = {}

    def get(self, source: Source, location: Location) -> Entry[FetchedEvidence] | None:
        """Return the cached evidence with its time, even if it has expired."""
        return self._cache.get((source.scope, location))

    def get_fresh(self, source: Source, location: Location) -> FetchedEvidence | None:
        """Return the cached evidence, unless it has expired."""
        cached = self._cache.get((source.scope, location))
        if cached and cached.since >= self.last_forced_expiry(location) and self._clock() < self._expires_at(cached):
            return cached.value
        return None

    def has_complete(self, source: Source, location: Location) -> bool:
        """Whether the cache has evidence for the location that is not partial."""
        cached = self._cache.get((source.scope, location))
        return cached is not None and not cached.value.is_partial

    def fetched_at(self, source: Source, location: Location) -> float:
        """Return when the cached evidence was fetched; infinity if there is none."""
        cached = self._cache.get((source.scope, location))
        return cached.since if cached else math.inf

    def removed_entries(self, source: Source, location: Location) -> frozenset[ListingEntryId]:
        """Return the entries of the cached evidence that the registry has stopped listing."""
        cached = self._cache.get((source.scope, location))
        return cached.value.removed_entries if cached else frozenset()

    def store(self, source: Source, location: Location, fetched: FetchedEvidence, fetched_at: float) -> None:
        """Cache the result of a lookup if it is settled. Partial evidence never replaces complete evidence."""
        if fetched.is_partial and self.has_complete(source, location):
            return
        key = (source.scope, location)
        if fetched.is_settled:
            self._cache.put(key, fetched, fetched_at, fetched.weight)
            return
        # The lookup has a temporary gap, so the earlier evidence stays. Remove the entries that the registry has reported as
        # deleted, so that `bridge_outage` cannot bring them back.
        deleted_entries = {gap.listed for gap in fetched.gaps if gap.is_deleted}
        if deleted_entries and (cached := self._cache.get(key)):
            self._replace_evidence(key, cached, cached.value.without(deleted_entries))

    def note_listed_digests(self, source: Source, location: Location, listed: frozenset[Digest]) -> None:
        """Record the entries that the cached evidence lacks, so that `bridge_outage` does not take it for complete.

        `listed` has the digests of the entries in a new listing that may hold attestations.
        """
        key = (source.scope, location)
        cached = self._cache.get(key)
        if cached is None:
            return
        evidence = cached.value
        new_digests = listed - evidence.listed - evidence.listed_unfetched
        if new_digests:
            self._cache.forget(key)  # if the new value is too large to cache, the old value must not stay in use
            self._replace_evidence(key, cached, replace(evidence, listed_unfetched=evidence.listed_unfetched | new_digests))

    def note_listing(
        self, source: Source, location: Location, listing: str, present: Iterable[ListingEntryId], *, if_fetched_at: float
    ) -> None:
        """Record the entries that have disappeared from a listing. `present` is its complete current content.

        `if_fetched_at` is the time of the evidence that was cached when the lookup began. Evidence that was cached since
        then may be newer than the listing, and is not changed.
        """
        cached = self._cache.get((source.scope, location))
        if cached and cached.since == if_fetched_at:
            cached.value = cached.value.with_listing(listing, present)

    def record_result(self, source: Source, location: Location, *, passed: bool) -> float:
        """Store whether the image passed, and drop long payloads, which only the verification needed, to save memory.

        Return when the evidence expires. The caller may cache its verdict until then.
        """
        if not location.evidence_kinds:  # no evidence was requested, so none can expire
            return math.inf
        key = (source.scope, location)
        cached = self._cache.get(key)
        if cached is None:
            return 0.0  # evidence that is not cached counts as expired
        cached.passing = passed
        shortened = cached.value.without_long_payloads(self._settings.payload_kept_bytes)
        if shortened is not cached.value:
            self._replace_evidence(key, cached, shortened)
        return self._expires_at(cached)

    def _replace_evidence(self, key: Hashable, cached: Entry[FetchedEvidence], evidence: FetchedEvidence) -> None:
        """Replace cached evidence, but keep its time and whether the image passed."""
        replacement = self._cache.put(key, evidence, cached.since, evidence.weight)
        replacement.passing = cached.passing

    def _expires_at(self, cached: Entry[FetchedEvidence]) -> float:
        ttl = self._settings.evidence_ttl if cached.passing else self._settings.refusal_ttl
        return cached.since + ttl

    def forget(self, source: Source, location: Location) -> None:
        """Remove the evidence of a location."""
        self._cache.forget((source.scope, location))

    def expire(self, repository: Repository | None) -> None:
        """Let the evidence of the images in a repository expire at once; None stands for all repositories."""
        if repository is None:
            self._expired_at.clear()
        self._expired_at[repository] = self._clock()

    def last_forced_expiry(self, location: Location) -> float:
        """Return when `expire` was last called for a location; 0 if never."""
        return max(self._expired_at.get(None, 0.0), self._expired_at.get(location.image_repository, 0.0))

    def bridge_outage(
        self, source: Source, evidence: Mapping[Location, FetchedEvidence]
    ) -> dict[Location, FetchedEvidence] | None:
        """Fill the gaps of an outage with cached evidence that passed before and is at most `cache.maxStale` old.

        A signature repository (`signatureRepositories`) without such evidence keeps its gaps. They affect only the policies
        that name this repository.

        Returns:
            The evidence with the gaps filled. None if the image's repository has failed for another reason than an outage,
            or if it has an outage and no such cached evidence.
        """
        # `is_outage` is false only if a temporary gap has another cause than an outage, such as a rejected login.
        for location, fetched in evidence.items():
            if not location.is_signature_repository and not fetched.is_outage:
                return None
        bridged = dict(evidence)
        for location, fetched in evidence.items():
            if fetched.is_settled or not fetched.is_outage:
                continue
            cached = self._cache.get((source.scope, location))
            if cached and cached.passing and cached.is_fresh(self._clock(), self._settings.max_stale):
                bridged[location] = _merge_for_outage(fetched, cached.value.without_removed_entries())
            elif not location.is_signature_repository:
                return None
        return bridged


def _merge_for_outage(current: FetchedEvidence, earlier: FetchedEvidence) -> FetchedEvidence:
    """Add earlier evidence to a failed lookup. The pieces that the lookup did fetch stay, since one may fail the image."""
    current_ids = {piece.id for piece in current.pieces}
    earlier_pieces = [piece for piece in earlier.pieces if piece.id not in current_ids]
    # The earlier evidence replaces what the lookup could not read, so the current gaps are dropped. There are two
    # exceptions, because an unread attestation, such as a newer scan, may fail the image:
    # - A gap stays if attestations were left unread at a limit (`hides_attestations`).
    # - All gaps stay if the registry has listed an entry that neither lookup has fetched. `listed` has only fetched entries.
    lacks_listed_entry = bool(earlier.listed_unfetched - current.listed)
    outage_gaps = [gap for gap in current.gaps if gap.hides_attestations or lacks_listed_entry]
    return replace(
        earlier,
        pieces=(*current.pieces, *earlier_pieces),
        gaps=(*earlier.gaps, *outage_gaps),
        ids_without_payload=(earlier.ids_without_payload - current_ids) | current.ids_without_payload,
    )
