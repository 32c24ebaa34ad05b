"""Warns once when a running image begins to fail, by comparing the failures with the previous failures."""

from collections.abc import Callable, Collection, Mapping

from controller.gate.decision.report import Report
from controller.kube.events import Regarding
from controller.operator.reverification.results import WorkloadImage


class NewFailures:
    """Calls `warn` with the workload and the report of every new failure."""

    def __init__(self, warn: Callable[[Regarding, Report], None]) -> None:
        self._warn = warn
        self._known_failures: dict[WorkloadImage, Report] | None = None  # None before the first `update`

    def update(self, failures: dict[WorkloadImage, Report], undecided: Collection[WorkloadImage]) -> None:
        """Warn of the new failures, and remember all present failures."""
        known_failures = self._known_failures
        if known_failures is None:
            # A new leader cannot know which failures its predecessor has reported, so its first results cause no warning.
            self._known_failures = failures
            return
        for (workload, image), report in failures.items():
            if not _is_known(workload, image, report, known_failures):
                self._warn(workload, report)
        # An undecided image keeps its earlier failure, so that the failure is not reported again after a registry outage.
        undecided_failures = {key: report for key, report in known_failures.items() if key in undecided}
        self._known_failures = undecided_failures | failures


def _is_known(workload: Regarding, image: str, report: Report, known_failures: Mapping[WorkloadImage, Report]) -> bool:
    """Return whether a failure is known, under this image name or under its tag.

    A new Pod fails as `app:1`, and again as `app:1@sha256:...` when the kubelet has reported the digest.
    """
    if (workload, image) in known_failures:
        return True
    name_without_digest, _, _ = image.partition("@")
    earlier_report = known_failures.get((workload, name_without_digest))
    return earlier_report is not None and earlier_report.digest == report.digest
