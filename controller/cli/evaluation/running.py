"""`--running`: evaluate the workloads of a cluster as if every mode were Enforce. Nothing is written to the cluster.

The *subjects* of a workload or Pod are its images. Each subject gets a report.
Imports marked "an extra" need optional dependencies, and so are inside the functions that use them.
"""

import argparse
import asyncio
import time
from collections.abc import AsyncIterator, Hashable, Sequence
from contextlib import asynccontextmanager
from datetime import UTC, datetime
from functools import partial
from itertools import compress, islice
from pathlib import Path
from typing import TYPE_CHECKING, Final

from controller.base.errors import Code, Invalid, Reason
from controller.base.settings import Settings, Unmatched
from controller.base.structs import replace
from controller.cli.cluster import connection as live_cluster
from controller.cli.cluster.connection import LiveCluster
from controller.cli.inputs import trust_flags
from controller.cli.messages import print_result, style
from controller.gate.pipeline.caller import Caller
from controller.gate.pipeline.sources.digests import DigestResolver
from controller.inspection.evaluation import session
from controller.inspection.evaluation.attached_sboms import mention_attached_sboms
from controller.inspection.evaluation.subfolder_policies import SubfolderPolicies
from controller.inspection.evaluation.undated_exceptions import with_creation_time
from controller.inspection.evaluation.workloads import OwnedWorkload, Workloads
from controller.inspection.inputs import left_out
from controller.inspection.inputs.files import read_policies
from controller.inspection.inputs.trusted_roots import CommandRoots
from controller.operator.reverification.renamed_images import RenamedImage, RenamedImages, notices
from controller.output import impact, junit
from controller.output.notes import note
from controller.output.progress import map_parallel
from controller.output.tree import write
from controller.policy.compile.compiled import Snapshot
from controller.report import output_models

if TYPE_CHECKING:
    from controller.gate.decision.report import Report

_PARTLY_READ: Final = Reason(
    Code.CLUSTER_ERROR,
    "this image passes, but a Pod or the template of the workload could not be read, and may have another one",
    advice="get the right to list this kind of workload, or raise the limit that is named as incomplete",
)


def add_running(parser: argparse.ArgumentParser) -> None:
    """Add `--running`."""
    parser.add_argument(
        "--running",
        action="store_true",
        help="check the workloads of the cluster (all namespaces, or -n) as if every mode were Enforce",
    )


@asynccontextmanager
async def open_running(
    arguments: argparse.Namespace, namespaces: Sequence[str], *, with_excluded: bool = False, with_idle: bool = False
) -> AsyncIterator[tuple[LiveCluster, Workloads]]:
    """Open the cluster of the kubeconfig, and read its workloads.

    `with_excluded` adds the namespaces that the settings exclude from re-verification. `with_idle` sets `Workloads.idle`.

    Raises:
        SigwardError: There is no cluster, or its workloads could not be read.
    """
    if not live_cluster.is_configured(arguments):
        expected = "a kubeconfig (--kubeconfig, $KUBECONFIG, ~/.kube/config)"
        raise Invalid(Code.INVALID_USAGE, "there is no cluster to read the workloads from", expected=expected)
    async with live_cluster.open_configured(arguments) as cluster:
        from controller.cli.evaluation.running_workloads import read_running  # noqa: PLC0415 - an extra

        excluded = () if with_excluded else cluster.settings.reverification.exclude_namespaces
        yield cluster, await read_running(cluster, namespaces, excluded, with_idle=with_idle)


def run(arguments: argparse.Namespace, *, brief: bool) -> int:
    """Print the workloads that Enforce would refuse, and return the exit status. Unless `brief`, print every check.

    Raises:
        SigwardError: The flags, the policies or the cluster cannot be used.
    """
    _reject_conflicting_flags(arguments)
    result = asyncio.run(_evaluate(arguments))
    document = result.document()
    if getattr(arguments, "junit", None):
        junit.write(arguments.junit, "running workloads", result.junit_cases())
    if arguments.output == "html":
        write(result.page(time.time()))
    else:
        print_result(document, result.text(style(), brief=brief), arguments)
    return document.exit_code


def _reject_conflicting_flags(arguments: argparse.Namespace) -> None:
    conflicting_flags = {
        "image": "IMAGE",
        "manifest": "MANIFEST",
        "filename": "-f",
        "label": "--label",
        "print_policy": "--print-policy",
    }
    for name, flag in conflicting_flags.items():
        if getattr(arguments, name, None):
            raise Invalid(Code.INVALID_USAGE, "does not work with --running", field=flag, expected="one of them")
    if arguments.output not in {"text", "json", "html"}:
        raise Invalid(Code.INVALID_USAGE, "does not work with --running", field="--output", expected="text, json or html")


