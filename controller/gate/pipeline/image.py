"""Evaluate an image with a known digest: fetch its evidence (step 4), verify it (step 5), and decide the verdict (step 6).

Before that, `gate.py` has parsed the image's name, selected its policies and resolved its tag (steps 1 to 3).

An image is read only as deep as its policies need: first its digest, then its manifest, then the platforms of an index.
The part that has been read is its `Layout`. Steps 4 to 6 are repeated whenever a result needs more.

- A *location* is a repository that may store evidence for a digest.
- A *gap* is a failed lookup. Evidence is *settled* if it has no temporary gap, such as a timeout.
- Signatures are under the `.sig` tag or among the referrers. A *hint* says which of the two a repository usually uses.
  Evidence is *partial* if only that place was asked.
- A lookup is *late* if more than a quarter of the evaluation's time has passed before it starts. The registry then had too
  little time, so a timeout is reported as `Busy`, and not as an outage.
"""

import asyncio
import time
from collections.abc import Callable, Hashable, Mapping
from functools import partial
from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Reason, Refused, Undecided
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Source
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.decision import verdict
from controller.gate.decision.matching import MatchedPolicies
from controller.gate.decision.report import ContainerImage, Report, Verdict
from controller.gate.pipeline.absent_images import find_absence_error
from controller.gate.pipeline.config_checks import ConfigChecks
from controller.gate.pipeline.configs import ImageConfigs
from controller.gate.pipeline.digests import DigestResolver
from controller.gate.pipeline.evidence import EvidenceStore
from controller.gate.pipeline.fetched import FetchedEvidence, Location, listed_entries, replace_timeouts
from controller.gate.pipeline.layout import Layout, Layouts, evaluates_each_platform, needed_depth
from controller.gate.pipeline.lookups import Caller, CountCacheLookup, ObserveStep, SharedCache
from controller.gate.pipeline.older_evidence import OlderEvidence, PendingVerdict
from controller.gate.pipeline.place_hints import PlaceHints, is_pass_final
from controller.gate.pipeline.resolved import Resolved
from controller.gate.pipeline.verification import PayloadDropped, Verification
from controller.registry.certificate_status import StatusSource

_ASKED_LATE: Final = Reason(Code.BUSY, "no time was left to look for further signatures; the next attempt continues")
"""Replaces the timeout of a registry that was asked late. If we reported that as an outage, a tenant could use up the time
with a slow policy, and `onUnavailable: Warn` would admit the image."""

EvidenceByLocation = Mapping[Location, FetchedEvidence]


class PendingImage(Struct, frozen=True):
    """An image with its parsed name and its policies. Its verdict needs a lookup in the registry.

    Attributes:
        container_image: The image as the Kubernetes object names it.
        reference: The parsed name.
        origin: The name after remapping (setting `remap`). Its repository stores the evidence. A signature that
            contains a name must contain this name.
        policies: The policies that match.
        cache_key: The key of its report in the gate's cache.
        namespace: The namespace of the workload. Its limits for lookups apply.
        is_volume: Whether the image is mounted, and not started.
    """

    container_image: ContainerImage
    reference: Reference
    origin: Reference
    policies: MatchedPolicies
    cache_key: Hashable
    namespace: str
    is_volume: bool = False

    @property
    def needs_present_digest(self) -> bool:
        """Whether the image is in a Pod, and a policy would pin it: write the verified digest into the Pod.

        Then the tag must be resolved to a manifest that Sigward has fetched and hashed. A digest that the registry only
        states in a header, or that is left from before an outage, is not enough.
        """
        return self.container_image.in_pod and any(policy.would_pin for policy in self.policies.all)


