"""Evaluate the images of a command line, for `verify` and `explain`.

1. Read the images, from arguments or manifests.
2. Find the policies: flags name them, or else the policies of the cluster apply.
3. Evaluate the images.
4. Describe the result as text, JSON or HTML.

A `Subject` is an image name together with the workload that uses it.
"""

import argparse
import asyncio
import contextlib
import time
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Final

from msgspec import Struct

from controller.base import on_demand
from controller.base.errors import Code, Invalid
from controller.base.model.reference import Reference
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.cli.cluster import connection as live_cluster
from controller.cli.evaluation import running
from controller.cli.evaluation.requested_images import RequestedImages, read_images, workload_title
from controller.cli.inputs import options, trust_flags
from controller.gate.admission.subject import Subject
from controller.gate.decision.report import Outcome, Report, Verdict
from controller.inspection.evaluation import session
from controller.inspection.evaluation.attached_sboms import mention_attached_sboms
from controller.inspection.evaluation.subfolder_policies import SubfolderPolicies
from controller.inspection.inputs import left_out
from controller.inspection.inputs.flag_policy import SIGNED
from controller.inspection.inputs.manifests import ManifestWorkload
from controller.inspection.inputs.trusted_roots import CommandRoots
from controller.output import json, junit, many_images
from controller.output.left_out import junit_cases, lines
from controller.output.notes import note
from controller.output.text import branch, group, summary
from controller.output.tree import TerminalStyle, draw
from controller.output.waiting import waiting_notice
from controller.policy.compile.compiled import Snapshot, TrustException
from controller.report import output_models
from controller.report.enforcement import describe
from controller.report.findings import format_expiry, has_definite_refusal, refusals

if TYPE_CHECKING:
    from controller.output import html
else:
    html = on_demand.module("controller.output.html")

_MAX_LISTED_NAMESPACES: Final = 8
_MAX_LISTED_REGISTRIES: Final = 3
_FAILING_KINDS: Final[Mapping[str | None, tuple[output_models.LeftOutKind, ...]]] = {
    "images": ("CustomWorkload",),
    "all": ("CustomWorkload", "Kind", "Placeholder"),
}
"""The skipped objects that lead to exit status 3, by the value of `--fail-on-skipped`."""


class EvaluationRequest(Struct, frozen=True):
    """Images, and everything that they are evaluated with.

    Attributes:
        images: The images.
        settings: The settings.
        policies: The policies.
        cluster: The cluster of the policies; None if flags name them.
        denies_unmatched_by_default: Whether images that no cluster policy matches are denied only by default: there is no
            `--unmatched`, no `--config`, and no settings from a cluster.
        subfolders: The policies that are not read because they are in subfolders of `--policy`.
        left_out: Everything that is not examined.
    """

    images: RequestedImages
    settings: Settings
    policies: Snapshot
    cluster: output_models.Cluster | None
    denies_unmatched_by_default: bool
    subfolders: SubfolderPolicies
    left_out: tuple[output_models.LeftOut, ...]


