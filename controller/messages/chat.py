"""Makes untrusted text safe for the labels of metrics, which Alertmanager copies into chat messages without escaping."""

import re
from functools import lru_cache
from typing import Final

from controller.messages.sanitize import ELLIPSIS, clean

_MARKUP: Final = str.maketrans(
    {
        "<": "\N{SINGLE LEFT-POINTING ANGLE QUOTATION MARK}",
        ">": "\N{SINGLE RIGHT-POINTING ANGLE QUOTATION MARK}",
        "*": "\N{ASTERISK OPERATOR}",
        "~": "\N{TILDE OPERATOR}",
        "\\": "\N{SET MINUS}",
        "&": "\N{FULLWIDTH AMPERSAND}",
        "[": "(",
        "]": ")",
        "{": "(",
        "}": ")",
        "`": "'",
        '"': "'",  # the format of metrics would need two bytes for it
    }
)
"""What Slack or Teams reads as a mention, link, format or template."""
_WORD_START: Final = re.compile(r"(?<![A-Za-z0-9])(?:(?<!_)_+|@(?!sha\d+:)|:(?=[\w+-]+:))")
"""Italics, a mention or an emoji. Inside a word, these characters stay, so that users can copy the name of an image."""
_OPENERS: Final = str.maketrans("_@:", "\N{FULLWIDTH LOW LINE}\N{FULLWIDTH COMMERCIAL AT}\N{RATIO}")
_CACHED_LABELS: Final = 10_000
"""All series are rebuilt after a change of one. This holds their labels."""


@lru_cache(_CACHED_LABELS)
def as_label(text: str, limit: int, *, is_code: bool = False) -> str:
    """Return one line without markup, of at most `limit` bytes in UTF-8. Similar characters replace the special ones.

    With `is_code`, alerts put the text between backticks, and readers copy it. So all characters of an image's name stay.
    """
    line = clean(text, limit).translate(_MARKUP)
    if not is_code:
        line = _WORD_START.sub(lambda found: found[0].translate(_OPENERS), line)
    encoded = line.encode()
    if len(encoded) <= limit:
        return line
    return encoded[: limit - len(ELLIPSIS.encode())].decode(errors="ignore") + ELLIPSIS
