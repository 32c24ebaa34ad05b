"""Verifies the images of running Pods and their templates again. A Pod that fails is reported, and never stopped.

A full round verifies all Pods: after every change of policies, trust roots, exceptions and feeds, and at regular intervals.
Between rounds, a watch reports new, changed and deleted Pods, and several of them are verified together after a few seconds.
Images are verified as for an admission request, with the same cache and limits, in small groups with pauses between them.

A round for which only the files of feeds have changed uses the evidence of the last full round, however old that is. So it
downloads only the SBOMs of images that do not pass, and the next regular round stays due at its time.

The *tally* holds the results of all Pods. A Pod is *undecided* if the result of an image is unknown, as after a timeout.
The *probes* repeat requests to registries in the background, to notice when an outage begins and ends.
"""

import asyncio
import contextlib
import logging
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, Final

from controller.base.errors import SigwardError
from controller.base.model.source import Source
from controller.base.settings import Settings
from controller.base.telemetry import Telemetry
from controller.gate.admission.pods import ImageTable
from controller.gate.decision.report import Report, Verdict
from controller.gate.pipeline.gate import Gate
from controller.kube.client import ClusterClient
from controller.kube.events import Regarding
from controller.kube.owners import Owners
from controller.kube.policies import PolicyWatch
from controller.kube.pull_secrets import PullSecretSources
from controller.kube.running_pods import Pod, PodKey, PodWatch
from controller.kube.waiting_workloads import PodsAndTemplates
from controller.operator.outages.evidence_writer import EvidenceWriter
from controller.operator.reverification import failing_workloads
from controller.operator.reverification.history_writer import HistoryWriter
from controller.operator.reverification.new_failures import NewFailures
from controller.operator.reverification.pod_evaluator import PodEvaluator
from controller.operator.reverification.policy_reports import ReportResult, Reports
from controller.operator.reverification.recheck import Recheck
from controller.operator.reverification.registry_probes import RegistryProbes
from controller.operator.reverification.results import Tally
from controller.operator.reverification.retries import PodRetries
from controller.operator.reverification.second_opinions import RunningOpinions

if TYPE_CHECKING:
    from controller.operator.status.calculate import RunningCounts
    from controller.policy.compile.compiled import PolicyId, Snapshot

_RETRY: Final = 30.0
"""Seconds to wait after a failed round."""
_POLICY_WAIT: Final = 1.0
"""Seconds between two checks for the first policies."""
_OUTAGE_PAUSE: Final = 5.0
"""Seconds between two reports of unavailable registries during a round."""
_FOREVER: Final = 365 * 86400.0
_CLOCK_DIFFERENCE: Final = 1.0
"""Seconds to wait after the expiry of an exception, because clocks differ a little."""
_LOG: Final = logging.getLogger("sigward.reverification")


class _PodChange(Enum):
    UPDATED = auto()
    DELETED = auto()


def _expiries(snapshot: "Snapshot") -> Iterator[float]:
    """Yield the times (POSIX seconds) at which an exception or an entry of `ignore` ends, or a feed becomes stale."""
    yield from (exception.until for exception in snapshot.exceptions)
    for feed in snapshot.feeds.values():
        yield from (feed.stale_from, *feed.ignored.values())


