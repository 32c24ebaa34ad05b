"""Collect the workloads and policies for `sigward report` and `sigward find`. Nothing is evaluated here.

Workloads come from `-f`, and policies from `--policy`. The cluster of the kubeconfig supplies whichever is not given.
"""

import argparse
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct

from controller.base.errors import Code, Invalid
from controller.base.settings import Settings, Unmatched
from controller.base.structs import replace
from controller.cli.cluster import connection as live_cluster
from controller.cli.evaluation import running
from controller.cli.inputs import options
from controller.inspection.evaluation import session
from controller.inspection.evaluation.subfolder_policies import SubfolderPolicies
from controller.inspection.evaluation.workloads import Workloads, read_files, with_images
from controller.inspection.inputs import left_out
from controller.inspection.inputs.trusted_roots import CommandRoots
from controller.policy.compile import compile_policies
from controller.policy.compile.compiled import Snapshot
from controller.report import output_models
from controller.report.output_models import LeftOut

if TYPE_CHECKING:
    from controller.inspection.cluster.enforcement import Enforcement


class Inventory(Struct, frozen=True):
    """Workloads, and everything that they are evaluated with.

    Attributes:
        workloads: The workloads.
        policies: The policies.
        settings: The settings.
        left_out: Everything that was not read, of the workloads, the policies and the settings.
        subfolders: The policies that are not read because they are in subfolders of `--policy`.
        cluster: None if files supply workloads and policies.
        enforcement: Where the policies are enforced; None if they come from files.
    """

    workloads: Workloads
    policies: Snapshot
    settings: Settings
    left_out: tuple[LeftOut, ...]
    subfolders: SubfolderPolicies
    cluster: output_models.Cluster | None = None
    enforcement: "Enforcement | None" = None


def add_inventory(parser: argparse.ArgumentParser) -> None:
    """Add `-f`, `--policy`, `--namespace` and `--kubeconfig`. The command also needs `options.add_registry`."""
    group = parser.add_argument_group("workloads and policies")
    group.add_argument(
        "-f",
        "--filename",
        action="append",
        default=[],
        type=Path,
        metavar="FILE|DIR",
        help="manifests or a list of images; - for standard input; may be repeated (default: the running workloads)",
    )
    group.add_argument(
        "--policy",
        "--policies",
        action="append",
        default=[],
        type=Path,
        metavar="FILE|DIR",
        help="policies (YAML or JSON); may be repeated (default: the policies of the cluster)",
    )
    group.add_argument(
        "-n", "--namespace", default="", help="namespace to read (default: all), or that of manifests without one"
    )
    options.add_kubeconfig(group)


async def read_inventory(
    arguments: argparse.Namespace, *, with_excluded: bool = False, needs_policies: bool = True, fetches_feeds: bool = True
) -> Inventory:
    """Read the workloads and policies that the flags name. The cluster supplies the part that no flag names.

    `with_excluded` adds the namespaces that the settings exclude from re-verification. Without `needs_policies`, files
    need no cluster, and a cluster needs no Sigward. Without `fetches_feeds`, the policies are not fit for a verdict.

    Raises:
        SigwardError: A file or the cluster cannot be used, or there is no workload.
    """
    has_files = bool(arguments.filename or getattr(arguments, "images", ()))
    has_cluster = live_cluster.is_configured(arguments)
    if has_files and (arguments.policy or not (needs_policies or has_cluster)):
        settings = _allow_unmatched_by_default(options.settings(arguments), arguments)
        workloads = _read_given(arguments, arguments.namespace, settings)
        policies = _no_policies(settings)
        if arguments.policy:
            roots = CommandRoots(settings)
            policies = session.compile_files(arguments.policy, roots, workloads.namespaces, fetches_feeds=fetches_feeds)
        return _inventory(arguments, workloads, policies, settings)
    if not has_cluster:
        expected = "a kubeconfig (--kubeconfig, $KUBECONFIG, ~/.kube/config), or both -f MANIFESTS and --policy DIR"
        raise Invalid(Code.INVALID_USAGE, "there is no cluster to read", expected=expected)
    if has_files:
        return await _read_files_with_cluster_policies(arguments, needs_policies=needs_policies, fetches_feeds=fetches_feeds)
    return await _read_running_workloads(
        arguments, with_excluded=with_excluded, needs_policies=needs_policies, fetches_feeds=fetches_feeds
    )


def _read_given(arguments: argparse.Namespace, namespace: str, settings: Settings, effects: str = "") -> Workloads:
    """Return the workloads of `-f`, and the images of the command line."""
    workloads = read_files(arguments.filename, namespace, settings, effects) if arguments.filename else Workloads(())
    return with_images(workloads, getattr(arguments, "images", ()), namespace)


