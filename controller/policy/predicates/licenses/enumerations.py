"""Several licenses in a string that is not an expression, as in the header `Bundle-License` of Java archives.

A comma may separate two licenses, or belong to a name: `Apache License, Version 2.0,
https://www.eclipse.org/legal/epl-v10.html` lists two licenses.
"""

import re
from collections.abc import Iterator, Sequence
from typing import Final

from controller.policy.predicates.licenses.names import identifier_of, possible_identifiers

_ADDRESS: Final = re.compile(r"""[(<"']?((?:https?://|www\.)[^\s,;|()<>"']*[^\s,;|()<>"'.])\.?[)>"']?""", re.IGNORECASE)
"""A web address, perhaps in brackets or quotes. The group is the address alone."""
_SEPARATOR: Final = re.compile(r"[,;|]|\s[&/]\s|(?<![^\s,;])(?:and|or)(?!\S|\s+(?:any\s+)?(?:later|greater))", re.IGNORECASE)
"""Signs between licenses, and the words `and` and `or`, except in "or later", "or any later" and "or greater"."""
_MAX_PARTS_PER_NAME: Final = 3
"""The maximum number of neighboring parts that are tried as one name. `Apache License, Version 2.0` has two."""
_MAX_PARTS_TO_COMBINE: Final = 64
"""In a string with more parts, each part is read by itself."""


def identifiers_in_parts(text: str) -> Iterator[str]:
    """Return the identifiers of all licenses that a part of the text names. Unknown parts are skipped.

    This is for `deny` lists, which need every hint at a license.
    """
    parts = _split(text)
    for start in range(len(parts)):
        for name_parts in _candidate_names(parts, start):
            if identifier := identifier_of(", ".join(name_parts)):
                yield identifier


def split_into_names(text: str) -> tuple[str, ...]:
    """Divide a string into names and addresses. Neighboring parts stay together if they are the name of one license.

    This is for `allow` lists, which must account for every part. So unknown parts are returned, too.
    """
    parts = _split(text)
    names, start = [], 0
    while start < len(parts):
        name_parts = _longest_known_name(parts, start)
        names.append(", ".join(name_parts))
        start += len(name_parts)
    return tuple(names)


def _longest_known_name(parts: Sequence[str], start: int) -> Sequence[str]:
    """Return the parts of the longest known name that begins at `start`; only that part if no name is known."""
    for name_parts in _candidate_names(parts, start):
        name = ", ".join(name_parts)
        if identifier_of(name) or possible_identifiers(name):
            return name_parts
    return [parts[start]]


def _candidate_names(parts: Sequence[str], start: int) -> Iterator[Sequence[str]]:
    """Return the runs of neighboring parts that begin at `start` and may be a name, the longest first."""
    max_length = _MAX_PARTS_PER_NAME if len(parts) <= _MAX_PARTS_TO_COMBINE else 1
    for end in range(min(start + max_length, len(parts)), start, -1):
        yield parts[start:end]


def _split(text: str) -> list[str]:
    """Split a string at its separators, but not within addresses."""
    parts: list[str] = []
    for position, piece in enumerate(_ADDRESS.split(text)):
        is_address = position % 2 == 1  # `split` returns the addresses between the other pieces
        parts += [piece] if is_address else _SEPARATOR.split(piece)
    return [part.strip() for part in parts if part.strip()]
