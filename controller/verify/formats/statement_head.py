"""Find the predicate type and the subjects of a signed statement that cannot be parsed as a whole.

They show which requirement the statement fails, and for which image. Nothing in such a statement can admit an image.

These two fields are called the *head*. They are found by a text search, so the rest need not be valid JSON. For
`{"predicateType": "T", "subject": [{"digest": {"sha256": "ab…"}}], "predicate": {broken`, the head has the type `T` and the
digest `sha256:ab…`.
"""

import json
import re
from collections.abc import Iterator
from itertools import islice
from typing import Any, Final

from msgspec import Struct

from controller.base.model.reference import Digest
from controller.base.units import MIB

_HEAD_MEMBER_NAME: Final = re.compile(rb'[{,]\s*"(predicateType|subject)"\s*:\s*', re.IGNORECASE)
_STRING: Final = re.compile(rb'"[^"]*"')
_MAX_MEMBERS: Final = 8
"""How many fields named `predicateType` or `subject` are read. A malformed statement may repeat them."""
_MAX_VALUE_BYTES: Final = 8 * MIB  # the most that is read of a field's value


class Head(Struct, frozen=True):
    """`predicate_type` is empty if the statement has none, or several. `digests` are the digests of its subjects."""

    predicate_type: str
    digests: frozenset[str]

    def is_about(self, digest: Digest) -> bool:
        """Whether a subject has `digest`."""
        return str(digest) in self.digests


def read(raw: bytes) -> Head:
    """Return the head of a statement, even if its predicate is too deep or is not valid JSON."""
    types: set[str] = set()
    digests: set[str] = set()
    for name, value in islice(_outer_members(raw), _MAX_MEMBERS):
        if name == b"predicatetype" and isinstance(value, str):
            types.add(value)
        elif name == b"subject" and isinstance(value, list):
            for subject in value:
                digests.update(_digests_of(subject))
    predicate_type = types.pop() if len(types) == 1 else ""
    return Head(predicate_type if predicate_type.isprintable() else "", frozenset(digests))


def _digests_of(subject: object) -> list[str]:
    """Return the digests of a subject as `algorithm:hex`. Parts in another form are skipped."""
    digests = subject.get("digest") if isinstance(subject, dict) else None
    if not isinstance(digests, dict):
        return []
    return [f"{algorithm}:{text}" for algorithm, text in digests.items() if isinstance(text, str)]


def _outer_members(raw: bytes) -> Iterator[tuple[bytes, Any]]:
    """Yield name (in lower case) and value of each `predicateType` and `subject` of the outermost object.

    Fields of the same name inside the predicate are skipped: the brackets before each match give its depth. The value is
    None if it is not JSON.
    """
    depth = 0  # 1 is directly inside the outermost object
    counted_up_to = 0
    for match in _HEAD_MEMBER_NAME.finditer(raw):
        # A match starts with the `{` or `,` before the name. Count the brackets up to and including that character.
        end = match.start() + 1
        depth += _count_open_brackets(raw[counted_up_to:end])
        counted_up_to = end
        if depth == 1:
            yield match[1].lower(), _read_value(raw, start=match.end())


def _read_value(raw: bytes, start: int) -> Any:
    """Decode the JSON value at `start`, and ignore the text after it. Return None if it is not JSON."""
    text = raw[start : start + _MAX_VALUE_BYTES].decode(errors="replace")
    try:
        value, _end = json.JSONDecoder().raw_decode(text)
    except (ValueError, RecursionError):
        return None
    return value


def _count_open_brackets(part: bytes) -> int:
    """Return the number of brackets that a part of a document leaves open. It must begin and end outside strings."""
    # Brackets in strings do not count. Remove escaped backslashes and quotes first, and then the strings.
    structure = _STRING.sub(b"", part.replace(b"\\\\", b"").replace(b'\\"', b""))
    return structure.count(b"{") + structure.count(b"[") - structure.count(b"}") - structure.count(b"]")
