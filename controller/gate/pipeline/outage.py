"""Verifies images with stored evidence while their registry is unavailable (ADR 0023).

A `Gate` verifies images (*subjects*) and returns a report for each. Sigward's operator copies the registries' answers about
running images into the cluster. So even a webhook replica with empty caches can admit a known image in an outage. The
replica does not trust these answers: a second gate *replays* them as if they came from the registry, and verifies them.

An image may thus have two reports: `live` from the registry and this process's memory, and `stored` from the stored
answers. `_choose_report` decides between them. A report or digest is *stale* if it rests on earlier answers because the
registry is unavailable. A *ping* is a small request that tells whether a registry answers at all.
"""

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Final, Generic, Self, TypeVar

from msgspec import Struct

from controller.base.concurrency.unawaited import not_awaiting
from controller.base.errors import UNAVAILABLE, Code, Reason, Undecided
from controller.base.model.reference import Reference
from controller.base.model.source import Source
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.admission.subject import Subject
from controller.gate.decision.report import STRICTNESS, VERDICTS, Outcome, PolicyResult, Report, RequirementResult, Verdict
from controller.gate.pipeline.gate import Gate
from controller.gate.pipeline.lookups import Caller, CountCacheLookup, ObserveStep, SharedCache
from controller.gate.pipeline.resolved import Resolved
from controller.policy.compile.compiled import Snapshot
from controller.policy.compile.effect import Effect
from controller.registry.ping import RegistryPings, all_fail
from controller.registry.replay.shared_answers import AnswerWriter, ObservedSource, ReadAnswer, ReplayedSource, SeenAnswers

T = TypeVar("T")

UNANSWERED: Final = UNAVAILABLE | {Code.BUSY}
"""The codes that may mean an outage. A registry that does not answer fills the queues, so that further lookups end as
`Busy`. But `Busy` is an outage only if a ping fails, too."""
_NEWER_ATTESTATION_UNREAD: Final = Reason(
    Code.REGISTRY_ERROR, "the registry is unavailable, and a newer attestation could not be read"
)
_REPLAY_CACHE_DIVISOR: Final = 16
"""The caches of the gate for stored evidence have a sixteenth of the usual size: it reuses only verification results."""


class _Replay(Struct, frozen=True):
    """The evaluation of the stored answers. `reports` and `pings` have an item for every subject.

    The pings go to the registries of an image. They are started only if its stored report admits it.
    """

    source: ReplayedSource
    reports: tuple[Report, ...]
    pings: list[list[asyncio.Task[bool]]]


class _StoredDigest(Struct, frozen=True):
    """The stored digest of a tag, and the running ping of its registry."""

    resolved: Resolved
    ping: asyncio.Task[bool]


class _Fallback(Generic[T]):
    """Work that is needed only in an outage. Leaving the `with` block cancels it.

    The work starts by itself after half of the time until `deadline`, because a silent registry leaves no time at the end.
    """

    def __init__(self, work: Callable[[], Coroutine[Any, Any, T]], deadline: float) -> None:
        self._work = work
        self._task: asyncio.Task[T] | None = None
        loop = asyncio.get_running_loop()
        self._timer = loop.call_at((loop.time() + deadline) / 2, self.start)

    def start(self) -> asyncio.Task[T]:
        """Start the work unless it has started already, and return its task."""
        if self._task is None:
            self._task = asyncio.create_task(self._work())
        return self._task

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._timer.cancel()
        if self._task is not None:
            self._task.cancel()


class _ReplayGate(Gate):
    """The gate for stored evidence. It reads an image's manifest even if no policy needs it: no registry is asked."""

    def _reads_manifests(self) -> bool:
        return True