class EvaluatedRequest(Struct, frozen=True):
    """The reports for a request.

    A group is a workload from a manifest, with the reports of its images. Its workload is None for images that were given
    only by name. The groups are in the order of the input.
    """

    request: EvaluationRequest
    groups: tuple[tuple[ManifestWorkload | None, tuple[Report, ...]], ...]

    @property
    def reports(self) -> tuple[Report, ...]:
        """All reports, in order."""
        return tuple(report for _, reports in self.groups for report in reports)

    def document(self) -> output_models.Verification:
        """Return the result for `--output json`."""
        images = [json.image(report, _output_object(workload)) for workload, reports in self.groups for report in reports]
        return json.verification(images, self.request.cluster, self.request.left_out)

    def text(self, style: TerminalStyle, *, brief: bool) -> str:
        """Return the cluster of the policies, a tree per image or object, and a summary."""
        parts = self._heading()
        for workload, reports in self.groups:
            if workload:
                parts.append(draw(group(workload_title(workload), reports, brief=brief), style))
            else:
                parts += [draw(branch(report, brief=brief), style) for report in reports]
        parts += self._left_out_paragraph()
        if len(self.reports) > 1:
            parts.append(summary(self.reports))
        return "\n\n".join(parts)

    def overview(self, style: TerminalStyle) -> str:
        """Return the cluster of the policies, a table of the images with problems, each problem once, and a summary."""
        titled = [
            (workload_title(workload) if workload else "", report) for workload, reports in self.groups for report in reports
        ]
        table_and_problems = many_images.overview(titled, style)
        return "\n\n".join([*self._heading(), *table_and_problems, *self._left_out_paragraph(), summary(self.reports)])

    def _heading(self) -> list[str]:
        """Return the paragraph that names the cluster of the policies, or no paragraph if flags name them."""
        if not self.request.cluster:
            return []
        return [f"checked {live_cluster.describe(self.request.cluster)}"]

    def _left_out_paragraph(self) -> list[str]:
        return ["\n".join(lines(self.request.left_out))] if self.request.left_out else []

    def junit_cases(self) -> list[junit.JunitCase]:
        """Return a test case per image and workload, and per part that was left out."""
        cases = junit_cases(self.request.left_out, group="left out")
        for workload, report in self._reports_with_workload_names():
            image, container = report.container_image.image, report.container_image.container
            case = junit.JunitCase(workload or "images", f"{image} ({container})" if container else image)
            if report.verdict is Verdict.DENY:
                causes = refusals(report)
                details = [f"{describe(cause)}. Next: {cause.command_line_step}" for cause in causes]
                status = junit.FAILED if has_definite_refusal(report) else junit.UNDECIDED
                case = replace(case, status=status, message=describe(causes[0]), details=details)
            cases.append(case)
        return cases

    def _reports_with_workload_names(self) -> Iterator[tuple[str, Report]]:
        """Yield every report with the name of its workload, which is empty for an image without a manifest."""
        for workload, reports in self.groups:
            name = f"{workload.kind} {workload.namespace}/{workload.name}" if workload else ""
            for report in reports:
                yield name, report

    def page(self) -> str:
        """Return the result as an HTML page."""
        groups = [
            html.ImageGroup(workload_title(workload) if workload else "", reports) for workload, reports in self.groups
        ]
        cluster = self.request.cluster
        source = live_cluster.describe(cluster) if cluster else ""
        return html.page(groups, time.time(), source, lines(self.request.left_out))

    def print_notes(self) -> None:
        """Print notes about skipped objects and unmatched images that the user may not expect."""
        skipped = self.request.images.skipped
        if skipped:
            kinds = ", ".join(f"{count} {kind}" for kind, count in sorted(skipped.items()))
            note(f"skipped objects that may run images; add their kinds to imagePaths in the settings: {kinds}")
        unmatched = [report for report in self.reports if report.reason and report.reason.code is Code.UNMATCHED]
        allowed = [report for report in unmatched if report.verdict is Verdict.ALLOW]
        if allowed:
            note(f"allowed images that no cluster policy matches: {len(allowed)} of {len(self.reports)} (see --unmatched)")
        if unmatched and self.request.denies_unmatched_by_default:
            note(
                "images that no cluster policy matches are denied by default. In the cluster the setting unmatchedImages "
                "applies: add --config FILE or --unmatched"
            )


def _output_object(workload: ManifestWorkload | None) -> output_models.Object | None:
    if workload is None:
        return None
    return output_models.Object(workload.file, workload.kind, workload.namespace, workload.name)


def add_images(parser: argparse.ArgumentParser) -> None:
    """Add `IMAGE…`, `-f` and `--running`."""
    parser.add_argument("image", nargs="*", metavar="IMAGE", help="image with a tag or digest")
    parser.add_argument(
        "-f",
        "--filename",
        action="append",
        type=Path,
        metavar="FILE|DIR",
        help="Kubernetes manifests (YAML or JSON), or a list of images; - for standard input; may be repeated",
    )
    running.add_running(parser)
    options.add_parallel(parser, "workloads of --running")


