"""Where the evidence of a digest may be stored, and what a lookup has found there.

- A *listing* is an answer of the registry that names evidence, such as the referrers of a digest.
- An *entry* is one item of a listing. It holds *pieces*: single signatures or attestations.
- A *gap* is a failed lookup. It is *final* if the next lookup would fail in the same way, for example at a limit.
- Evidence is *settled* if it has no gaps other than final ones. Only then is it cached.
- A *further* repository is one that a policy names for evidence, beside the image's own.
"""

from collections.abc import Container, Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from controller.base.errors import UNAVAILABLE
from controller.base.model.attachments import EvidenceKind, Gap, Listed
from controller.base.model.document_places import DocumentPlace, UncountedDocument
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest, Repository
from controller.base.structs import replace, shared
from controller.gate.decision.findings import DocumentSource
from controller.policy.compile.compiled import CompiledPolicy
from controller.registry.rounds import remaining_gaps
from controller.registry.stored_documents import DocumentQuery

_DIGEST_BYTES: Final = 256
"""The memory of a digest in a set."""


class Location(Struct, frozen=True, gc=False):
    """A repository that may store evidence for a digest, and the kinds of evidence to fetch.

    `image_repository` stores the image itself. It differs from `repository` if a policy names a further repository.

    Usually `place` is None. If it is set, the lookup is for *documents*, such as SBOMs, that have no signature of their own
    (`storedAs`). A document counts if its *holder*, the manifest or index that contains it, is signed. `place` says where
    the documents are, and `wants` names the kinds of signatures to fetch for their holders.
    """

    repository: Repository
    digest: Digest
    wants: frozenset[EvidenceKind]
    image_repository: Repository
    place: DocumentPlace | None = None

    @property
    def query(self) -> DocumentQuery | None:
        """The search for its documents, if it has a `place`."""
        if self.place is None:
            return None
        return DocumentQuery(self.place, self.digest, self.image_repository, self.repository, self.wants)

    @property
    def document_source(self) -> DocumentSource | None:
        """The key of its documents in `Findings.documents`, if it has a `place`."""
        if self.place is None:
            return None
        return DocumentSource(self.place, self.repository, is_own=not self.is_further)

    @property
    def is_further(self) -> bool:
        """Whether only the policies that name this repository use its evidence."""
        return self.repository != self.image_repository

    @property
    def name(self) -> tuple[str, ...]:
        """All fields as text, equal in every process."""
        name = str(self.repository), str(self.digest), ",".join(sorted(self.wants)), str(self.image_repository)
        return (*name, self.place) if self.place else name


def find_locations(policies: Sequence[CompiledPolicy], image_repository: Repository, digest: Digest) -> tuple[Location, ...]:
    """Return where evidence for a digest may be stored: the image's own repository, and the repositories that policies name.

    Every location is fetched and cached separately, and its evidence is only given to the policies that name it
    (`Findings.with_repositories`). So a further repository that is unavailable or too full affects no other policy.
    """
    wants = {image_repository: frozenset(want for policy in policies for want in policy.evidence_kinds)}
    for policy in policies:
        for repository in policy.repositories:
            if repository != image_repository and policy.evidence_kinds:
                wants[repository] = wants.get(repository, frozenset()) | policy.evidence_kinds
    # `shared` returns one common object for equal sets, which saves memory in the caches.
    return tuple(Location(repository, digest, shared(wanted), image_repository) for repository, wanted in wants.items())


def document_locations(
    policies: Sequence[CompiledPolicy], image_repository: Repository, digest: Digest, *, in_index: bool
) -> list[Location]:
    """Return where `storedAs` accepts documents for a digest: inside it if `in_index`, or else among its referrers."""
    wants: dict[tuple[Repository, DocumentPlace], frozenset[EvidenceKind]] = {}
    for policy in policies:
        for place, kinds in policy.document_places.items():
            if place.is_in_index is in_index:
                for repository in (image_repository, *policy.repositories):
                    wants[repository, place] = wants.get((repository, place), frozenset()) | kinds
    return [Location(repository, digest, kinds, image_repository, place) for (repository, place), kinds in wants.items()]


