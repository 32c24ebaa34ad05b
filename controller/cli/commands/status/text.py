"""The text output of `sigward status`: trees, and closing lines that sum them up.

Failing workloads are the running workloads that would be denied if every policy were in mode Enforce. `Status.let_past`
lists the drift: changes of a webhook configuration by which some requests are not checked.
"""

from collections.abc import Iterator
from typing import Final

from controller.cli.commands.status import workloads as status_workloads
from controller.cli.messages import style
from controller.inspection.cluster import signing_overview
from controller.output import exit_codes
from controller.output.tree import Branch, Field, Mark, draw
from controller.report import outage_coverage, status_models

_MARKS: Final = {"True": Mark.GOOD, "False": Mark.BAD, "Unknown": Mark.OPEN}
_KINDS: Final = {
    "ClusterTrustPolicy": "Cluster policies",
    "TrustPolicy": "Policies of namespaces",
    "TrustRoot": "Trusted roots",
    "TrustException": "Exceptions",
    "AdvisoryFeed": "Feeds of advisories",
}


def as_text(
    document: status_models.Status, workloads: status_models.FailingWorkloads | None, *, may_be_installed: bool
) -> str:
    """Return the whole output.

    `workloads` is None if the operator's list of failing workloads could not be read. `may_be_installed` is False only if
    Sigward is certainly not installed.
    """
    trees = [draw(branch, style()) for branch in _branches(document)]
    if may_be_installed:
        closing_lines = _closing_lines(document, workloads)
    else:
        scope = f"namespace {document.namespace}" if document.namespace else "this cluster"
        closing_lines = f"needs attention: Sigward is not installed in {scope}"
    return "\n".join([*trees, "", closing_lines])


def _branches(document: status_models.Status) -> Iterator[Branch]:
    """Yield the trees of the text output: the installation, the resources by kind, signing, and the unread parts."""
    yield _installation_branch(document)
    for kind, title in _KINDS.items():
        resources = [resource for resource in document.resources if resource.kind == kind]
        if resources:
            yield Branch(f"{title}: {len(resources)}", children=tuple(map(_resource_branch, resources)))
        elif kind == "ClusterTrustPolicy":
            yield Branch(f"{title}: none", Mark.WARN)
    if document.signing:
        yield signing_overview.branch(document.signing)
    for gap in document.missing:
        why = f"{gap.reason.message} {gap.reason.found}"
        yield Branch(f"could not be read: {gap.place}", Mark.OPEN, (Field("why", why),))


def _installation_branch(document: status_models.Status) -> Branch:
    if not document.namespace:
        return Branch("Sigward: not found; name its namespace with --namespace", Mark.OPEN)
    fields = [Field("leader", document.leader or "none")]
    if document.certificate_ends:
        fields.append(Field("expires", f"{document.certificate_ends} ({document.certificate})"))
    children = [
        Branch(
            f"the API server does not send everything to {drift.webhook}",
            Mark.BAD,
            (Field("why", drift.message), Field("repair", drift.repair, no_wrap=True)),
        )
        for drift in document.let_past
    ]
    check = document.check
    if check and check.passed:
        children.append(Branch("the API server reaches the webhook and trusts it", Mark.GOOD))
    elif check:
        why = (Field("why", check.cause), Field("found", check.found))
        children.append(Branch("the installation check failed", Mark.BAD, why))
    if document.replicas:
        children.append(_replicas_branch(document.replicas))
    children += map(_pod_branch, document.pods)
    if document.outages and document.outages.running:
        has_feeds = any(resource.kind == "AdvisoryFeed" for resource in document.resources)
        children.append(_outages_branch(document.outages, has_feeds=has_feeds))
    children += (Branch(text, Mark.WARN) for text in document.warnings)
    return Branch(f"Sigward in namespace {document.namespace}", Mark.NONE, tuple(fields), tuple(children))


def _outages_branch(coverage: status_models.OutageCoverage, *, has_feeds: bool) -> Branch:
    step = outage_coverage.COMPLETE if coverage.incomplete else ""
    texts = {
        "why not": outage_coverage.causes(coverage),
        "next": outage_coverage.MORE_ROOM if coverage.no_room else step,
        "limit": outage_coverage.NEEDS_FEEDS if has_feeds else "",
    }
    fields = tuple(Field(name, text) for name, text in texts.items() if text)
    return Branch(outage_coverage.summary(coverage), Mark.WARN if texts["why not"] else Mark.GOOD, fields)


def _replicas_branch(replicas: status_models.Replicas) -> Branch:
    title = f"{replicas.ready} of {replicas.wanted} replicas are ready"
    if replicas.ready >= replicas.wanted:
        return Branch(title, Mark.GOOD if replicas.ready else Mark.WARN)
    fields = (Field("why", replicas.why), Field("next", replicas.next, no_wrap=True)) if replicas.why else ()
    return Branch(title, Mark.BAD, fields)