async def _evaluate(arguments: argparse.Namespace) -> impact.ClusterImpact:
    wanted_namespaces = [arguments.namespace] if arguments.namespace else []
    async with open_running(arguments, wanted_namespaces, with_idle=True) as (cluster, workloads):
        all_workloads = (*workloads.items, *workloads.idle)
        settings, namespaces = cluster.settings, {workload.namespace for workload in all_workloads}
        subjects = [subject for workload in workloads.items for subject in workload.subjects]
        omissions = list(workloads.left_out)
        policies = await _compile_flag_policies(arguments, cluster, workloads)
        uses_cluster_policies = policies is None
        if policies is None:
            policies = await cluster.policies(namespaces)
            uses_cluster_unmatched_setting = cluster.has_settings
            omissions += (await cluster.enforcement(policies)).left_out(subjects)
        else:
            # Only the policies of the flags are evaluated. In the cluster, another policy may match an image that they do
            # not, so the cluster's setting `unmatchedImages` is not applied.
            uses_cluster_unmatched_setting = False
    # An image that no policy matches is admitted, unless the cluster's setting, `--unmatched` or `--config` decides.
    if not (uses_cluster_unmatched_setting or arguments.unmatched or arguments.config):
        settings = settings.model_copy(update={"unmatched_images": Unmatched.ALLOW})
    for name, reason in policies.void_exceptions(time.time()):
        note(f"exception {name} is invalid and has no effect: {reason}")
    subfolders = SubfolderPolicies(arguments.policy or (), policies, settings)
    omissions += [*cluster.left_out, *subfolders.left_out(subjects), *left_out.invalid_exceptions(policies)]
    results = await evaluate_workloads(all_workloads, policies, subfolders, settings, arguments)
    evaluated, idle = results[: len(workloads.items)], results[len(workloads.items) :]
    if workloads.nothing_runs:
        for each in idle:
            for image, why in each.reasons:
                note(f"the idle {each.title} would not pass: {image}: {why}")
        raise workloads.nothing_runs
    omissions += unchecked_pods(evaluated)
    # Settings that could not be read may deny the images that no policy matches.
    if uses_cluster_policies and not arguments.unmatched and any(workload.has_unmatched_image for workload in evaluated):
        omissions = left_out.as_incomplete(omissions, "Settings")
    return impact.ClusterImpact(cluster.document(namespaces), evaluated, left_out.in_order(omissions), idle)


async def _compile_flag_policies(
    arguments: argparse.Namespace, cluster: LiveCluster, workloads: Workloads
) -> Snapshot | None:
    """Return the policies of the flags; None if there are no such flags."""
    limits = cluster.settings.limits
    if not arguments.policy and not trust_flags.names_signer(arguments):
        return None
    if flag_policy := trust_flags.read_flag_policy(arguments, limits):
        return session.compile_flags(flag_policy, images=(), roots=CommandRoots(cluster.settings))
    return await compile_for_cluster(arguments.policy, cluster, workloads)


async def evaluate_workloads(
    workloads: Sequence[OwnedWorkload],
    policies: Snapshot,
    subfolders: SubfolderPolicies,
    settings: Settings,
    arguments: argparse.Namespace,
) -> list[impact.EvaluatedWorkload]:
    """Return the reports by workload, within `--timeout` and `--parallel`."""
    digests = DigestResolver(settings, time.time, _ignore_cache_metric)
    async with session.open_session(settings, arguments.timeout, policies.named_registries) as gate_session:

        async def evaluate(workload: OwnedWorkload) -> impact.EvaluatedWorkload:
            reports = await _evaluate_pods(workload, policies, gate_session, digests)
            reports = list(await mention_attached_sboms(reports, gate_session, settings))
            reports = [subfolders.added_to(*pair) for pair in zip(reports, workload.subjects, strict=True)]
            workload_object = output_models.Object(
                file="", kind=workload.kind, namespace=workload.namespace, name=workload.name
            )
            present, upcoming = _present_and_upcoming(workload, reports)
            renamed = _renamed_images(workload, reports)
            return impact.EvaluatedWorkload(workload_object, workload.owner, (*present, *upcoming), upcoming, renamed)

        try:
            return await map_parallel(evaluate, workloads, arguments.parallel, "workloads")
        finally:
            await digests.close()


