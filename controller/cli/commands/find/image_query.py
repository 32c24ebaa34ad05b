"""`--image`: find the workloads with an image, by its name or its digest. No signer is needed for that. No I/O."""

import re
from collections.abc import Iterable, Sequence
from typing import ClassVar, Final

from msgspec import Struct

from controller.base.errors import Code, Invalid, Reason
from controller.base.model.reference import Digest, Reference
from controller.base.settings import Settings
from controller.cli.commands.find.coverage import WHOLE_IMAGE, ImageManifests, SearchedImage, UnknownPart
from controller.cli.commands.find.documents import SearchedDocument
from controller.cli.commands.find.queries import Hit, QueryAnswer
from controller.cli.commands.find.targets import SearchTarget

_FORMS: Final = "REPOSITORY, REPOSITORY:TAG, or a whole digest such as sha256:… with 64 digits"
_ONLY_DIGEST: Final = Reason(Code.AMBIGUOUS, "the workload names this repository without a tag: search for the digest")
_OTHER_TAG: Final = "another tag of the repository may name the same image: search for its digest"


class _ImageName(Struct, frozen=True):
    """A canonical repository, and a tag or None for every tag."""

    repository: str
    tag: str | None


class ImageQuery:
    """A digest matches in every repository. A name matches the name in a workload, and the name of its origin."""

    document: ClassVar[str] = "manifest"

    def __init__(self, values: Sequence[str], settings: Settings) -> None:
        self._settings = settings
        self.digests: set[Digest] = set()
        self._names: set[_ImageName] = set()
        for value in map(str.strip, values):
            try:
                self._add(value)
            except Invalid:
                raise Invalid(Code.INVALID_USAGE, "is invalid", field="--image", expected=_FORMS, found=value) from None

    def _add(self, value: str) -> None:
        name = value.rpartition("://")[2]  # as in the `imageID` of a Pod
        if re.fullmatch(r"(?i)(sha256[:-])?[0-9a-f]{12,}", name):  # a shortened digest is an error, and not a repository
            self.digests.add(Digest.parse(f"sha256:{re.split('[:-]', name)[-1].lower()}"))
            return
        reference = Reference.parse(name)
        if reference.digest:
            self.digests.add(reference.digest)
        else:
            has_tag = ":" in name.rpartition("/")[2]  # otherwise `reference.tag` may be the default
            self._names.add(_ImageName(str(reference.repository), reference.tag if has_tag else None))

    def read_names(self, target: SearchTarget) -> SearchedImage:
        """Compare the name in the workload, and the digests that it and its node state. The registry may lack the image."""
        try:
            written = Reference.parse(target.running.written if target.running else target.image)
            names = {str(name.repository) for name in (written, self._settings.origin(written))}
            digest = Reference.parse(target.image).digest
        except Invalid as error:
            return SearchedImage(unknown=[UnknownPart(WHOLE_IMAGE, error.reason)])
        image = SearchedImage(digest)
        tag = written.tag or (None if written.digest else "latest")
        same_repository = [name for name in self._names if name.repository in names]
        hits = self._digest_hits([written.digest, target.running.reported if target.running else None])
        hits += [
            Hit(f"{name.repository}:{name.tag}" if name.tag else name.repository, needs_signer=False)
            for name in same_repository
            if name.tag in {None, tag}
        ]
        if not hits and same_repository and tag is None:
            image.unknown.append(UnknownPart(WHOLE_IMAGE, _ONLY_DIGEST))
        short_names = {name.repository.rpartition("/")[2] for name in self._names}
        is_similar = any(short_name in name.rpartition("/")[2] for short_name in short_names for name in names)
        similar = (f"{written.repository}:{tag}" if tag else str(written.repository),) if is_similar else ()
        note = _OTHER_TAG if same_repository and tag and not hits else ""
        image.documents.append((WHOLE_IMAGE, SearchedDocument(QueryAnswer(tuple(hits), note, similar=similar))))
        return image

    def read_manifests(self, manifests: ImageManifests) -> SearchedImage:
        """Compare the digests of an image, of its platforms and of their configurations."""
        readable = [manifests.image, *manifests.readable.values()]
        digests = [*manifests.image.children]
        digests += [digest for item in readable for digest in (item.digest, *item.aliases, item.config) if digest]
        image = SearchedImage(manifests.image.digest)
        image.documents.append((WHOLE_IMAGE, SearchedDocument(QueryAnswer(tuple(self._digest_hits(digests))))))
        image.unknown += manifests.unreadable
        return image

    def _digest_hits(self, digests: Iterable[Digest | None]) -> list[Hit]:
        return [Hit(str(digest), needs_signer=False) for digest in digests if digest in self.digests]
