"""Fetch the signatures and attestations that are stored for a digest. Nothing is verified here.

Evidence comes from this process's cache (`evidence_cache.py`), from the cache that replicas share, or from the registry.

- A *location* is a digest, a repository that may store its evidence, and the kinds of evidence to fetch.
- A *listing* is an answer of the registry that names evidence, such as the referrers of a digest.
- Evidence from the shared cache has `shared_at`: the time at which another replica asked the registry.
- A *gap* is a failed lookup. Evidence is *settled* if the next lookup would give the same evidence and gaps.
- Signatures are stored in two *places*: under the `.sig` tag, and among the referrers. A *hint* names the place that a
  repository usually uses. Evidence is *partial* if only that place was asked.
- A *signature repository* is a repository from a policy's `signatureRepositories`, as opposed to the image's repository.
"""

import asyncio
import math
import time
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from functools import partial
from typing import Final

from controller.base.concurrency.budgets import Budget
from controller.base.concurrency.cache import SharedLookups, gather
from controller.base.errors import Undecided
from controller.base.model.attachments import Gap, ListingEntryId
from controller.base.model.reference import Digest
from controller.base.model.source import Source
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.pipeline.evidence_cache import EvidenceCache
from controller.gate.pipeline.evidence_parser import EvidenceParser
from controller.gate.pipeline.fetched import FetchedEvidence, Location
from controller.gate.pipeline.lookups import (
    AcceptedAnswers,
    Caller,
    CountCacheLookup,
    ObserveStep,
    SharedCache,
    registry_and_namespace_share,
    registry_lookups,
)
from controller.gate.pipeline.place_hints import PlaceHints
from controller.registry.discovery import Search, discover
from controller.registry.first_place import FirstPlace, discover_signatures
from controller.registry.stored_documents import DocumentSearch

_FIRST_PLACE_TIME_SHARE: Final = 1 / 10
"""If the hinted place of signatures has not answered after this fraction of the time, the second place is asked, too."""


