"""Classifies the text of an unquoted YAML scalar, such as `true`, `12` or `0777`."""

import re
from typing import Final

from controller.base.parsing.text_files import CURLY_QUOTE, INVISIBLE

NULL_WORDS: Final = frozenset({"", "~", "null", "Null", "NULL"})
TRUE_WORDS: Final = frozenset({"true", "True", "TRUE"})
FALSE_WORDS: Final = frozenset({"false", "False", "FALSE"})

_AMBIGUOUS: Final = re.compile(
    r"""
      [yYnN] | [yY]es | YES | [nN]o | NO | [oO]n | ON | [oO]ff | OFF   # booleans of YAML 1.1
    | [-+]?0[0-9_]+                                                    # 0777
    | [-+]?0(?:x[0-9a-fA-F_]+|o[0-7_]+|b[01_]+)                        # 0xff, 0o17, 0b11
    | [-+]?[0-9]+(?:_[0-9]+)+(?:\.[0-9_]*)?                            # 1_000
    | [-+]?[0-9]+(?::[0-5]?[0-9])+(?:\.[0-9]*)?                        # 1:30 (base 60)
    | [-+]?\.(?:inf|Inf|INF|nan|NaN|NAN)                               # .inf, .nan
    """,
    re.ASCII | re.VERBOSE,
)
_INTEGER: Final = re.compile(r"[-+]?(?:0|[1-9][0-9]{0,18})", re.ASCII)
_FLOAT: Final = re.compile(r"[-+]?(?:0|[1-9][0-9]{0,18})?\.?[0-9]{0,18}(?:[eE][-+]?[0-9]{1,3})?", re.ASCII)
_PASTED_CHARACTER: Final = re.compile(
    rf"(?:^-?|:)(?P<leading>{INVISIBLE})"  # an invisible character at the start, after a leading dash, or after a colon
    rf"|(?P<trailing>{INVISIBLE})(?:$|#)"  # an invisible character at the end, or before a comment
    rf"|^(?P<quote>{CURLY_QUOTE})(?=.*{CURLY_QUOTE}$)"  # typographic quotes around the whole text
)


def is_ambiguous(text: str) -> bool:
    """Whether YAML parsers disagree on the value: `yes` is true in YAML 1.1, and text in YAML 1.2."""
    return _AMBIGUOUS.fullmatch(text) is not None


def is_integer(text: str) -> bool:
    """Whether the text is a decimal integer."""
    return _INTEGER.fullmatch(text) is not None


def is_float(text: str) -> bool:
    """Whether the text is a decimal number, such as `1.5` or `2e3`."""
    # `_FLOAT` also matches `.` and `e5`, because all its parts are optional. A number needs a digit before the exponent.
    mantissa, _, _ = text.lower().partition("e")
    has_digit = any(character.isdigit() for character in mantissa)
    return has_digit and _FLOAT.fullmatch(text) is not None


def find_pasted_character(text: str) -> str | None:
    """Return an invisible character or typographic quote that was probably pasted from a web page by accident."""
    match = _PASTED_CHARACTER.search(text)
    if match is None:
        return None
    return match["leading"] or match["trailing"] or match["quote"]
