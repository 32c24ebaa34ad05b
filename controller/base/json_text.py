"""Makes encoded JSON safe to show in a terminal or a log viewer."""

import json
import re
from typing import Final

_BEYOND_PRINTABLE_ASCII: Final = re.compile(r"[^\x00-\x7e]")


def escape_controls(encoded: str) -> str:
    """Escape the unprintable characters that RFC 8259 allows in a string. The value stays the same.

    Encoders escape only U+0000 to U+001F. But U+009B starts a command of a terminal, and U+202E reverses the text after it.
    """
    if encoded.isascii() and "\x7f" not in encoded:
        return encoded
    return _BEYOND_PRINTABLE_ASCII.sub(_escape_if_unprintable, encoded)


def _escape_if_unprintable(match: re.Match[str]) -> str:
    return match[0] if match[0].isprintable() else json.dumps(match[0]).strip('"')
