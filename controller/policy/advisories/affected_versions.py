"""The versions of a package that an advisory affects (https://ossf.github.io/osv-schema/#evaluation).

`kind` is the type of a package URL. It selects the order of versions.
"""

from collections.abc import Iterable, Sequence
from functools import cmp_to_key
from itertools import groupby, pairwise
from typing import Annotated, Final, Literal, NamedTuple

from msgspec import Meta, Struct

from controller.policy.predicates.sbom import go_versions, versions
from controller.policy.predicates.sbom.packaged_versions import compare_versions, satisfies
from controller.policy.predicates.sbom.packages import is_unknown_version

MAX_VERSION_LENGTH: Final = 256
SEMANTIC_ORDER: Final = "npm"
"""The type whose order is that of Semantic Versioning."""
_ORDERED_SEMANTICALLY: Final = frozenset({"cargo", "golang", "hex", "npm", "nuget", "pub", "swift"})
_NOT_A_POSITIVE_DIGIT: Final = bytes(set(range(256)) - set(b"123456789"))

Version = Annotated[str, Meta(max_length=MAX_VERSION_LENGTH)]
Bound = tuple[Literal["<", "<=", ">="], Version]


class Event(NamedTuple):
    """An event of a range. `name` is `introduced`, `fixed`, `last_affected` or `limit`."""

    name: str
    version: str


class Interval(Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """The versions that meet all `bounds`. `is_semantic` replaces the ecosystem's order by that of Semantic Versioning."""

    bounds: tuple[Bound, ...]
    is_semantic: bool = False


EVERY_VERSION: Final = Interval(())
UNORDERED: Final = Interval(((">=", ""),))
"""Stands for a range whose versions cannot be read. No version can be compared with it."""


def intervals_of(kind: str, events: Sequence[Event], *, is_semantic: bool) -> list[Interval]:
    """Return the intervals that the events of a range describe; only `UNORDERED` if the events cannot be sorted."""
    is_semantic = is_semantic and kind not in _ORDERED_SEMANTICALLY
    order_kind = SEMANTIC_ORDER if is_semantic else kind
    from_start = Event("introduced", "0")
    limits = [event for event in events if event.name == "limit"]
    if any("*" in limit.version for limit in limits):
        limits = []
    changes = [event for event in events if event.name != "limit" and event != from_start]
    if not all(versions.is_version(order_kind, event.version) for event in (*changes, *limits)):
        return [UNORDERED]

    def compare(first: Event, second: Event) -> int:
        return versions.order(order_kind, first.version, second.version) or 0

    position = cmp_to_key(compare)
    # A version must be before any of the limits, and so before the highest.
    limit: tuple[Bound, ...] = (("<", max(limits, key=position).version),) if limits else ()
    intervals = []
    start: tuple[Bound, ...] | None = () if from_start in events else None  # None: outside of an interval
    groups = [list(group) for _, group in groupby(sorted(changes, key=position), key=position)]
    for simultaneous, following in pairwise([*groups, []]):
        for event in _in_order(simultaneous, following, is_inside=start is not None):
            if event.name == "introduced":
                start = ((">=", event.version),) if start is None else start
            elif start is not None:
                end: Bound = ("<", event.version) if event.name == "fixed" else ("<=", event.version)
                intervals.append((*start, end, *limit))
                start = None
    if start is not None:
        intervals.append((*start, *limit))
    return [Interval(bounds, is_semantic) if bounds else EVERY_VERSION for bounds in intervals]


def _in_order(simultaneous: Sequence[Event], following: Sequence[Event], *, is_inside: bool) -> list[Event]:
    """Sort the events of one version, whose order the schema leaves open. `following` are those of the next version.

    One interval may end where the next begins. Or an interval has only this version: then it must end here, or it would
    affect all later versions.
    """
    starts = [event for event in simultaneous if event.name == "introduced"]
    ends = [event for event in simultaneous if event.name != "introduced"]
    if any(event.name == "last_affected" for event in ends):
        continues = len(starts) + is_inside > len(ends) and any(event.name != "introduced" for event in following)
        return [*starts, *ends, *starts] if continues else [*starts, *ends]
    return [*ends, *starts] if is_inside else list(simultaneous)


def is_empty(kind: str, interval: Interval) -> bool:
    """Whether an interval ends before its first version."""
    order_kind = SEMANTIC_ORDER if interval.is_semantic else kind
    starts = [version for operator, version in interval.bounds if operator == ">="]
    ends = [version for operator, version in interval.bounds if operator == "<"]
    return any(versions.order(order_kind, start, end) in {0, 1} for start in starts for end in ends)


def is_affected(kind: str, name: str, version: str, listed: Sequence[str], intervals: Sequence[Interval]) -> bool | None:
    """Whether a version of the package `name` is listed or in an interval; None if that is unknown."""
    if EVERY_VERSION in intervals or (version in listed and versions.is_version(kind, version)):
        return True
    if is_unknown_version(version):
        return None
    if version in listed:
        return True
    if kind == "golang" and go_versions.is_untagged(name, version):
        alternatives = [*(interval.bounds for interval in intervals), *((("=", each),) for each in listed)]
        return _any(go_versions.within(version, bounds) for bounds in alternatives)
    answers = [_is_within(kind, version, interval) for interval in intervals]
    if listed and True not in answers:
        answers.append(_is_listed(kind, version, listed))
    return _any(answers)


def _is_within(kind: str, version: str, interval: Interval) -> bool | None:
    answer: bool | None = True
    for operator, limit in interval.bounds:
        # `compare_versions` drops the `-jre` of Guava's `32.0.0-jre`, which would then precede `32.0.0-android`.
        # A last affected version includes both flavors.
        keeps_flavor = kind == "maven" and operator != "<=" and limit.endswith("-android")
        compare = versions.order if keeps_flavor else compare_versions
        order = compare(SEMANTIC_ORDER if interval.is_semantic else kind, version, limit)
        if order is None:
            answer = None
        elif not satisfies(operator, order):
            return False
    return answer


def _is_listed(kind: str, version: str, listed: Sequence[str]) -> bool | None:
    """Whether a version is listed in another spelling, such as `1.0` for `1.0.0`, or `v1.2.0` for `1.2.0`."""
    if compare_versions(kind, version, "1") is None:  # not a version, even without the additions of packagers
        return None
    # A record may list thousands of versions. Two spellings differ only in zeros, letters, signs, and additions at the end.
    digits = _positive_digits(version)
    answers = []
    for each in listed:
        listed_digits = _positive_digits(each)
        if (digits.startswith(listed_digits) or listed_digits.startswith(digits)) and versions.is_version(kind, each):
            order = compare_versions(kind, version, each)
            answers.append(None if order is None else order == 0)
    return _any(answers)


def _positive_digits(version: str) -> bytes:
    return version.partition("+")[0].encode().translate(None, _NOT_A_POSITIVE_DIGIT)


def _any(answers: Iterable[bool | None]) -> bool | None:
    distinct = set(answers)
    if True in distinct:
        return True
    return None if None in distinct else False
