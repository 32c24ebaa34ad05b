"""A `Source` that repeats recorded answers without a network.

Content that was not requested while recording is undecided, and not absent: the registry may have had it.

`sigward test` uses it to evaluate policies against a directory that `sigward record` wrote. The content is in an OCI layout,
and `record.json` has the answer to every request.
"""

import asyncio
from pathlib import Path

from controller.base.errors import Code, Refused, Undecided
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Descriptor, Manifest, SignatureStore, StoredSignature
from controller.base.model.verified import StatusRequest
from controller.base.settings import Limits
from controller.registry.manifests import read_listing, read_manifest
from controller.registry.replay.oci_layout import LayoutSource
from controller.registry.replay.record_file import RecordedAnswer, RecordedStore, RecordFile, RequestKind, read_record


class RecordedSource(LayoutSource):
    """Repeats the answers in a directory that `Recorder` wrote.

    Attributes:
        record: The content of its `record.json`.
    """

    def __init__(self, root: Path, limits: Limits) -> None:
        """Read `root`.

        Raises:
            Invalid: `InvalidFile` if it is not a layout or has no valid record.
        """
        super().__init__(root, limits)
        self.record: RecordFile = read_record(root, limits)
        self._answers = {(answer.ask, answer.repository, answer.name): answer for answer in self.record.answers}

    async def blob(self, repository: Repository, descriptor: Descriptor, *, limit: int) -> bytes:
        """Return the content of a blob."""
        # `record.json` lists a blob only if it was refused. A blob that was fetched is simply in the layout.
        answer = self._answers.get(("blob", str(repository), str(descriptor.digest)))
        if answer and answer.refused:
            raise answer.refused.error()
        try:
            return await super().blob(repository, descriptor, limit=limit)
        except Refused as error:
            if error.reason.code is Code.NOT_FOUND:
                raise self._not_recorded(f"blob {descriptor.digest.short} of {repository}") from None
            raise

    async def referrers(self, repository: Repository, digest: Digest) -> tuple[Descriptor, ...]:
        """List the manifests that refer to a digest."""
        answer = self._recorded_answer("referrers", repository, digest, f"referrers of {digest.short} in {repository}")
        listing = await asyncio.to_thread(self._read_recorded_blob, Digest.parse(answer.digest), "referrers listing")
        return read_listing(listing, self._limits)

    def signature_stores(self, repository: Repository) -> tuple[SignatureStore, ...]:
        """Return the stores with OpenPGP signatures for a repository.

        If none was recorded, return an empty store, which always responds "not recorded". With no store at all, the image
        would seem to have no OpenPGP signatures.
        """
        answers_by_store: dict[str, list[RecordedStore]] = {}
        for answer in self.record.stores:
            if answer.repository == str(repository):
                answers_by_store.setdefault(answer.store, []).append(answer)
        if not answers_by_store:
            return (_Store(f"signature store of {repository}", answers=[]),)
        return tuple(_Store(name, answers) for name, answers in answers_by_store.items())

    def _manifest(self, repository: Repository, name: Digest | str) -> Manifest | None:
        """Return the recorded manifest. `LayoutSource.manifest` calls this method in a thread."""
        what = f"manifest {name.short if isinstance(name, Digest) else name} of {repository}"
        is_recorded = ("manifest", str(repository), str(name)) in self._answers
        # This digest was never requested while recording. The layout may still have its manifest, from a request by tag.
        if not is_recorded and isinstance(name, Digest):
            manifest = super()._manifest(repository, name)
            if manifest is None:
                raise self._not_recorded(what)
            return manifest
        answer = self._recorded_answer("manifest", repository, name, what)
        if not answer.digest:  # the registry reported that the manifest does not exist
            return None
        digest = Digest.parse(answer.digest)
        # index.json has the media type that the registry sent, which is needed for a manifest without `mediaType`.
        entry = next((entry for entry in self._index() if entry.digest == digest), None)
        raw = self._read_recorded_blob(digest, what)
        return read_manifest(raw, self._limits, content_type=entry.media_type if entry else "", expected=digest)

    def _recorded_answer(self, kind: RequestKind, repository: Repository, name: Digest | str, what: str) -> RecordedAnswer:
        """Return the recorded answer to a request. Raise its recorded refusal, or `Undecided` if it was not recorded."""
        answer = self._answers.get((kind, str(repository), str(name)))
        if answer is None:
            raise self._not_recorded(what)
        if answer.refused:
            raise answer.refused.error()
        return answer

    def _read_recorded_blob(self, digest: Digest, what: str) -> bytes:
        """Return the bytes that a recorded answer names by their digest."""
        raw = self._read_blob(digest, self._limits.manifest_bytes, "limits.manifestBytes")
        if raw is None:
            raise Refused(Code.MALFORMED, f"{what} is in {self._root.name}/record.json, but its blob does not exist")
        digest.check(raw, what)
        return raw

    def _not_recorded(self, what: str) -> Undecided:
        return _not_recorded(what, self._root.name)


class _Store:
    """A signature store that repeats its recorded answers."""

    def __init__(self, name: str, answers: list[RecordedStore]) -> None:
        self.name = name
        self._answers_by_digest = {answer.name: answer for answer in answers}

    async def signatures(self, digest: Digest) -> tuple[StoredSignature, ...]:
        """Return the OpenPGP signatures that are stored for a digest."""
        answer = self._answers_by_digest.get(str(digest))
        if answer is None:
            raise _not_recorded(f"{self.name}, image {digest.short},", source="")
        if answer.refused:
            raise answer.refused.error()
        return tuple(StoredSignature(signature.place, signature.content) for signature in answer.signatures)


class RecordedStatuses:
    """Repeats recorded answers about the status of certificates."""

    def __init__(self, record: RecordFile) -> None:
        """Read the answers from `record`."""
        self._answers = {(status.url, status.request): status.answer for status in record.statuses}

    async def fetch(self, request: StatusRequest) -> bytes:
        """Return the OCSP response or the CRL for a request."""
        answer = self._answers.get((request.url, request.body))
        if answer is None:
            raise _not_recorded("the status of a certificate", request.url[:120])
        return answer

    async def close(self) -> None:
        """Do nothing: there are no connections."""


def _not_recorded(what: str, source: str) -> Undecided:
    return Undecided(Code.NOT_RECORDED, f"{what} was not recorded", source=source)
