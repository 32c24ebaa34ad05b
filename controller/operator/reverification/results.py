"""Results of re-verification. They are stored by Pod, so that a changed Pod can be updated alone. No I/O.

`runner.py` adds the reports of every Pod to a `Tally`, and reads from it the counts for statuses, the failing workloads and
the results for PolicyReports.

A `Pod` may also be the template of a workload, which names the images of new Pods. So a Deployment can have two results for
an image name: for `app:1@sha256:...`, which its Pods run, and for the tag `app:1`, which may have moved since. The result of
the template is left out where it only repeats the result of the Pods.

A workload *lacks Pods* (`Pod.waiting`) if its controller has Pods to create, or if it is a CronJob that is not suspended.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

from msgspec import Struct

from controller.base.structs import replace
from controller.gate.decision.report import Outcome, Report, Verdict
from controller.kube.events import Regarding
from controller.kube.running_images import ONLY_NEW_PODS
from controller.kube.running_pods import Pod, PodKey
from controller.operator.reverification.failing_workloads import severity
from controller.operator.reverification.image_results import WorkloadImageResult, failing_images, summarize_report
from controller.operator.reverification.policy_reports import ReportResult
from controller.operator.reverification.renamed_images import RenamedImages, notices
from controller.operator.status.calculate import Counts, RunningCounts
from controller.policy.compile.compiled import PolicyId, Snapshot
from controller.report.status_models import FailingImage

WorkloadImage = tuple[Regarding, str]
"""A workload, and the name of an image that it runs.

