"""Cleans untrusted text for terminals, logs and HTTP headers.

Names of images and containers and the responses of registries may contain special characters. A control character can move
the cursor, a newline can forge a line, and a bidirectional override can reverse the text. Kubernetes drops a warning that
contains any of them.
"""

import re
from typing import Final

ELLIPSIS: Final = "…"
REPLACEMENT: Final = "\N{REPLACEMENT CHARACTER}"
_LONG_DIGEST: Final = re.compile(r"(?<!key:)(?<!x509:)\b(sha(?:256|512):[0-9a-f]{12})[0-9a-f]{52,}\b")
"""A digest to shorten. After `key:` or `x509:` it identifies a signer, and stays whole so that users can copy it."""


def short_digests(text: str) -> str:
    """Shorten every digest in a string to 12 digits."""
    return _LONG_DIGEST.sub(lambda digest: f"{digest[1]}…", text)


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


def clip_words(text: str, limit: int) -> str:
    """Shorten `text` by whole words, so that no URL or name is cut. Only a first word that is too long is cut."""
    if len(text) <= limit:
        return text
    words = text[: max(limit - 1, 0)].rpartition(" ")[0]
    return f"{words} {ELLIPSIS}" if words else clip(text, limit)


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