def _no_policies(settings: Settings) -> Snapshot:
    return compile_policies((), 1, settings.limits)


async def _cluster_policies(
    cluster: live_cluster.LiveCluster, workloads: Workloads, *, is_needed: bool, fetches_feeds: bool
) -> Snapshot:
    """Return the policies of the cluster. Unless they are needed, there are none if Sigward is not installed."""
    namespaces = {workload.namespace for workload in workloads.items} - {""}
    try:
        return await cluster.policies(namespaces, workloads.namespaces, fetches_feeds=fetches_feeds)
    except Invalid:
        if is_needed:
            raise
        return _no_policies(cluster.settings)


async def _read_files_with_cluster_policies(
    arguments: argparse.Namespace, *, needs_policies: bool, fetches_feeds: bool
) -> Inventory:
    """Combine the workloads in the files of `-f` with the policies of the cluster."""
    async with live_cluster.open_configured(arguments) as cluster:
        effects = options.settings_file_effects(arguments, has_installed=True) if cluster.has_settings else ""
        workloads = _read_given(arguments, arguments.namespace or cluster.namespace, cluster.settings, effects)
        policies = await _cluster_policies(cluster, workloads, is_needed=needs_policies, fetches_feeds=fetches_feeds)
        settings = cluster.settings if cluster.has_settings else _allow_unmatched_by_default(cluster.settings, arguments)
        return await _cluster_inventory(arguments, workloads, policies, settings, cluster)


async def _read_running_workloads(
    arguments: argparse.Namespace, *, with_excluded: bool, needs_policies: bool, fetches_feeds: bool
) -> Inventory:
    """Combine the running workloads with the policies of `--policy`, or else with the cluster's policies."""
    wanted_namespaces = [arguments.namespace] if arguments.namespace else []
    async with running.open_running(arguments, wanted_namespaces, with_excluded=with_excluded) as (cluster, workloads):
        if arguments.policy:
            policies = await running.compile_for_cluster(arguments.policy, cluster, workloads, fetches_feeds=fetches_feeds)
        else:
            policies = await _cluster_policies(cluster, workloads, is_needed=needs_policies, fetches_feeds=fetches_feeds)
        settings = cluster.settings
        # Do not report an image as denied only because no policy matches it. With `--policy`, another policy of the cluster
        # may match it. Without the cluster's settings, we do not know whether it denies such images.
        if arguments.policy or not cluster.has_settings:
            settings = _allow_unmatched_by_default(settings, arguments)
        return await _cluster_inventory(arguments, workloads, policies, settings, cluster)


def _inventory(arguments: argparse.Namespace, workloads: Workloads, policies: Snapshot, settings: Settings) -> Inventory:
    subfolders = SubfolderPolicies(arguments.policy or (), policies, settings)
    subjects = [subject for workload in workloads.items for subject in workload.subjects]
    omissions = (*workloads.left_out, *subfolders.left_out(subjects), *left_out.invalid_exceptions(policies))
    return Inventory(workloads, policies, settings, left_out.in_order(omissions), subfolders)


async def _cluster_inventory(
    arguments: argparse.Namespace,
    workloads: Workloads,
    policies: Snapshot,
    settings: Settings,
    cluster: live_cluster.LiveCluster,
) -> Inventory:
    """Return the inventory with everything that is unknown about the cluster."""
    inventory = _inventory(arguments, workloads, policies, settings)
    namespaces = {workload.namespace for workload in workloads.items} - {""}
    enforcement = None
    if arguments.policy:
        enforcement_omissions = [left_out.POLICIES_FROM_FILES]
    else:
        enforcement = await cluster.enforcement(policies)
        enforcement_omissions = enforcement.left_out(
            subject for workload in workloads.items for subject in workload.subjects
        )
    omissions = left_out.in_order([*inventory.left_out, *cluster.left_out, *enforcement_omissions])
    return replace(inventory, left_out=omissions, cluster=cluster.document(namespaces), enforcement=enforcement)


def _allow_unmatched_by_default(settings: Settings, arguments: argparse.Namespace) -> Settings:
    """Return the settings with `unmatchedImages: Allow`, unless `--config` or `--unmatched` decides that.

    Commands deny an image that no policy matches by default, but a cluster admits it by default. Use this when the result
    should predict a cluster whose setting is not known.
    """
    if arguments.config or getattr(arguments, "unmatched", None):
        return settings
    return settings.model_copy(update={"unmatched_images": Unmatched.ALLOW})