class OutageGate(Gate):
    """A gate that falls back on stored evidence. The registry is always asked first, and its answers take precedence.

    Attributes:
        read: Reads the stored evidence; None until the process is connected to its cluster.
        writer: Receives the answers of registries; None unless this process is the leading operator.
        seen: The last answers of registries to this process.
    """

    def __init__(
        self,
        settings: Settings,
        clock: Callable[[], float],
        count: CountCacheLookup,
        observe: ObserveStep,
        pings: RegistryPings,
        shared: SharedCache | None = None,
        *,
        uses_hints: bool = False,
        uses_worker: bool = False,
    ) -> None:
        super().__init__(
            settings,
            clock,
            count,
            observe=observe,
            pins=settings.mutate,
            shared=shared,
            uses_hints=uses_hints,
            uses_worker=uses_worker,
        )
        self._pings = pings
        self.read: ReadAnswer | None = None
        self.writer: AnswerWriter | None = None
        self.seen = SeenAnswers(settings.cache.entries)
        # A second gate, because lookups that wait for a silent registry use up the limits of the first.
        self._replay_gate = _ReplayGate(_with_smaller_caches(settings), clock)

    async def evaluate(
        self, subjects: Sequence[Subject], snapshot: Snapshot, source: Source, deadline: float
    ) -> tuple[Report, ...]:
        """Return a report for every subject. If a registry is unavailable, the stored evidence may decide."""
        read = self.read
        if read is None or not subjects:
            return await super().evaluate(subjects, snapshot, source, deadline)
        observed = ObservedSource(source, subjects[0].workload.namespace, self.seen, self.writer, self._clock)
        with _Fallback(partial(self._replay, read, subjects, snapshot, source, deadline), deadline) as fallback:
            live_reports = await super().evaluate(subjects, snapshot, observed, deadline)
            # If every registry has answered, the stored answers are not needed.
            if not any(is_outage(report, UNANSWERED) for report in live_reports):
                return live_reports
            replay = await fallback.start()

        chosen_reports = []
        for live, stored, pings in zip(live_reports, replay.reports, replay.pings, strict=True):
            chosen_reports.append(await self._choose_report(live, stored, pings, deadline))
        # If the registry has given this process an answer that contradicts a stored answer, no stored report is used.
        return live_reports if replay.source.is_outdated else tuple(chosen_reports)

    async def _replay(
        self, read: ReadAnswer, subjects: Sequence[Subject], snapshot: Snapshot, source: Source, deadline: float
    ) -> _Replay:
        """Evaluate the stored answers, and start to ping the registries of the images that they would admit."""
        stored_source = ReplayedSource(source, read, self.seen, self._settings, self._clock())
        # The caller may have chosen not to wait for lookups in registries that are known to be down. The replay only reads
        # stored answers of such registries and must finish, so `not_awaiting(None)` makes it wait for all lookups.
        with not_awaiting(None):
            reports = await self._replay_gate.evaluate(subjects, snapshot, stored_source, deadline)
        # The pings start here, while the live evaluation may still be waiting. After it, no time might be left for them.
        pings = []
        for subject, report in zip(subjects, reports, strict=True):
            registries = self._evidence_registries(subject, snapshot) if _admits(report) else set()
            pings.append([self._pings.start(registry) for registry in registries])
        return _Replay(stored_source, reports, pings)

    async def _choose_report(
        self, live: Report, stored: Report, pings: Sequence[asyncio.Task[bool]], deadline: float
    ) -> Report:
        """Return `stored` if it may replace `live` and the outage is certain, by the errors or by failed pings.

        Otherwise return `live`. Even then, `stored` can reveal an unread attestation that makes a pass undecided.
        """
        if self._may_replace(live, stored):
            is_outage_certain = is_outage(live) or await all_fail(pings, deadline)
            if is_outage_certain:
                self._count("shared", "stale")
                return replace(stored, stale=True, cached_until=0.0)
        return _with_unread_statements(live, stored)

    def _may_replace(self, live: Report, stored: Report) -> bool:
        """Return whether the report from the stored evidence may replace the report from the registry."""
        # Stored evidence only stands in for missing answers. It never lifts a denial that is decided without them.
        if not is_outage(live, UNANSWERED) or _is_denied_for_certain(live):
            return False
        if stored.digest != live.digest:
            # The tag may have moved since its digest was stored. So that digest is safe only in a Pod template, whose Pods
            # the mutating webhook will pin to a digest later. A digest that the registry has just named takes precedence.
            will_be_pinned = self._settings.mutate and not live.container_image.in_pod and not live.tag_kept_by
            has_current_digest = live.digest is not None and not live.stale
            if not will_be_pinned or has_current_digest:
                return False
        if live.passed:
            # It passed with old evidence from memory, and the operator may have seen a newer statement that fails.
            return _is_denied_for_certain(stored)
        # `live` did not pass. The stored report is of use only if it admits the image.
        return _admits(stored)

    def _evidence_registries(self, subject: Subject, snapshot: Snapshot) -> set[str]:
        """Return the registries that may store evidence for an image with a valid name."""
        image_repository = self._settings.origin(Reference.parse(subject.image)).repository
        registries = {image_repository.registry}
        for policy in self.candidates(subject, snapshot):
            registries.update(repository.registry for repository in policy.repositories)
        return registries

    async def resolve_for_pinning(self, caller: Caller, reference: Reference) -> Resolved:
        """Return the digest of a tag. During an outage, the digest that the operator has stored may be used."""
        if self.read is None or reference.digest or not self._settings.mutate:
            return await super().resolve_for_pinning(caller, reference)
        stored_source = ReplayedSource(caller.source, self.read, self.seen, self._settings, self._clock())
        observed = ObservedSource(caller.source, caller.namespace, self.seen, self.writer, self._clock)
        read_stored_digest = partial(self._read_stored_digest, stored_source, reference, caller.deadline)
        with _Fallback(read_stored_digest, caller.deadline) as fallback:
            try:
                live = await super().resolve_for_pinning(caller._replace(source=observed), reference)
            except Undecided as error:
                if error.reason.code not in UNANSWERED:
                    raise
                stored = await fallback.start()
                if stored is None:
                    raise
                # The stored digest is only for an outage. The remaining code is `Busy`, which needs a failed ping as proof.
                if error.reason.code in UNAVAILABLE or await all_fail([stored.ping], caller.deadline):
                    return stored.resolved
                raise
            if not live.stale:
                return live
            # The registry is unavailable, and `live` is the digest that this process remembers. The stored digest may be
            # newer, so prefer it. If this process knows that the stored digest is outdated, `stored` is None.
            stored = await fallback.start()
            return stored.resolved if stored else live

    async def _read_stored_digest(
        self, stored_source: ReplayedSource, reference: Reference, deadline: float
    ) -> _StoredDigest | None:
        """Return the stored digest of a tag, and start to ping its registry; None if no digest is stored."""
        with suppress(Undecided, TimeoutError):
            async with asyncio.timeout_at(deadline):
                manifest = await stored_source.resolve(reference)
            ping = self._pings.start(reference.repository.registry)
            return _StoredDigest(replace(Resolved.of(manifest), stale=True), ping)
        return None

    def _reads_manifests(self) -> bool:
        """Whether to fetch manifests that no policy needs. The operator does, so that they are stored for an outage."""
        return self.writer is not None

    async def close(self) -> None:
        """Cancel everything in progress."""
        await super().close()
        await self._replay_gate.close()
        await self._pings.close()