def add_fail_on_skipped(parser: argparse.ArgumentParser) -> None:
    """Add `--fail-on-skipped`."""
    parser.add_argument(
        "--fail-on-skipped",
        choices=tuple(_FAILING_KINDS),
        help="exit with 3 if -f has objects of unknown kinds: those that seem to name images, or all, and placeholders",
    )


def evaluate(arguments: argparse.Namespace) -> EvaluatedRequest:
    """Evaluate the images of the command line.

    Raises:
        Invalid: The images are not given, or given in both ways; an image name, manifest, key or policy cannot be used;
            or neither flags nor a cluster name policies.
        Undecided: The policies of the cluster could not be read.
    """
    if bool(arguments.image) == bool(arguments.filename):
        problem = "IMAGE and -f do not work together" if arguments.image else "no image is given"
        raise Invalid(Code.INVALID_REFERENCE, problem, expected="either IMAGE or -f")
    if arguments.label and arguments.filename:
        raise Invalid(Code.INVALID_USAGE, "does not work with -f", field="--label", expected="labels in the manifests")
    if arguments.policy or trust_flags.names_signer(arguments):
        request = _request_by_flags(arguments)
    else:
        request = asyncio.run(_request_by_cluster(arguments))

    with waiting_notice(_describe_registries(request.images.subjects)):
        evaluation = asyncio.run(_evaluate_request(request, arguments))

    # Explain two differences from cosign: an attestation does not replace the signature, and a regexp must match in full.
    if arguments.attestation_type and any(map(_lacks_only_the_signature, evaluation.reports)):
        note("the attestations are verified, but a signature is required too; `sigward verify-attestation` needs none")
    refusal_codes = {finding.reason.code for report in evaluation.reports for finding in refusals(report)}
    trust_flags.print_regexp_rule(arguments, refusal_codes)
    return evaluation


def evaluate_again(request: EvaluationRequest, arguments: argparse.Namespace) -> EvaluatedRequest:
    """Evaluate a changed copy of a request, without reading its files again."""
    return asyncio.run(_evaluate_request(request, arguments))


def _request_by_flags(arguments: argparse.Namespace) -> EvaluationRequest:
    settings = options.settings(arguments)
    images = read_images(arguments, settings, arguments.namespace)
    flag_policy = trust_flags.read_flag_policy(arguments, settings.limits)
    if flag_policy:
        # Flags such as `--key` describe the signer, and a policy is generated from them. A registry that a policy names may
        # have a private IP address. The author of a manifest must not gain that access, so the policy names only the
        # repositories of the IMAGE arguments. With `-f` there are none, and the policy matches every image.
        typed_repositories = session.repositories_of(arguments.image)
        policies = session.compile_flags(flag_policy, typed_repositories, CommandRoots(settings))
    else:
        policies = session.compile_files(arguments.policy, CommandRoots(settings), images.namespaces)
        session.print_skipped_policies(images.subjects, policies, settings)
        _print_unused_exceptions(images.subjects, policies, settings)
    return _request(arguments, images, settings, policies)


async def _request_by_cluster(arguments: argparse.Namespace) -> EvaluationRequest:
    async with live_cluster.open_cluster(arguments) as cluster:
        images = read_images(arguments, cluster.settings, arguments.namespace or cluster.namespace)
        namespaces = {subject.workload.namespace for subject in images.subjects} - {""}
        policies = await cluster.policies(namespaces, images.namespaces)
        _print_unused_exceptions(images.subjects, policies, cluster.settings)
        request = _request(arguments, images, cluster.settings, policies, has_installed=cluster.has_settings)
        enforcement = await cluster.enforcement(policies)
        omissions = left_out.in_order([*request.left_out, *cluster.left_out, *enforcement.left_out(images.subjects)])
        return replace(request, cluster=cluster.document(namespaces), left_out=omissions)


