"""Steps 4 to 6 of `gate.py` for one image whose digest is known: evidence, verification and verdict.

An image is read only as deep as its policies need: first its own digest, then its manifest, then the platforms of an index.
The part that has been read is its `Layout`. The steps are repeated whenever a result needs more.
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
from controller.gate.decision.report import NamedImage, Report
from controller.gate.pipeline.absent_images import why_absent
from controller.gate.pipeline.config_checks import ConfigChecks
from controller.gate.pipeline.configs import ImageConfigs
from controller.gate.pipeline.digests import DigestResolver, Resolved
from controller.gate.pipeline.evidence import EvidenceStore
from controller.gate.pipeline.fetched import FetchedEvidence, Location, listed_entries
from controller.gate.pipeline.layout import Layout, Layouts, evaluates_each, needed_depth
from controller.gate.pipeline.lookups import Caller, CountCacheLookup, ObserveStep, SharedCache
from controller.gate.pipeline.older_evidence import OlderEvidence, Question
from controller.gate.pipeline.place_hints import PlaceHints, is_pass_final
from controller.gate.pipeline.verification import PayloadDropped, Verification
from controller.registry.certificate_status import StatusSource

_LATE: Final = 1 / 4
"""If a registry is first asked after this fraction of the request's time, its timeout is not counted as an outage."""
_ASKED_LATE: Final = Reason(Code.BUSY, "no time was left to look for further signatures; the next attempt continues")
"""Replaces the timeout of a registry that was asked late. If we reported that as an outage, a tenant could use up the time
with a slow policy, and `onUnavailable: Warn` would admit the image."""

EvidenceByLocation = Mapping[Location, FetchedEvidence]


class PendingImage(Struct, frozen=True):
    """An image after steps 1 and 2, if its registry must be contacted.

    Attributes:
        named: The image as the Kubernetes object names it.
        reference: The parsed name.
        origin: The name after remapping (setting `remap`). Its repository stores the evidence. A signature that
            contains a name must contain this name.
        policies: The policies that match.
        cache_key: The key of its report in the gate's cache.
        namespace: The namespace of the workload. Its limits for lookups apply.
        is_volume: Whether the image is mounted, and not started.
    """

    named: NamedImage
    reference: Reference
    origin: Reference
    policies: MatchedPolicies
    cache_key: Hashable
    namespace: str
    is_volume: bool = False

    @property
    def needs_present_digest(self) -> bool:
        """Whether the image is in a Pod, and a policy that does more than audit depends on its digest.

        Then the tag must be resolved to a manifest that Sigward has fetched and hashed. A digest that the registry only
        states in a header, or that is left from before an outage, will not do.
        """
        return self.named.in_pod and any(policy.would_pin for policy in self.policies.all)