class ImageEvaluator:
    """Fetches, verifies and evaluates the evidence of images. It owns the caches of evidence and of verified facts.

    Args:
        settings: The settings.
        clock: Returns POSIX seconds.
        digests: Resolves tags and reads manifests.
        count: Counts the hits and misses of caches.
        observe: Receives the duration of each step.
        statuses: Fetches the revocation status of certificates.
        shared: The cache that replicas share, if any.
        explains: Whether to read manifests only so that the reports can name the platforms of an index.
        uses_hints: Whether to look for signatures first where the repository usually has them.
        uses_worker: Whether to parse a burst of long statements in a second process.
        reads_manifests: Tells whether to read manifests before a result needs them. This is true in the operator, which
            stores the registry's answers in the cluster. In an outage, the webhook evaluates images on these answers.
    """

    def __init__(
        self,
        settings: Settings,
        clock: Callable[[], float],
        digests: DigestResolver,
        count: CountCacheLookup,
        observe: ObserveStep,
        *,
        statuses: StatusSource | None,
        shared: SharedCache | None,
        explains: bool,
        uses_hints: bool,
        uses_worker: bool,
        reads_manifests: Callable[[], bool],
    ) -> None:
        self._reads_manifests = reads_manifests
        self._settings = settings
        self._digests = digests
        self._count = count
        self._observe = observe
        self._layouts = Layouts(digests, settings.cache.entries, explains=explains)
        self._evidence = EvidenceStore(settings, clock, count, observe, shared)
        # Hints change which requests a lookup sends. They are off with a shared cache, because a replica could not reuse
        # answers that were fetched with different hints.
        self._hints = PlaceHints(settings.cache.entries) if uses_hints and shared is None else None
        self._verification = Verification(settings, clock, statuses, uses_worker=uses_worker)
        self._configs = ImageConfigs(settings, clock, shared)
        self._config_checks = ConfigChecks(settings, clock)
        self._older = OlderEvidence(settings, clock, self._evidence, self._verification, shared)

    async def evaluate(self, image: PendingImage, resolved: Resolved, caller: Caller) -> Report:
        """Return the report of an image. It may be cached until its `cached_until`."""
        policies = image.policies

        # Read the entries of an index, if a policy evaluates every platform or may revoke the digest of a platform.
        if evaluates_each_platform(policies) or policies.revokes_digests:
            try:
                resolved = await self._digests.with_children(
                    caller, image.reference, resolved, revocable=policies.revokes_digests
                )
            except (Refused, Undecided) as error:
                return self._report_unreadable_index(image, resolved.digest, error)

        # Read the manifests and configurations that the policies need in any case.
        layout = await self._layouts.read_initial(caller, image.reference, resolved, policies, is_volume=image.is_volume)
        layout = self._configs.start_fetching(layout, caller)
        if self._reads_manifests():  # prepare for an outage, in which no manifest or configuration can be fetched
            layout = await self._layouts.read_manifest_for_outage(caller, layout)
            await self._configs.keep_stored(layout, caller)

        # 4. to 6. Evidence, verification and verdict.
        report = await self._evaluate_until_complete(image, layout, caller)

        if report.verdict is Verdict.DENY:
            return await self._explain_absent_image(image, report, caller)
        return report

    async def _evaluate_until_complete(self, image: PendingImage, layout: Layout, caller: Caller) -> Report:
        """Evaluate the image, and read more of it until no result needs more."""
        evidence: dict[Location, FetchedEvidence] = {}
        started = asyncio.get_running_loop().time()
        while True:
            report, evidence = await self._evaluate_layout(image, layout, evidence, caller, started)
            # Are the lookups at the next depth late? Not if the evidence is unsettled: then a failing registry may have used
            # up the time itself, and its further timeouts remain an outage.
            is_late = _is_settled(evidence) and caller.is_late(started)
            deeper_layout = await self._layouts.read_deeper(caller, layout, report)  # None if the report is complete

            # If a registry did not answer, evidence that passed before may still admit the image.
            if deeper_layout is None and not report.passed:
                outage_report = await self._evaluate_in_outage(image, layout, evidence, caller)
                if outage_report is not None:
                    # `outage_report` counts only if it is complete. If it needs a greater depth, the loop continues there.
                    deeper_layout = await self._layouts.read_deeper(caller, layout, outage_report, for_messages=False)
                    if deeper_layout is None and outage_report.passed:
                        self._count("evidence", "stale")
                        return outage_report

            if deeper_layout is None:
                return self._with_expiry(image, layout, report, evidence, caller.source)
            layout = replace(deeper_layout, is_late=is_late or layout.is_late)

    async def _evaluate_layout(
        self, image: PendingImage, layout: Layout, earlier_evidence: EvidenceByLocation, caller: Caller, started: float
    ) -> tuple[Report, dict[Location, FetchedEvidence]]:
        """Steps 4 to 6 at the depth of `layout`. Return the report and its evidence, which includes `earlier_evidence`."""
        # 4. Evidence. A hint may be used only if no further signature could overturn a pass.
        locations = layout.locations(image.origin.repository)
        new_locations = [location for location in locations if location not in earlier_evidence]
        hints = self._hints if self._hints and is_pass_final(image.policies.evaluated) else None
        new_evidence = await self._evidence.fetch(caller, new_locations, hints=hints)
        evidence = {**earlier_evidence, **new_evidence}

        # 5. and 6. Verification and verdict.
        report, evidence = await self._verify_with_payloads(image, layout, evidence, caller)

        # With a hint, only the `.sig` tag or only the referrers were asked. Ask both before the image fails.
        if not report.passed:
            completed = await self._complete_partial_evidence(evidence, caller, started)
            if completed:
                report, evidence = await self._verify_with_payloads(image, layout, evidence | completed, caller)
        if report.passed:
            if hints:
                hints.learn(report, evidence)
            return report, evidence
        if needed_depth(report) > layout.depth:  # not a failure yet: the caller reads deeper and evaluates again
            return report, evidence

        # Evidence from another replica may lack a signature that was just added. Ask the registry before the image fails.
        refetched = await self._evidence.refetch_shared(caller, evidence, started)
        if not refetched:
            return report, evidence
        return await self._verify_with_payloads(image, layout, evidence | refetched, caller)

    async def _verify_with_payloads(
        self, image: PendingImage, layout: Layout, evidence: dict[Location, FetchedEvidence], caller: Caller
    ) -> tuple[Report, dict[Location, FetchedEvidence]]:
        """Steps 5 and 6. Fetch the evidence again if a new policy needs payloads that were dropped from the cache."""
        try:
            report = await self._verify_and_decide(image, layout, evidence, caller)
        except PayloadDropped:
            evidence = await self._evidence.fetch(caller, list(evidence), refresh=True)
            report = await self._verify_and_decide(image, layout, evidence, caller)
        return report, evidence

    async def _verify_and_decide(
        self, image: PendingImage, layout: Layout, evidence: EvidenceByLocation, caller: Caller
    ) -> Report:
        """Steps 5 and 6 with the given evidence.

        Raises:
            PayloadDropped: The evidence must be fetched again.
        """
        # 5. Verification, for the digest itself and for the platforms of an index.
        authorities = [authority for policy in image.policies.evaluated for authority in policy.verifiers]
        started = time.perf_counter()
        findings = await layout.verify(self._verification, evidence, authorities, image.origin, caller)
        findings = await self._config_checks.add_to(findings, layout, caller)
        self._observe("verification", time.perf_counter() - started)

        # 6. Verdict.
        unmatched = self._settings.unmatched_images
        unread_locations = [location for location, fetched in evidence.items() if fetched.has_unread_entries]
        if not unread_locations:
            return verdict.decide(image.container_image, image.reference, image.policies, findings, unmatched=unmatched)

        # The registry lists more evidence than was fetched. Repeat steps 4 to 6 for it while it may change the verdict.
        decide = partial(verdict.decide, image.container_image, image.reference, image.policies, unmatched=unmatched)
        pending = PendingVerdict(caller, image.policies.evaluated, unread_locations, decide)
        return await self._older.decide(pending, findings)

    async def _complete_partial_evidence(
        self, evidence: EvidenceByLocation, caller: Caller, started: float
    ) -> dict[Location, FetchedEvidence]:
        """Fetch the locations with partial evidence again, from both the `.sig` tag and the referrers."""
        locations = [location for location, fetched in evidence.items() if fetched.is_partial]
        if not locations:
            return {}
        is_late = caller.is_late(started)
        completed = await self._evidence.fetch(caller, locations)
        if is_late:
            for location, fetched in completed.items():
                completed[location] = replace(fetched, gaps=replace_timeouts(fetched.gaps, _ASKED_LATE))
        return completed

    async def _evaluate_in_outage(
        self, image: PendingImage, layout: Layout, evidence: EvidenceByLocation, caller: Caller
    ) -> Report | None:
        """Evaluate evidence that passed before its registry became unavailable. Return None if there is none."""
        if _is_settled(evidence):
            return None
        # To bridge an outage is to fill its gaps with cached evidence that is at most `cache.maxStale` old.
        bridged_evidence = self._evidence.cache.bridge_outage(caller.source, evidence)
        if not bridged_evidence:
            return None
        stale_layout = replace(layout, manifest=replace(layout.manifest, stale=True))
        try:
            report = await self._verify_and_decide(image, stale_layout, bridged_evidence, caller)
        except PayloadDropped:
            return None
        return _as_uncached(report, bridged_evidence)

    def _with_expiry(
        self, image: PendingImage, layout: Layout, report: Report, evidence: EvidenceByLocation, source: Source
    ) -> Report:
        """Set how long the report may be cached: until the tag, the evidence or a verified signature expires."""
        if not _is_settled(evidence):
            return _as_uncached(report, evidence)

        # `record_result` also notes the result in the cache of evidence, so it must run even if the report is not cached.
        passed = report.passed
        expiries = [self._evidence.cache.record_result(source, location, passed=passed) for location in evidence]
        if layout.manifest.stale or report.undecided:
            return _as_uncached(report, evidence)

        # Evidence from another replica is valid for `evidenceTtl` after that replica fetched it (`shared_at`). A failure on
        # such evidence is not cached (0 seconds), because the evidence may lack a signature that was just added.
        shared_ttl = self._settings.cache.evidence_ttl if passed else 0.0
        expiries += [fetched.shared_at + shared_ttl for fetched in evidence.values() if fetched.shared_at is not None]
        expiries.append(self._configs.report_expires(layout, passed=passed))
        digest = layout.manifest.digest
        expiries.append(self._digests.tag_expires(source, image.reference, digest, in_pod=image.needs_present_digest))
        return replace(report, cached_until=min(report.cached_until, *expiries))

    async def _explain_absent_image(self, image: PendingImage, report: Report, caller: Caller) -> Report:
        """If the registry lacks or blocks a denied digest, give this as the reason. The verdict stays the same."""
        error = await find_absence_error(self._digests, caller, report, image.origin, image.policies.evaluated)
        if error is None:
            return report
        absence_report = self.report_failed_lookup(image, error)
        if absence_report.verdict != report.verdict:
            return report
        return replace(absence_report, cached_until=report.cached_until)

    def _report_unreadable_index(self, image: PendingImage, digest: Digest, error: Refused | Undecided) -> Report:
        """Report an index with unknown entries. The digest of the index itself is known, and may be revoked."""
        # Put the digest into the name, so that it is compared with the revoked digests. The report shows the original name.
        with_digest = Reference(image.reference.repository, image.reference.tag, digest)
        report = self.report_failed_lookup(replace(image, reference=with_digest), error)
        return replace(report, reference=image.reference)

    def report_failed_lookup(self, image: PendingImage, error: Refused | Undecided) -> Report:
        """Return the report of an image that could not be looked up."""
        return verdict.unresolved(
            image.container_image, image.reference, image.policies, error, self._settings.unmatched_images
        )

    def expire(self, repository: Repository | None) -> None:
        """Fetch the evidence of a repository anew when it is needed next; None stands for all."""
        self._evidence.cache.expire(repository)

    async def close(self) -> None:
        """Cancel everything in progress."""
        await self._older.close()
        await self._configs.close()
        await self._config_checks.close()
        await self._evidence.close()
        await self._verification.close()


def _is_settled(evidence: EvidenceByLocation) -> bool:
    """Whether no location has a temporary gap."""
    return all(fetched.is_settled for fetched in evidence.values())


def _as_uncached(report: Report, evidence: EvidenceByLocation) -> Report:
    """Mark a report as not cacheable, and add the digests of the attestations that the registry has listed.

    In an outage, `outage.py` uses these digests to detect a report that has passed without seeing a listed attestation.
    """
    return replace(report, cached_until=0.0, listed_digests=listed_entries(evidence))