class FetchedEvidence(Struct, frozen=True, gc=False):
    """The evidence of a location.

    Attributes:
        pieces: Signatures and attestations, not verified.
        gaps: Failed lookups. If a gap `is_final`, the next lookup would fail, too. Otherwise it may succeed.
        unreadable: Attachments that are not in a known format.
        stripped: The IDs of pieces without their payload, which was dropped after verification to save memory.
        listed: The digests of the listed entries that may hold attestations, except those in `listed_later`.
        listed_later: Such entries whose content is missing: the registry failed to send it, or only a later lookup has
            listed them. In an outage they show that the cached evidence is incomplete.
        shared_at: When the registry was asked, if the answers are from the shared cache.
        entries: The entries that were read, each with the ID of a piece in it.
        signature_entries: For documents, the entries with a signature of their holder, each with the ID of a piece.
        unlisted: The entries that a later lookup did not find in their listing any more. If that lookup fails, this
            evidence stays cached, and must be used without them.
        uncounted: Documents that were seen and not read.
        is_partial: Whether only the `.sig` tag or only the referrers were asked for signatures. Such evidence can admit an
            image, but never deny it.
    """

    pieces: tuple[Evidence, ...] = ()
    gaps: tuple[Gap, ...] = ()
    unreadable: tuple[Gap, ...] = ()
    stripped: frozenset[str] = frozenset()
    listed: frozenset[Digest] = frozenset()
    listed_later: frozenset[Digest] = frozenset()
    shared_at: float | None = None
    entries: tuple[tuple[Listed | None, str], ...] = ()
    signature_entries: tuple[tuple[Listed | None, str], ...] = ()
    unlisted: frozenset[Listed] = frozenset()
    uncounted: tuple[UncountedDocument, ...] = ()
    is_partial: bool = False

    @property
    def is_settled(self) -> bool:
        """Whether the next lookup would give the same evidence."""
        return not self.gaps or all(gap.is_final for gap in self.gaps)

    @property
    def is_outage(self) -> bool:
        """Whether every gap that is not final is an outage, and not a rejected credential or a limit of Sigward."""
        return all(gap.is_final or gap.reason.code in UNAVAILABLE for gap in self.gaps)

    @property
    def weight(self) -> int:
        """The size of all payloads and entries in bytes."""
        payloads = sum(piece.size for piece in self.pieces if piece.id not in self.stripped)
        entries = len(self.entries) + len(self.signature_entries)
        digests = (len(self.listed) + len(self.listed_later) + entries + len(self.uncounted)) * _DIGEST_BYTES
        return payloads + digests + sum(gap.weight for gap in self.gaps)

    def all_entries(self) -> set[Listed]:
        """Return the entries that were read, and those that were listed but left unread, which the gaps record."""
        entries = {entry for entry, _ in (*self.entries, *self.signature_entries) if entry}
        for gap in self.gaps:
            entries.update(unread.listed for unread in gap.unread)
        return entries

    def with_listing(self, listing: str, present: Iterable[Listed]) -> "FetchedEvidence":
        """Return a copy whose `unlisted` is up to date for one listing. `present` is its complete current content."""
        missing = {entry for entry in self.all_entries() if entry.listing == listing}.difference(present)
        in_other_listings = frozenset(entry for entry in self.unlisted if entry.listing != listing)
        return replace(self, unlisted=in_other_listings | missing)

    def without(self, deleted: Container[Listed | None]) -> "FetchedEvidence":
        """Return a copy without the deleted entries, and without the pieces that only they held.

        A document is also removed if all entries with a signature of its holder are deleted.
        """
        entries = tuple((entry, piece_id) for entry, piece_id in self.entries if entry not in deleted)
        kept_ids = {piece_id for _, piece_id in entries}
        signatures = tuple((entry, piece_id) for entry, piece_id in self.signature_entries if entry not in deleted)
        if self.signature_entries:
            kept_ids &= {piece_id for _, piece_id in signatures}
        pieces = tuple(piece for piece in self.pieces if piece.id in kept_ids)
        deleted_unread: set[str] = set()
        for gap in self.gaps:
            deleted_unread.update(unread.id for unread in gap.unread if unread.listed in deleted)
        gaps = tuple(remaining_gaps(self.gaps, deleted_unread))
        return replace(self, pieces=pieces, gaps=gaps, entries=entries, signature_entries=signatures)

    def with_earlier(self, earlier: "FetchedEvidence") -> "FetchedEvidence":
        """Add the pieces and gaps of an earlier lookup, so that a failed request hides no statement."""
        own_ids = {piece.id for piece in self.pieces}
        pieces = (*self.pieces, *(piece for piece in earlier.pieces if piece.id not in own_ids))
        gaps = (*self.gaps, *(gap for gap in earlier.gaps if gap not in self.gaps))
        return replace(self, pieces=pieces, gaps=gaps, stripped=self.stripped | (earlier.stripped - own_ids))


def listed_entries(evidence: Mapping[Location, FetchedEvidence]) -> frozenset[Digest]:
    """Return the entries of all locations that may hold attestations, whether they were read or not."""
    return frozenset(digest for fetched in evidence.values() for digest in fetched.listed | fetched.listed_later)