class ImageEvaluator:
    """Fetches, verifies and evaluates the evidence of images. It owns the caches of evidence and of verified facts."""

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
        # Hints say where a repository usually keeps its signatures, and so change which requests a lookup sends. They are
        # off with a shared cache, because replicas with different hints could not reuse each other's answers.
        self._hints = PlaceHints(settings.cache.entries) if uses_hints and shared is None else None
        self._verification = Verification(settings, clock, statuses, uses_worker=uses_worker)
        self._configs = ImageConfigs(settings, clock, shared)
        self._config_checks = ConfigChecks(settings, clock)
        self._older = OlderEvidence(settings, clock, self._evidence, self._verification, shared)

    async def evaluate(self, image: PendingImage, resolved: Resolved, caller: Caller) -> Report:
        """Return the report of an image. It may be cached until its `cached_until`."""
        try:
            resolved = await self._with_platform_digests(image, resolved, caller)
        except (Refused, Undecided) as error:
            return self._with_unreadable_index(image, resolved.digest, error)
        report = await self._evaluate_until_complete(image, resolved, caller)
        return await self._name_missing_image(image, report, caller)

    def without_digest(self, image: PendingImage, error: Refused | Undecided) -> Report:
        """Return the report of an image that could not be looked up."""
        return verdict.unresolved(image.named, image.reference, image.policies, error, self._settings.unmatched_images)

    def expire(self, repository: Repository | None) -> None:
        """Fetch the evidence of a repository anew when it is needed next; None stands for all."""
        self._evidence.expire(repository)

    async def close(self) -> None:
        """Cancel everything in progress."""
        await self._older.close()
        await self._configs.close()
        await self._config_checks.close()
        await self._evidence.close()
        await self._verification.close()

    async def _with_platform_digests(self, image: PendingImage, resolved: Resolved, caller: Caller) -> Resolved:
        """Read the entries of an index, if a policy evaluates every platform or may revoke the digest of one."""
        policies = image.policies
        if not evaluates_each(policies) and not policies.revokes_digests:
            return resolved
        return await self._digests.with_children(caller, image.reference, resolved, revocable=policies.revokes_digests)

    def _with_unreadable_index(self, image: PendingImage, digest: Digest, error: Refused | Undecided) -> Report:
        """Report an index whose entries are unknown. Its own digest is known, and may be revoked."""
        # Put the digest into the name, so that it is compared with the revoked digests. The report shows the original name.
        pinned = Reference(image.reference.repository, image.reference.tag, digest)
        report = self.without_digest(replace(image, reference=pinned), error)
        return replace(report, reference=image.reference)

    async def _name_missing_image(self, image: PendingImage, report: Report, caller: Caller) -> Report:
        """If the registry lacks or blocks a denied digest, give this as the reason. The verdict stays the same."""
        error = await why_absent(self._digests, caller, report, image.origin, image.policies.evaluated)
        if error is None:
            return report
        absent = self.without_digest(image, error)
        if absent.verdict != report.verdict:
            return report
        return replace(absent, cached_until=report.cached_until)

    async def _evaluate_until_complete(self, image: PendingImage, resolved: Resolved, caller: Caller) -> Report:
        """Evaluate the image, and read more of it until no result needs more."""
        layout = await self._layouts.first(caller, image.reference, resolved, image.policies, is_volume=image.is_volume)
        layout = self._configs.start_fetching(layout, caller)
        if self._reads_manifests():
            layout = await self._layouts.with_manifest(caller, layout)
            await self._configs.keep_stored(layout, caller)
        evidence: dict[Location, FetchedEvidence] = {}
        started = asyncio.get_running_loop().time()
        while True:
            report, evidence = await self._evaluate_layout(image, layout, evidence, caller, started)
            # If every registry has answered and much time is gone all the same, a timeout at the next depth is not the
            # registry's fault. If one has not answered, the delay is its own, and further timeouts remain an outage.
            is_late = _is_settled(evidence) and _is_late(caller, started)
            # None means that the report is complete. Otherwise the loop runs again with more of the image.
            deeper_layout = await self._layouts.deeper(caller, layout, report)

            # If a registry did not answer, evidence that passed before may still admit the image.
            if deeper_layout is None and not report.passed:
                outage_report = await self._evaluate_in_outage(image, layout, evidence, caller)
                if outage_report is not None:
                    deeper_layout = await self._layouts.deeper(caller, layout, outage_report, explains=False)
                    if deeper_layout is None and outage_report.passed:
                        self._count("evidence", "stale")
                        return outage_report

            if deeper_layout is None:
                return self._with_expiry(image, layout, report, evidence, caller.source)
            layout = replace(deeper_layout, is_late=is_late or layout.is_late)

    async def _evaluate_layout(
        self, image: PendingImage, layout: Layout, known: EvidenceByLocation, caller: Caller, started: float
    ) -> tuple[Report, dict[Location, FetchedEvidence]]:
        """Steps 4 to 6. Return the report and its evidence, of which `known` is not fetched again."""
        # 4. Evidence.
        missing = [location for location in layout.locations(image.origin.repository) if location not in known]
        hints = self._hints if self._hints and is_pass_final(image.policies.evaluated) else None
        evidence = {**known, **await self._evidence.fetch(caller, missing, hints=hints)}

        # 5. and 6. Verification and verdict. If only the usual place of signatures was asked, a failure is not final.
        report, evidence = await self._verify_with_payloads(image, layout, evidence, caller)
        if not report.passed and (remaining := await self._fetch_remaining_places(evidence, caller, started)):
            report, evidence = await self._verify_with_payloads(image, layout, evidence | remaining, caller)
        if hints and report.passed:
            hints.learn(report, evidence)
        is_final = needed_depth(report) <= layout.depth  # if not, the caller reads deeper and evaluates again
        if report.passed or not is_final:
            return report, evidence
        # Evidence from another replica may lack a signature that was just added. So ask the registry before failing.
        confirmed = await self._evidence.confirm(caller, evidence, started)
        if not confirmed:
            return report, evidence
        return await self._verify_with_payloads(image, layout, evidence | confirmed, caller)

    async def _fetch_remaining_places(
        self, evidence: EvidenceByLocation, caller: Caller, started: float
    ) -> dict[Location, FetchedEvidence]:
        """Ask both places of signatures where only one was asked (`place_hints.py`). An image fails only on all evidence."""
        locations = [location for location, fetched in evidence.items() if fetched.is_partial]
        if not locations:
            return {}
        is_late = _is_late(caller, started)
        complete = await self._evidence.fetch(caller, locations)
        return {location: _without_timeouts(fetched) if is_late else fetched for location, fetched in complete.items()}

    async def _evaluate_in_outage(
        self, image: PendingImage, layout: Layout, evidence: EvidenceByLocation, caller: Caller
    ) -> Report | None:
        """Evaluate evidence that passed before its registry became unavailable. Return None if there is none."""
        if _is_settled(evidence):
            return None
        earlier = self._evidence.bridge_outage(caller.source, evidence)
        if not earlier:
            return None
        stale = replace(layout, manifest=replace(layout.manifest, stale=True))
        try:
            report = await self._verify(image, stale, earlier, caller)
        except PayloadDropped:
            return None
        return replace(report, cached_until=0.0, listed=listed_entries(earlier))

    def _with_expiry(
        self, image: PendingImage, layout: Layout, report: Report, evidence: EvidenceByLocation, source: Source
    ) -> Report:
        """Set how long the report may be cached: until the tag, the evidence or a verified signature expires."""
        if not _is_settled(evidence):
            return replace(report, cached_until=0.0, listed=listed_entries(evidence))

        # `record_result` also notes the result in the cache of evidence, so it must run even if the report is not cached.
        expiries = [self._evidence.record_result(source, location, passed=report.passed) for location in evidence]
        if layout.manifest.stale or report.undecided:
            return replace(report, cached_until=0.0, listed=listed_entries(evidence))

        # Evidence from another replica is valid for `evidenceTtl` after that replica fetched it (`shared_at`). A failure on
        # such evidence gets 0 seconds, and so is not cached: `confirm` may have fetched newer evidence meanwhile.
        shared_for = self._settings.cache.evidence_ttl if report.passed else 0.0
        expiries += [fetched.shared_at + shared_for for fetched in evidence.values() if fetched.shared_at is not None]
        expiries.append(self._configs.report_expires(layout, passed=report.passed))
        digest = layout.manifest.digest
        expiries.append(self._digests.tag_expires(source, image.reference, digest, in_pod=image.needs_present_digest))
        return replace(report, cached_until=min(report.cached_until, *expiries))

    async def _verify_with_payloads(
        self, image: PendingImage, layout: Layout, evidence: dict[Location, FetchedEvidence], caller: Caller
    ) -> tuple[Report, dict[Location, FetchedEvidence]]:
        """Verify, and fetch the evidence again if a new policy needs payloads that were dropped from the cache."""
        try:
            return await self._verify(image, layout, evidence, caller), evidence
        except PayloadDropped:
            evidence = await self._evidence.fetch(caller, list(evidence), refresh=True)
            return await self._verify(image, layout, evidence, caller), evidence

    async def _verify(self, image: PendingImage, layout: Layout, evidence: EvidenceByLocation, caller: Caller) -> Report:
        """Steps 5 and 6 with the given evidence.

        Raises:
            PayloadDropped: The evidence must be fetched again.
        """
        authorities = [authority for policy in image.policies.evaluated for authority in policy.verifiers]

        # 5. Verification, for the digest itself and for the platforms of an index.
        started = time.perf_counter()
        findings = await layout.findings(
            lambda manifest, index: self._verification.findings(manifest, evidence, authorities, image.origin, caller, index)
        )
        findings = await self._config_checks.add_to(findings, layout, caller)
        self._observe("verification", time.perf_counter() - started)

        # 6. Verdict. If evidence is still unread and may change the verdict, steps 4 to 6 are repeated for it.
        unmatched = self._settings.unmatched_images
        decide = partial(verdict.decide, image.named, image.reference, image.policies, unmatched=unmatched)
        with_unread_entries = [location for location, fetched in evidence.items() if any(gap.unread for gap in fetched.gaps)]
        if with_unread_entries:
            return await self._older.decide(
                Question(caller, image.policies.evaluated, with_unread_entries, decide), findings
            )
        return decide(findings)


def _is_settled(evidence: EvidenceByLocation) -> bool:
    """Whether every location has answered, so that the next lookup would give the same evidence."""
    return all(fetched.is_settled for fetched in evidence.values())


def _without_timeouts(fetched: FetchedEvidence) -> FetchedEvidence:
    """Turn timeouts into `Busy`: the registry was asked too late to be blamed for them."""
    gaps = tuple(replace(gap, reason=_ASKED_LATE) if gap.reason.code is Code.DEADLINE else gap for gap in fetched.gaps)
    return replace(fetched, gaps=gaps)


def _is_late(caller: Caller, started: float) -> bool:
    """Whether so much of the request's time is used that a registry which is asked next cannot count as unavailable."""
    used = asyncio.get_running_loop().time() - started
    return used > (caller.deadline - started) * _LATE
