"""Fetch the entries that `discover` left unread, in additional rounds with the same limits.

A caller repeats `next_round`, `fetch_round` and `remaining_gaps` until no entry is left; `discover_all` shows how.
"""

import asyncio
from collections.abc import Collection, Container, Iterable, Sequence

from controller.base.concurrency.budgets import Budget
from controller.base.concurrency.lookup import current_lookup
from controller.base.model.attachments import Discovery, EvidenceKind, Gap, UnreadEntry
from controller.base.model.reference import Digest, Repository
from controller.base.model.source import Source
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.registry.discovery import Search, discover


def next_round(gaps: Iterable[Gap]) -> list[UnreadEntry]:
    """Return the next entries of every tag and listing."""
    return [entry for gap in gaps for entry in gap.unread[: gap.per_round]]


def remaining_gaps(gaps: Iterable[Gap], read_ids: Container[str]) -> list[Gap]:
    """Remove the entries with the IDs in `read_ids`. A gap is closed when its last entry was read."""
    remaining = []
    for gap in gaps:
        still_unread = tuple(entry for entry in gap.unread if entry.id not in read_ids)
        is_error = not gap.unread  # a gap without entries records an error, which no round closes
        if still_unread or is_error:
            remaining.append(replace(gap, unread=still_unread))
    return remaining


async def fetch_round(
    source: Source,
    entries: Sequence[UnreadEntry],
    digest: Digest,
    evidence_kinds: frozenset[EvidenceKind],
    limits: Limits,
    budget: Budget | None = None,
    known_ids: Collection[bytes] = (),
) -> dict[str, Discovery]:
    """Return the evidence by the ID of its entry. Entries beyond `limits.evidenceBytesPerImage` are left out."""
    search = Search(source, digest, evidence_kinds, limits, budget, known_ids=known_ids)
    try:
        with current_lookup(limits.lookup_timeout):  # keeps the caller's deadline if there is one
            # `read_entry` only registers or starts the downloads of an entry's blobs. `fetch_all` completes all of them.
            async with asyncio.TaskGroup() as group:
                tasks = {entry.id: group.create_task(search.read_entry(entry)) for entry in entries}
            await search.blobs.fetch_all()
            evidence_by_entry = {}
            for entry_id, task in tasks.items():
                findings = task.result()
                if findings is not None:  # None: the entry did not fit into the bytes of this round
                    evidence_by_entry[entry_id] = search.collect(findings)
            return evidence_by_entry
    finally:
        search.blobs.close()


async def discover_all(
    source: Source,
    repositories: Sequence[Repository],
    digest: Digest,
    limits: Limits,
    evidence_kinds: frozenset[EvidenceKind] = frozenset(EvidenceKind),
    image_repository: Repository | None = None,
) -> Discovery:
    """Fetch evidence as `discover` does, in up to `limits.evidenceRounds` rounds. All payloads stay in memory."""
    first_round = await discover(source, repositories, digest, evidence_kinds, limits, image_repository=image_repository)
    attachments, gaps = list(first_round.attachments), list(first_round.gaps)
    for _ in range(limits.evidence_rounds - 1):
        entries = next_round(gaps)
        if not entries:
            break
        evidence_by_entry = await fetch_round(source, entries, digest, evidence_kinds, limits)
        gaps = remaining_gaps(gaps, evidence_by_entry)
        for discovery in evidence_by_entry.values():
            attachments += discovery.attachments
            gaps += discovery.gaps
    return Discovery(tuple(attachments), tuple(gaps), first_round.referrers)
