"""Step 4 of `gate.py`: fetch the signatures and attestations that are stored for a digest. Nothing is verified here.

New evidence may appear at any time, so it is fetched again: after `cache.evidenceTtl` if the image passed, and already after
`cache.refusalTtl` if not. A lookup without an answer is never cached. `fetched.py` defines *gap*, *entry* and *settled*.
"""

import asyncio
import logging
import math
import time
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final, TypeVar

from controller.base.concurrency.budgets import Budget
from controller.base.concurrency.cache import Entry, LruCache, SharedLookups, current_requesters, gather
from controller.base.concurrency.heap import HeapTrimmer
from controller.base.concurrency.requesters import InternalDelay
from controller.base.errors import STOP_EXCEPTIONS, Code, Reason, Refused, Undecided
from controller.base.model.attachments import Attachment, Discovery, Gap, Listed
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Source
from controller.base.settings import Limits, Settings
from controller.base.structs import replace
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
from controller.verify.formats import damaged, needs_artifact, read, stored_documents, with_artifact

T = TypeVar("T")

_LOG: Final = logging.getLogger("controller.pipeline.evidence")
_LATE: Final = 1 / 4
"""If a registry is first asked after this fraction of the request's time, its timeout is not counted as an outage."""
_PATIENCE: Final = 1 / 10
"""With a hint, the second place of signatures is asked, too, if the first is silent for this fraction of the time."""


def _read(attachment: Attachment, limits: Limits) -> tuple[tuple[Evidence, ...], Reason | None]:
    """Return the evidence in an attachment, and the reason if it does not have the form of its media type."""
    try:
        return read(attachment, limits), None
    except Refused as error:
        return damaged.read(attachment, error.reason, limits), error.reason