In the keys of stored results, the workload is the Pod's direct controller (`Pod.owner`), such as a ReplicaSet. The
top-level workload, such as its Deployment, is in `WorkloadImageResult.workload`.
"""

_ONLY_TEMPLATE_FAILS: Final = f" ({ONLY_NEW_PODS})"
_ONLY_PODS_FAIL: Final = " (the image that runs; new Pods would get another one, which is admitted)"
_BEST_FIRST: Final = (Outcome.PASS, Outcome.UNDECIDED, Outcome.MISSING, Outcome.FAILED)


class _CountedPod(Struct, frozen=True):
    """The generation of a Pod or template, and the images that it runs. A template runs none."""

    generation: int | None
    images: tuple[WorkloadImage, ...]


class Tally:
    """The results of all running Pods and templates. The Pods of a workload share a result per image.

    A *round* verifies all Pods and templates, and fills a new `Tally`. `snapshot` has the policies at its start.
    """

    def __init__(self, snapshot: Snapshot | None = None) -> None:
        self._fingerprint = snapshot.fingerprint if snapshot else ""
        self._namespaces = snapshot.namespaces if snapshot else {}
        self._evaluated = {policy.id: policy for policy in snapshot.policies} if snapshot else {}
        self._failures: dict[PodKey, tuple[Regarding, tuple[FailingImage, ...]]] = {}  # with the workload
        self._templates: dict[PodKey, dict[WorkloadImage, WorkloadImageResult]] = {}
        self._templates_without_pods: set[PodKey] = set()  # of the workloads that lack Pods; some Pods may still run
        self._awaiting_status: set[PodKey] = set()  # the Pods whose next status may name another digest
        self._pods: dict[PodKey, _CountedPod] = {}  # Pods and templates
        self._pod_results: dict[WorkloadImage, WorkloadImageResult] = {}  # the worst result among the Pods
        self._pod_counts: Counter[WorkloadImage] = Counter()  # how many Pods share each entry of `_pod_results`
        self._renamed = RenamedImages()
        self.is_complete = True

    def note_left_out(self) -> None:
        """Remember that a Pod or workload is not counted."""
        self.is_complete = False

    def add(self, pod: Pod, reports: Sequence[Report], workload: Regarding | None = None, owner: str = "") -> None:
        """Store the results of a Pod, in place of its earlier results.

        `workload` is the top-level workload under which they are listed; by default the Pod's controller, `pod.owner`.
        The argument `owner` is unrelated to `pod.owner`: it is a label's value, such as a team, and is shown with failures.
        """
        self.remove(pod.key)
        workload = workload or pod.owner
        self._renamed.add(pod, reports, f"{workload.kind} {pod.namespace}/{workload.name}")
        image_results = {(pod.owner, report.container_image.image): summarize_report(workload, report) for report in reports}
        if failures := tuple(failing_images(pod, reports, workload, owner)):
            self._failures[pod.key] = workload, failures
        if _depends_on_status(pod, reports):
            self._awaiting_status.add(pod.key)
        if pod.waiting:
            self._templates_without_pods.add(pod.key)
        if pod.is_template:
            self._templates[pod.key] = image_results
            image_results = {}  # a template runs no image
        for key, image_result in image_results.items():
            known = self._pod_results.get(key)
            # The Pods of a workload share the worst result. But an earlier undecided result is replaced: if it took part in
            # `max`, it would hide a pass after the outage has ended.
            if known is None or known.undecided:
                known = image_result
            self._pod_results[key] = max(known, image_result, key=WorkloadImageResult.severity)
            self._pod_counts[key] += 1
        self._pods[pod.key] = _CountedPod(pod.generation, images=tuple(image_results))

    def remove(self, key: PodKey) -> None:
        """Remove a Pod, and the results of images that no remaining Pod of its workload runs."""
        self._failures.pop(key, None)
        self._renamed.remove(key)
        self._templates.pop(key, None)
        self._templates_without_pods.discard(key)
        self._awaiting_status.discard(key)
        pod = self._pods.pop(key, None)
        if pod is None:
            return
        for image in pod.images:
            self._pod_counts[image] -= 1
            if not self._pod_counts[image]:
                del self._pod_counts[image], self._pod_results[image]

    @property
    def pods(self) -> Collection[PodKey]:
        """The Pods with results."""
        return self._pods.keys()

    def can_skip(self, key: PodKey, generation: int | None, limit: int) -> bool:
        """Return whether a Pod or template needs no verification: it is unchanged, or it is new and the tally is full.

        The tally holds at most `limit` Pods, and at most `limit` templates.
        """
        pod = self._pods.get(key)
        if pod is not None:
            return pod.generation == generation and key not in self._awaiting_status
        _, name = key
        is_template = "/" in name  # the key of a template has a slash in its name, which the name of a Pod cannot have
        stored_count = len(self._templates) if is_template else len(self._pods) - len(self._templates)
        return stored_count >= limit

    def running(self, now: float) -> RunningCounts:
        """Return the counts for the statuses."""
        images_by_exception: dict[str, set[str]] = defaultdict(set)
        for (_, image), image_result in self._pod_results.items():
            for exception in image_result.exceptions:
                images_by_exception[exception].add(image)
        renamed = list(self._renamed)
        return RunningCounts(
            policies=self._count_by_policy(),
            exceptions={name: len(images) for name, images in images_by_exception.items()},
            at=now,
            failures=self._worst_failures(),
            fingerprint=self._fingerprint,
            namespaces=self._namespaces,
            evaluated=self._evaluated,
            is_complete=self.is_complete,
            renamed_workloads=len({image.workload for image in renamed}),
            notices=notices(renamed),
        )

    def _count_by_policy(self) -> dict[PolicyId, Counts]:
        """Count the images of Pods and templates. An image counts once per policy, with its worst outcome."""
        pod_outcomes = _worst_outcomes(self._pod_results.items())
        template_outcomes: dict[PolicyId, list[tuple[str, Outcome]]] = defaultdict(list)
        for (_, image), image_result in self._all_template_results():
            for policy, outcome in image_result.outcomes:
                template_outcomes[policy].append((image, outcome))
        refused_workloads: dict[PolicyId, set[Regarding]] = defaultdict(set)
        for _, image_result in self._all_results():
            for policy in image_result.refusing:
                refused_workloads[policy].add(image_result.workload)
        return {
            policy: _count_images(pod_outcomes.get(policy, {}), template_outcomes[policy], len(refused_workloads[policy]))
            for policy in dict.fromkeys([*pod_outcomes, *template_outcomes])
        }

    def _results_of_templates_with_pods(self) -> Iterator[tuple[WorkloadImage, WorkloadImageResult]]:
        """Yield the results of templates, except for workloads that lack Pods."""
        for key, image_results in self._templates.items():
            if key not in self._templates_without_pods:
                yield from image_results.items()

    def _all_template_results(self) -> Iterator[tuple[WorkloadImage, WorkloadImageResult]]:
        for image_results in self._templates.values():
            yield from image_results.items()

    def _all_results(self) -> Iterator[tuple[WorkloadImage, WorkloadImageResult]]:
        return chain(self._pod_results.items(), self._all_template_results())

    def _worst_failures(self) -> dict[WorkloadImage, FailingImage]:
        """Return a failure per image name of a workload, with a note if its Pods and its template have different images."""
        worst: dict[WorkloadImage, FailingImage] = {}
        failing_in_pods: set[WorkloadImage] = set()
        failing_in_templates: set[WorkloadImage] = set()
        # Sort Pods before templates. Of two equally severe failures `min` keeps the first, and a Pod's failure is
        # more useful because it names the digest.
        for pod in sorted(self._failures, key=lambda pod_key: pod_key in self._templates):
            workload, failures = self._failures[pod]
            for failure in failures:
                key = workload, _without_digest(failure.image)
                worst[key] = min(worst.get(key, failure), failure, key=severity)
                if pod in self._templates:
                    failing_in_templates.add(key)
                else:
                    failing_in_pods.add(key)
        run_by_pods = {
            (image_result.workload, _without_digest(image)) for (_, image), image_result in self._pod_results.items()
        }
        named_by_templates = {
            (image_result.workload, _without_digest(image))
            for (_, image), image_result in self._results_of_templates_with_pods()
        }
        only_template_fails = (failing_in_templates - failing_in_pods) & run_by_pods
        only_pods_fail = (failing_in_pods - failing_in_templates) & named_by_templates
        for keys, remark in ((only_template_fails, _ONLY_TEMPLATE_FAILS), (only_pods_fail, _ONLY_PODS_FAIL)):
            for key in keys:
                if worst[key].state != "Undecided":
                    worst[key] = replace(worst[key], reason=worst[key].reason + remark)
        return worst

    def verdicts(self) -> Mapping[str, Verdict]:
        """Return the worst verdict of every image that a Pod runs."""
        worst: dict[str, Verdict] = {}
        order = tuple(Verdict)
        for (_, image), image_result in self._pod_results.items():
            worst[image] = max(worst.get(image, image_result.verdict), image_result.verdict, key=order.index)
        return worst

    def failing(self) -> dict[WorkloadImage, Report]:
        """Return the images that would be refused today, for the runner's warning that a running image has begun to fail.

        Undecided images and the templates of workloads that lack Pods cause no such warning. They appear in the statuses
        (`running`). The image of a template is also left out if the Pods of its workload fail with the same digest.
        """
        failures: dict[WorkloadImage, Report] = {}
        failing_digests = set()
        for key, image_result in self._pod_results.items():
            if image_result.failure:
                failures[key] = image_result.failure
                failing_digests.add((image_result.workload, image_result.failure.digest))
        for key, image_result in self._results_of_templates_with_pods():
            if image_result.failure and (image_result.workload, image_result.failure.digest) not in failing_digests:
                failures.setdefault(key, image_result.failure)
        return failures

    def undecided(self) -> set[WorkloadImage]:
        """Return the images with an undecided result."""
        return {key for key, image_result in self._all_results() if image_result.undecided}

    def results(self, namespaces: Collection[str] | None = None) -> dict[str, tuple[ReportResult, ...]]:
        """Return the results for reports by namespace: of these namespaces, or of all that have any.

        The result of a template is left out if the Pods of its workload have the same for this image name. A pass of a
        template is left out if the Pods have any result.
        """

        def selected(items: Iterable[tuple[WorkloadImage, WorkloadImageResult]]) -> set[ReportResult]:
            wanted: set[ReportResult] = set()
            for (owner, _), image_result in items:
                if namespaces is None or owner.namespace in namespaces:
                    wanted.update(image_result.results)
            return wanted

        results = selected(self._pod_results.items())
        redundant = set()  # the results of templates that would add nothing
        for entry in results:
            redundant.add((entry.workload, entry.policy, _without_digest(entry.image), entry.result))
            redundant.add((entry.workload, entry.policy, _without_digest(entry.image), "pass"))
        for entry in selected(self._all_template_results()):
            if (entry.workload, entry.policy, _without_digest(entry.image), entry.result) not in redundant:
                results.add(entry)
        by_namespace: dict[str, list[ReportResult]] = defaultdict(list)
        for entry in results:
            by_namespace[entry.workload.namespace].append(entry)
        names: Iterable[str] = by_namespace.keys() if namespaces is None else namespaces
        return {name: tuple(by_namespace.get(name, ())) for name in names}


def _worst_outcomes(results: Iterable[tuple[WorkloadImage, WorkloadImageResult]]) -> dict[PolicyId, dict[str, Outcome]]:
    """Return the worst outcome by policy and image name."""
    worst: dict[PolicyId, dict[str, Outcome]] = defaultdict(dict)
    for (_, image), image_result in results:
        for policy, outcome in image_result.outcomes:
            worst[policy][image] = max(worst[policy].get(image, outcome), outcome, key=_BEST_FIRST.index)
    return worst


def _count_images(
    pod_outcomes: Mapping[str, Outcome], template_outcomes: Iterable[tuple[str, Outcome]], refused_workloads: int
) -> Counts:
    """Count the images of a policy, given their outcomes by image name.

    A template's image that does not pass is counted like a running image, unless Pods run it with the same outcome. A
    template's image that passes and that no Pod runs, such as a CronJob's image between two runs, adds only to `matched`.
    """
    running_outcomes = {(_without_digest(image), outcome) for image, outcome in pod_outcomes.items()}
    running_names = {name for name, _ in running_outcomes}
    outcomes = dict(pod_outcomes)
    idle_images = set()
    for image, outcome in template_outcomes:
        if outcome is Outcome.PASS:
            if _without_digest(image) not in running_names:
                idle_images.add(image)
        elif (image, outcome) not in running_outcomes:  # a template's `app:1` equals the Pods' `app:1@sha256:...` here
            outcomes[image] = max(outcomes.get(image, outcome), outcome, key=_BEST_FIRST.index)
    counts = Counter(outcomes.values())
    return Counts(
        passing=counts[Outcome.PASS],
        failing=len(outcomes) - counts[Outcome.PASS] - counts[Outcome.UNDECIDED],
        undecided=counts[Outcome.UNDECIDED],
        matched=len(outcomes.keys() | idle_images),
        workloads=refused_workloads,
    )


def _depends_on_status(pod: Pod, reports: Sequence[Report]) -> bool:
    """Whether the Pod must be verified again when only its status changes.

    The verified digest comes from the status, where the kubelet reports the running image. That digest can still change if
    the kubelet has not reported it yet, or has not yet restarted a container after an edit of its image.
    """
    # A generation above 1 means that the spec was edited. The status may then still name the image from before the edit.
    was_changed = (pod.generation or 1) > 1
    for image, report in zip(pod.images, reports, strict=False):
        # None is an image volume without a status. The digest of an image that no policy matches does not matter.
        if image is None or not report.policies:
            continue
        if pod.is_mirror:  # the API's copy of a static Pod: the kubelet does not run this spec, so only the status counts
            return True
        if image.is_pinned:
            if report.container_image.image != image.written:  # the kubelet reports another digest than the spec has
                return True
        elif was_changed or not image.is_reported:
            return True
    return False


def _without_digest(image: str) -> str:
    """Return an image name without its digest: `app:1` for `app:1@sha256:...`."""
    return image.partition("@")[0]