class Reverification:
    """Keeps the results of running images up to date. It runs in the leader.

    Args:
        client: Lists and reads Pods.
        policies: The policies in force.
        gate: Evaluates images.
        source: Registry access with the controller's credentials.
        sources: Registry access with the pull secrets of a Pod.
        reports: Writes reports after every change of the results; None for no reports.
        settings: `reverification` and limits.
        telemetry: Exports the results.
        results_changed: Called after the results changed.
        warn: Called with a workload that begins to fail, and the report of the image.
        refresh_feeds: Refreshes the feeds of advisories, before a round that a user has requested.
        history: Records the signers of the running images in each namespace; None if that is turned off.
        opinions: Reports where sigstore-python disagrees with Sigward (the "second opinion"); None if that is turned off.
        evidence: Stores the evidence of running images for outages; None if that is turned off.
        clock: POSIX seconds.

    Attributes:
        running: Counts for the statuses; None before the first full round has finished.
        outages: The unavailable registries by policy. They are known before a round has finished.
    """

    def __init__(
        self,
        client: ClusterClient,
        policies: PolicyWatch,
        gate: Gate,
        source: Source,
        sources: PullSecretSources,
        reports: Reports | None,
        *,
        settings: Settings,
        telemetry: Telemetry,
        results_changed: Callable[[], None],
        warn: Callable[[Regarding, Report], None],
        refresh_feeds: Callable[[], Awaitable[None]],
        history: HistoryWriter | None = None,
        opinions: RunningOpinions | None = None,
        evidence: EvidenceWriter | None = None,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._policies = policies
        self._gate = gate
        self._reports = reports
        self._settings = settings
        self._telemetry = telemetry
        self._results_changed = results_changed
        self._refresh_feeds = refresh_feeds
        self._history = history
        self._opinions = opinions
        self._evidence = evidence
        if evidence is not None:
            evidence.refill = self._queue_pods
        self._clock = clock
        image_table = ImageTable(settings.image_paths, settings.limits)
        self._pod_watch = PodWatch(client, settings.limits, telemetry, self._pod_changed, self._request_round)
        # Lists and reads Pods, and also the templates of workloads, which are represented as a `Pod` too.
        self._workloads = PodsAndTemplates(
            client, image_table, settings.limits, telemetry, self._pod_changed, self._request_round
        )
        self._owners = Owners(client, image_table)
        self._evaluator = PodEvaluator(policies, gate, source, sources, settings, clock)
        self._probes = RegistryProbes(
            settings, sources, self._evaluator.evaluate, self._registry_changed, self._request_round
        )
        self._tally = Tally()
        self._new_failures = NewFailures(warn)
        self._changed_pods: dict[PodKey, _PodChange] = {}  # to be handled before the next round
        self._retries = PodRetries(settings.limits)
        self._slow_namespaces: set[str] = set()  # had a timeout in this round, so their further Pods get a short timeout
        self._round_due = True  # set by a request, by the schedule or after an error; cleared when a round begins
        self._is_due_for_feeds = False  # whether changed files of feeds are the only reason for the round that is due
        self._woken = asyncio.Event()  # wakes `_wait_for_work` for a requested round or a changed Pod
        self._awaiting_round: list[Recheck] = []  # requests for the next round
        self._served_by_round: list[Recheck] = []  # requests for the present round; kept if it fails
        self._round_finished = float("-inf")  # monotonic seconds
        self._round_started = float("-inf")  # POSIX seconds
        self._round_fingerprint = ""  # of the policies with which the last round began
        self._round_policy_fingerprint = ""  # the same without the files of feeds
        self._outages_published_at = float("-inf")  # monotonic seconds
        self.running: RunningCounts | None = None
        self.outages: Mapping[PolicyId, Sequence[str]] = {}

    def policies_changed(self) -> None:
        """Verify all Pods soon if the last round used different policies."""
        current = self._policies.current
        if current is not None and current.fingerprint != self._round_fingerprint:
            has_other_reason = self._round_due and not self._is_due_for_feeds
            self._request_round()
            self._is_due_for_feeds = not has_other_reason and current.policy_fingerprint == self._round_policy_fingerprint

    def next_round(self, request: Recheck) -> None:
        """Verify all Pods soon. The request gets the reports of a round that begins after this call."""
        self._awaiting_round.append(request)
        self._request_round()

    async def run(self) -> None:
        """Verify Pods until cancelled."""
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._run())
                group.create_task(self._probes.run())
                if self._reports is not None:
                    group.create_task(self._reports.run(self._results))
        finally:
            await asyncio.gather(self._pod_watch.stop(), self._workloads.stop(), self._evaluator.close())

    def _results(self, namespaces: Collection[str] | None) -> Mapping[str, Sequence[ReportResult]]:
        return self._tally.results(namespaces)  # looked up at each call: every round replaces the tally

    async def _run(self) -> None:
        while True:
            await self._wait_for_work()
            await asyncio.sleep(self._seconds_to_gather_changes())
            if self._seconds_to_round() <= 0:  # checked every time: Pods that change all the time must not delay the round
                self._request_round()
            try:
                if self._round_due:
                    await self._verify_all()
                else:
                    await self._verify_changed()
            except SigwardError as error:
                self._telemetry.rounds.labels("failed").inc()
                _LOG.warning("running images could not be verified: %s", error.reason)
                await asyncio.sleep(_RETRY)
                self._request_round()

    async def _wait_for_work(self) -> None:
        """Wait until a round is due, or a Pod has changed or is due for a retry."""
        while not self._round_due and not self._changed_pods:
            seconds_to_round = self._seconds_to_round()
            if seconds_to_round <= 0:
                return
            self._woken.clear()
            # A retry that is already due has a negative time, so the wait ends at once.
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(min(seconds_to_round, self._retries.seconds_to_next(default=_FOREVER))):
                    await self._woken.wait()
            self._queue_due_retries()

    def _seconds_to_gather_changes(self) -> float:
        """Return the delay before work begins, so that changes in a burst are handled together."""
        if not self._round_due:
            return min(self._settings.reverification.follow, self._seconds_to_round())
        is_first_round = self.running is None
        return 0.0 if is_first_round else self._settings.reverification.delay

    def _seconds_to_round(self) -> float:
        """Return the seconds until the next regular round, or until an exception or a feed expires; 0 if a round is due."""
        interval = self._settings.reverification.interval or _FOREVER
        now, snapshot = self._clock(), self._policies.current
        seconds = self._round_finished + interval - time.monotonic()
        for end in _expiries(snapshot) if snapshot else ():
            expiry = end + _CLOCK_DIFFERENCE
            if expiry > self._round_started:  # the last round has not seen this expiry
                seconds = min(seconds, expiry - now)
        return max(seconds, 0.0)

    def _queue_due_retries(self) -> None:
        for key in self._retries.pop_due():
            self._changed_pods.setdefault(key, _PodChange.UPDATED)

    def _request_round(self) -> None:
        self._round_due, self._is_due_for_feeds = True, False
        self._woken.set()

    def _registry_changed(self, pods: Collection[PodKey]) -> None:
        """Publish the unavailable registries, and verify the Pods that have waited for a registry."""
        self._queue_pods(pods)
        self._publish_outages()

    def _queue_pods(self, pods: Collection[PodKey]) -> None:
        for key in pods:
            self._changed_pods.setdefault(key, _PodChange.UPDATED)
        self._woken.set()

    def _publish_outages(self) -> None:
        outages = self._probes.unavailable()
        if outages != self.outages:
            self.outages = outages
            self._results_changed()

    def _pod_changed(self, key: PodKey, generation: int | None, deleted: bool) -> None:  # noqa: FBT001 - see `PodChanged`
        """Remember a changed Pod. Most changes are status updates by the kubelet, which leave the spec as it was."""
        limits, is_queued = self._settings.limits, key in self._changed_pods
        namespace, _name = key
        if namespace in self._settings.reverification.exclude_namespaces:
            return
        if not deleted and not is_queued and self._tally.can_skip(key, generation, limits.scanned_pods):
            # The Pod is unchanged, or it is new and exceeds `scanned_pods`. Skipping a new Pod makes the counts incomplete.
            if key not in self._tally.pods and self._tally.is_complete:
                self._tally.note_left_out()
                self._publish(namespaces=())
            return
        if len(self._changed_pods) >= limits.followed_pods and not is_queued:
            self._request_round()  # too many changes to follow one by one
            return
        self._changed_pods[key] = _PodChange.DELETED if deleted else _PodChange.UPDATED
        self._woken.set()

    async def _verify_all(self) -> None:
        """Run a full round. The new results replace the old results at its end."""
        self._served_by_round += self._awaiting_round
        self._awaiting_round.clear()
        if self._served_by_round:
            await self._refresh_feeds()
        snapshot = self._policies.current
        if snapshot is None:
            await asyncio.sleep(_POLICY_WAIT)
            return
        is_for_feeds = self._is_due_for_feeds and snapshot.policy_fingerprint == self._round_policy_fingerprint
        self._round_fingerprint, self._round_policy_fingerprint = snapshot.fingerprint, snapshot.policy_fingerprint
        self._round_due = bool(self._awaiting_round)  # a request during the refresh needs the next round
        self._is_due_for_feeds = False
        started = time.monotonic()
        tally = Tally(snapshot)
        for request in self._served_by_round:
            request.begin()
        gate = self._gate
        if is_for_feeds:
            gate = gate.with_evidence_ttl(self._clock() - self._round_started + self._settings.cache.evidence_ttl)
        else:
            self._round_started = self._clock()
        self._slow_namespaces.clear()
        self._retries.clear()

        if self._evidence is not None:
            await self._evidence.begin_round(is_requested=bool(self._served_by_round))
        await self._list_and_verify(tally, gate)
        if self._evidence is not None:
            self._evidence.end_round()

        if not is_for_feeds:
            self._round_finished = time.monotonic()
        self._tally = tally
        seconds = time.monotonic() - started
        self._telemetry.rounds.labels("done").inc()
        self._telemetry.verified_at.set(self._clock())
        self._telemetry.round_seconds.set(seconds)
        fields = {"images": len(tally.verdicts()), "failing": len(tally.failing()), "seconds": round(seconds, 3)}
        _LOG.info("running images were verified again", extra={"fields": fields})
        self._publish(namespaces=None)
        while self._served_by_round:
            self._served_by_round.pop().finish(is_complete=tally.is_complete)
        self.policies_changed()  # if they changed during the round, some Pods were verified by the old policies

    async def _list_and_verify(self, tally: Tally, gate: Gate) -> None:
        """List all Pods and templates, and verify them in groups."""
        settings = self._settings.reverification

        def watch_from(resource_version: str) -> None:
            if resource_version and settings.follow:
                self._pod_watch.start(resource_version)

        group: list[Pod] = []
        async for pod in self._workloads.with_pods(watch_from, tally.note_left_out, follow=bool(settings.follow)):
            if pod.namespace in settings.exclude_namespaces:
                continue
            group.append(pod)
            # A Pod has a subject for each of its images.
            if sum(len(member.subjects) for member in group) >= self._settings.limits.scanned_images:
                await self._verify(group, tally, gate)
                group = []
        await self._verify(group, tally, gate)

    async def _verify_changed(self) -> None:
        """Verify changed Pods in groups."""
        limits = self._settings.limits
        changed, self._changed_pods = self._changed_pods, {}
        for key, change in changed.items():
            if change is _PodChange.DELETED:
                self._tally.remove(key)
        keys = [key for key, change in changed.items() if change is _PodChange.UPDATED]
        for start in range(0, len(keys), limits.scanned_images):
            if self._round_due or self._seconds_to_round() <= 0:  # the round includes the remaining Pods
                self._round_due = True
                break
            group = keys[start : start + limits.scanned_images]
            pods = await asyncio.gather(*(self._workloads.read(key) for key in group))
            for key, pod in zip(group, pods, strict=True):
                if pod is None:
                    self._probes.remove(key)
            existing = [pod for pod in pods if pod is not None]
            undecided = await self._verify(existing, self._tally, self._gate, short_timeout=True)
            self._retries.schedule([pod.key for pod in undecided])
        if self._evidence is not None:
            self._evidence.refilling.difference_update(changed.keys() - self._changed_pods.keys())
        self._publish({namespace for namespace, _ in changed})

    async def _verify(self, pods: Sequence[Pod], tally: Tally, gate: Gate, *, short_timeout: bool = False) -> list[Pod]:
        """Verify a group, and return its undecided Pods.

        A namespace that was slow in this round always gets the short timeout, so that a registry that never answers causes
        only a short delay. The lookup continues in the background, and its result is cached.
        """
        limits, now = self._settings.limits, asyncio.get_running_loop().time()
        short_deadline, long_deadline = now + limits.follow_timeout, now + limits.lookup_timeout
        evaluations = []
        for pod in pods:
            is_short = short_timeout or pod.namespace in self._slow_namespaces
            evaluations.append(self._evaluator.evaluate(pod, short_deadline if is_short else long_deadline, gate))
        undecided: list[Pod] = []
        for pod, reports in zip(pods, await asyncio.gather(*evaluations), strict=True):
            await self._record(pod, reports, tally)
            if any(report.undecided for report in reports):
                undecided.append(pod)
        # If the group took longer than the short timeout, the namespaces of its undecided Pods count as slow.
        if not short_timeout and asyncio.get_running_loop().time() >= short_deadline:
            self._slow_namespaces |= {pod.namespace for pod in undecided}
        # An outage makes a round very long, so it is shown in the statuses without waiting for the end of the round.
        if undecided and time.monotonic() - self._outages_published_at >= _OUTAGE_PAUSE:
            self._outages_published_at = time.monotonic()
            self._publish_outages()
        await asyncio.sleep(limits.scan_pause)
        return undecided

    async def _record(self, pod: Pod, reports: Sequence[Report], tally: Tally) -> None:
        """Pass the reports of a Pod to the tally, the second opinions, the probes, rechecks, the history and the store."""
        may_fail = any(report.enforced is Verdict.DENY or report.undecided for report in reports)
        is_reported = may_fail or any(report.policies for report in reports)
        # Finding the workload, such as the Deployment of a ReplicaSet, may take a request. So it is skipped for a Pod that
        # passes without a matching policy.
        workload = await self._owners.of(pod.owner) if is_reported else None
        tally.add(pod, reports, workload, self._owner_label(pod))
        if self._opinions is not None:
            self._opinions.add(pod.key, workload or pod.owner, reports)
        self._probes.add(pod, reports)
        for request in self._served_by_round:
            request.add(reports)
        if self._history is not None:
            self._history.add(pod, reports)
        if self._evidence is not None:
            for report in reports:
                self._evidence.answers.note_report(report, pod.key)

    def _owner_label(self, pod: Pod) -> str:
        """Return the value of the first of `owner_labels` that the Pod or its namespace has."""
        snapshot = self._policies.current
        namespace = snapshot.namespaces.get(pod.namespace) if snapshot else None
        labels = dict(namespace.labels) if namespace else {}
        if pod.subjects:
            labels.update(pod.subjects[0].workload.labels)  # all subjects have the labels of the Pod
        for name in self._settings.reverification.owner_labels:
            if name in labels:
                return labels[name]
        return ""

    def _publish(self, namespaces: Collection[str] | None) -> None:
        """Export the present results, and update the reports of these namespaces, or all (None)."""
        self._probes.keep_only(self._tally.pods)
        self.running, self.outages = self._tally.running(self._clock()), self._probes.unavailable()
        verdict_counts = Counter(self._tally.verdicts().values())
        for verdict in Verdict:
            self._telemetry.running_images.labels(verdict).set(verdict_counts[verdict])
        workloads = failing_workloads.count(self.running.failures.values())
        self._telemetry.failing_workloads.set(workloads.failing)
        self._telemetry.blocked_workloads.set(workloads.cannot_start)
        self._telemetry.renamed_workloads.set(self.running.renamed_workloads)
        self._new_failures.update(self._tally.failing(), self._tally.undecided())
        self._results_changed()
        if self._reports is not None:
            self._reports.update(namespaces)
        if self._history is not None:
            self._history.flush()
        if self._opinions is not None:
            self._opinions.publish(self._tally.pods)