class EvidenceStore:
    """Fetches and caches evidence."""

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
        self._cache: LruCache[Hashable, FetchedEvidence] = LruCache(settings.cache.entries, settings.cache.bytes)
        self._lookups: SharedLookups[Hashable, FetchedEvidence] = registry_lookups(limits)
        shares = registry_and_namespace_share(limits.payload_bytes_in_flight, limits, limits.evidence_bytes_per_image)
        self.payload_bytes = Budget(limits.payload_bytes_in_flight, "payload bytes", *shares)
        self._parser = ThreadPoolExecutor(1, thread_name_prefix="reader")
        self._parser_queue = Budget(1, "long payloads being read")
        self._heap = HeapTrimmer()
        self._expired_at: dict[Repository | None, float] = {}

    def expire(self, repository: Repository | None) -> None:
        """Fetch the evidence of the images in a repository, or of all, anew. The cached evidence remains for an outage."""
        if repository is None:
            self._expired_at.clear()
        self._expired_at[repository] = self._clock()

    def _last_expiry(self, location: Location) -> float:
        """Return when `expire` was last called for a location; 0 if never."""
        return max(self._expired_at.get(None, 0.0), self._expired_at.get(location.image_repository, 0.0))

    async def fetch(
        self,
        caller: Caller,
        locations: Sequence[Location],
        *,
        refresh: bool = False,
        unshared: bool = False,
        hints: PlaceHints | None = None,
    ) -> dict[Location, FetchedEvidence]:
        """Return the evidence by location, from the cache unless `refresh`. A failed lookup is a gap and not an error.

        The order of `locations` is kept, because evidence is verified in this order until the deadline: slow evidence in a
        further repository must not delay the evidence in the image's own. With `unshared`, the shared cache is not read.
        With `hints`, the evidence may be *partial*: only the usual place of signatures (`.sig` tag or referrers) was asked.
        """
        started, now = time.perf_counter(), asyncio.get_running_loop().time()
        # Further repositories have only a part of the time, so that a slow one does not delay policies that do not name it.
        share = self._settings.limits.further_share
        further_caller = caller._replace(deadline=now + (caller.deadline - now) * share)

        async def fetch(location: Location) -> FetchedEvidence:
            # Do not use a hint if the cache has evidence of both places: it must not be replaced by partial evidence.
            place = hints.first_place(location) if hints and not self._has_complete(caller.source, location) else None
            key, registry = (caller.source.scope, location, unshared, place), location.repository.registry
            requester = further_caller if location.is_further else caller
            first = FirstPlace(place, (requester.deadline - now) * _PATIENCE) if place else None
            try:
                lookup = partial(self._fetch, requester, location, first, unshared=unshared)
                return await self._lookups.join(
                    key, lookup, requester.deadline, registry=registry, namespace=caller.namespace
                )
            except Undecided as error:
                return FetchedEvidence(gaps=(Gap(str(location.repository), error.reason, is_final=False),))

        evidence: dict[Location, FetchedEvidence] = {}
        missing: list[Location] = []
        partly_known: list[Location] = []  # only partial evidence is cached, and the caller needs both places
        for location in locations:
            key = (caller.source.scope, location)
            if refresh:
                self._cache.forget(key)
            entry = self._cache.get(key)
            is_fresh = entry and entry.since >= self._last_expiry(location) and self._clock() < self._expires(entry)
            if entry and is_fresh and entry.value.is_partial and hints is None:
                missing.append(location)
                partly_known.append(location)
            elif entry and is_fresh and not (unshared and entry.value.shared_at is not None):
                evidence[location] = entry.value
            elif location.wants:
                missing.append(location)
            if not (refresh or unshared):
                self._count("evidence", "hit" if location in evidence else "miss")
        evidence |= zip(missing, await gather(map(fetch, missing)), strict=True)
        evidence |= {location: self._with_partial(caller.source, location, evidence[location]) for location in partly_known}
        if evidence:
            self._observe("evidence", time.perf_counter() - started)
        return {location: evidence[location] for location in locations if location in evidence}

    async def confirm(
        self, caller: Caller, evidence: Mapping[Location, FetchedEvidence], started: float
    ) -> dict[Location, FetchedEvidence]:
        """Ask the registries for failing evidence that came from the shared cache, and return the evidence to use instead.

        A location is left out, so that its failure stands, if the registry gives no answer at all and either the shared
        evidence is younger than `cache.refusalTtl` or the registry was asked late (`started` is in event loop time).
        """
        shared_at = {location: fetched.shared_at for location, fetched in evidence.items() if fetched.shared_at is not None}
        if not shared_at:
            return {}
        is_late = asyncio.get_running_loop().time() - started > (caller.deadline - started) * _LATE
        recent_since, confirmed = self._clock() - self._settings.cache.refusal_ttl, {}
        for location, answer in (await self.fetch(caller, list(shared_at), unshared=True)).items():
            if answer.is_settled:
                confirmed[location] = answer
            elif answer.pieces or answer.listed_later or not (is_late or shared_at[location] > recent_since):
                earlier = evidence[location]
                if entry := self._cache.get((caller.source.scope, location)):  # its `unlisted` names the deleted entries
                    earlier, entry.passing = entry.value.without(entry.value.unlisted), False
                confirmed[location] = answer.with_earlier(earlier)
        return confirmed

    def _with_partial(self, source: Source, location: Location, fetched: FetchedEvidence) -> FetchedEvidence:
        """If the search in both places has failed, add the fresh signatures of the usual place from the cache."""
        entry = None if fetched.is_settled else self._cache.get((source.scope, location))
        return fetched.with_earlier(entry.value.without(entry.value.unlisted)) if entry else fetched

    def _has_complete(self, source: Source, location: Location) -> bool:
        """Whether the cache has evidence for the location that is not partial."""
        entry = self._cache.get((source.scope, location))
        return entry is not None and not entry.value.is_partial

    async def _fetch(
        self, caller: Caller, location: Location, first: FirstPlace | None, *, unshared: bool
    ) -> FetchedEvidence:
        """Look up one location, through the shared cache if there is one, and cache the result if it is settled."""
        since, key = self._clock(), (caller.source.scope, location)
        search = partial(self._discover, location, first, self.fetched_at(caller.source, location))
        if self._shared is None:
            fetched = await search(caller.source)
        else:
            earlier = self._cache.get(key)
            not_before = math.inf if unshared else max(earlier.since if earlier else 0.0, self._last_expiry(location))
            wanted = AcceptedAnswers(("evidence", *location.name), self._settings.cache.evidence_ttl, not_before)
            fetched, shared_at = await self._shared.run(caller, wanted, search)
            if shared_at is not None:
                fetched, since = replace(fetched, shared_at=shared_at), shared_at
            if (newer := self._cache.get(key)) and since < newer.since <= self._clock():  # keep the newer cache entry
                return fetched
        if fetched.is_partial and self._has_complete(caller.source, location):  # a full lookup has finished meanwhile
            return fetched
        if fetched.is_settled:
            self._cache.put(key, fetched, since, fetched.weight)
        else:
            self._drop_deleted(key, fetched.gaps)
        return fetched

    async def _discover(
        self, location: Location, first: FirstPlace | None, cached_at: float, source: Source
    ) -> FetchedEvidence:
        """Ask the registry and parse its answers. Meanwhile, note in the cached evidence what was added or removed."""
        limits = self._settings.limits
        repository, digest, wants = location.repository, location.digest, location.wants
        image_repository = location.image_repository
        listed: set[Digest] = set()

        def on_listed(digests: frozenset[Digest]) -> None:
            listed.update(digests)
            self._note_new_entries((source.scope, location), digests)  # not at the end: the callers may time out first

        def on_listing(listing: str, present: Iterable[Listed]) -> None:
            cached = self._cache.get((source.scope, location))
            if cached and cached.since == cached_at:  # skip an entry cached during this lookup: it may be newer
                cached.value = cached.value.with_listing(listing, present)

        budget, signatures = self.payload_bytes, None
        if first:
            search = Search(source, digest, wants, limits, budget, on_listed, on_listing)
            signatures = await discover_signatures(search, repository, image_repository, first, limits.lookup_timeout)
        if signatures:
            discovery = signatures.discovery
        elif query := location.query:
            discovery = await DocumentSearch(source, query, limits, budget, on_listed, on_listing).first_round()
        else:
            discovery = await discover(
                source, (repository,), digest, wants, limits, budget, image_repository, on_listed, on_listing=on_listing
            )
        (fetched,) = await self.parse(source, location, [discovery])
        unfetched = {entry_digest for gap in fetched.gaps if not gap.is_final for entry_digest in gap.unfetched}
        if listed:  # otherwise keep the shared empty sets of the defaults, which saves memory in the cache
            fetched = replace(fetched, listed=frozenset(listed - unfetched), listed_later=frozenset(listed & unfetched))
        return replace(fetched, is_partial=True) if signatures and signatures.is_partial else fetched

    def _drop_deleted(self, key: Hashable, gaps: Sequence[Gap]) -> None:
        """Remove cached evidence that is still listed but does not exist, so that an outage cannot bring it back."""
        deleted = {gap.listed for gap in gaps if gap.is_deleted}
        if deleted and (entry := self._cache.get(key)):
            earlier = entry.value.without(deleted)
            self._cache.put(key, earlier, entry.since, earlier.weight).passing = entry.passing

    def _note_new_entries(self, key: Hashable, listed: frozenset[Digest]) -> None:
        """Remember which entries the cached evidence lacks, so that an outage cannot hide them."""
        entry = self._cache.get(key)
        if entry and (new_entries := listed - entry.value.listed - entry.value.listed_later):
            earlier = replace(entry.value, listed_later=entry.value.listed_later | new_entries)
            self._cache.forget(key)  # `put` would keep the old value if the new one is too heavy
            self._cache.put(key, earlier, entry.since, earlier.weight).passing = entry.passing

    async def parse(self, source: Source, location: Location, found: Iterable[Discovery]) -> list[FetchedEvidence]:
        """Return the evidence in each discovery, ready to be verified."""
        if location.place:
            return [await self._parse_documents(discovery) for discovery in found]
        parsed = [await self._parse_all(discovery, location.repository) for discovery in found]
        if not any(needs_artifact(piece) for fetched in parsed for piece in fetched.pieces):
            return parsed

        # Some signatures cover the bytes, media type or size of the image's manifest, and not only its digest.
        repository, digest = location.image_repository, location.digest
        try:
            manifest = await source.resolve(Reference(repository, None, digest))
        except (Refused, Undecided) as error:
            gap = Gap(f"{repository}@{digest.short}", error.reason, is_final=isinstance(error, Refused))
            return [replace(fetched, gaps=(*fetched.gaps, gap)) for fetched in parsed]
        complete = partial(with_artifact, manifest=manifest.raw, media_type=manifest.media_type)
        return [replace(fetched, pieces=tuple(map(complete, fetched.pieces))) for fetched in parsed]

    async def _parse_all(self, discovery: Discovery, repository: Repository) -> FetchedEvidence:
        """Parse every attachment. An attachment that breaks the parser must not hide the other attachments."""
        pieces: dict[str, Evidence] = {}
        unreadable: list[Gap] = []
        entries: list[tuple[Listed | None, str]] = []
        for attachment in discovery.attachments:
            try:
                parsed, defect = await self._parse(attachment)
                for piece in parsed:
                    pieces.setdefault(piece.id, piece)
                    entries.append((attachment.listed, piece.id))
                if defect:
                    unreadable.append(Gap(str(attachment.origin), defect, is_final=True))
            except STOP_EXCEPTIONS:
                raise
            except BaseException as error:  # noqa: BLE001 - includes panics of native code
                _LOG.exception("the evidence at %s could not be read", attachment.origin)
                reason = Reason(Code.INTERNAL, "the evidence could not be read", found=type(error).__name__)
                unreadable.append(Gap(str(attachment.origin), reason, is_final=True))
        uncounted = tuple(stored_documents.among_referrers(discovery, repository))
        return FetchedEvidence(
            tuple(pieces.values()), discovery.gaps, tuple(unreadable), entries=tuple(entries), uncounted=uncounted
        )

    async def _parse_documents(self, discovery: Discovery) -> FetchedEvidence:
        """Pair unsigned documents (`storedAs`) with the signatures of the manifest or index that holds them."""
        pieces: dict[str, Evidence] = {}
        gaps, uncounted = list(discovery.gaps), list(discovery.uncounted)
        entries: list[tuple[Listed | None, str]] = []
        signature_entries: list[tuple[Listed | None, str]] = []
        for documents in discovery.documents:
            parsed, gap = await self._in_thread(partial(stored_documents.read, documents, self._settings.limits))
            pieces.update((piece.id, piece) for piece in parsed)
            entries += [(documents.listed, piece.id) for piece in parsed]
            signature_entries += stored_documents.signature_entries(documents, parsed)
            if gap:
                gaps.append(gap)
            if not parsed:
                uncounted += stored_documents.unsigned(documents)
        fetched = FetchedEvidence(tuple(pieces.values()), tuple(gaps), uncounted=tuple(uncounted))
        return replace(fetched, entries=tuple(entries), signature_entries=tuple(signature_entries))

    async def _parse(self, attachment: Attachment) -> tuple[tuple[Evidence, ...], Reason | None]:
        """Parse a short attachment on the event loop, and a long one in a thread, in which namespaces take turns."""
        limits = self._settings.limits
        if len(attachment.payload) <= limits.large_payload_bytes:
            return _read(attachment, limits)
        self._heap.note_long_payload()
        return await self._in_thread(partial(_read, attachment, limits))

    async def _in_thread(self, parse: Callable[[], T]) -> T:
        namespaces = current_requesters()
        with (
            await self._parser_queue.reserve(1, requesters=namespaces),
            namespaces.waiting(InternalDelay("a long payload is being read")),
        ):
            return await asyncio.get_running_loop().run_in_executor(self._parser, parse)

    def record_result(self, source: Source, location: Location, *, passed: bool) -> float:
        """Store the result of the evaluation, drop long payloads, and return when the evidence expires (POSIX seconds)."""
        if not location.wants:
            return float("inf")
        key = (source.scope, location)
        entry = self._cache.get(key)
        if entry is None:
            return 0.0
        entry.passing = passed
        fetched, limit = entry.value, self._settings.cache.payload_kept_bytes
        if long_ids := {piece.id for piece in fetched.pieces if piece.size > limit} - fetched.stripped:
            pieces = tuple(piece.without_payload() if piece.id in long_ids else piece for piece in fetched.pieces)
            fetched = replace(fetched, pieces=pieces, stripped=fetched.stripped | long_ids)
            entry = self._cache.put(key, fetched, entry.since, fetched.weight)
            entry.passing = passed
        return self._expires(entry)

    def bridge_outage(
        self, source: Source, evidence: Mapping[Location, FetchedEvidence]
    ) -> dict[Location, FetchedEvidence] | None:
        """Fill the gaps of an outage with evidence that passed before and is at most `cache.maxStale` old.

        Evidence that was fetched now is kept beside it, because a newer statement may fail the image. A further repository
        without earlier evidence remains a gap for the policies that name it.

        Returns:
            None if the image's own repository has a gap that is not an outage, or no earlier evidence.
        """
        if not all(fetched.is_outage for location, fetched in evidence.items() if not location.is_further):
            return None
        bridged = dict(evidence)
        for location, fetched in evidence.items():
            if fetched.is_settled:
                continue
            entry = self._cache.get((source.scope, location)) if fetched.is_outage else None
            if entry and entry.passing and entry.is_fresh(self._clock(), self._settings.cache.max_stale):
                earlier, new_ids = entry.value.without(entry.value.unlisted), {piece.id for piece in fetched.pieces}
                pieces = (*fetched.pieces, *(piece for piece in earlier.pieces if piece.id not in new_ids))
                # Keep the outage's gaps if they may hide a newer statement, such as an entry that was listed but never read.
                has_unread = not earlier.listed_later <= fetched.listed
                gaps = (*earlier.gaps, *(gap for gap in fetched.gaps if gap.hides_attestations or has_unread))
                stripped = (earlier.stripped - new_ids) | fetched.stripped
                bridged[location] = replace(earlier, pieces=pieces, gaps=gaps, stripped=stripped)
            elif not location.is_further:
                return None
        return bridged

    def fetched_at(self, source: Source, location: Location) -> float:
        """Return the time of the cached evidence (POSIX seconds); infinity if there is none."""
        entry = self._cache.get((source.scope, location))
        return entry.since if entry else math.inf

    def unlisted(self, source: Source, location: Location) -> frozenset[Listed]:
        """Return the entries of the cached evidence that a later lookup found removed."""
        entry = self._cache.get((source.scope, location))
        return entry.value.unlisted if entry else frozenset()

    def _expires(self, entry: Entry[FetchedEvidence]) -> float:
        cache = self._settings.cache
        return entry.since + (cache.evidence_ttl if entry.passing else cache.refusal_ttl)

    async def close(self) -> None:
        """Cancel all lookups."""
        await self._lookups.close()
        self._heap.close()
        self._parser.shutdown(wait=False, cancel_futures=True)
