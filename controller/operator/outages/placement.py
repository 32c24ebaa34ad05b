"""Chooses the answers that the Secrets hold (ADR 0023). No I/O.

*Content* is a manifest or blob that is named by its digest. Every other answer is a *record*: a tag, a listing, or the
answer that something does not exist. A *pointer* is content without its bytes, which the server of the shared cache has.

A group is placed twice, each time completely or not at all: first its records and pointers, and then its content. So a
listing still names a new scan that does not fit, and overrules a replica that remembers only the older scans.
"""

import itertools
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from msgspec import Struct, field

from controller.kube.shared_evidence import EVIDENCE_SECRETS, secret_of
from controller.registry.replay.answer_format import SharedAnswer

_ANSWER_BYTES: Final = 96
"""The encoded size of an answer without its content, namespace and `needs`."""
_KEY_BYTES: Final = 34
"""The encoded size of one key in `needs`."""


class Held(Struct, gc=False):
    """An answer in the operator's memory.

    Attributes:
        answer: The answer. Its `packed` is empty if the Secrets had no space for it.
        packed_bytes: The size that `packed` has, or had.
        is_content: Whether it is content, and no record.
        is_inherited: Whether it comes from an earlier leader, which alone knew the images that need it.
        clock_offset: Added to the answer's time, it gives the time by the clock of this process, which orders answers.
    """

    answer: SharedAnswer
    packed_bytes: int
    is_content: bool
    is_inherited: bool = False
    clock_offset: float = 0.0


class Group(NamedTuple):
    """The keys of answers that are useful only together. Without the group, a Pod is denied if `can_deny`.

    If its namespace `is_deleted`, it has no share, and gets only the space that all other groups leave.
    """

    namespace: str
    keys: Collection[bytes]
    can_deny: bool
    is_running: bool
    is_deleted: bool = False


class Placement(Struct):
    """The keys of the answers in the Secrets.

    Attributes:
        placed: All answers. Those that are not `whole` are pointers.
        whole: The answers with their bytes.
        wanted: The additional answers of groups that would fit, if their dropped bytes were downloaded again.
    """

    placed: set[bytes] = field(default_factory=set)
    whole: set[bytes] = field(default_factory=set)
    wanted: set[bytes] = field(default_factory=set)


def pointer_bytes(answer: SharedAnswer) -> int:
    """Return the encoded size of an answer without `packed`."""
    return _ANSWER_BYTES + len(answer.namespace) + _KEY_BYTES * len(answer.needs)


class _Claim(NamedTuple):
    """A request for space: the bytes that each answer needs, and the answers that it needs whole."""

    group: Group
    sizes: Mapping[bytes, int]
    whole: Collection[bytes]
    has_content: bool


class _Rank(NamedTuple):
    """The order of claims. False comes first.

    `load` is what the namespace then uses of its fullest Secret. So the namespaces take turns, and none gains by aiming at
    one Secret. Dropped bytes come last among their equals, so that no download displaces what the next round fetches back.
    """

    is_second_copy: bool
    cannot_deny: bool
    is_over_share: bool
    is_past_and_over_share: bool
    lacks_bytes: bool
    load: float


class _Room:
    """The free bytes of the Secrets."""

    def __init__(self, bytes_per_secret: int) -> None:
        self._free = [bytes_per_secret] * EVIDENCE_SECRETS
        self._taken: dict[bytes, int] = {}

    def fits(self, sizes: Mapping[bytes, int]) -> bool:
        free = self._free.copy()
        for key, size in sizes.items():
            if (more := size - self._taken.get(key, 0)) > 0:
                free[secret := secret_of(key)] -= more
                if free[secret] < 0:
                    return False
        return True

    def take(self, sizes: Mapping[bytes, int]) -> None:
        for key, size in sizes.items():
            if (more := size - self._taken.get(key, 0)) > 0:
                self._free[secret_of(key)] -= more
                self._taken[key] = size