async def _evaluate_pods(
    workload: OwnedWorkload, policies: Snapshot, gate_session: session.Session, digests: DigestResolver
) -> list["Report"]:
    """Return the reports about the digests that the Pods run, as the operator evaluates them.

    Every Pod is evaluated, because policies may tell the Pods of a workload apart by labels and expressions.
    A tag may have moved since a Pod started. `RunningDigests.corrected` then evaluates the digest that really runs.
    """
    if not workload.pods:  # it is from a file
        return list(await gate_session.evaluate(workload.subjects, policies))

    from controller.operator.reverification.running_digests import RunningDigests, unconfirmed  # noqa: PLC0415 - an extra

    reports = iter(await gate_session.evaluate(workload.subjects, policies))
    deadline = asyncio.get_running_loop().time() + gate_session.time_limit
    caller = Caller(gate_session.source, workload.namespace, deadline)
    evaluate_subjects = partial(gate_session.evaluate, snapshot=policies)
    running = RunningDigests(digests, caller, evaluate_subjects)
    corrected: list[Report] = []
    for pod in workload.pods:  # the subjects of a workload are those of its Pods, in this order
        pod_reports = list(islice(reports, len(pod.subjects)))
        corrected += await running.corrected(pod, pod_reports)
    return [unconfirmed(report, _PARTLY_READ) for report in corrected] if workload.is_partial else corrected


def _renamed_images(workload: OwnedWorkload, reports: Sequence["Report"]) -> tuple[RenamedImage, ...]:
    """Compare the Pods of a workload with its templates. `reports` is parallel to `workload.subjects`."""
    renamed, remaining = RenamedImages(), iter(reports)
    for pod in workload.pods:
        renamed.add(pod, list(islice(remaining, len(pod.subjects))), workload.title)
    return tuple(renamed)


def unchecked_pods(evaluated: Sequence[impact.EvaluatedWorkload]) -> list[output_models.LeftOut]:
    """Return entries for the Pods that no policy matches, although one matches their template."""
    renamed = [image for workload in evaluated for image in workload.renamed]
    return [left_out.entry("Enforcement", notice) for notice in notices(renamed)]


def _present_and_upcoming(
    workload: OwnedWorkload, reports: Sequence["Report"]
) -> tuple[tuple["Report", ...], tuple["Report", ...]]:
    """Return the distinct reports of the Pods, and those of the templates that do not repeat them.

    If no Pod runs, the templates take the place of the Pods. `reports` is parallel to `workload.subjects`.
    """
    is_template = [pod.is_template for pod in workload.pods for _ in pod.subjects]
    if all(is_template):
        return _distinct_reports(reports), ()
    of_pods = _distinct_reports([report for report, flag in zip(reports, is_template, strict=True) if not flag])
    known_results = {_result_key(report) for report in of_pods}
    of_templates = [report for report in compress(reports, is_template) if _result_key(report) not in known_results]
    return of_pods, _distinct_reports(of_templates)


def _result_key(report: "Report") -> Hashable:
    """Return a key that is equal for the same image with the same result, whether or not its name has the digest."""
    results = tuple((result.policy, result.outcome, result.enforced) for result in report.policies)
    return report.container_image.image.partition("@")[0], report.digest, report.verdict, results


def _distinct_reports(reports: Sequence["Report"]) -> tuple["Report", ...]:
    """Remove duplicates. `cached_until` is reset, because otherwise equal reports may differ in it."""
    distinct: list[Report] = []
    for report in reports:
        comparable = replace(report, cached_until=0.0)
        if comparable not in distinct:
            distinct.append(comparable)
    return tuple(distinct)


def _ignore_cache_metric(_cache: object, _result: object) -> None:
    """Do nothing: only the webhook records metrics of its caches."""


async def compile_for_cluster(
    paths: Sequence[Path], cluster: LiveCluster, workloads: Workloads, *, fetches_feeds: bool = True
) -> Snapshot:
    """Compile the policies in files, with the keys, trusted roots, exceptions and Namespaces of the cluster.

    Raises:
        Invalid: A file or a policy in it cannot be used.
    """
    from controller.inspection.cluster.policies import with_cluster_objects  # noqa: PLC0415 - an extra

    limits = cluster.settings.limits
    # An exception in a file has no creation time yet. Treat it as if it were created at this moment.
    given = list(with_creation_time(read_policies(paths, limits), datetime.now(UTC)))
    combined = await with_cluster_objects(cluster.client, given, limits)
    cluster.note_left_out(combined.left_out)
    # Policy files may contain Namespaces as examples for tests. Replace them with the cluster's, whose labels decide.
    documents = [document for document in combined.documents if document.kind != "Namespace"]
    documents += workloads.namespaces
    # Only the documents from the files (`given`) must be valid.
    return session.compile_all(
        documents, limits, only=given, roots=CommandRoots(cluster.settings), fetches_feeds=fetches_feeds
    )
