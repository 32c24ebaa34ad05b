"""Record the answers of a source, such as a registry, as an OCI layout with a `record.json`.

`sigward record` evaluates an image through a `Recorder`, and then calls `Recorder.write`. `recorded_source.py` repeats the
answers later without a network.

A record contains only the content that the evaluation has requested, so it does not have the file system layers of the
image.
"""

import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

from controller.base.errors import Code, Invalid, Refused, SigwardError, Undecided
from controller.base.model import media_types
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Descriptor, Manifest, SignatureStore, Source, StoredSignature
from controller.base.model.verified import StatusRequest
from controller.registry.certificate_status import StatusSource
from controller.registry.manifests import IN_BOTH_LISTINGS, IN_FALLBACK_TAG, LISTED_BY, fallback_tag
from controller.registry.mirrors import referrers_or_mirrored
from controller.registry.replay.oci_layout import REF_NAME
from controller.registry.replay.record_file import (
    FILE,
    RecordedAnswer,
    RecordedSignature,
    RecordedStatus,
    RecordedStore,
    RecordFile,
    RefusedAnswer,
    RequestKind,
)

_LAYOUT_MARKER: Final = '{"imageLayoutVersion":"1.0.0"}'
"""The content of the file `oci-layout`, which marks a directory as a layout."""


