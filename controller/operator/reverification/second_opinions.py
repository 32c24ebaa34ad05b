"""The second opinions on the evidence of running images (setting `secondOpinion`): a metric, and new disagreements.

With this setting, the library sigstore-python also verifies Sigstore evidence that Sigward has accepted. Its result is the
"opinion". `runner.py` passes the reports of every Pod to `add`, and calls `publish` when the results have changed.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence

from msgspec import Struct

from controller.base.model.verified import Agreement, Opinion
from controller.base.telemetry import Telemetry
from controller.gate.decision.report import Report
from controller.kube.events import Regarding
from controller.kube.running_pods import PodKey

WarnOfDisagreement = Callable[[Regarding, str], None]
"""Receives a workload, and a sentence about a disagreement over one of its images."""


class _EvidenceOpinion(Struct, frozen=True):
    """The opinion on a piece of evidence, with the workload and the image that it was found for."""

    workload: Regarding
    image: str
    evidence: str
    opinion: Opinion


class RunningOpinions:
    """Keeps the opinions by Pod, and reports a disagreement once per workload.

    `_reported` holds the disagreements of the last `publish`. So a disagreement that ends and returns is reported again.
    The set is only in memory: a replica that takes over the leader lease reports all disagreements again.
    """

    def __init__(self, telemetry: Telemetry, warn: WarnOfDisagreement) -> None:
        self._telemetry = telemetry
        self._warn = warn
        self._by_pod: dict[PodKey, tuple[_EvidenceOpinion, ...]] = {}
        self._reported: set[_EvidenceOpinion] = set()

    def add(self, pod: PodKey, workload: Regarding, reports: Sequence[Report]) -> None:
        """Replace the opinions of a Pod.

        If any of its images is undecided, as in a registry outage, the earlier opinions are kept as well. Otherwise a
        disagreement would vanish from the metric, and its alert would end although nothing was resolved.
        """
        opinions = [opinion for report in reports for opinion in _opinions_in(report, workload)]
        if any(report.undecided for report in reports):
            opinions += self._by_pod.get(pod, ())
        self._by_pod[pod] = tuple(dict.fromkeys(opinions))  # without duplicates

    def publish(self, pods: Collection[PodKey]) -> None:
        """Forget the Pods that are not in `pods`, export the counts, and report the new disagreements."""
        self._by_pod = {pod: opinions for pod, opinions in self._by_pod.items() if opinions and pod in pods}
        all_opinions = {entry for opinions in self._by_pod.values() for entry in opinions}
        # Evidence that several workloads share is counted once.
        evidence_results = {(entry.evidence, entry.opinion.result) for entry in all_opinions}
        counts = Counter(result for _, result in evidence_results)
        for result in Agreement:
            self._telemetry.second_opinions.labels(result).set(counts[result])

        disagreements = {entry for entry in all_opinions if entry.opinion.result is Agreement.DISAGREED}
        for disagreement in disagreements - self._reported:
            refused = f"Sigward accepts {disagreement.evidence}, but sigstore-python does not"
            self._warn(disagreement.workload, f"image {disagreement.image}: {refused}: {disagreement.opinion.detail}")
        self._reported = disagreements


def _opinions_in(report: Report, workload: Regarding) -> Iterator[_EvidenceOpinion]:
    for policy in report.policies:
        for requirement in policy.requirements:
            for check in requirement.checks:
                if check.second_opinion is not None:
                    yield _EvidenceOpinion(workload, report.container_image.image, check.evidence, check.second_opinion)
