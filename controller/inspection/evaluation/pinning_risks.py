"""Find the images of operators that may fail once their Pods are pinned. No I/O."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress

from controller.base.errors import Invalid
from controller.base.model.reference import Reference
from controller.base.settings import Settings
from controller.gate.admission.subject import Subject
from controller.gate.decision.matching import match_policies
from controller.inspection.evaluation.workloads import OwnedWorkload
from controller.inspection.inputs import left_out
from controller.json_models.output_models import LeftOut
from controller.policy.compile.compiled import Snapshot
from controller.tools.pinning.operators import is_listed, pinning_note


def pinning_risks(
    workloads: Iterable[OwnedWorkload], policies: Snapshot | None, settings: Settings, suggested: Collection[str] = ()
) -> list[LeftOut]:
    """Return one entry if the policies, or new ones for the `suggested` repositories, would pin such an image in Enforce."""
    if not settings.mutate:
        return []
    note = pinning_note(
        str(reference.repository)
        for subject, reference in _listed_tags(workloads)
        if str(reference.repository) in suggested or (policies and _would_pin(subject, reference, policies, settings))
    )
    return [left_out.entry("Pinning", note)] if note else []


def _would_pin(subject: Subject, reference: Reference, policies: Snapshot, settings: Settings) -> bool:
    matched = match_policies(policies, subject.workload, reference, second_name=settings.second_name).all
    # Nothing advises to enforce a policy that only revokes signers.
    return any(not each.keep_tag_reason and (each.would_pin or not each.only_revokes_signers) for each in matched)


def _listed_tags(workloads: Iterable[OwnedWorkload]) -> Iterator[tuple[Subject, Reference]]:
    """Yield the images of listed operators that a Pod or template names without a digest."""
    is_listed_by_name: dict[str, bool] = {}
    for subject, written in (each for workload in workloads for each in _written_names(workload)):
        if "@" in written or is_listed_by_name.get(written) is False:
            continue
        with suppress(Invalid):  # the evaluation reports an invalid name
            reference = Reference.parse(written)
            is_listed_by_name[written] = is_listed(str(reference.repository))
            if is_listed_by_name[written]:
                yield subject, reference


def _written_names(workload: OwnedWorkload) -> Iterator[tuple[Subject, str]]:
    """Yield each image with its name in the spec. The subject of a running Pod has the kubelet's digest."""
    if not workload.pods:  # it is from a file
        yield from ((subject, subject.image) for subject in workload.subjects)
    for pod in workload.pods:
        for subject, image in zip(pod.subjects, pod.images or [None] * len(pod.subjects), strict=True):
            yield subject, image.written if image else subject.image