def place(groups: Iterable[Group], held: Mapping[bytes, Held], bytes_per_secret: int, *, has_server: bool) -> Placement:
    """Fill the Secrets with groups, and the remaining space with ungrouped answers. Keys outside `held` are ignored."""
    groups = list(groups)
    claims: list[_Claim] = []
    for is_deleted in (False, True):
        unordered = _claims([group for group in groups if group.is_deleted is is_deleted], held, has_server=has_server)
        claims += _in_order(unordered, held, bytes_per_secret, has_server=has_server)
    grouped = {key for group in groups for key in group.keys}
    rest = [Group("", (key,), can_deny=False, is_running=False) for key in held if key not in grouped]
    placement, room, room_after_downloads = Placement(), _Room(bytes_per_secret), _Room(bytes_per_secret)
    for claim in itertools.chain(claims, _claims(reversed(rest), held, has_server=has_server)):
        if not _lacks_bytes(claim, held):
            if room.fits(claim.sizes):
                room.take(claim.sizes)
                room_after_downloads.take(claim.sizes)
                placement.placed.update(claim.sizes)
                placement.whole.update(claim.whole)
        elif claim.group.is_running and room_after_downloads.fits(claim.sizes):
            room_after_downloads.take(claim.sizes)
            placement.wanted.update(claim.whole)
    placement.wanted -= placement.whole
    return placement


def _claims(groups: Iterable[Group], held: Mapping[bytes, Held], *, has_server: bool) -> Iterator[_Claim]:
    for group in groups:
        answers = {key: held[key] for key in group.keys if key in held}
        sizes = {key: pointer_bytes(each.answer) + each.packed_bytes for key, each in answers.items()}
        records = {key: sizes[key] for key, each in answers.items() if not each.is_content}
        if not has_server:  # a replica that remembers the evidence may still need the manifests of the image itself
            records |= {key: sizes[key] for key, each in answers.items() if key in each.answer.needs and each.answer.packed}
        pointers = {key: sizes[key] - each.packed_bytes for key, each in answers.items() if each.is_content and has_server}
        yield _Claim(group, records | pointers, tuple(records), has_content=False)
        if len(records) < len(sizes):
            yield _Claim(group, sizes, sizes, has_content=True)


def _lacks_bytes(claim: _Claim, held: Mapping[bytes, Held]) -> bool:
    return not all(held[key].answer.packed for key in claim.whole)


def _in_order(
    claims: Iterable[_Claim], held: Mapping[bytes, Held], bytes_per_secret: int, *, has_server: bool
) -> list[_Claim]:
    by_namespace: dict[str, list[_Claim]] = defaultdict(list)
    for claim in claims:
        by_namespace[claim.group.namespace].append(claim)
    # Namespaces divide the cost of what they share. So a sidecar, without which none of their Pods starts, counts as small.
    users = Counter(key for own in by_namespace.values() for key in {key for claim in own for key in claim.sizes})
    share = bytes_per_secret * EVIDENCE_SECRETS / max(len(by_namespace), 1)

    def order_in_namespace(claim: _Claim) -> tuple[bool, bool, bool, bool, float]:
        group, cost = claim.group, sum(size / users[key] for key, size in claim.sizes.items())
        return has_server and claim.has_content, not group.can_deny, not group.is_running, claim.has_content, cost

    ranked: list[tuple[_Rank, _Claim]] = []
    for own in by_namespace.values():
        loads = [0.0] * EVIDENCE_SECRETS
        charged: dict[bytes, int] = {}
        for claim in sorted(own, key=order_in_namespace):
            for key, size in claim.sizes.items():
                if (more := size - charged.get(key, 0)) > 0:
                    loads[secret_of(key)] += more / users[key]
                    charged[key] = size
            is_over_share = sum(loads) > share
            rank = _Rank(
                is_second_copy=has_server and claim.has_content,
                cannot_deny=not claim.group.can_deny,
                is_over_share=is_over_share,
                is_past_and_over_share=is_over_share and not claim.group.is_running,
                lacks_bytes=_lacks_bytes(claim, held),
                load=max(loads),
            )
            ranked.append((rank, claim))
    return [claim for _, claim in sorted(ranked, key=lambda pair: pair[0])]
