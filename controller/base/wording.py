"""Counts and lists in messages."""

from collections.abc import Sequence


def counted(count: int, noun: str) -> str:
    """Return `1 image` or `3 images`."""
    return f"{count} {noun}{'' if count == 1 else 's'}"


def first_few(items: Sequence[object], limit: int, conjunction: str = "and", separator: str = ", ") -> str:
    """Name at most `limit` items, and count the rest: `a, b and 4 more`."""
    shown = separator.join(map(str, items[:limit]))
    return f"{shown} {conjunction} {len(items) - limit} more" if len(items) > limit else shown
