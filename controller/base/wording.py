"""Counts and lists in messages."""

from collections.abc import Sequence


def counted(count: int, noun: str, plural: str = "") -> str:
    """Return `1 image` or `2,000 images`. `plural` is for a noun that needs more than an "s"."""
    return f"{count:,} {noun if count == 1 else plural or noun + 's'}"


def first_few(items: Sequence[object], limit: int = 3, conjunction: str = "and", separator: str = ", ") -> str:
    """Name at most `limit` distinct items, and count the rest: `a, b and 4 more`."""
    names = list(dict.fromkeys(map(str, items)))
    shown = separator.join(names[:limit])
    return f"{shown} {conjunction} {len(names) - limit} more" if len(names) > limit else shown
