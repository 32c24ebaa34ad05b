"""Evaluate the workloads and feeds of a cluster with and without a key (ADR 0096).

The key is taken away by a revocation that exists only in memory. Unlike a removal from the resources, this also works for
an authority that has no other key yet.
"""

import asyncio
from collections.abc import Collection, Hashable, Sequence
from typing import TYPE_CHECKING, Final, cast

from controller.base.errors import Code, Invalid
from controller.base.structs import replace
from controller.gate.decision.report import Report, Verdict
from controller.gate.decision.revoked_signers import revoked_by
from controller.inspection.evaluation.inventory import Inventory
from controller.inspection.evaluation.workload_reports import evaluate_under_each
from controller.inspection.evaluation.workloads import OwnedWorkload
from controller.inspection.inputs import left_out
from controller.inspection.inputs.compilation import compile_fetching
from controller.inspection.inputs.trusted_roots import CommandRoots
from controller.inspection.keys.differences import why_undecided, with_discarded_feeds, worse_requirements
from controller.inspection.keys.places import find_places
from controller.inspection.keys.revocation import revoking_policy
from controller.json_models.key_models import DependentImage, KeyRemoval
from controller.json_models.output_models import LeftOut, Object
from controller.messages import mirror_notes
from controller.output import exit_codes
from controller.policy.api.files import ADVISORY_FEED, Document
from controller.policy.compile.compiled import Snapshot
from controller.policy.compile.references import ReferencedObjects

if TYPE_CHECKING:
    from controller.json_models.output_models import Cluster, ExitCode

_NOT_SIGNED: Final = frozenset({Code.REVOKED, Code.WRONG_KEY, Code.NO_EVIDENCE})
_ADD_IMAGES: Final = "to compare such an image, give it a Deployment with --replicas 0 in its namespace"
"""Other commands advise -f, which the comparison does not accept."""


def try_removal(fingerprint: str, inventory: Inventory, time_limit: float, parallel: int) -> KeyRemoval:
    """Return what gets worse without a key. `inventory` was read for `Purpose.KEY_REMOVAL`.

    Raises:
        Invalid: Nothing lists the key. Otherwise the file of another key would make the removal look safe.
    """
    documents, roots = inventory.documents, CommandRoots(inventory.settings)
    omissions = left_out.as_incomplete(inventory.left_out, "Policies", "Exceptions", "Settings")
    omissions = [replace(each, next=_ADD_IMAGES) if each.what in {"Templates", "NamedImage"} else each for each in omissions]
    found = find_places(fingerprint, documents, ReferencedObjects(roots.kms_keys.add_to(documents)))
    if not found.places:
        omissions += found.left_out
        if not any(omission.incomplete for omission in omissions):
            problem = "no feed, and no policy for these workloads, lists this key"
            expected = "a key that `sigward verify --where-trusted` finds"
            raise Invalid(Code.INVALID_KEY, problem, field="--without-key", expected=expected, found=f"sha256:{fingerprint}")
    possible_places = (*found.places, *(place for place, _ in found.unread))
    feeds = sorted({place.name for place in possible_places if place.kind == ADVISORY_FEED})

    before = compile_fetching(documents, 1, roots, more_feeds=feeds)
    after = compile_fetching(_without_key(documents, fingerprint, feeds), 2, roots, more_feeds=feeds)
    comparison = _Comparison(before, after)
    for name in feeds:
        comparison.add_feed(name)
    snapshots = (before, after, replace(before, number=3, exceptions=()))
    asyncio.run(evaluate_under_each(snapshots, inventory, time_limit, parallel, comparison.add_workload))

    omissions += sorted(comparison.undecided, key=str)
    omissions += (left_out.entry("Documents", note) for note in mirror_notes.of_images(comparison.with_mirrors.values()))
    if policy := revoked_by(before.policies).get(f"key:sha256:{fingerprint}"):
        message = f"policy {policy} already revokes this key, and the effects of that revocation are not listed"
        omissions.append(left_out.entry("Policies", message, "`sigward report` shows the refused and the warned workloads"))
    images = comparison.dependent_images()
    exit_code: ExitCode = exit_codes.PASS
    if any(omission.incomplete for omission in omissions):
        exit_code = exit_codes.UNDECIDED
    elif images or comparison.discarded_feeds:
        exit_code = exit_codes.REFUSED
    return KeyRemoval(
        version=1,
        exit_code=exit_code,
        fingerprint=f"sha256:{fingerprint}",
        workloads=len(inventory.workloads.items),
        images=images,
        discarded_feeds=comparison.discarded_feeds,
        cluster=cast("Cluster", inventory.cluster),  # this purpose always reads a cluster
        left_out=list(left_out.in_order(omissions)),
    )


