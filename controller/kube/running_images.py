"""The image that a container runs, according to the spec of its Pod and the `imageID` that the kubelet reports. No I/O.

Re-verification must check the image that really runs, and a tag may have moved since the Pod started. For example, the spec
has `registry.example/shop:1.0`, and `imageID` is `registry.example/shop@sha256:…`. Then `presumed_name` returns
`registry.example/shop:1.0@sha256:…`.
"""

from msgspec import Struct

from controller.base.errors import Invalid
from controller.base.model.reference import Digest, Reference


class RunningImage(Struct, frozen=True):
    """The names of a container's image.

    Attributes:
        written: The image in the spec.
        reported: The digest in `imageID`; None if there is none, or it says nothing about this image.
        is_reported: Whether the kubelet has reported any `imageID`. It does so when it creates the container.
        is_config: Whether `reported` is the digest of the image's configuration, and not of a manifest.
    """

    written: str
    reported: Digest | None = None
    is_reported: bool = False
    is_config: bool = False

    @property
    def is_pinned(self) -> bool:
        """Whether the spec has a digest."""
        return "@" in self.written

    def with_digest(self, digest: Digest) -> str:
        """Return the name in the spec with this digest."""
        return f"{self.written.partition('@')[0]}@{digest}"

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


def read_image_id(written: str, image_id: str, *, is_mirror: bool) -> RunningImage:
    """Read an `imageID`: `repository@digest` with or without a scheme, or the bare digest of a configuration.

    `written` is the image in the Pod's spec. A node may know an image under several repositories, and reports any of them.
    So a reported digest is used only if it belongs to the repository of `written`. For a mirror Pod, any digest is used.
    """
    name = image_id.rpartition("://")[2]
    without_digest = RunningImage(written, is_reported=bool(image_id))
    try:
        if "@" not in name:  # a bare `sha256:…` is the digest of a configuration, and names no repository
            if not is_mirror:
                return without_digest
            return RunningImage(written, Digest.parse(name), is_reported=True, is_config=True)
        reported = Reference.parse(name)
        is_usable = is_mirror or reported.repository == Reference.parse(written).repository
    except Invalid:
        return without_digest
    return RunningImage(written, reported.digest, is_reported=True) if is_usable else without_digest