class EvidenceStore:
    """Fetches, parses and caches evidence.

    Attributes:
        cache: The evidence that was fetched.
        parser: Turns the answers of registries into evidence.
        payload_bytes: Limits the bytes that all lookups together are downloading.
    """

    def __init__(
        self,
        settings: Settings,
        clock: Callable[[], float],
        count: CountCacheLookup,
        observe: ObserveStep,
        shared: SharedCache | None = None,
    ) -> None:
        self._shared = shared
        self._settings = settings
        self._clock = clock
        self._count = count
        self._observe = observe
        limits = settings.limits
        self._lookups: SharedLookups[Hashable, FetchedEvidence] = registry_lookups(limits)
        self.cache = EvidenceCache(settings.cache, clock)
        self.parser = EvidenceParser(limits)
        registry_share, namespace_share = registry_and_namespace_share(
            limits.payload_bytes_in_flight, limits, minimum=limits.evidence_bytes_per_image
        )
        self.payload_bytes = Budget(limits.payload_bytes_in_flight, "payload bytes", registry_share, namespace_share)

    async def fetch(
        self,
        caller: Caller,
        locations: Sequence[Location],
        *,
        refresh: bool = False,
        accepts_shared: bool = True,
        hints: PlaceHints | None = None,
    ) -> dict[Location, FetchedEvidence]:
        """Return the evidence by location. A failed lookup is a gap and not an error.

        Args:
            caller: The request.
            locations: Their order is kept, because evidence is verified in this order until the deadline. Slow evidence in a
                signature repository must not delay the evidence in the image's repository.
            refresh: Whether to discard the cached evidence first.
            accepts_shared: Whether the answers that another replica has received will do.
            hints: With hints, the evidence may be partial.
        """
        started = time.perf_counter()
        now = asyncio.get_running_loop().time()

        # Take evidence from the cache where possible.
        evidence: dict[Location, FetchedEvidence] = {}
        missing: list[Location] = []
        partly_cached: list[Location] = []
        for location in locations:
            if refresh:
                self.cache.forget(caller.source, location)
            cached = self.cache.get_fresh(caller.source, location)
            if cached and cached.is_partial and hints is None:  # a caller without hints needs both places
                missing.append(location)
                partly_cached.append(location)
            elif cached and (accepts_shared or cached.shared_at is None):
                evidence[location] = cached
            elif location.evidence_kinds:  # a location without kinds needs no lookup, and is left out of the result
                missing.append(location)
            # `refresh=True` and `accepts_shared=False` both repeat an earlier `fetch`, which the metric has already counted.
            if accepts_shared and not refresh:
                self._count("evidence", "hit" if location in evidence else "miss")

        # Look up the remaining locations, all at the same time.
        lookups = [self._join_lookup(caller, location, now, hints, accepts_shared=accepts_shared) for location in missing]
        evidence.update(zip(missing, await gather(lookups), strict=True))
        for location in partly_cached:
            evidence[location] = self._with_cached_if_failed(caller.source, location, evidence[location])

        if evidence:
            self._observe("evidence", time.perf_counter() - started)
        return {location: evidence[location] for location in locations if location in evidence}

    async def _join_lookup(
        self, caller: Caller, location: Location, now: float, hints: PlaceHints | None, *, accepts_shared: bool
    ) -> FetchedEvidence:
        """Start the lookup of a location, or wait for an equal lookup that is running. `now` is in event loop time."""
        if location.is_signature_repository:
            # A signature repository gets only a part of the time, so that it cannot delay the policies that do not name it.
            seconds = (caller.deadline - now) * self._settings.limits.further_share
            caller = caller._replace(deadline=now + seconds)

        # A hint is not used if the cache has the evidence of both places, because partial evidence must not replace that.
        hinted_place = None
        if hints and not self.cache.has_complete(caller.source, location):
            hinted_place = hints.first_place(location)
        first_place = None
        if hinted_place:
            first_place = FirstPlace(hinted_place, (caller.deadline - now) * _FIRST_PLACE_TIME_SHARE)

        key = (caller.source.scope, location, accepts_shared, hinted_place)
        lookup = partial(self._look_up, caller, location, first_place, accepts_shared=accepts_shared)
        registry = location.repository.registry
        try:
            return await self._lookups.join(key, lookup, caller.deadline, registry=registry, namespace=caller.namespace)
        except Undecided as error:
            return FetchedEvidence(gaps=(Gap(str(location.repository), error.reason, is_final=False),))

    async def _look_up(
        self, caller: Caller, location: Location, first_place: FirstPlace | None, *, accepts_shared: bool
    ) -> FetchedEvidence:
        """Look up a location, through the shared cache if configured, and cache the result."""
        source = caller.source
        fetched_at = self._clock()
        cached_at = self.cache.fetched_at(source, location)
        if self._shared is None:
            fetched = await self._discover(location, first_place, cached_at, source)
        else:
            accepted_answers = self._accepted_answers(source, location, accepts_shared=accepts_shared)
            discover_in_source = partial(self._discover, location, first_place, cached_at)
            fetched, shared_at = await self._shared.run(caller, accepted_answers, discover_in_source)
            if shared_at is not None:
                fetched = replace(fetched, shared_at=shared_at)
                fetched_at = shared_at
            cached = self.cache.get(source, location)
            # Shared answers may be older than the cached evidence, which was fetched at `since`. Then keep the cached
            # evidence, unless `since` is in the future because the clock was set back.
            if cached and fetched_at < cached.since <= self._clock():
                return fetched
        self.cache.store(source, location, fetched, fetched_at)
        return fetched

    def _accepted_answers(self, source: Source, location: Location, *, accepts_shared: bool) -> AcceptedAnswers:
        """Accept no answer of another replica from before the cached evidence, or from before `cache.expire`."""
        cached = self.cache.get(source, location)
        if accepts_shared:
            cached_at = cached.since if cached else 0.0
            not_before = max(cached_at, self.cache.last_forced_expiry(location))
        else:
            not_before = math.inf
        return AcceptedAnswers(("evidence", *location.shared_cache_name), self._settings.cache.evidence_ttl, not_before)

    async def _discover(
        self, location: Location, first_place: FirstPlace | None, cached_at: float, source: Source
    ) -> FetchedEvidence:
        """Ask the registry, and parse its answers. `cached_at` dates the evidence cached when the lookup began."""
        limits, budget = self._settings.limits, self.payload_bytes
        repository, image_repository = location.repository, location.image_repository
        digest, evidence_kinds = location.digest, location.evidence_kinds
        listed_digests: set[Digest] = set()

        # A caller may time out during this lookup, and fall back on the cached evidence. So two callbacks update that
        # evidence as soon as a listing arrives. `on_listed` notes the entries that are new in the listing. `on_listing`
        # notes the entries that have disappeared from it, unless the cached evidence was replaced after `cached_at`.
        def on_listed(digests: frozenset[Digest]) -> None:
            listed_digests.update(digests)
            self.cache.note_listed_digests(source, location, digests)

        def on_listing(listing: str, present: Iterable[ListingEntryId]) -> None:
            self.cache.note_listing(source, location, listing, present, if_fetched_at=cached_at)

        # The search with a hint returns None if it could not fetch a signature. The full search then follows.
        hinted = None
        if first_place:
            search = Search(source, digest, evidence_kinds, limits, budget, on_listed, on_listing)
            hinted = await discover_signatures(search, repository, image_repository, first_place, limits.lookup_timeout)
        if hinted:
            discovery = hinted.discovery
        elif query := location.query:  # only for a policy's `storedAs`: a plain SBOM or scan in a signed manifest or index
            discovery = await DocumentSearch(source, query, limits, budget, on_listed, on_listing).first_round()
        else:
            discovery = await discover(
                source,
                (repository,),
                digest,
                evidence_kinds,
                limits,
                budget,
                image_repository,
                on_listed,
                on_listing=on_listing,
            )

        (fetched,) = await self.parser.parse(source, location, [discovery])
        if listed_digests:  # otherwise keep the empty default sets, which all cached evidence shares to save memory
            fetched = fetched.with_listed_digests(listed_digests)
        if hinted and hinted.is_partial:
            return replace(fetched, is_partial=True)
        return fetched

    def _with_cached_if_failed(self, source: Source, location: Location, fetched: FetchedEvidence) -> FetchedEvidence:
        """If the search in both places has failed, add the cached signatures of the hinted place."""
        if fetched.is_settled:
            return fetched
        cached = self.cache.get(source, location)
        if cached is None:
            return fetched
        return fetched.with_earlier(cached.value.without_removed_entries())

    async def refetch_shared(
        self, caller: Caller, evidence: Mapping[Location, FetchedEvidence], started: float
    ) -> dict[Location, FetchedEvidence]:
        """Ask the registries for the evidence that came from the shared cache, because the image has failed with it.

        `started` is the start of the image's evaluation, in event loop time.

        Returns:
            The evidence to use instead. A location is left out if its shared evidence remains valid.
        """
        shared_at = {location: fetched.shared_at for location, fetched in evidence.items() if fetched.shared_at is not None}
        if not shared_at:
            return {}
        is_late = caller.is_late(started)
        recent_since = self._clock() - self._settings.cache.refusal_ttl
        answers = await self.fetch(caller, list(shared_at), accepts_shared=False)

        replacements = {}
        for location, answer in answers.items():
            if answer.is_settled:
                replacements[location] = answer
                continue
            # The lookup has failed. Returning its gaps would turn the image's failure into an unknown result. So the shared
            # evidence stands if the lookup has neither fetched nor listed any evidence, and one of these is true:
            # - the lookup started so close to the deadline that its failure does not prove an outage of the registry;
            # - the shared evidence is younger than `cache.refusalTtl`, for which a failure may be cached anyway.
            found_nothing = not answer.pieces and not answer.listed_unfetched
            is_recent = shared_at[location] > recent_since
            if found_nothing and (is_late or is_recent):
                continue
            # Otherwise return the gaps together with the earlier evidence, so that the failed lookup hides no statement.
            earlier = evidence[location]
            if cached := self.cache.get(caller.source, location):
                earlier = cached.value.without_removed_entries()
                cached.passing = False  # the image has failed with this evidence, so an outage must not admit it
            replacements[location] = answer.with_earlier(earlier)
        return replacements

    async def close(self) -> None:
        """Cancel all lookups."""
        await self._lookups.close()
        self.parser.close()
