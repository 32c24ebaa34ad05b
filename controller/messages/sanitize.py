"""Cleans untrusted text for terminals, logs and HTTP headers.

Names of images and containers and the answers of registries may contain special characters. A control character can move the
cursor, a newline can forge a line, and a bidirectional override can reverse the text. Kubernetes drops a warning that
contains any of them.
"""

from typing import Final

ELLIPSIS: Final = "…"
REPLACEMENT: Final = "\N{REPLACEMENT CHARACTER}"


def clean(text: str, limit: int = 0) -> str:
    """Return the text as a line of printable characters, shortened to `limit` characters (0: not shortened).

    Newlines and tabs become spaces, and other unprintable characters become the replacement character. If the text had any
    of these, each run of spaces is also reduced to one.
    """
    if not text.isprintable():
        text = "".join(map(_printable, text))
        text = " ".join(text.split())
    return clip(text, limit) if limit else text


def clip(text: str, limit: int) -> str:
    """Shorten `text` to `limit` characters. The last of them is then an ellipsis."""
    return text if len(text) <= limit else text[: max(limit - 1, 0)].rstrip() + ELLIPSIS


def clip_middle(text: str, limit: int) -> str:
    """Shorten `text` in the middle. Of an image's name, the registry and the tag remain."""
    if len(text) <= limit:
        return text
    tail = (limit - 1) // 2
    return text[: limit - 1 - tail] + ELLIPSIS + text[len(text) - tail :]


def _printable(character: str) -> str:
    if character.isprintable():
        return character
    return " " if character.isspace() else REPLACEMENT
