"""The workloads to inspect, from a cluster or from manifests and image lists."""

import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec import Struct

from controller.base.errors import Code, Invalid
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.admission.pods import ImageTable
from controller.gate.admission.subject import Subject
from controller.inspection.evaluation import session
from controller.inspection.inputs import image_lists, left_out, manifests
from controller.inspection.inputs.files import STANDARD_INPUT, file_errors, read_file
from controller.inspection.inputs.manifest_files import MAX_MANIFEST_BYTES
from controller.output.notes import note
from controller.policy.api.files import Document
from controller.report.output_models import LeftOut

if TYPE_CHECKING:
    from controller.kube.running_pods import Pod


class OwnedWorkload(Struct, frozen=True):
    """An object with the images of all its Pods. `owner` is its team. An image list has no kind and no namespace.

    A workload of a cluster also has the `pods` that its `subjects` come from. `is_partial` says that a Pod or a
    template of it could not be read, so that it may have further images.
    """

    namespace: str
    kind: str
    name: str
    owner: str
    subjects: tuple[Subject, ...]
    pods: "tuple[Pod, ...]" = ()
    is_partial: bool = False

    @property
    def title(self) -> str:
        """Kind, namespace and name."""
        return f"{self.kind} {self.namespace}/{self.name}" if self.kind else self.name


class Workloads(Struct, frozen=True):
    """Workloads and their Namespaces.

    `left_out` describes the objects whose images are unknown. `idle` are the templates of suspended workloads and of those
    without replicas, if they were asked for. If there are only these, the caller names them and raises `nothing_runs`.
    """

    items: Sequence[OwnedWorkload]
    namespaces: Sequence[Document] = ()
    left_out: Sequence[LeftOut] = ()
    idle: Sequence[OwnedWorkload] = ()
    nothing_runs: Invalid | None = None


def labels_of(namespaces: Iterable[Document]) -> dict[str, Mapping[str, str]]:
    """Return the labels of Namespaces by name."""
    labels_by_name = {
        namespace.name: namespace.value["metadata"].get("labels") for namespace in namespaces if namespace.name
    }
    return {name: labels for name, labels in labels_by_name.items() if isinstance(labels, dict)}


def owner_of(subject: Subject, namespaces: Mapping[str, Mapping[str, str]], settings: Settings) -> str:
    """Return the team that owns a workload: the value of the first label in the setting `ownerLabels` that it has.

    `namespaces` has the labels by namespace. A label of the Pod overrides the same label of its namespace.
    """
    labels = {**namespaces.get(subject.workload.namespace, {}), **subject.workload.labels}
    for name in settings.reverification.owner_labels:
        if name in labels:
            return str(labels[name])
    return ""


def unconfirmed_images(items: Iterable[OwnedWorkload]) -> list[LeftOut]:
    """Describe the running images for which the node has reported no manifest, so that only their tag is known."""
    names = {
        image.written
        for workload in items
        for pod in workload.pods
        for image in pod.images
        if image and image.needs_confirmation(is_mirror=pod.is_mirror) and (image.reported is None or image.is_config)
    }
    message = f"the present images of these names were read, but the nodes may run others: {left_out.listed(names)}"
    return [left_out.entry("Workloads", message)] if names else []


def read_files(paths: Sequence[Path], namespace: str, settings: Settings, settings_file_effects: str = "") -> Workloads:
    """Read manifests and image lists, which are told apart by their content. Folders hold manifests.

    `settings_file_effects` follows the advice to add a setting.

    Raises:
        Invalid: A file cannot be used, or no file names an image.
    """
    contents = {path: read_content(path) for path in dict.fromkeys(paths) if not path.is_dir()}
    lists: dict[Path, OwnedWorkload] = {}
    for path, raw in contents.items():
        if image_list := _parse_image_list(path, raw):
            lists[path] = image_list
    items = [image_list for image_list in lists.values() if image_list.subjects]
    namespaces: Sequence[Document] = ()
    skipped: list[LeftOut] = []
    if manifest_paths := [path for path in paths if path not in lists]:
        table = ImageTable(settings.image_paths, settings.limits)
        parsed = manifests.read(manifest_paths, namespace, table, settings.limits, contents=contents)
        labels = labels_of(parsed.namespaces)
        for workload in parsed.workloads:
            if workload.subjects:
                owner = owner_of(workload.subjects[0], labels, settings)
                items.append(OwnedWorkload(workload.namespace, workload.kind, workload.name, owner, workload.subjects))
        namespaces, skipped = parsed.namespaces, left_out.of_manifests(parsed, settings_file_effects)
        for text in parsed.notes:
            note(text)
        if parsed.skipped:
            note(f"skipped kinds that may run images; add them to imagePaths in the settings: {', '.join(parsed.skipped)}")
    if not items:
        raise Invalid(Code.INVALID_MANIFEST, "no file names an image", expected="manifests, or an image on each line")
    return Workloads(items, namespaces, skipped)


def with_images(workloads: Workloads, images: Sequence[str], namespace: str) -> Workloads:
    """Add the images of a command line, as a list of images.

    Raises:
        Invalid: A name is invalid.
    """
    if not images:
        return workloads
    image_list = OwnedWorkload(namespace, "", "command line", "", session.subjects_of(images, namespace))
    return replace(workloads, items=[*workloads.items, image_list])


def read_content(path: Path, for_one_image: str = "echo IMAGE | sigward suggest -") -> bytes:
    """Read manifests or a list of images from a file or standard input.

    `for_one_image` is the advice in the error if `path` looks like the name of an image.

    Raises:
        Invalid: The file cannot be read, or is too long.
    """
    with file_errors(path):
        if ":" in path.name and not path.exists():  # probably an image, as for `verify`
            expected = f"manifests or a list of images; for one image: {for_one_image}"
            raise Invalid(Code.INVALID_FILE, f"{path} is not a file", expected=expected)
    limit = MAX_MANIFEST_BYTES
    raw = sys.stdin.buffer.read(limit + 1) if str(path) == STANDARD_INPUT else read_file(path, limit=limit)
    if len(raw) > limit:
        raise Invalid(Code.LIMIT_EXCEEDED, f"{path} is too long", expected=f"at most {limit} bytes")
    return raw


def _parse_image_list(path: Path, raw: bytes) -> OwnedWorkload | None:
    """Return a list of images as a workload that is named after the file; None for a manifest."""
    name = "stdin" if str(path) == STANDARD_INPUT else str(path)
    images = image_lists.read(raw, name)
    if images is None:
        return None
    return OwnedWorkload(namespace="", kind="", name=name, owner="", subjects=session.subjects_of(images, namespace=""))
