"""The path of a request from its images to their verdicts.

    1. Images        parse the image names                                   base/model/reference.py
    2. Policies      select the policies that match each image               gate/decision/matching.py
    3. Digest        resolve the tag to a digest                             gate/pipeline/digests.py
    4. Evidence      fetch the signatures and attestations of the digest     gate/pipeline/evidence.py
    5. Verification  verify them under every authority of the policies       gate/pipeline/verification.py
    6. Verdict       evaluate the requirements of the policies               gate/decision/verdict.py

The webhook, the commands and the re-verification of running images all call `Gate.evaluate`. It does steps 1 to 3, and
`image.py` does steps 4 to 6 for each image. The comments in both files have the same numbers.
"""

import time
from collections.abc import Callable, Collection, Hashable, Mapping, Sequence
from contextlib import suppress

from cachetools import LRUCache

from controller.base.concurrency.cache import gather
from controller.base.errors import Invalid, Refused, Undecided
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Source
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.admission.subject import Subject
from controller.gate.decision import verdict
from controller.gate.decision.matching import Candidates, PolicyIndex, PolicySelector
from controller.gate.decision.report import NamedImage, Report
from controller.gate.pipeline.digests import DigestResolver, Resolved
from controller.gate.pipeline.image import ImageEvaluator, PendingImage
from controller.gate.pipeline.lookups import Caller, CountCacheLookup, ObserveStep, SharedCache
from controller.policy.compile.compiled import Snapshot
from controller.registry.certificate_status import StatusSource


