"""The image that a container runs, according to the spec of its Pod and the `imageID` that the kubelet reports. No I/O.

Re-verification must check the image that really runs, and a tag may have moved since the Pod started. For example, the spec
has `registry.example/shop:1.0`, and `imageID` is `registry.example/shop@sha256:…`. Then `presumed_name` returns
`registry.example/shop:1.0@sha256:…`.
"""

from typing import Final

from msgspec import Struct

from controller.base.errors import Invalid
from controller.base.model.reference import Digest, Reference

ONLY_DEBUGGING: Final = "an ephemeral container runs this image, and new Pods do not get it"
ONLY_NEW_PODS: Final = "the image that new Pods would get; the running Pods have another one"
"""The remark on an image of a template, if its tag has moved or a rollout is under way."""


class RunningImage(Struct, frozen=True):
    """The names of a container's image.

    Attributes:
        written: The image in the spec.
        reported: The digest in `imageID`; None if there is none.
        is_reported: Whether the kubelet has reported any `imageID`. It does so when it creates the container.
        is_config: Whether `reported` is the digest of the image's configuration, and not of a manifest.
        is_second_name: Whether `imageID` names another repository than the spec. The spec's repository may be missing the
            digest.
    """

    written: str
    reported: Digest | None = None
    is_reported: bool = False
    is_config: bool = False
    is_second_name: bool = False

    @property
    def is_pinned(self) -> bool:
        """Whether the spec has a digest."""
        return "@" in self.written

    def with_digest(self, digest: Digest) -> str:
        """Return the name in the spec with this digest."""
        return f"{self.written.partition('@')[0]}@{digest}"

    def needs_confirmation(self, *, is_mirror: bool) -> bool:
        """Whether the node may run another image than the spec names today, so that only its report applies.

        The tag of a created container was resolved earlier, and may have moved. The spec of a mirror Pod proves nothing.
        """
        return is_mirror or (self.is_reported and not self.is_pinned)

    def presumed_name(self, *, is_mirror: bool) -> str:
        """Return the image that runs, as far as that is known without its registry.

        If the spec has a digest, the kubelet pulls that digest. A mirror Pod is the exception: it is only the API's copy of
        a static Pod, which the kubelet starts from a file on the node. Its spec proves nothing, so the reported digest is
        used.
        """
        if self.reported is None or self.is_config:  # no digest of a manifest is known
            return self.written
        if self.is_pinned and not is_mirror:
            return self.written
        return self.with_digest(self.reported)


def read_image_id(written: str, image_id: str) -> RunningImage:
    """Read an `imageID`: `repository@digest` with or without a scheme, or the bare digest of a configuration.

    `written` is the image in the Pod's spec. A node may know an image under several repositories, and reports any of them.
    The digest names the running content in every repository, so it is always used.
    """
    name = image_id.rpartition("://")[2]
    try:
        if "@" not in name:
            return RunningImage(written, Digest.parse(name), is_reported=True, is_config=True)
        reported = Reference.parse(name)
        is_second_name = reported.repository != Reference.parse(written).repository
    except Invalid:
        return RunningImage(written, is_reported=bool(image_id))
    return RunningImage(written, reported.digest, is_reported=True, is_second_name=is_second_name)


def is_ephemeral(pointer: str) -> bool:
    """Whether the image at this JSON pointer of a Pod is that of an ephemeral container, such as one by `kubectl debug`."""
    return pointer.startswith("/spec/ephemeralContainers/")