class Recorder:
    """A `Source` that forwards requests to another source and records the answers.

    Attributes:
        kms_keys: The public keys (PEM) from key management services, by URI; None for a key that its service has disabled.
            The caller fills it.
        unanswered: Error messages for requests to registries without an answer. With any of them, the record is incomplete.
        unanswered_stores: The same for signature stores, the servers with OpenPGP signatures. These errors leave the record
            usable, because few policies need the stores, and some registries deny access to them.
    """

    def __init__(self, source: Source) -> None:
        """Record the answers of `source`."""
        self._source = source
        self._blobs: dict[Digest, bytes] = {}
        self._manifests: dict[Digest, Descriptor] = {}
        self._answers: dict[tuple[str, str, str], RecordedAnswer] = {}  # by kind of request, repository, and tag or digest
        self._stores: dict[tuple[str, str, str], RecordedStore] = {}  # by repository, digest and store
        self.kms_keys: dict[str, str | None] = {}
        self._statuses: dict[tuple[str, bytes], RecordedStatus] = {}
        self.unanswered: list[str] = []
        self.unanswered_stores: list[str] = []

    @property
    def scope(self) -> str:
        """The scope of the wrapped source, which identifies its credentials or its directory."""
        return self._source.scope

    def scope_of(self, repository: Repository) -> str:
        """Return the scope that the wrapped source has for a repository."""
        return self._source.scope_of(repository)

    async def resolve(self, reference: Reference) -> Manifest:
        """Return the manifest of an image."""
        manifest = await self.manifest(reference.repository, reference.digest or reference.wanted_tag or "")
        if manifest is None:
            raise Refused(Code.NOT_FOUND, f"{reference} is not in its registry", found="404")
        return manifest

    async def resolve_tag(self, reference: Reference) -> Manifest:
        """Return the manifest of a tag.

        The `Source` protocol allows returning only the digest. The whole manifest is recorded, because the record may be
        replayed with another policy that reads it.
        """
        return await self.resolve(reference)

    async def manifest(self, repository: Repository, name: Digest | str) -> Manifest | None:
        """Return the manifest with a digest or tag, or None if it does not exist."""
        try:
            manifest = await self._source.manifest(repository, name)
        except SigwardError as error:
            self._record_failure("manifest", repository, str(name), error)
            raise
        self._record_answer("manifest", repository, str(name), digest=str(manifest.digest) if manifest else "")
        if manifest is not None:
            self._blobs[manifest.digest] = manifest.raw
            self._manifests[manifest.digest] = Descriptor(manifest.media_type, manifest.digest, len(manifest.raw))
        return manifest

    async def blob(self, repository: Repository, descriptor: Descriptor, *, limit: int) -> bytes:
        """Return the content of a blob."""
        try:
            content = await self._source.blob(repository, descriptor, limit=limit)
        except SigwardError as error:
            self._record_failure("blob", repository, str(descriptor.digest), error)
            raise
        self._blobs[descriptor.digest] = content
        return content

    async def referrers(self, repository: Repository, digest: Digest) -> tuple[Descriptor, ...]:
        """List the manifests that refer to a digest."""
        try:
            referrers = await referrers_or_mirrored(self._source, repository, digest)
        except SigwardError as error:
            self._record_failure("referrers", repository, str(digest), error)
            raise
        listing = write_listing(referrers)
        self._blobs[Digest.of(listing)] = listing
        self._record_answer("referrers", repository, str(digest), digest=str(Digest.of(listing)))
        return referrers

    def signature_stores(self, repository: Repository) -> tuple[SignatureStore, ...]:
        """Return the stores with OpenPGP signatures for a repository."""
        return tuple(_RecordingStore(self, repository, store) for store in self._source.signature_stores(repository))

    def record_store_answer(self, answer: RecordedStore) -> None:
        """Record the answer of a signature store."""
        self._stores[answer.repository, answer.name, answer.store] = answer

    def record_status(self, request: StatusRequest, answer: bytes) -> None:
        """Record an answer about the status of a certificate."""
        status = RecordedStatus(url=request.url, request=request.body, answer=answer)
        self._statuses[request.url, request.body] = status

    def write(
        self, folder: Path, images: Sequence[str], time: float, trusted_roots: Mapping[str, Mapping[str, Any]]
    ) -> RecordFile:
        """Write the layout into `folder`, which must be new or empty. `time` is in POSIX seconds.

        Raises:
            Invalid: `InvalidFile` if the directory is not empty or cannot be written.
        """
        record = RecordFile(
            version=1,
            images=tuple(images),
            time=datetime.fromtimestamp(int(time), UTC),
            answers=tuple(answer for _, answer in sorted(self._answers.items())),
            stores=tuple(answer for _, answer in sorted(self._stores.items())),
            statuses=tuple(answer for _, answer in sorted(self._statuses.items())),
            kms_keys=dict(sorted(self.kms_keys.items())),
            trusted_roots={name: dict(root) for name, root in trusted_roots.items()},
        )
        try:
            check_empty(folder)
            self._write_layout(folder)
            (folder / FILE).write_text(record.text(), encoding="utf-8")
        except OSError as error:
            found = error.strerror or str(error)
            raise Invalid(Code.INVALID_FILE, f"{folder} cannot be written", found=found) from None
        return record

    def _write_layout(self, folder: Path) -> None:
        for digest, content in self._blobs.items():
            path = folder / "blobs" / digest.algorithm / digest.hex
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "oci-layout").write_text(_LAYOUT_MARKER, encoding="utf-8")
        index = {"schemaVersion": 2, "mediaType": media_types.OCI_INDEX, "manifests": self._index_entries()}
        (folder / "index.json").write_text(json.dumps(index, indent=1) + "\n", encoding="utf-8")

    def _index_entries(self) -> list[dict[str, Any]]:
        """Return the entries of index.json: manifests by requested tag, and listings of referrers by fallback tag."""
        entries = []
        for (kind, repository, name), answer in sorted(self._answers.items()):
            # An index lists only manifests. `digest` is empty if the manifest is absent or the request was refused.
            if not answer.digest or kind == "blob":
                continue
            digest = Digest.parse(answer.digest)
            if kind == "referrers":
                entry = _descriptor_json(Descriptor(media_types.OCI_INDEX, digest, len(self._blobs[digest])))
                entry["annotations"] = {REF_NAME: f"{repository}:{fallback_tag(Digest.parse(name))}"}
            else:
                entry = _descriptor_json(self._manifests[digest])
                is_tag = ":" not in name  # a digest has a colon
                if is_tag:
                    entry["annotations"] = {REF_NAME: f"{repository}:{name}"}
            entries.append(entry)
        return entries

    def _record_answer(self, kind: RequestKind, repository: Repository, name: str, **result: Any) -> None:
        """Record an answer. A repeated request replaces the earlier answer."""
        answer = RecordedAnswer(ask=kind, repository=str(repository), name=name, **result)
        self._answers[kind, answer.repository, name] = answer

    def _record_failure(self, kind: RequestKind, repository: Repository, name: str, error: SigwardError) -> None:
        """Record a refusal, which is a final answer. Any other error makes the record incomplete."""
        if isinstance(error, Refused):
            self._record_answer(kind, repository, name, refused=RefusedAnswer.of(error))
        else:
            self.unanswered.append(str(error))