def _request(
    arguments: argparse.Namespace,
    images: RequestedImages,
    settings: Settings,
    policies: Snapshot,
    *,
    has_installed: bool = False,
) -> EvaluationRequest:
    """Return a request without a cluster. `has_installed` says that the settings are those of an installation."""
    subfolders = SubfolderPolicies(arguments.policy or (), policies, settings)
    omissions = subfolders.left_out(images.subjects)
    if images.manifests:
        effects = options.settings_file_effects(arguments, has_installed=has_installed)
        failing_kinds = _FAILING_KINDS.get(getattr(arguments, "fail_on_skipped", None), ())
        omissions += left_out.as_incomplete(left_out.of_manifests(images.manifests, effects), *failing_kinds)
    return EvaluationRequest(
        images,
        settings,
        policies,
        cluster=None,
        denies_unmatched_by_default=not (arguments.config or arguments.unmatched or has_installed),
        subfolders=subfolders,
        left_out=left_out.in_order(omissions),
    )


def _print_unused_exceptions(subjects: Sequence[Subject], policies: Snapshot, settings: Settings) -> None:
    """Print a note for exceptions that have no effect: they are invalid, have expired, or need a namespace."""
    for name, reason in policies.void_exceptions(time.time()):
        note(f"exception {name} is invalid and has no effect: {reason}")
    for exception in policies.exceptions:
        matching_subjects = list(_subjects_matching(exception, subjects, settings))
        if matching_subjects and time.time() >= exception.until:
            note(f"exception {exception.name} expired at {format_expiry(exception)} and has no effect")
        elif exception.namespaces is not None and any(not subject.workload.namespace for subject in matching_subjects):
            namespaces = ", ".join(sorted(exception.namespaces)[:_MAX_LISTED_NAMESPACES])
            note(f"exception {exception.name} applies only to namespace {namespaces}: add -n")


def _subjects_matching(exception: TrustException, subjects: Sequence[Subject], settings: Settings) -> Iterator[Subject]:
    """Yield the subjects with an image that the exception names, in any namespace."""
    for subject in subjects:
        with contextlib.suppress(Invalid):  # the evaluation reports an invalid image name
            repositories = settings.matched_repositories(Reference.parse(subject.image))
            if any(pattern.matches(repository) for pattern in exception.images for repository in repositories):
                yield subject


def _describe_registries(subjects: Sequence[Subject]) -> str:
    """Name the registries of the images for the message "waiting for …"."""
    names = set()
    for subject in subjects:
        with contextlib.suppress(Invalid):  # the evaluation reports an invalid image name
            names.add(Reference.parse(subject.image).repository.registry)
    return ", ".join(sorted(names)) if len(names) <= _MAX_LISTED_REGISTRIES else f"{len(names)} registries"


async def _evaluate_request(request: EvaluationRequest, arguments: argparse.Namespace) -> EvaluatedRequest:
    """Evaluate all images at once, and group the reports as the images are grouped."""
    # These registries may have a private IP address: those of the IMAGE arguments, and those that a policy names.
    named_registries = session.registries_of(arguments.image) | request.policies.named_registries
    async with session.open_session(request.settings, arguments.timeout, named_registries) as gate_session:
        evaluated = await gate_session.evaluate(request.images.subjects, request.policies)
        evaluated = await mention_attached_sboms(evaluated, gate_session, request.settings)
    reports = map(request.subfolders.added_to, evaluated, request.images.subjects)
    groups = []
    for workload, subjects in request.images.groups:  # there is a report for each subject, in the same order
        groups.append((workload, tuple(islice(reports, len(subjects)))))
    return EvaluatedRequest(request, tuple(groups))


def _lacks_only_the_signature(report: Report) -> bool:
    """Whether the only requirement that did not pass is the image's signature, which the flags' policy names `SIGNED`."""
    requirements = (requirement for policy in report.policies for requirement in policy.requirements)
    return [result.name for result in requirements if result.outcome is not Outcome.PASS] == [SIGNED]
