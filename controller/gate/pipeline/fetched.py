"""The locations that may store the evidence of a digest, and the evidence that a lookup has fetched from a location.

- A *listing* is an answer of the registry that names evidence, such as the referrers of a digest.
- An *entry* is an item of a listing. It holds *pieces*: single signatures or attestations.
- A *lookup* fetches the evidence of a location. A *gap* records a listing or entries that it could not read.
- A gap is *final* if the next lookup would have the same gap, for example at a limit.
- Evidence is *settled* if all its gaps are final. Only then is it cached.
- A *signature repository* is a repository from a policy's `signatureRepositories`, as opposed to the image's repository.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from controller.base.errors import UNAVAILABLE, Code, Reason
from controller.base.model.attachments import EvidenceKind, Gap, ListingEntryId
from controller.base.model.document_places import DocumentPlace, UnusedDocument
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest, Repository
from controller.base.structs import replace, shared
from controller.gate.decision.findings import DocumentSource
from controller.policy.compile.compiled import CompiledPolicy
from controller.registry.rounds import remaining_gaps
from controller.registry.stored_documents import DocumentQuery

_DIGEST_BYTES: Final = 256
"""The memory of a digest in a set."""

EntryAndPieceId = tuple[ListingEntryId | None, str]
"""An entry of a listing, and the ID of a piece that it holds. The entry is None if no listing has named the piece."""


class Location(Struct, frozen=True, gc=False):
    """A repository that may store evidence for a digest, and the kinds of evidence to fetch.

    Attributes:
        repository: The repository to search.
        digest: The digest of the image, or of a platform.
        evidence_kinds: The kinds of evidence to fetch.
        image_repository: The repository of the image. It differs from `repository` if that is a signature repository.
        document_place: Usually None. If it is set, the lookup is for *documents*, such as SBOMs, that are not signed
            themselves (`storedAs`), and this field says where they are. A document is trusted if its *holder*, the manifest
            or index that contains it, is signed. `evidence_kinds` then names the kinds of signatures to fetch for the
            holders.
    """

    repository: Repository
    digest: Digest
    evidence_kinds: frozenset[EvidenceKind]
    image_repository: Repository
    document_place: DocumentPlace | None = None

    @property
    def query(self) -> DocumentQuery | None:
        """The search for its documents, if it has a `document_place`."""
        if self.document_place is None:
            return None
        return DocumentQuery(self.document_place, self.digest, self.image_repository, self.repository, self.evidence_kinds)

    @property
    def document_source(self) -> DocumentSource | None:
        """The key of its documents in `Findings.documents`, if it has a `document_place`."""
        if self.document_place is None:
            return None
        return DocumentSource(self.document_place, self.repository, is_image_repository=not self.is_signature_repository)

    @property
    def is_signature_repository(self) -> bool:
        """Whether this is a signature repository. Only the policies that name it use its evidence."""
        return self.repository != self.image_repository

    @property
    def shared_cache_name(self) -> tuple[str, ...]:
        """All fields as text, equal in every process."""
        name = str(self.repository), str(self.digest), ",".join(sorted(self.evidence_kinds)), str(self.image_repository)
        return (*name, self.document_place) if self.document_place else name


def find_locations(policies: Sequence[CompiledPolicy], image_repository: Repository, digest: Digest) -> list[Location]:
    """Return where evidence for a digest may be stored: the image's repository, and then the signature repositories.

    Every location is fetched and cached separately, and its evidence is only given to the policies that name it. So a
    signature repository that is unavailable or too full affects only these policies.
    """
    kinds_by_repository: dict[Repository, frozenset[EvidenceKind]] = {image_repository: frozenset()}
    for policy in policies:
        kinds = policy.evidence_kinds
        if not kinds:
            continue
        for repository in (image_repository, *policy.repositories):
            kinds_by_repository[repository] = kinds_by_repository.get(repository, frozenset()) | kinds
    # `shared` returns one common object for equal sets, which saves memory in the caches.
    return [
        Location(repository, digest, shared(kinds), image_repository) for repository, kinds in kinds_by_repository.items()
    ]


def document_locations(
    policies: Sequence[CompiledPolicy], image_repository: Repository, digest: Digest, *, in_index: bool
) -> list[Location]:
    """Return the locations of the documents that the policies accept for a digest (`storedAs`).

    `in_index` selects the documents that are stored inside the index with this digest, instead of those among its referrers.
    """
    evidence_kinds: dict[tuple[Repository, DocumentPlace], frozenset[EvidenceKind]] = {}
    for policy in policies:
        for place, kinds in policy.document_places.items():
            if place.is_in_index is in_index:
                for repository in (image_repository, *policy.repositories):
                    evidence_kinds[repository, place] = evidence_kinds.get((repository, place), frozenset()) | kinds
    return [
        Location(repository, digest, kinds, image_repository, place) for (repository, place), kinds in evidence_kinds.items()
    ]


class FetchedEvidence(Struct, frozen=True, gc=False):
    """The evidence of a location.

    Attributes:
        pieces: Signatures and attestations, not verified.
        gaps: The listings and entries that could not be read.
        unreadable: Attachments that are not in a known format.
        ids_without_payload: The IDs of the pieces that lost their payload after verification, to save memory.
        listed: The digests of the entries that may hold attestations, except for those in `listed_unfetched`.
        listed_unfetched: The digests of the entries that may hold attestations, but are missing from `pieces`: the download
            failed, or only a later lookup saw the entry. They show that this evidence is incomplete.
        shared_at: When the registry was asked, if the answers are from the cache that all replicas share; otherwise None.
        entries: Pairs of an entry and the ID of a piece that came from it.
        signature_entries: Only for documents: pairs of an entry with a signature of the holder, and the document's piece ID.
        removed_entries: The entries that were gone when a later lookup read their listing. If that lookup fails at a further
            request, this evidence stays cached, and must be used without these entries.
        unused_documents: Documents that were seen, but not used as evidence.
        is_partial: Whether signatures were searched in only one of their two places, the `.sig` tag and the referrers. Such
            evidence can admit an image. It cannot deny one, because the missing signature may be in the other place.
    """

    pieces: tuple[Evidence, ...] = ()
    gaps: tuple[Gap, ...] = ()
    unreadable: tuple[Gap, ...] = ()
    ids_without_payload: frozenset[str] = frozenset()
    listed: frozenset[Digest] = frozenset()
    listed_unfetched: frozenset[Digest] = frozenset()
    shared_at: float | None = None
    entries: tuple[EntryAndPieceId, ...] = ()
    signature_entries: tuple[EntryAndPieceId, ...] = ()
    removed_entries: frozenset[ListingEntryId] = frozenset()
    unused_documents: tuple[UnusedDocument, ...] = ()
    is_partial: bool = False

    @property
    def is_settled(self) -> bool:
        """Whether the next lookup would give the same evidence."""
        return not self.gaps or all(gap.is_final for gap in self.gaps)

    @property
    def is_outage(self) -> bool:
        """Whether all gaps that are not final come from an unavailable registry. This is also true without such gaps.

        A rejected credential and an overload of Sigward itself are not outages.
        """
        return all(gap.is_final or gap.reason.code in UNAVAILABLE for gap in self.gaps)

    @property
    def has_unread_entries(self) -> bool:
        """Whether the registry has listed more entries than the lookup was allowed to fetch."""
        return bool(self.gaps) and any(gap.unread for gap in self.gaps)

    @property
    def weight(self) -> int:
        """The size of all payloads and entries in bytes."""
        payload_bytes = sum(piece.size for piece in self.pieces if piece.id not in self.ids_without_payload)
        digest_count = len(self.listed) + len(self.listed_unfetched)
        digest_count += len(self.entries) + len(self.signature_entries) + len(self.unused_documents)
        return payload_bytes + digest_count * _DIGEST_BYTES + sum(gap.weight for gap in self.gaps)

    def all_entries(self) -> set[ListingEntryId]:
        """Return the entries that were read, and the entries that the gaps record as listed but unread."""
        entries = {entry for entry, _ in (*self.entries, *self.signature_entries) if entry}
        for gap in self.gaps:
            entries.update(unread.listed for unread in gap.unread)
        return entries

    def with_listed_digests(self, digests: set[Digest]) -> "FetchedEvidence":
        """Return a copy with the digests that the lookup has seen, divided into `listed` and `listed_unfetched`."""
        unfetched: set[Digest] = set()
        for gap in self.gaps:
            if not gap.is_final:
                unfetched.update(gap.unfetched)
        return replace(self, listed=frozenset(digests - unfetched), listed_unfetched=frozenset(digests & unfetched))

    def with_listing(self, listing: str, present: Iterable[ListingEntryId]) -> "FetchedEvidence":
        """Return a copy with `removed_entries` updated for a listing. `present` is its complete current content."""
        earlier_content = {entry for entry in self.all_entries() if entry.listing == listing}
        removed_from_other_listings = frozenset(entry for entry in self.removed_entries if entry.listing != listing)
        return replace(self, removed_entries=removed_from_other_listings | earlier_content.difference(present))

    def without_removed_entries(self) -> "FetchedEvidence":
        """Return a copy without the entries that the registry has stopped listing."""
        return self.without(self.removed_entries)

    def without(self, deleted: Container[ListingEntryId | None]) -> "FetchedEvidence":
        """Return a copy without the deleted entries, and without the pieces that only they held.

        A document is also removed if all entries with a signature of its holder are deleted.
        """
        entries = tuple((entry, piece_id) for entry, piece_id in self.entries if entry not in deleted)
        remaining_ids = {piece_id for _, piece_id in entries}
        signatures = tuple((entry, piece_id) for entry, piece_id in self.signature_entries if entry not in deleted)
        if self.signature_entries:
            remaining_ids &= {piece_id for _, piece_id in signatures}
        pieces = tuple(piece for piece in self.pieces if piece.id in remaining_ids)
        # A deleted entry need not be read any more. A gap disappears if all its unread entries are deleted.
        deleted_unread_ids: set[str] = set()
        for gap in self.gaps:
            deleted_unread_ids.update(unread.id for unread in gap.unread if unread.listed in deleted)
        gaps = tuple(remaining_gaps(self.gaps, deleted_unread_ids))
        return replace(self, pieces=pieces, gaps=gaps, entries=entries, signature_entries=signatures)

    def without_long_payloads(self, max_bytes: int) -> "FetchedEvidence":
        """Return a copy without the payloads that are longer than `max_bytes`; the same object if it has none."""
        long_ids = {piece.id for piece in self.pieces if piece.size > max_bytes} - self.ids_without_payload
        if not long_ids:
            return self
        pieces = tuple(piece.without_payload() if piece.id in long_ids else piece for piece in self.pieces)
        return replace(self, pieces=pieces, ids_without_payload=self.ids_without_payload | long_ids)

    def with_earlier(self, earlier: "FetchedEvidence") -> "FetchedEvidence":
        """Return this evidence, from a lookup that has failed, plus the pieces and gaps of an earlier lookup.

        An earlier piece may be a statement that fails the image. A failed request must not make it disappear.
        """
        current_ids = {piece.id for piece in self.pieces}
        earlier_pieces = [piece for piece in earlier.pieces if piece.id not in current_ids]
        earlier_gaps = [gap for gap in earlier.gaps if gap not in self.gaps]
        return replace(
            self,
            pieces=(*self.pieces, *earlier_pieces),
            gaps=(*self.gaps, *earlier_gaps),
            ids_without_payload=self.ids_without_payload | (earlier.ids_without_payload - current_ids),
        )


def listed_entries(evidence: Mapping[Location, FetchedEvidence]) -> frozenset[Digest]:
    """Return the entries of all locations that may hold attestations, whether they were read or not."""
    digests: set[Digest] = set()
    for fetched in evidence.values():
        digests.update(fetched.listed, fetched.listed_unfetched)
    return frozenset(digests)


def replace_timeouts(gaps: tuple[Gap, ...], reason: Reason) -> tuple[Gap, ...]:
    """Return the gaps, with `reason` instead of every timeout."""
    return tuple(replace(gap, reason=reason) if gap.reason.code is Code.DEADLINE else gap for gap in gaps)