def check_empty(folder: Path) -> None:
    """Check that `folder` is new or empty, so that no earlier record or other file is overwritten.

    Raises:
        Invalid: `InvalidFile` if it is not empty, or not a directory.
    """
    try:
        is_empty = not folder.exists() or not any(folder.iterdir())
    except OSError as error:
        found = error.strerror or str(error)
        raise Invalid(Code.INVALID_FILE, f"{folder} cannot be written", found=found) from None
    if not is_empty:
        found = "a record: to record again, remove the directory first" if (folder / FILE).is_file() else ""
        raise Invalid(Code.INVALID_FILE, f"{folder} is not empty", expected="a new or empty directory", found=found)


class _RecordingStore:
    """A signature store that forwards requests, and records the answers."""

    def __init__(self, recorder: Recorder, repository: Repository, store: SignatureStore) -> None:
        self._recorder = recorder
        self._repository = repository
        self._store = store
        self.name = store.name

    async def signatures(self, digest: Digest) -> tuple[StoredSignature, ...]:
        """Return the OpenPGP signatures that are stored for a digest."""
        request_fields: dict[str, Any] = {"repository": str(self._repository), "name": str(digest), "store": self.name}
        try:
            stored_signatures = await self._store.signatures(digest)
        except Refused as error:
            self._recorder.record_store_answer(RecordedStore(**request_fields, refused=RefusedAnswer.of(error)))
            raise
        except Undecided as error:
            self._recorder.unanswered_stores.append(str(error))
            raise
        signatures = tuple(RecordedSignature(place=stored.place, content=stored.content) for stored in stored_signatures)
        self._recorder.record_store_answer(RecordedStore(**request_fields, signatures=signatures))
        return stored_signatures


class StatusRecorder:
    """Forwards requests for the status of certificates and records the answers.

    A missing answer does not make the record incomplete: the status is unknown again when the record is used, and the policy
    defines the result.
    """

    def __init__(self, recorder: Recorder, source: StatusSource) -> None:
        """Record the answers of `source` in `recorder`."""
        self._recorder = recorder
        self._source = source

    async def fetch(self, request: StatusRequest) -> bytes:
        """Return the OCSP response or the CRL for a request."""
        answer = await self._source.fetch(request)
        self._recorder.record_status(request, answer)
        return answer

    async def close(self) -> None:
        """Release the connections."""
        await self._source.close()


def write_listing(referrers: Sequence[Descriptor]) -> bytes:
    """Return the referrers as an OCI index, the form in which a registry lists them."""
    document = {
        "schemaVersion": 2,
        "mediaType": media_types.OCI_INDEX,
        "manifests": [_descriptor_json(entry) for entry in referrers],
    }
    return json.dumps(document).encode()


def _descriptor_json(entry: Descriptor) -> dict[str, Any]:
    """Return a descriptor as JSON."""
    document: dict[str, Any] = {"mediaType": entry.media_type, "digest": str(entry.digest), "size": entry.size}
    if entry.artifact_type:
        document["artifactType"] = entry.artifact_type
    if entry.annotations:
        document["annotations"] = dict(entry.annotations)
    if entry.in_fallback_tag:
        document[IN_FALLBACK_TAG] = True
    if entry.in_both_listings:
        document[IN_BOTH_LISTINGS] = True
    if entry.listed_by:
        document[LISTED_BY] = sorted(entry.listed_by)
    return document