def _without_key(documents: Sequence[Document], fingerprint: str, feeds: Collection[str]) -> list[Document]:
    """Revoke the key. A feed whose `authority` changes cannot fall back to the build in its status, so drop that."""
    changed = [
        Document({**each.value, "status": {}}) if each.kind == ADVISORY_FEED and each.name in feeds else each
        for each in documents
    ]
    return [*changed, Document(revoking_policy(f"without-key-{fingerprint[:12]}", fingerprint))]


class _Comparison:
    """Collects the differences between the policies with the key (`before`) and without it (`after`)."""

    def __init__(self, before: Snapshot, after: Snapshot) -> None:
        self._before = before
        self._after = after
        self._missing_feeds = {policy.id: left_out.missing_feeds(policy) for policy in before.policies}
        self._images: list[DependentImage] = []
        self._digests_not_passing: set[str] = set()
        self.discarded_feeds: list[str] = []
        self.undecided: set[LeftOut] = set()
        self.with_mirrors: dict[Hashable, Report] = {}

    def add_feed(self, name: str) -> None:
        old, new = self._before.feeds[name], self._after.feeds[name]
        if new.loaded:
            return
        if old.loaded and new.fetch_failure and new.fetch_failure.code in _NOT_SIGNED:
            self.discarded_feeds.append(name)
        else:
            reason = old.invalid_reason or old.fetch_failure or new.fetch_failure
            self.undecided.add(left_out.entry("Policies", f"feed {name} could not be compared: {reason}", incomplete=True))

    def add_workload(self, workload: OwnedWorkload, reports: Sequence[Sequence[Report]]) -> None:
        images: list[DependentImage] = []
        for before, after, without_exceptions in zip(*reports, strict=True):
            name, digest = before.container_image.image.partition("@")[0], str(before.digest or "")
            if before.mirrors:
                self.with_mirrors[before.container_image.image, before.mirrors] = before
            missing_feeds = [omission for result in before.policies for omission in self._missing_feeds[result.policy]]
            self.undecided.update(missing_feeds)
            is_known = not (missing_feeds or without_exceptions.undecided) and without_exceptions.digest == before.digest
            if not is_known or without_exceptions.enforced is Verdict.DENY:
                self._digests_not_passing.add(digest)
            after_removal = with_discarded_feeds(after, self.discarded_feeds)
            if reason := why_undecided(before, after_removal):
                self.undecided.add(left_out.workloads(f"{workload.title} is undecided: {name}: {reason}"))
            image = DependentImage(
                object=Object("", workload.kind, workload.namespace, workload.name),
                idle=workload.is_idle,
                image=name,
                digest=digest,
                passes_today=False,  # known only after the last workload
                requirements=list(worse_requirements(before, after_removal)),
            )
            if image.requirements and image not in images:  # the Pods of a workload repeat its template
                images.append(image)
        self._images += images

    def dependent_images(self) -> list[DependentImage]:
        images = (replace(image, passes_today=image.digest not in self._digests_not_passing) for image in self._images)
        return sorted(images, key=lambda image: (image.object.namespace, image.object.name, image.object.kind))