class Gate:
    """Evaluates images under a snapshot of policies. Create one per process: its caches serve all requests."""

    def __init__(
        self,
        settings: Settings,
        clock: Callable[[], float] = time.time,
        count: CountCacheLookup = lambda _cache, _result: None,
        statuses: StatusSource | None = None,
        observe: ObserveStep = lambda _step, _seconds: None,
        *,
        pins: bool = False,
        shared: SharedCache | None = None,
        explains: bool = False,
        uses_hints: bool = False,
        uses_worker: bool = False,
    ) -> None:
        """Create a gate with empty caches.

        Args:
            settings: Registries, limits and cache times.
            clock: Returns POSIX seconds.
            count: Counts cache lookups.
            statuses: Returns the status of certificates; by default from the servers that the settings allow.
            observe: Receives the duration of steps 3 to 5.
            pins: Whether `/mutate` will pin the Pods that are made from templates.
            shared: Shares lookups with other replicas.
            explains: Whether to read manifests that change no verdict, so that the reports name the platforms of an index.
            uses_hints: Whether to look for signatures first where the repository usually has them (`.sig` tag or referrers),
                and to stop if the image passes. A report then lacks the signatures in the other place.
            uses_worker: Whether to parse a burst of long statements in a second process (`gate/statement_worker/`).
        """
        self._pins = pins
        self._settings = settings
        self._clock = clock
        self._count = count
        self._observe = observe
        self._digests = DigestResolver(settings, clock, count, shared)
        self._images = ImageEvaluator(
            settings,
            clock,
            self._digests,
            count,
            observe,
            statuses=statuses,
            shared=shared,
            explains=explains,
            uses_hints=uses_hints,
            uses_worker=uses_worker,
            reads_manifests=self._reads_manifests,
        )
        self._reports: LRUCache[Hashable, Report] = LRUCache(settings.cache.entries)
        self._snapshot: tuple[int, str] = (0, "")
        self._index = PolicyIndex()

    async def evaluate(
        self, subjects: Sequence[Subject], snapshot: Snapshot, source: Source, deadline: float
    ) -> tuple[Report, ...]:
        """Return a report for every subject, in order, before `deadline` (event loop time).

        No registry is contacted for an image that no policy matches.
        """
        index = self._index_of(snapshot)
        selector: PolicySelector | None = None
        reports: dict[int, Report] = {}
        # The images that need a registry, grouped by reference. Here and in `reports`, the int is the position in
        # `subjects`.
        remaining: dict[Reference, dict[int, PendingImage]] = {}
        for number, subject in enumerate(subjects):
            workload = subject.workload
            named = NamedImage(subject.image, subject.pointer, subject.container, workload.kind == "Pod", workload.namespace)

            # 1. Images.
            try:
                reference, candidates = index.match(subject.image, workload.namespace)
            except Invalid as error:
                reports[number] = verdict.invalid(named, error.reason)
                continue

            # 2. Policies. If no policy needs the digest or evidence, the verdict is already known.
            if selector is None or selector.workload is not workload:
                selector = PolicySelector(workload, snapshot, self._settings.limits, self._clock())
            policies = selector.select(candidates, subject.image, reference)
            if not policies.evaluated and not policies.revokes_digests:
                reports[number] = verdict.without_evidence(named, reference, policies, self._settings.unmatched_images)
                continue

            # `keeps_tag` is part of the cache key, so that a Pod that names a tag never gets the cached report of a template
            # (in a Deployment, say) with the same tag. For a template, an older digest of the tag is good enough, but not
            # for a Pod.
            keeps_tag = named.in_pod and not reference.digest
            is_volume = subject.volume is not None
            cache_key = (
                subject.image,
                keeps_tag,
                is_volume,
                source.scope,
                snapshot.number,
                snapshot.fingerprint,
                policies.key,
            )
            # With `unsafeKeepTag`, the node pulls whatever the tag names at that moment, so no cached report counts.
            cached = None if keeps_tag and policies.tag_kept_by else self._reports.get(cache_key)
            if cached and self._clock() < cached.cached_until:
                self._count("report", "hit")
                reports[number] = cached if cached.named == named else replace(cached, named=named)
                continue
            self._count("report", "miss")
            origin = self._settings.origin(reference)
            image = PendingImage(named, reference, origin, policies, cache_key, workload.namespace, is_volume)
            remaining.setdefault(reference, {})[number] = image

        # Steps 3 to 6, for all references at the same time.
        evaluated = (self._evaluate_reference(images, source, deadline) for images in remaining.values())
        for finished in await gather(evaluated):
            reports |= finished
        return tuple(reports[number] for number in range(len(subjects)))

    async def _evaluate_reference(
        self, images: Mapping[int, PendingImage], source: Source, deadline: float
    ) -> dict[int, Report]:
        """Steps 3 to 6 for images with the same reference."""
        first = next(iter(images.values()))
        caller = Caller(source, first.namespace, deadline)

        # 3. Digest.
        try:
            resolved = await self._resolve(images.values(), first.reference, caller)
        except (Refused, Undecided) as error:
            return {number: self._images.without_digest(image, error) for number, image in images.items()}

        # 4. to 6. Evidence, verification and verdict.
        reports = {}
        for number, image in images.items():
            report = reports[number] = await self._images.evaluate(image, resolved, caller)
            if report.cached_until:
                self._reports[image.cache_key] = report
        return reports

    async def _resolve(self, images: Collection[PendingImage], reference: Reference, caller: Caller) -> Resolved:
        """Step 3. Resolve the tag once, so that all containers that name it are evaluated with the same digest."""
        # The images whose tag is not replaced by a digest, because a policy has `unsafeKeepTag`.
        with_kept_tag = [image for image in images if image.policies.tag_kept_by]
        started = time.perf_counter()
        try:
            if any(image.named.in_pod for image in with_kept_tag):
                # The node pulls by this tag, so neither a cached digest nor one that the registry only states in a header
                # will do.
                return await self._digests.resolve_now(caller, reference)
            # Typically the images are in a template such as a Deployment. Its Pods are pinned and verified when they are
            # created, so the last known digest of the tag is good enough here during an outage.
            pinned_later = not with_kept_tag and not any(image.needs_present_digest for image in images)
            return await self._digests.resolve(
                caller, reference, allow_stale=pinned_later, will_be_pinned=pinned_later and self._pins
            )
        finally:
            self._observe("digest", time.perf_counter() - started)

    def expire(self, repository: Repository | None) -> None:
        """Make the next request ask the registries again: for all tags, and for the evidence of a repository (None: of all).

        The cached answers are kept, because they may still be needed in an outage.
        """
        self._reports.clear()
        self._digests.expire()
        if repository is None:
            self._images.expire(None)
        else:
            # With the setting `remap`, the evidence is stored in another repository than the one that the workload names.
            for affected in {repository, self._settings.origin(Reference(repository, None, None)).repository}:
                self._images.expire(affected)

    def has_policy_for(self, subjects: Sequence[Subject], snapshot: Snapshot) -> bool:
        """Whether a policy matches any of the images. If not, nothing needs to be looked up for them."""
        index = self._index_of(snapshot)
        return any(index.has_match(subject.image, subject.workload.namespace) for subject in subjects)

    def candidates(self, subject: Subject, snapshot: Snapshot) -> Candidates:
        """Return the policies whose image patterns match; none for an invalid name."""
        try:
            return self._index_of(snapshot).match(subject.image, subject.workload.namespace)[1]
        except Invalid:
            return Candidates()

    async def pin(
        self, subjects: Sequence[Subject], snapshot: Snapshot, source: Source, deadline: float
    ) -> tuple[Digest | None, ...]:
        """Return the digests of the images; None if the digest is unknown or no policy matches the image.

        Nothing is verified. The author of a Pod chooses the registry, so it is only contacted for images that a policy
        matches.
        """
        index = self._index_of(snapshot)
        digests: list[Digest | None] = [None] * len(subjects)

        async def resolve(number: int, reference: Reference) -> None:
            caller = Caller(source, subjects[number].workload.namespace, deadline)
            with suppress(Invalid, Refused, Undecided):
                digests[number] = (await self.resolve_for_pinning(caller, reference)).digest

        remaining: dict[int, Reference] = {}
        for number, subject in enumerate(subjects):
            try:
                reference, policies = index.match(subject.image, subject.workload.namespace)
            except Invalid:
                continue
            if not policies:
                continue
            if known := self._digests.known(source, reference, will_be_pinned=True):
                digests[number] = known.digest
            else:
                remaining[number] = reference
        await gather(resolve(number, reference) for number, reference in remaining.items())
        return tuple(digests)

    async def resolve_for_pinning(self, caller: Caller, reference: Reference) -> Resolved:
        """Return the digest of a tag; in an outage the last known one. That is safe because the Pod is pinned to it."""
        return await self._digests.resolve(caller, reference, allow_stale=True, will_be_pinned=True)

    def _reads_manifests(self) -> bool:
        """Whether to read the manifest of an image before a result needs it. The subclasses in `outage.py` override this."""
        return False

    def _index_of(self, snapshot: Snapshot) -> PolicyIndex:
        """Return the index of the policies. A new snapshot clears the caches, so that old policies do not stay in memory."""
        current = (snapshot.number, snapshot.fingerprint)
        if self._snapshot != current:
            self._snapshot = current
            self._index = PolicyIndex(snapshot.policies, self._settings.cache.entries)
            self._reports.clear()
        return self._index

    async def close(self) -> None:
        """Cancel everything in progress."""
        await self._digests.close()
        await self._images.close()