def _pod_branch(pod: status_models.Running) -> Branch:
    policies = "" if pod.policy_age is None else f"{pod.snapshot or 'none'}, confirmed {pod.policy_age} s ago"
    texts = {"node": pod.node, "why": pod.why, "next": pod.next, "policies": policies}
    fields = tuple(Field(name, text, no_wrap=text.startswith("kubectl ")) for name, text in texts.items() if text)
    return Branch(f"{pod.name} ({pod.component})", Mark.GOOD if pod.ready else Mark.BAD, fields)


def _resource_branch(resource: status_models.Resource) -> Branch:
    name = f"{resource.namespace}/{resource.name}" if resource.namespace else resource.name
    fields = []
    if resource.reason:
        state = f"{resource.reason}: {resource.message}" if resource.message else resource.reason
        fields.append(Field("state", state))
    # A policy has all three numbers. An exception has only `passing`: the images that it admits.
    if resource.failing is not None:
        counts = f"{resource.passing} pass, {resource.failing} fail, {resource.undecided or 0} unknown"
        fields.append(Field("images", counts))
    elif resource.passing is not None:
        fields.append(Field("images", f"admits {resource.passing}"))
    if resource.outage:
        fields.append(Field("outage", resource.outage))
    if resource.warning:
        fields.append(Field("warning", resource.warning))
    fields += [Field("lint", text) for text in resource.mistakes]
    if resource.ends:
        fields.append(Field("keys", f"the next one expires {resource.ends}"))
    if _is_unused(resource):
        mark = Mark.NOTE
    elif resource.ready == "True" and resource.warning:
        mark = Mark.WARN
    else:
        mark = _MARKS[resource.ready]
    modes = "; ".join(filter(None, (resource.mode, resource.other_modes)))
    return Branch(f"{name} ({modes})" if modes else name, mark, tuple(fields))


def _is_unused(resource: status_models.Resource) -> bool:
    """Whether the resource is an expired exception, or is not used."""
    return resource.reason == "NotUsed" or (resource.kind == "TrustException" and resource.reason == "Expired")


def _closing_lines(document: status_models.Status, workloads: status_models.FailingWorkloads | None) -> str:
    """Return the totals of the failing workloads, the line that explains the exit status, or both.

    `document.exit_code` is the exit status of this command. `workloads.exit_code` is that of `status --failing`: it is PASS
    if the operator has evaluated all workloads, and all of them pass.
    """
    # There are no failing workloads to report.
    if workloads is None or workloads.exit_code == exit_codes.PASS:
        return _exit_summary(document, blocked_workloads=0)
    if document.exit_code == exit_codes.UNDECIDED and not workloads.complete:
        # The totals would only repeat the summary: the operator has not evaluated all workloads yet.
        return _exit_summary(document, blocked_workloads=0)
    totals = f"{status_workloads.summary(workloads)} (list: kubectl sigward status --failing)"
    if document.exit_code == exit_codes.PASS:
        # A workload that only Enforce would refuse leaves the exit status at 0. But "no problem found" would mislead.
        return totals
    return f"{totals}\n{_exit_summary(document, blocked_workloads=workloads.counts.cannot_start)}"


def _exit_summary(document: status_models.Status, *, blocked_workloads: int) -> str:
    """Return a line that explains the exit status. `blocked_workloads` is the number of workloads that cannot start."""
    if document.exit_code == exit_codes.UNDECIDED:
        return f"unknown: {'; '.join(document.unknown)}"
    if document.exit_code == exit_codes.PASS:
        return _summary_without_problems(document)
    replicas = [pod for pod in document.pods if pod.component == "webhook"]
    snapshots = {pod.snapshot for pod in replicas if pod.snapshot is not None}
    unready_resources = [
        resource for resource in document.resources if resource.ready != "True" and not _is_unused(resource)
    ]
    has_failed_check = document.check is not None and not document.check.passed
    unready_replicas = sum(not pod.ready for pod in replicas)
    lacking_replicas = document.replicas.wanted - document.replicas.ready if document.replicas else 0
    problem_counts = {
        "resources not ready, or without a current status": len(unready_resources),
        "workloads that cannot start": blocked_workloads,
        "policies with an unavailable registry": sum(bool(resource.outage) for resource in document.resources),
        "failed installation check": 1 if has_failed_check else 0,
        "replicas not ready": unready_replicas,
        "replicas missing": max(lacking_replicas - unready_replicas, 0),
        "webhooks that do not receive everything": len(document.let_past),
        "different sets of policies in the replicas": len(snapshots) if len(snapshots) > 1 else 0,
        **signing_overview.problems(document.signing),
    }
    return "needs attention: " + ", ".join(f"{problem} ({count})" for problem, count in problem_counts.items() if count)


def _summary_without_problems(document: status_models.Status) -> str:
    """Return the last line for exit status 0. It still mentions lint findings, warnings and unread parts."""
    with_mistakes = [resource for resource in document.resources if resource.mistakes and not _is_unused(resource)]
    text = "no problem found"
    if with_mistakes:
        text = f"resources with likely mistakes ({len(with_mistakes)}), no other problem found"
    if document.missing:
        text += " in the parts that could be read"
    warnings = len(document.warnings) + sum(bool(resource.warning) for resource in document.resources)
    warnings += bool(document.outages and document.outages.no_room)
    return f"warnings ({warnings}), {text}" if warnings else text
