"""The path of a request from its images to their verdicts.

    1. Images        parse the image names                                   base/model/reference.py
    2. Policies      select the policies that match the image                gate/decision/matching.py
    3. Digest        resolve the tag to a digest                             gate/pipeline/digests.py
    4. Evidence      fetch the signatures and attestations of the digest     gate/pipeline/evidence.py
    5. Verification  verify them under every authority of the policies       gate/pipeline/verification.py
    6. Verdict       evaluate the requirements of the policies               gate/decision/verdict.py

The webhook, the commands and the re-verification of running images all call `Gate.evaluate`. It does steps 1 to 3, and
`image.py` does steps 4 to 6 for every image. The comments in both files have the same numbers.

A `Subject` is an image as a workload names it. A `Snapshot` is the set of all policies at one moment. A `Source` reads
registries with the credentials of the request. To *pin* a Pod is to add the digest to its tags, which `/mutate` does.
"""

import time
from collections.abc import Callable, Collection, Hashable, Mapping, Sequence

from cachetools import LRUCache
from msgspec import Struct

from controller.base.concurrency.cache import gather
from controller.base.errors import Invalid, Refused, Undecided
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Source
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.admission.subject import Subject
from controller.gate.decision import verdict
from controller.gate.decision.copies import explain_copy
from controller.gate.decision.matching import Candidates, MatchedPolicies, PolicyIndex, PolicySelector
from controller.gate.decision.report import ContainerImage, Report
from controller.gate.pipeline.digests import DigestResolver
from controller.gate.pipeline.image import ImageEvaluator, PendingImage
from controller.gate.pipeline.lookups import Caller, CountCacheLookup, ObserveStep, SharedCache
from controller.gate.pipeline.resolved import Resolved
from controller.policy.compile.compiled import Snapshot
from controller.registry.certificate_status import StatusSource


class _ReportKey(Struct, frozen=True, gc=False):
    """The inputs of a cached report.

    Attributes:
        image: The image's name.
        is_tag_in_pod: Whether a Pod names the image without a digest. Such a Pod must not get the report of a pod template,
            which may rest on an outdated digest. That is safe only for a template, because its Pods are verified later.
        is_volume: Whether the image is mounted, and not started.
        credentials: Identifies the registry credentials.
        snapshot_number: The number of the snapshot of policies.
        snapshot_fingerprint: Its fingerprint.
        policies: Identifies the policies that match the image in its workload.
    """

    image: str
    is_tag_in_pod: bool
    is_volume: bool
    credentials: Hashable
    snapshot_number: int
    snapshot_fingerprint: str
    policies: Hashable


