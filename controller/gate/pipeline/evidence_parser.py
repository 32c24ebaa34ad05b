"""Parse the attachments that a registry has sent into pieces of evidence: signatures and attestations, not yet verified.

A `Discovery` holds the raw attachments of a lookup. A short attachment is parsed on the event loop, and a long attachment in
a thread, so that it does not delay further requests. A `Gap` records evidence that could not be fetched or read. It is
*final* if another attempt would fail in the same way.

An *entry* is an item of a registry's listing, such as a referrer; the attribute `listed` is its ID. The result records the
entry of every piece, so that the cache can drop the piece when that entry is deleted from the registry.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final, TypeVar

from controller.base.concurrency.budgets import Budget
from controller.base.concurrency.heap import HeapTrimmer
from controller.base.concurrency.lookup import current_requesters
from controller.base.concurrency.requesters import InternalDelay
from controller.base.errors import STOP_EXCEPTIONS, Code, Reason, Refused, Undecided
from controller.base.model.attachments import Attachment, Discovery, Gap
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Reference, Repository
from controller.base.model.source import Source
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.gate.pipeline.fetched import EntryAndPieceId, FetchedEvidence, Location
from controller.verify.formats import damaged, needs_image_manifest, read, stored_documents, with_image_manifest

T = TypeVar("T")

_LOG: Final = logging.getLogger("controller.pipeline.evidence")


class EvidenceParser:
    """Parses discoveries. It owns the thread for long payloads."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="reader")
        self._thread_queue = Budget(1, "long payloads being read")
        self._heap = HeapTrimmer()

    async def parse(self, source: Source, location: Location, discoveries: Iterable[Discovery]) -> list[FetchedEvidence]:
        """Return the evidence in every discovery, ready to be verified."""
        if location.document_place:  # the lookup is for unsigned documents, not for signatures and attestations
            return [await self._parse_documents(discovery) for discovery in discoveries]
        parsed = [await self._parse_attachments(discovery, location.repository) for discovery in discoveries]
        if _needs_image_manifest(parsed):
            return await _add_image_manifest(parsed, source, location)
        return parsed

    async def _parse_documents(self, discovery: Discovery) -> FetchedEvidence:
        """Parse documents, such as SBOMs, that have no signature of their own (`storedAs`).

        The manifest or index that holds them is signed instead. Each pair of a document and such a signature is one piece.
        """
        pieces_by_id: dict[str, Evidence] = {}
        gaps = list(discovery.gaps)
        unused_documents = list(discovery.unused_documents)
        entries: list[EntryAndPieceId] = []
        signature_entries: list[EntryAndPieceId] = []  # where the signature of each piece is listed
        for documents in discovery.documents:
            pieces, gap = await self._run_in_thread(partial(stored_documents.read, documents, self._limits))
            for piece in pieces:
                pieces_by_id[piece.id] = piece
                entries.append((documents.listed, piece.id))
            signature_entries += stored_documents.signature_entries(documents, pieces)
            if gap:
                gaps.append(gap)
            if not pieces:
                unused_documents += stored_documents.describe_unsigned(documents)
        return FetchedEvidence(
            pieces=tuple(pieces_by_id.values()),
            gaps=tuple(gaps),
            entries=tuple(entries),
            signature_entries=tuple(signature_entries),
            unused_documents=tuple(unused_documents),
        )

    async def _parse_attachments(self, discovery: Discovery, repository: Repository) -> FetchedEvidence:
        """Parse all attachments. An attachment that breaks the parser must not hide the remaining attachments."""
        limits = self._limits
        pieces_by_id: dict[str, Evidence] = {}
        unreadable: list[Gap] = []  # fetched but malformed, unlike `discovery.gaps`, which were not fetched
        entries: list[EntryAndPieceId] = []
        for attachment in discovery.attachments:
            try:
                if len(attachment.payload) <= limits.large_payload_bytes:
                    pieces, defect = _parse_attachment(attachment, limits)
                else:
                    self._heap.note_long_payload()  # lets the allocator keep the freed buffers for the next long payload
                    pieces, defect = await self._run_in_thread(partial(_parse_attachment, attachment, limits))
                for piece in pieces:
                    pieces_by_id.setdefault(piece.id, piece)
                    entries.append((attachment.listed, piece.id))
                if defect:
                    unreadable.append(Gap(str(attachment.origin), defect, is_final=True))
            except STOP_EXCEPTIONS:
                raise
            except BaseException as error:  # noqa: BLE001 - includes panics of native code
                _LOG.exception("the evidence at %s could not be read", attachment.origin)
                reason = Reason(Code.INTERNAL, "the evidence could not be read", found=type(error).__name__)
                unreadable.append(Gap(str(attachment.origin), reason, is_final=True))
        return FetchedEvidence(
            pieces=tuple(pieces_by_id.values()),
            gaps=discovery.gaps,
            unreadable=tuple(unreadable),
            entries=tuple(entries),
            unused_documents=tuple(stored_documents.describe_unsigned_referrers(discovery, repository)),
        )

    async def _run_in_thread(self, parse: Callable[[], T]) -> T:
        """Wait for the thread, in which the namespaces take turns, and run `parse` there."""
        namespaces = current_requesters()
        # `waiting` records the cause of the delay, so that a timeout names it instead of blaming the registry.
        with (
            await self._thread_queue.reserve(1, requesters=namespaces),
            namespaces.waiting(InternalDelay("a long payload is being read")),
        ):
            return await asyncio.get_running_loop().run_in_executor(self._thread, parse)

    def close(self) -> None:
        """Cancel the work that waits for the thread."""
        self._heap.close()
        self._thread.shutdown(wait=False, cancel_futures=True)


def _parse_attachment(attachment: Attachment, limits: Limits) -> tuple[tuple[Evidence, ...], Reason | None]:
    """Return the pieces in an attachment, and its defect if it does not have the form of its media type.

    An attachment with a defect is parsed again, leniently. Its pieces never admit an image. They only let a malformed
    attestation of a trusted signer be reported as failed, and not as missing.
    """
    try:
        return read(attachment, limits), None
    except Refused as error:
        return damaged.read(attachment, error.reason, limits), error.reason


def _needs_image_manifest(parsed: list[FetchedEvidence]) -> bool:
    """Whether a signature covers the bytes, media type or size of the image's manifest, and not only its digest."""
    for fetched in parsed:
        for piece in fetched.pieces:
            if needs_image_manifest(piece):
                return True
    return False


async def _add_image_manifest(parsed: list[FetchedEvidence], source: Source, location: Location) -> list[FetchedEvidence]:
    """Fetch the image's manifest, and add it to the pieces. If the request fails, add a gap instead."""
    repository, digest = location.image_repository, location.digest
    try:
        manifest = await source.resolve(Reference(repository, digest=digest))
    except (Refused, Undecided) as error:
        gap = Gap(f"{repository}@{digest.short}", error.reason, is_final=isinstance(error, Refused))
        return [replace(fetched, gaps=(*fetched.gaps, gap)) for fetched in parsed]
    completed = []
    for fetched in parsed:
        pieces = [
            with_image_manifest(piece, manifest=manifest.raw, media_type=manifest.media_type) for piece in fetched.pieces
        ]
        completed.append(replace(fetched, pieces=tuple(pieces)))
    return completed
