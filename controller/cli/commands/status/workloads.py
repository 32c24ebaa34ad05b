"""The failing workloads in the output of `sigward status`.

A workload fails if it would be denied with every policy in mode Enforce. The operator evaluates the running workloads, and
publishes their numbers by namespace and a list of the failing images. This module only filters and prints them.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import astuple

from controller.cli.commands.status.doubts import UNFINISHED
from controller.inspection.inputs import left_out
from controller.operator.reverification.failing_workloads import count
from controller.output import exit_codes
from controller.output.left_out import lines as left_out_lines
from controller.report.output_models import VERSION, ExitCode, LeftOut
from controller.report.sanitize import clean
from controller.report.status_models import FailingWorkloads, WorkloadCounts

if TYPE_CHECKING:
    from controller.inspection.cluster.overview import Overview

_HEADINGS: Final = ("NAMESPACE", "WORKLOAD", "STATE", "OWNER", "IMAGE", "REASON")


def document(overview: "Overview", namespace: str = "") -> FailingWorkloads | None:
    """Return the failing workloads of a namespace; without a namespace, of all.

    The result is None if the operator's list could not be read.
    """
    published = overview.workloads
    if published is None:
        return None
    counts = _add_up([counts for name, counts in published.counts.items() if not namespace or name == namespace])
    images = [image for image in published.images if not namespace or image.namespace == namespace]
    images.sort(key=astuple)
    # If a policy changes while the operator is down, `published.complete` stays true. So also require `evaluated`, which
    # says that the operator has processed the current version of a resource, such as a policy.
    is_complete = published.complete and all(resource.evaluated for resource in overview.resources)

    omissions = [left_out.entry("Enforcement", notice) for notice in published.notices]
    omissions += _excluded(overview.excluded_namespaces, namespace)

    # The failures in an incomplete list may come from an outdated policy, so they give UNDECIDED and not REFUSED.
    exit_code: ExitCode = exit_codes.PASS
    if is_complete and counts.failing:
        exit_code = exit_codes.REFUSED
    elif not is_complete or counts.undecided or any(omission.incomplete for omission in omissions):
        exit_code = exit_codes.UNDECIDED
    # The operator counts all workloads, but its list of their images has a maximum size.
    counts_in_list = count(images)
    omitted = (counts.failing + counts.undecided) - (counts_in_list.failing + counts_in_list.undecided)
    return FailingWorkloads(VERSION, exit_code, is_complete, counts, omitted, images, omissions)


def _excluded(excluded: Sequence[str], namespace: str) -> list[LeftOut]:
    """Describe the excluded namespaces. If the user asks for one of them, nothing was examined."""
    names = [name for name in excluded if namespace in {"", name}]
    if not names:
        return []
    message = f"the operator does not evaluate these namespaces: {left_out.listed(names)}"
    advice = f"run `sigward verify --running -n {namespace or 'NAMESPACE'}`"
    return [left_out.entry("Namespaces", message, advice, incomplete=bool(namespace))]


def _add_up(namespace_counts: list[WorkloadCounts]) -> WorkloadCounts:
    return WorkloadCounts(
        cannot_start=sum(counts.cannot_start for counts in namespace_counts),
        cannot_restart=sum(counts.cannot_restart for counts in namespace_counts),
        would_be_refused=sum(counts.would_be_refused for counts in namespace_counts),
        undecided=sum(counts.undecided for counts in namespace_counts),
    )


def summary(workloads: FailingWorkloads) -> str:
    """Return the totals as a line."""
    if not workloads.complete:
        return UNFINISHED
    counts = workloads.counts
    details = {"cannot start": counts.cannot_start, "undecided": counts.undecided, "not listed": workloads.omitted}
    total = f"Enforce would refuse {counts.failing} workload{'' if counts.failing == 1 else 's'}"
    return "; ".join([total, *(f"{number} {words}" for words, number in details.items() if number)])


def table(workloads: FailingWorkloads) -> str:
    """Return a line per failing image, and the totals."""
    if unexamined := [omission for omission in workloads.left_out if omission.incomplete]:
        return "\n".join(left_out_lines(unexamined))
    if not workloads.images:
        return summary(workloads)
    rows: list[tuple[str, ...]] = [_HEADINGS]
    for entry in workloads.images:
        cells = (
            entry.namespace,
            entry.workload,
            entry.state,
            entry.owner or "-",
            _short_name(entry.image) or "-",
            entry.reason,
        )
        rows.append(tuple(map(clean, cells)))
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = ["  ".join(map(str.ljust, row, widths)).rstrip() for row in rows]
    return "\n".join([*lines, "", summary(workloads)])


def _short_name(image: str) -> str:
    """Remove the digest from a name that also has a tag: `shop/web:1.4@sha256:…` becomes `shop/web:1.4`."""
    name = image.partition("@")[0]
    has_tag = ":" in name.rpartition("/")[2]
    return name if has_tag else image
