"""The content that a lookup need not download again: an earlier answer for the same credentials has its pieces (ADR 0074).

It is not a cache of its own, and not an answer: the lookup still reads the listing, and the registry confirms every blob.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from msgspec import Struct

from controller.base.model.evidence import Evidence
from controller.gate.pipeline.memory.pieces import NO_EVIDENCE, ParsedContent
from controller.gate.pipeline.memory.store import Remembered


class KnownContent(Struct, frozen=True):
    """What the parser has made of earlier downloads.

    Attributes:
        parsed: The contents by their IDs.
        pieces: Their pieces by ID.
        ids_without_payload: The pieces that cannot be verified again. Every user of the lookup must have their results.
    """

    parsed: Mapping[bytes, ParsedContent]
    pieces: Mapping[str, Evidence]
    ids_without_payload: frozenset[str]


NOTHING_KNOWN: Final = KnownContent({}, {}, frozenset())


def known_content(sources: Iterable[Remembered], needs_payload: Callable[[Evidence], bool]) -> KnownContent:
    """Return the content in the answers of these sources, except where a piece has lost a payload that is needed."""
    earlier = [answer.evidence for source in sources for answer in source.all_answers() if answer.evidence.parsed]
    if not earlier:
        return NOTHING_KNOWN
    merged = NO_EVIDENCE.with_pieces_of(*earlier)
    lost = merged.ids_without_payload
    pieces = {piece.id: piece for piece in merged.pieces if piece.id not in lost or not needs_payload(piece)}
    parsed = {content.id: content for content in merged.parsed if all(each in pieces for each in content.piece_ids)}
    return KnownContent(parsed, pieces, lost.intersection(pieces))