class Gate:
    """Evaluates images under a snapshot of policies. A process needs only one gate: its caches serve all requests."""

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
                and to stop if the image passes. A report then lacks the signatures in the second place.
            uses_worker: Whether to parse a burst of long statements in a second process (`gate/statement_worker/`).
        """
        self._pins_pods = pins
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
        self._index = PolicyIndex()
        self._indexed_snapshot: tuple[int, str] = (0, "")  # the number and fingerprint of the snapshot in `_index`

    async def evaluate(
        self, subjects: Sequence[Subject], snapshot: Snapshot, source: Source, deadline: float
    ) -> tuple[Report, ...]:
        """Return a report for every subject, in order, before `deadline` (event loop time).

        No registry is contacted for an image that no policy matches.
        """
        index = self._index_of(snapshot)
        selector: PolicySelector | None = None
        # Every int is the position of an image in `subjects`.
        reports: dict[int, Report] = {}
        pending_by_reference: dict[Reference, dict[int, PendingImage]] = {}
        for position, subject in enumerate(subjects):
            workload = subject.workload
            in_pod = workload.kind == "Pod"
            named_image = ContainerImage(subject.image, subject.pointer, subject.container, in_pod, workload.namespace)

            # 1. Images.
            try:
                reference, candidates = index.match(subject.image, workload.namespace)
            except Invalid as error:
                reports[position] = verdict.invalid(named_image, error.reason)
                continue

            # 2. Policies. The subjects of a workload share a selector.
            if selector is None or selector.workload is not workload:
                selector = PolicySelector(workload, snapshot, self._settings.limits, self._clock())
            policies = selector.select(candidates, subject.image, reference)
            # If no policy has requirements to evaluate or revokes digests, the verdict needs no registry.
            if not policies.evaluated and not policies.revokes_digests:
                unmatched = self._settings.unmatched_images
                reports[position] = verdict.without_evidence(named_image, reference, policies, unmatched)
                continue

            # A cached report saves steps 3 to 6.
            key = _report_key(subject, reference, policies, snapshot, source, in_pod=in_pod)
            if cached := self._find_cached_report(key, named_image, policies):
                reports[position] = cached
                continue
            origin = self._settings.origin(reference)
            image = PendingImage(named_image, reference, origin, policies, key, workload.namespace, key.is_volume)
            pending_by_reference.setdefault(reference, {})[position] = image

        # 3. to 6. Digest, evidence, verification and verdict, for all references at the same time.
        if pending_by_reference:
            evaluations = [self._evaluate_reference(images, source, deadline) for images in pending_by_reference.values()]
            for new_reports in await gather(evaluations):
                reports |= new_reports
        return tuple([explain_copy(reports[position], self._settings, index) for position in range(len(subjects))])

    def _find_cached_report(self, key: _ReportKey, named_image: ContainerImage, policies: MatchedPolicies) -> Report | None:
        """Return the cached report, adapted to the container that names the image; None if it is missing or expired."""
        # With `unsafeKeepTag`, the node pulls whatever the tag names at that moment, so no cached report may be used.
        is_pulled_by_tag = key.is_tag_in_pod and bool(policies.tag_kept_by)
        cached = None if is_pulled_by_tag else self._reports.get(key)
        if cached and self._clock() < cached.cached_until:
            self._count("report", "hit")
            return cached if cached.container_image == named_image else replace(cached, container_image=named_image)
        self._count("report", "miss")
        return None

    async def _evaluate_reference(
        self, images: Mapping[int, PendingImage], source: Source, deadline: float
    ) -> dict[int, Report]:
        """Steps 3 to 6 for images with the same reference. Images and reports are keyed by their position."""
        first_image = next(iter(images.values()))
        caller = Caller(source, first_image.namespace, deadline)

        # 3. Digest.
        try:
            resolved = await self._resolve(images.values(), first_image.reference, caller)
        except (Refused, Undecided) as error:
            return {position: self._images.report_failed_lookup(image, error) for position, image in images.items()}

        # 4. to 6. Evidence, verification and verdict.
        reports = {}
        for position, image in images.items():
            report = await self._images.evaluate(image, resolved, caller)
            if report.cached_until:  # 0 if the report must not be reused
                self._reports[image.cache_key] = report
            reports[position] = report
        return reports

    async def _resolve(self, images: Collection[PendingImage], reference: Reference, caller: Caller) -> Resolved:
        """Step 3. Resolve the tag once, so that all containers that name it are evaluated with the same digest."""
        started = time.perf_counter()
        try:
            # The image with the strictest need decides how current the digest must be:
            # - A Pod that keeps its tag needs the manifest that the tag names at this moment, because the node pulls by tag.
            # - A template that keeps its tag, and a Pod under a policy that does more than audit (`needs_present_digest`),
            #   accept a cached digest until it expires.
            # - All other images also accept an expired digest while the registry is unavailable (`allow_stale`). Typically
            #   they are in a template such as a Deployment, whose Pods are pinned and verified when they are created.
            is_pinned_later = True
            for image in images:
                keeps_tag = bool(image.policies.tag_kept_by)  # a policy has `unsafeKeepTag`, so no digest replaces the tag
                if keeps_tag and image.container_image.in_pod:
                    return await self._digests.resolve_now(caller, reference)
                if keeps_tag or image.needs_present_digest:
                    is_pinned_later = False
            return await self._digests.resolve(
                caller, reference, allow_stale=is_pinned_later, will_be_pinned=is_pinned_later and self._pins_pods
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
            # With the setting `remap`, the evidence is not stored in the repository that the workload names.
            origin = self._settings.origin(Reference(repository))
            for affected in {repository, origin.repository}:
                self._images.expire(affected)

    def has_policy_for(self, subjects: Sequence[Subject], snapshot: Snapshot) -> bool:
        """Whether a policy matches any of the images. If not, nothing needs to be looked up for them."""
        index = self._index_of(snapshot)
        return any(index.has_match(subject.image, subject.workload.namespace) for subject in subjects)

    def candidates(self, subject: Subject, snapshot: Snapshot) -> Candidates:
        """Return the policies with an image pattern that matches; none for an invalid name."""
        try:
            _, candidates = self._index_of(snapshot).match(subject.image, subject.workload.namespace)
        except Invalid:
            return Candidates()
        return candidates

    async def pin(
        self, subjects: Sequence[Subject], snapshot: Snapshot, source: Source, deadline: float
    ) -> tuple[Digest | None, ...]:
        """Return the digests of the images; None if the digest is unknown or no policy matches the image.

        Nothing is verified. The author of a Pod chooses the registry, so it is only contacted for images that a policy
        matches.
        """
        index = self._index_of(snapshot)
        digests: list[Digest | None] = [None] * len(subjects)
        unresolved: dict[int, Reference] = {}  # by the position in `subjects`
        for position, subject in enumerate(subjects):
            try:
                reference, candidates = index.match(subject.image, subject.workload.namespace)
            except Invalid:
                continue
            if not candidates:
                continue
            if cached := self._digests.find_cached(source, reference, will_be_pinned=True):
                digests[position] = cached.digest
            else:
                unresolved[position] = reference

        lookups = []
        for position, reference in unresolved.items():
            caller = Caller(source, subjects[position].workload.namespace, deadline)
            lookups.append(self._try_resolve_for_pinning(caller, reference))
        for position, digest in zip(unresolved, await gather(lookups), strict=True):
            digests[position] = digest
        return tuple(digests)

    async def _try_resolve_for_pinning(self, caller: Caller, reference: Reference) -> Digest | None:
        try:
            resolved = await self.resolve_for_pinning(caller, reference)
        except (Invalid, Refused, Undecided):
            return None
        return resolved.digest

    async def resolve_for_pinning(self, caller: Caller, reference: Reference) -> Resolved:
        """Return the digest of a tag; in an outage its last known digest. That is safe: the Pod is pinned to it."""
        return await self._digests.resolve(caller, reference, allow_stale=True, will_be_pinned=True)

    def _reads_manifests(self) -> bool:
        """Whether to fetch every image's manifest in advance, for use in a later registry outage. Subclasses turn it on."""
        return False

    def _index_of(self, snapshot: Snapshot) -> PolicyIndex:
        """Return the index of the policies. A new snapshot clears the caches, so that old policies do not stay in memory."""
        current = (snapshot.number, snapshot.fingerprint)
        if self._indexed_snapshot != current:
            self._indexed_snapshot = current
            self._index = PolicyIndex(snapshot.policies, self._settings.cache.entries, self._settings.second_name)
            self._reports.clear()
        return self._index

    async def close(self) -> None:
        """Cancel everything in progress."""
        await self._digests.close()
        await self._images.close()


def _report_key(
    subject: Subject, reference: Reference, policies: MatchedPolicies, snapshot: Snapshot, source: Source, *, in_pod: bool
) -> _ReportKey:
    return _ReportKey(
        image=subject.image,
        is_tag_in_pod=in_pod and not reference.digest,
        is_volume=subject.volume is not None,
        credentials=source.scope,
        snapshot_number=snapshot.number,
        snapshot_fingerprint=snapshot.fingerprint,
        policies=policies.key,
    )
