"""Read the images that `verify` and `explain` evaluate: from arguments, manifests and image lists.

An *image list* is a file that has only image names, and no Kubernetes objects. A *placeholder* is a value in an image field
of a manifest that a program replaces later, so it cannot be checked.
"""

import argparse
import contextlib
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec import Struct, field

from controller.base.errors import Code, Invalid
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.admission.pods import ImageTable
from controller.gate.admission.subject import Subject
from controller.inspection.evaluation import session, workloads
from controller.inspection.inputs import image_lists, manifests
from controller.inspection.inputs.files import STANDARD_INPUT
from controller.inspection.inputs.manifests import Manifests, ManifestWorkload
from controller.output.notes import note
from controller.policy.api.files import SUFFIXES, Document


class RequestedImages(Struct, frozen=True):
    """The images to evaluate.

    Attributes:
        groups: Pairs of a workload and its images. The workload is None for images from arguments or from a list.
        namespaces: The Namespaces in the manifests.
        skipped: Number of objects by kind. Objects of these kinds may run images, but Sigward cannot find them.
        manifests: The manifests, if there are any.
    """

    groups: tuple[tuple[ManifestWorkload | None, tuple[Subject, ...]], ...]
    namespaces: tuple[Document, ...] = ()
    skipped: Mapping[str, int] = field(default_factory=dict)
    manifests: Manifests | None = None

    @property
    def subjects(self) -> tuple[Subject, ...]:
        """All images, in order."""
        return tuple(subject for _, subjects in self.groups for subject in subjects)


def read_images(arguments: argparse.Namespace, settings: Settings, namespace: str) -> RequestedImages:
    """Read the images; `namespace` applies to objects without a namespace."""
    if not arguments.image:
        return _read_files(arguments.filename, settings, namespace)
    for image in arguments.image:
        _reject_manifest_path(image)
    subjects = session.subjects_of(arguments.image, namespace, arguments.label)
    return RequestedImages(groups=((None, subjects),))


def _reject_manifest_path(image: str) -> None:
    """Raise an error if the user forgot `-f`. The path of a manifest would be read as an image on Docker Hub."""
    path, kind = Path(image), ""
    with contextlib.suppress(OSError):  # the name is too long for a file
        if image.endswith("/") and path.is_dir():
            kind = "folder"
        elif path.suffix.lower() in SUFFIXES and path.is_file():
            kind = "file"
    if kind:
        raise Invalid(Code.INVALID_USAGE, f"this is a {kind}; did you mean -f {image}?", field="IMAGE", found=image)


def _read_files(paths: Sequence[Path], settings: Settings, namespace: str) -> RequestedImages:
    """Read the manifests and lists of `-f`. A file with the ending of a manifest or a chart is never a list."""
    contents: dict[Path, bytes] = {}
    lists: dict[Path, tuple[str, ...]] = {}
    for path in dict.fromkeys(paths):
        if path.is_dir() or path.suffix.lower() in (*SUFFIXES, ".tgz"):
            continue
        contents[path] = workloads.read_content(path, for_one_image="leave out -f")
        name = "stdin" if str(path) == STANDARD_INPUT else str(path)
        # A file is a list only if an entry has a `/` or `:`. A failed step of a pipeline may print just `null`, which
        # must not be checked as an image on Docker Hub.
        images = image_lists.read(contents[path], name) or ()
        if any("/" in image or ":" in image for image in images):
            lists[path] = images

    manifest_paths = [path for path in paths if path not in lists]
    from_manifests = RequestedImages(groups=())
    if manifest_paths:
        from_manifests = _read_manifests(manifest_paths, settings, namespace, contents)
    from_lists = [(None, session.subjects_of(images, namespace)) for images in lists.values()]
    return replace(from_manifests, groups=(*from_manifests.groups, *from_lists))


def _read_manifests(
    paths: Sequence[Path], settings: Settings, namespace: str, contents: Mapping[Path, bytes]
) -> RequestedImages:
    table = ImageTable(settings.image_paths, settings.limits)
    parsed = manifests.read(paths, namespace, table, settings.limits, contents=contents)
    for text in parsed.notes:
        note(text)
    for workload in parsed.workloads:
        for pointer in workload.placeholders:
            note(
                f"{workload_title(workload)}: skipped the placeholder in {pointer}; the webhook checks the image in the Pod"
            )
    groups = tuple((workload, workload.subjects) for workload in parsed.workloads if workload.subjects)
    if not groups:  # nothing would be checked, and that must not look like a pass
        # There is at least one workload, because `manifests.read` raises otherwise.
        if all(workload.placeholders for workload in parsed.workloads):
            found = "only workloads whose images are set later; the webhook admits them"
        else:
            found = "objects in which no path of imagePaths matched"
        raise Invalid(Code.INVALID_MANIFEST, "no object names an image", expected="an image to check", found=found)
    return RequestedImages(groups, parsed.namespaces, parsed.skipped, parsed)


def workload_title(workload: ManifestWorkload) -> str:
    """Return a title such as `Deployment shop/web (deploy.yaml:12)`."""
    return f"{workload.kind} {workload.namespace}/{workload.name} ({workload.file})"
