"""`sigward prune`: remove the vulnerability scans that later scans have replaced."""

import argparse
import asyncio
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Invalid, Undecided
from controller.base.model.reference import Reference
from controller.base.parsing import text_files
from controller.base.settings import Settings
from controller.base.units import MIB
from controller.cli.cluster.connection import read_environment
from controller.cli.commands.prune.text import image_lines
from controller.cli.inputs import options
from controller.inspection.cluster import connection as live_cluster
from controller.inspection.evaluation import session
from controller.inspection.inputs.compilation import compile_fetching
from controller.inspection.inputs.files import STANDARD_INPUT
from controller.inspection.inputs.trusted_roots import CommandRoots
from controller.inspection.prune.images import open_pruner
from controller.json_models import output_models
from controller.json_models.prune_models import PrunedImage, Pruning
from controller.messages.sanitize import clean
from controller.output import exit_codes, json
from controller.output.notes import note
from controller.output.tree import write
from controller.policy.compile.compiled import Snapshot

_MAX_LIST_BYTES: Final = 16 * MIB
_EXAMPLES: Final = """\
  sigward prune registry.example.com/shop/web:1.4                  print the scans that a later scan repeats
  sigward prune - --older-than 15d --delete                        also remove old scans; reads images from standard input

A scan goes only if a later scan by the same signer and scanner stays. Whether it passes a policy plays no part.
Signatures, SBOMs, OpenVEX documents and scans that cannot be verified always stay.
Do not attest an image at the same time: two changes of a tag can overwrite each other.

exit status: 0 whatever the scans have found, 1 a platform has no trusted and usable scan,
             2 no images, or wrong usage or input, 3 an error stopped the work on an image
"""


def configure(parser: argparse.ArgumentParser) -> None:
    """Add the arguments."""
    options.describe(parser, "Remove the vulnerability scans that later scans have replaced from a registry.", _EXAMPLES)
    parser.add_argument("images", nargs="+", metavar="IMAGE", help="image or index; - for standard input, one on each line")
    parser.add_argument(
        "--older-than",
        type=_parse_age,
        metavar="DURATION",
        help="also remove scans that were signed longer ago; must exceed the longest maxAge of any cluster",
    )
    parser.add_argument("--delete", action="store_true", help="change the registry (default: only print what would go)")
    group = parser.add_argument_group("trusted signers", "Without --policy, the policies of the cluster apply.")
    options.add_kubeconfig(group)
    group.add_argument(
        "--policy",
        "--policies",
        action="append",
        type=options.path,
        metavar="FILE|DIR",
        help="policies (YAML or JSON); may be repeated",
    )
    options.add_registry(parser, reads_cluster=True)
    options.add_output(parser)


def _parse_age(text: str) -> float:
    seconds = options.seconds(text)
    if seconds <= 0:
        raise argparse.ArgumentTypeError("expected a duration of more than 0, such as 15d")
    return seconds


class _Policies(Struct, frozen=True):
    """The visible policies. `are_complete` is false if the user may not list the TrustPolicies of the cluster."""

    settings: Settings
    snapshot: Snapshot
    cluster: output_models.Cluster | None = None
    are_complete: bool = True


def run(arguments: argparse.Namespace) -> int:
    """Prune the images and return the exit status.

    Raises:
        SigwardError: There is no image, or the policies cannot be used.
    """
    images = _read_images(arguments.images, arguments.policy or ())
    if arguments.policy:
        settings = options.settings(arguments)
        policies = _Policies(settings, session.compile_files(arguments.policy, CommandRoots(settings), fetches_feeds=False))
    else:
        policies = asyncio.run(_read_cluster(arguments))
    results = asyncio.run(_prune_all(images, policies, arguments))
    code: output_models.ExitCode = exit_codes.PASS
    if any(each.result == "Error" for each in results):
        code = exit_codes.UNDECIDED
    elif any(each.result == "NoScan" for each in results):
        code = exit_codes.REFUSED
    if arguments.output == "json":
        write(json.encode(Pruning(json.FORMAT_VERSION, code, arguments.delete, results, policies.cluster)))
    elif not arguments.delete and any(each.removals for each in results):
        note("nothing was changed: add --delete to remove these scans")
    return code


def _read_images(words: Sequence[str], policy_files: Sequence[Path]) -> list[str]:
    """Return the distinct images. A wrong line of the list is only an error of that image, because programs write it."""
    images = [word for word in words if word != STANDARD_INPUT]
    for image in images:
        Reference.parse(image)  # only validates
    if STANDARD_INPUT in words:
        if STANDARD_INPUT in map(str, policy_files):
            raise Invalid(Code.INVALID_USAGE, "standard input already has the images", field="--policy", expected="a file")
        text = text_files.decode(sys.stdin.buffer.read(_MAX_LIST_BYTES + 1), "standard input", _MAX_LIST_BYTES)
        images += filter(None, (line.partition("#")[0].strip() for line in text.splitlines()))
    if not images:
        raise Invalid(Code.INVALID_USAGE, "standard input has no image", expected="an image on each line")
    return list(dict.fromkeys(images))


async def _read_cluster(arguments: argparse.Namespace) -> _Policies:
    """Read the cluster policies and the TrustPolicies of all namespaces, because any of them may need an old scan."""
    environment = read_environment(arguments)
    if not live_cluster.is_configured(environment):
        expected = "--policy, or a cluster's kubeconfig (--kubeconfig, $KUBECONFIG, ~/.kube/config)"
        raise Invalid(Code.INVALID_POLICY, "there are no policies that name the trusted signers", expected=expected)
    async with live_cluster.open_configured(environment) as cluster:
        from controller.inspection.cluster.policies import list_documents, read_policies  # noqa: PLC0415 - an extra
        from controller.kube import resources  # noqa: PLC0415

        limits, are_complete = cluster.settings.limits, True
        try:
            namespaces = {
                each.namespace for each in await list_documents(cluster.client, resources.TRUST_POLICIES, "", limits)
            }
        except Undecided as error:
            if error.reason.code is not Code.UNAUTHORIZED:
                raise
            namespaces, are_complete = set(), False
        documents = (await read_policies(cluster.client, namespaces, limits, {})).documents
        snapshot = compile_fetching(documents, 1, CommandRoots(cluster.settings), fetches_feeds=False)
        return _Policies(cluster.settings, snapshot, cluster.document(namespaces), are_complete)


async def _prune_all(images: Sequence[str], policies: _Policies, arguments: argparse.Namespace) -> list[PrunedImage]:
    """Prune one image after the other, because two names may share a platform. Print each result at once."""
    older_than = arguments.older_than
    if older_than is not None and not policies.are_complete:
        note("--older-than does not apply, because you may not list the TrustPolicies of all namespaces")
        older_than = None
    named_registries = set(policies.snapshot.named_registries)
    named_registries |= session.registries_of(word for word in arguments.images if word != STANDARD_INPUT)
    stream = sys.stderr if arguments.output == "json" else sys.stdout
    results = []
    async with open_pruner(policies.snapshot, policies.settings, named_registries, arguments.timeout, time.time) as pruner:
        for number, image in enumerate(images, 1):
            results.append(await pruner.prune(image, older_than, deletes=arguments.delete))
            headline, *details = image_lines(results[-1], deletes=arguments.delete)
            for line in (f"[{number}/{len(images)}] {headline}", *details):
                write(clean(line), stream)
            stream.flush()
    return results
