"""The gate in a cluster: while a registry is unavailable, it verifies the evidence that the operator stored (ADR 0023).

The operator copies the registries' answers about running images into the cluster. So even a replica with empty caches can
admit a known image in an outage. It does not trust these answers: a second gate *replays* them as if they came from the
registry, and verifies everything.

Each image may thus have two reports: `live` from the registry and this process's memory, and `earlier` from the stored
answers. `_may_replace` decides between them. A *ping* is a small request that tells whether a registry answers at all.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Any, Final, TypeVar

from controller.base.concurrency.unawaited import not_awaiting
from controller.base.errors import UNAVAILABLE, Code, Reason, Undecided
from controller.base.model.reference import Reference
from controller.base.model.source import Source
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.admission.subject import Subject
from controller.gate.decision.report import STRICTNESS, VERDICTS, Outcome, PolicyResult, Report, RequirementResult, Verdict
from controller.gate.pipeline.digests import Resolved
from controller.gate.pipeline.gate import Gate
from controller.gate.pipeline.lookups import Caller, CountCacheLookup, ObserveStep, SharedCache
from controller.policy.compile.compiled import Snapshot
from controller.policy.compile.effect import Effect
from controller.registry.ping import RegistryPings, all_fail
from controller.registry.replay.shared_answers import AnswerWriter, ObservedSource, ReadAnswer, ReplayedSource, SeenAnswers

T = TypeVar("T")

UNANSWERED: Final = UNAVAILABLE | {Code.BUSY}
"""A silent registry fills the queues, and further lookups end as `Busy`. That is an outage only if a ping fails, too."""
_NOT_STORED: Final = Reason(Code.REGISTRY_ERROR, "the registry is unavailable, and a newer attestation could not be read")
_REPLAY_CACHE_PART: Final = 16
"""The caches of the gate for stored evidence have a sixteenth of the usual size: it reuses only verification results."""


class _ReplayGate(Gate):
    """The gate for stored evidence. It reads the stored manifest in any case, because that costs no request."""

    def _reads_manifests(self) -> bool:
        return True


class OutageGate(Gate):
    """A gate that falls back on shared evidence. The registry is always asked first, and its answers always count.

    Attributes:
        read: Reads the shared evidence; None until the process is connected to its cluster.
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
        cache = settings.cache
        self._pings = pings
        self.read: ReadAnswer | None = None
        self.writer: AnswerWriter | None = None
        self.seen = SeenAnswers(cache.entries)
        # A second gate, because lookups that wait for a silent registry use up the limits of the first.
        smaller = {name: getattr(cache, name) // _REPLAY_CACHE_PART + 1 for name in ("entries", "bytes", "verdicts")}
        self._replay_gate = _ReplayGate(settings.model_copy(update={"cache": cache.model_copy(update=smaller)}), clock)

    async def evaluate(
        self, subjects: Sequence[Subject], snapshot: Snapshot, source: Source, deadline: float
    ) -> tuple[Report, ...]:
        """Return a report for every subject. If a registry is unavailable, the stored evidence may decide."""
        read = self.read
        if read is None or not subjects:
            return await super().evaluate(subjects, snapshot, source, deadline)
        pings: list[list[asyncio.Task[bool]]] = []  # for each subject, the pings of its registries; filled by `replay`

        async def replay() -> tuple[ReplayedSource, tuple[Report, ...]]:
            """Evaluate the stored answers, and start to ping the registries of each image that they would admit."""
            stored = ReplayedSource(source, read, self.seen, self._settings, self._clock())
            # The caller may have turned off the waiting for silent registries. None turns it on again, because these lookups
            # only read stored answers.
            with not_awaiting(None):
                earlier = await self._replay_gate.evaluate(subjects, snapshot, stored, deadline)
            # The pings start here, while the live evaluation may still be waiting. After it, no time might be left for them.
            for subject, report in zip(subjects, earlier, strict=True):
                pings.append([*map(self._pings.start, self._registries(subject, snapshot))] if _admits(report) else [])
            return stored, earlier

        async def choose(live: Report, earlier: Report, its_pings: Sequence[asyncio.Task[bool]]) -> Report:
            """Return `earlier` if it may replace `live` and the outage is certain, by the errors or by failed pings."""
            if not self._may_replace(live, earlier) or not (is_outage(live) or await all_fail(its_pings, deadline)):
                return _with_unread_statements(live, earlier)
            self._count("shared", "stale")
            return replace(earlier, stale=True, cached_until=0.0)

        observed = ObservedSource(source, subjects[0].workload.namespace, self.seen, self.writer, self._clock)
        async with _fallback(replay, deadline) as replayed:
            reports = await super().evaluate(subjects, snapshot, observed, deadline)
            # If every registry has answered, the stored answers are not needed.
            if not any(is_outage(report, UNANSWERED) for report in reports):
                return reports
            stored, earlier = await replayed()
        chosen = [await choose(*of_image) for of_image in zip(reports, earlier, pings, strict=True)]
        # If the registry has given this process an answer that contradicts a stored one, none of the stored results is used.
        return reports if stored.is_outdated else tuple(chosen)

    def _reads_manifests(self) -> bool:
        """The operator also stores the manifest, which tells replicas whether the digest is an index."""
        return self.writer is not None

    def _may_replace(self, live: Report, earlier: Report) -> bool:
        """Return whether the report from the stored evidence may replace the report from the registry."""
        if not is_outage(live, UNANSWERED) or _is_denied_for_certain(live):
            return False
        # The reports may be about different digests of a tag. The stored digest then counts only if `/mutate` will pin the
        # Pods to it, and the registry has not just named another one.
        will_be_pinned = self._settings.mutate and not live.named.in_pod and not live.tag_kept_by
        if earlier.digest != live.digest and not (will_be_pinned and (live.digest is None or live.stale)):
            return False
        # If `live` passed, it did so with old evidence from memory. It is replaced only by a denial, since the operator may
        # have seen a newer, failing statement. If `live` did not pass, it is replaced only by a report that admits the
        # image.
        return _is_denied_for_certain(earlier) if live.passed else _admits(earlier)

    def _registries(self, subject: Subject, snapshot: Snapshot) -> set[str]:
        """Return the registries that may store evidence for an image with a valid name."""
        image_repository = self._settings.origin(Reference.parse(subject.image)).repository
        further = (repository for policy in self.candidates(subject, snapshot) for repository in policy.repositories)
        return {repository.registry for repository in (image_repository, *further)}

    async def resolve_for_pinning(self, caller: Caller, reference: Reference) -> Resolved:
        """Return the digest of a tag. During an outage, the newer of the stored and the remembered digest counts."""
        if self.read is None or reference.digest or not self._settings.mutate:
            return await super().resolve_for_pinning(caller, reference)
        stored = ReplayedSource(caller.source, self.read, self.seen, self._settings, self._clock())
        pings: list[asyncio.Task[bool]] = []

        async def replay() -> Resolved | None:
            """Return the stored digest of the tag, and start to ping its registry; None if no digest is stored."""
            with suppress(Undecided, TimeoutError):
                async with asyncio.timeout_at(caller.deadline):
                    manifest = await stored.resolve(reference)
                pings.append(self._pings.start(reference.repository.registry))
                return replace(Resolved.of(manifest), stale=True)
            return None

        observed = ObservedSource(caller.source, caller.namespace, self.seen, self.writer, self._clock)
        async with _fallback(replay, caller.deadline) as replayed:
            try:
                live = await super().resolve_for_pinning(caller._replace(source=observed), reference)
            except Undecided as error:
                earlier = await replayed() if error.reason.code in UNANSWERED else None
                if earlier and (error.reason.code in UNAVAILABLE or await all_fail(pings, caller.deadline)):
                    return earlier
                raise
            # A stale `live` is the digest that this process remembers. A stored digest is preferred to it.
            return (await replayed() or live) if live.stale else live

    async def close(self) -> None:
        """Cancel everything in progress."""
        await super().close()
        await self._replay_gate.close()
        await self._pings.close()


def is_outage(report: Report, outages: frozenset[Code] = UNAVAILABLE) -> bool:
    """Return whether the report lacks the answer of an unavailable registry, and is undecided for no other reason."""
    codes = {part.reason.code for part in _parts(report) if part.outcome is Outcome.UNDECIDED and part.reason}
    return codes <= outages and (report.stale or bool(codes))


def _with_unread_statements(live: Report, earlier: Report) -> Report:
    """Return `live`, but with a pass turned into undecided if an attestation that nobody has read might fail the image.

    This happens if `live` passed with old evidence from memory, and the stored answers list an attestation that this process
    has never seen, but lack its content.
    """
    # `listed` is the set of attestations that a report knows of, so `<=` means that `earlier` knows no further one.
    passed_from_memory = live.stale and live.passed
    if not passed_from_memory or earlier.digest != live.digest or earlier.listed <= live.listed:
        return live
    stored = {policy.policy: policy.requirements for policy in earlier.policies}
    policies = tuple(_with_undecided(policy, stored.get(policy.policy, ())) for policy in live.policies)
    verdict = max(live.verdict, *(VERDICTS[policy.effect] for policy in policies), key=STRICTNESS.index)
    return replace(live, verdict=verdict, policies=policies)


def _with_undecided(policy: PolicyResult, stored: Sequence[RequirementResult]) -> PolicyResult:
    """Return `policy` with each result replaced by the undecided result in `stored` that puts it in doubt, if any."""
    undecided = [replace(result, reason=_NOT_STORED) for result in stored if result.outcome is Outcome.UNDECIDED]
    results = []
    for result in policy.requirements:
        undoing = [other for other in undecided if _undoes(other, result)]
        results.append(undoing[0] if undoing else result)
    if tuple(results) == policy.requirements:
        return policy
    effect = max(result.effect for result in results)
    enforced = max(result.enforced for result in results)
    return replace(policy, outcome=Outcome.UNDECIDED, requirements=tuple(results), effect=effect, enforced=enforced)


def _undoes(undecided: RequirementResult, passed: RequirementResult) -> bool:
    """Whether the unread statement that made the stored result `undecided` could also fail the result `passed`.

    Both must be about the same requirement and platform, and the pass must be one that a further statement can overturn.
    """
    # An empty name stands for the whole index, which overlaps with every platform. Two names left are different platforms.
    platforms = {undecided.platform, passed.platform} - {""}
    needs_all = passed.basis.needs_all or (passed.coverage.needs_all_if_index and not undecided.coverage.is_single)
    return undecided.name == passed.name and len(platforms) <= 1 and needs_all


def _admits(report: Report) -> bool:
    """Whether the image is admitted, and at least one requirement really passed."""
    return report.verdict is not Verdict.DENY and any(part.outcome is Outcome.PASS for part in _parts(report))


def _is_denied_for_certain(report: Report) -> bool:
    return any(part.effect is Effect.DENY and part.outcome is not Outcome.UNDECIDED for part in _parts(report))


def _parts(report: Report) -> list[PolicyResult | RequirementResult]:
    """Return the results of all requirements, and of the policies that have a result as a whole."""
    requirements = (requirement for policy in report.policies for requirement in policy.requirements)
    return [*requirements, *(policy for policy in report.policies if policy.reason)]


@asynccontextmanager
async def _fallback(
    work: Callable[[], Coroutine[Any, Any, T]], deadline: float
) -> AsyncIterator[Callable[[], Awaitable[T]]]:
    """Yield a function that returns the result of `work`.

    The work starts by itself after half of the time until `deadline`, because a silent registry leaves no time at the end.
    """
    loop = asyncio.get_running_loop()
    task: asyncio.Task[T] | None = None

    def start() -> asyncio.Task[T]:
        nonlocal task
        task = task or loop.create_task(work())
        return task

    timer = loop.call_at((loop.time() + deadline) / 2, start)
    try:
        yield start
    finally:
        timer.cancel()
        if task is not None:
            task.cancel()
