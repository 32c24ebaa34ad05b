"""The first lines of `sigward status`: whether anything is wrong, and what to do."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from controller.base.errors import Code
from controller.base.wording import first_few
from controller.cli.commands.status import workloads_text
from controller.cli.commands.status.doubts import UNFINISHED
from controller.inspection.cluster import signing_overview
from controller.output import exit_codes
from controller.output.tree import Mark
from controller.report.status_models import FailingWorkloads, Resource, Status

_MAX_NAMES: Final = 3


class Line(NamedTuple):
    """A finding, or with `Mark.NEXT` a next step."""

    mark: Mark
    text: str


class _Problem(NamedTuple):
    """A cause of the exit status 1. It exists if its `number` is not 0."""

    text: str
    number: int
    step: str


def full_name(resource: Resource) -> str:
    """Return the name, with the namespace if it has one."""
    return f"{resource.namespace}/{resource.name}" if resource.namespace else resource.name


def is_unused(resource: Resource) -> bool:
    """Whether the resource is an expired exception, or is not used."""
    return resource.reason == "NotUsed" or (resource.kind == "TrustException" and resource.reason == "Expired")


def not_installed(document: Status) -> list[Line]:
    """Return the lines for a cluster in which Sigward is certainly not installed."""
    scope = f"namespace {document.namespace}" if document.namespace else "this cluster"
    return [
        Line(Mark.BAD, f"needs attention: Sigward is not installed in {scope}"),
        Line(Mark.NEXT, "install the Helm chart, or check --context and --namespace"),
    ]


def lines(document: Status, workloads: FailingWorkloads | None, cluster_flags: str) -> list[Line]:
    """Return the findings, the worst first, and then the next steps. The first line can stand alone.

    `workloads` is None if the operator's list could not be read. `cluster_flags` is empty or like ` --context prod`.
    """
    findings, steps = [], []
    if document.exit_code == exit_codes.REFUSED:
        problems = [problem for problem in _problems(document, workloads, cluster_flags) if problem.number]
        findings.append(
            Line(Mark.BAD, "needs attention: " + ", ".join(f"{text} ({number})" for text, number, _ in problems))
        )
        steps += [problem.step for problem in problems]

    # Failing workloads that run leave the exit status at 0. But "no problem found" would mislead.
    failing = []
    if workloads and (totals := workloads_text.totals(workloads.counts)):
        text = totals if workloads.complete else f"according to the operator's last list, {totals}"
        failing = [Line(Mark.WARN if workloads.counts.failing else Mark.OPEN, text)]
        steps.append(_list_step(cluster_flags))
    unknown = []
    if reasons := _unknown_reasons(document, workloads):
        unknown = [Line(Mark.OPEN, f"unknown: {reason}") for reason in reasons]
        steps += _steps_for_unknown(document, workloads)
    is_denial_certain = workloads and workloads.complete and workloads.counts.failing > workloads.counts.would_be_refused
    findings += [*failing, *unknown] if is_denial_certain else [*unknown, *failing]
    return [*(findings or [_without_problems(document)]), *(Line(Mark.NEXT, step) for step in dict.fromkeys(steps))]


def _unknown_reasons(document: Status, workloads: FailingWorkloads | None) -> list[str]:
    """Return the distinct reasons why the state, or the list of failing workloads, is not fully known."""
    reasons = [*document.unknown, *(omission.message for omission in document.left_out if omission.incomplete)]
    if workloads and workloads.unknown:
        reasons.append(workloads.unknown)
    return [reason for reason in dict.fromkeys(reasons) if not any(reason in other for other in {*reasons} - {reason})]


def _steps_for_unknown(document: Status, workloads: FailingWorkloads | None) -> Iterator[str]:
    gaps = {omission.message: omission.next for omission in document.left_out if omission.incomplete}
    yield from filter(None, gaps.values())
    if unread := [gap.place for gap in document.missing if gap.reason.code != Code.NOT_FOUND]:
        yield f"see below why these parts could not be read: {', '.join(unread)}"
    if UNFINISHED in document.unknown or (workloads and not workloads.complete and workloads.unknown not in gaps):
        yield "run this command again in a minute; if nothing changes, check the operator's Pod and its log"


def _list_step(cluster_flags: str) -> str:
    return f"list these workloads and the reasons: `kubectl sigward status --failing{cluster_flags}`"


def _problems(document: Status, workloads: FailingWorkloads | None, cluster_flags: str) -> Iterator[_Problem]:
    unready = [full_name(each) for each in document.resources if each.ready != "True" and not is_unused(each)]
    step = f"see the state of these resources below: {first_few(unready, _MAX_NAMES)}"
    yield _Problem("resources not ready, or without a current status", len(unready), step)

    blocked = workloads.counts.cannot_start if workloads else 0
    yield _Problem("workloads that cannot start", blocked, _list_step(cluster_flags))

    in_outage = [full_name(resource) for resource in document.resources if resource.outage]
    step = f"restore the registries that these policies name below: {first_few(in_outage, _MAX_NAMES)}"
    yield _Problem("policies with an unavailable registry", len(in_outage), step)

    has_failed_check = document.check is not None and not document.check.passed
    step = "see below why the API server cannot call the webhook"
    yield _Problem("failed installation check", int(has_failed_check), step)

    replicas = [pod for pod in document.pods if pod.component == "webhook"]
    unready = [pod.name for pod in replicas if not pod.ready]
    step = f"follow the steps below for these replicas: {first_few(unready, _MAX_NAMES)}"
    yield _Problem("replicas not ready", len(unready), step)
    lacking = document.replicas.wanted - document.replicas.ready if document.replicas else 0
    step = f"see why Pods are missing: `kubectl{cluster_flags} describe replicasets -n {document.namespace}`"
    yield _Problem("replicas missing", max(lacking - len(unready), 0), step)

    yield _Problem("webhooks that do not receive everything", len(document.let_past), "run the repair commands below")

    snapshots = {pod.snapshot for pod in replicas if pod.snapshot is not None}
    step = "if the replicas still differ in a minute, read their logs: one may not reach the API server, a KMS or a feed"
    yield _Problem("different sets of policies in the replicas", len(snapshots) if len(snapshots) > 1 else 0, step)

    for text, number in signing_overview.problems(document.signing).items():
        yield _Problem(text, number, "see the signing service below")


def _without_problems(document: Status) -> Line:
    """Return the line for exit status 0. It still mentions lint findings, warnings and unread parts."""
    with_mistakes = [resource for resource in document.resources if resource.mistakes and not is_unused(resource)]
    text = "no problem found"
    if with_mistakes:
        text = f"resources with likely mistakes ({len(with_mistakes)}), no other problem found"
    if document.missing:
        text += " in the parts that could be read"
    warnings = len(document.warnings) + sum(bool(resource.warning) for resource in document.resources)
    warnings += bool(document.outages and (document.outages.no_room or document.outages.incomplete))
    if warnings or with_mistakes:
        return Line(Mark.WARN, f"warnings ({warnings}), {text}" if warnings else text)
    return Line(Mark.GOOD if document.workloads and not document.missing else Mark.NOTE, text)
