"""Counts and lists in messages."""

from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

_MAX_JOINED: Final = 4
MAX_WAIVED: Final = 50
"""How many exempted packages or waived vulnerabilities the note of a pass names."""


class Item(NamedTuple):
    """An item of a reason. Sentences show only its `text`, and the complete list also shows its `detail`."""

    text: str
    detail: str = ""

    def __str__(self) -> str:
        return self.text


def with_detail(item: object) -> str:
    """Return an item of a reason for the complete list."""
    return f"{item.text}  {item.detail}".strip() if isinstance(item, Item) else str(item)


def counted(count: int, noun: str, plural: str = "") -> str:
    """Return `1 image` or `2,000 images`. `plural` is for a noun that needs more than an "s"."""
    return f"{count:,} {noun if count == 1 else plural or noun + 's'}"


def first_few(items: Sequence[object], limit: int = 3, conjunction: str = "and", separator: str = ", ") -> str:
    """Name at most `limit` distinct items, and count the rest: `a, b and 4 more`."""
    names = list(dict.fromkeys(map(str, items)))
    shown = separator.join(names[:limit])
    return f"{shown} {conjunction} {len(names) - limit} more" if len(names) > limit else shown


def joined(items: Sequence[str], conjunction: str = "and") -> str:
    """Return `a, b and c`. Of a long list, the rest is only counted."""
    if 1 < len(items) <= _MAX_JOINED:
        return f"{', '.join(items[:-1])} {conjunction} {items[-1]}"
    return first_few(items, _MAX_JOINED, conjunction)


def quoted(names: Iterable[str], conjunction: str = "and") -> str:
    """Return `"a", "b" and "c"`."""
    return joined([f'"{name}"' for name in names], conjunction)