def _with_smaller_caches(settings: Settings) -> Settings:
    cache = settings.cache
    sizes = {name: getattr(cache, name) // _REPLAY_CACHE_DIVISOR + 1 for name in ("entries", "bytes", "verdicts")}
    return settings.model_copy(update={"cache": cache.model_copy(update=sizes)})


def is_outage(report: Report, outage_codes: frozenset[Code] = UNAVAILABLE) -> bool:
    """Return whether the report lacks the answer of an unavailable registry, and is undecided for no further reason."""
    lacks_answer = report.stale
    for result in _all_results(report):
        if result.outcome is Outcome.UNDECIDED and result.reason:
            if result.reason.code not in outage_codes:
                return False
            lacks_answer = True
    return lacks_answer


def _with_unread_statements(live: Report, stored: Report) -> Report:
    """Return `live`, but with a pass turned into undecided if an unread attestation might fail the image.

    This happens if `live` passed with old evidence from memory, and the stored answers list an attestation that this process
    has never seen, but lack its content.
    """
    has_passed_from_memory = live.stale and live.passed
    if not has_passed_from_memory or stored.digest != live.digest:
        return live
    unseen_attestations = stored.listed_digests - live.listed_digests
    if not unseen_attestations:
        return live
    stored_results = {policy.policy: policy.requirements for policy in stored.policies}
    policies = tuple(_with_undecided(policy, stored_results.get(policy.policy, ())) for policy in live.policies)
    policy_verdicts = [VERDICTS[policy.effect] for policy in policies]
    strictest_verdict = max(live.verdict, *policy_verdicts, key=STRICTNESS.index)
    return replace(live, verdict=strictest_verdict, policies=policies)


def _with_undecided(policy: PolicyResult, stored_results: Sequence[RequirementResult]) -> PolicyResult:
    """Replace every result of `policy` that an undecided stored result puts in doubt by that stored result."""
    undecided_results = [
        replace(stored, reason=_NEWER_ATTESTATION_UNREAD) for stored in stored_results if stored.outcome is Outcome.UNDECIDED
    ]
    results = []
    for result in policy.requirements:
        doubts = [undecided for undecided in undecided_results if _puts_in_doubt(undecided, result)]
        results.append(doubts[0] if doubts else result)
    if tuple(results) == policy.requirements:
        return policy
    effect = max(result.effect for result in results)
    enforced = max(result.enforced for result in results)
    return replace(policy, outcome=Outcome.UNDECIDED, requirements=tuple(results), effect=effect, enforced=enforced)


def _puts_in_doubt(undecided: RequirementResult, passed: RequirementResult) -> bool:
    """Whether the unread statement that made the stored result `undecided` could also fail the result `passed`."""
    if undecided.name != passed.name:
        return False
    # A result without a platform is about the whole index, which overlaps with every platform.
    if undecided.platform and passed.platform and undecided.platform != passed.platform:
        return False
    # Some requirements, such as with `select: All`, can be failed by any further statement.
    if passed.deciding_evidence.needs_all_statements:
        return True
    # Other requirements can be failed only for an index: the unread statement may be the only one about some platform.
    may_be_index = not undecided.coverage.is_single
    return passed.coverage.needs_all_if_index and may_be_index


def _admits(report: Report) -> bool:
    """Whether the image is admitted with at least one passed requirement, and not merely because no effect is deny."""
    return report.verdict is not Verdict.DENY and any(result.outcome is Outcome.PASS for result in _all_results(report))


def _is_denied_for_certain(report: Report) -> bool:
    return any(result.effect is Effect.DENY and result.outcome is not Outcome.UNDECIDED for result in _all_results(report))


def _all_results(report: Report) -> list[PolicyResult | RequirementResult]:
    """Return the results of all requirements, and of the policies that have a result as a whole."""
    results: list[PolicyResult | RequirementResult] = []
    for policy in report.policies:
        results += policy.requirements
        if policy.reason:
            results.append(policy)
    return results
