"""The containers that a workload's Pods have beyond their template, such as the sidecar of a mesh (ADR 0110). No I/O."""

import re
from collections.abc import Sequence
from typing import Final, Self

from msgspec import Struct

from controller.base.structs import replace
from controller.gate.admission.subject import Subject
from controller.kube.running_pods import Container, Pod

_DENIED: Final = re.compile(r"(?m)(?:^|denied the request: )Sigward refused ([!-~]{1,512}) \(container ([-a-z0-9]+)[,)]")
"""The head of a paragraph in `messages/denial.py`. A name that was shortened does not match."""


class Injection(Struct, frozen=True, gc=False):
    """What webhooks have added to a Pod.

    Attributes:
        uid: That of the top-level workload.
        created: When the Pod was created.
        containers: Each with the template's image that it has replaced, which is empty for an additional container.
    """

    uid: str
    created: str
    containers: tuple[tuple[Container, str], ...]

    @classmethod
    def of(cls, pod: Pod, template: Pod) -> Self:
        """Compare a Pod with its template. One of an older revision has other images without any webhook."""
        written = {} if template.has_only_placeholders else _images(template)
        is_current = template.revision in {"", pod.revision}
        pairs = ((each, written.get((each.name, each.volume), "")) for each in pod.written_containers)
        added = (
            (replace(each, may_be_own=not is_current), image)
            for each, image in pairs
            if not image or (is_current and _repository(image) != _repository(each.image))
        )
        return cls(template.owner.uid, pod.created, tuple(added))

    def applied_to(self, template: Pod) -> Pod:
        """Return a template of the workload with these containers. A denial in its status is newer than any Pod."""
        if template.owner.uid != self.uid:
            return template
        written, denied = _images(template), denied_containers(template)
        names = {each.name for each in denied}
        kept = (each for each, image in self.containers if written.get((each.name, each.volume), "") == image)
        return replace(template, injected=(*denied, *(each for each in kept if each.name not in names)))


def denied_containers(template: Pod) -> tuple[Container, ...]:
    """Return the containers in `template.refusal` that the template does not have."""
    written = _images(template)
    return tuple(
        Container(image, f"/spec/containers/{len(written) + position}/image", name)
        for position, (image, name) in enumerate(_DENIED.findall(template.refusal)[:2])
        if _repository(written.get((name, None), "")) != _repository(image)
    )


def denied_in_place_of(placeholders: Sequence[Subject], refusal: str) -> tuple[Subject, ...]:
    """Return the images of a template that has only `placeholders`, as far as the denial of its last Pod names them."""
    pointers = {each.container: each.pointer for each in placeholders}
    return tuple(
        Subject(
            image, pointers.get(name, f"/spec/containers/{len(pointers) + position}/image"), placeholders[0].workload, name
        )
        for position, (image, name) in enumerate(_DENIED.findall(refusal)[:2])
    )


def _images(template: Pod) -> dict[tuple[str, str | None], str]:
    return {(each.container, each.volume): each.image for each in template.subjects}


def _repository(image: str) -> str:
    path, slash, last = image.partition("@")[0].rpartition("/")
    return path + slash + last.partition(":")[0]
