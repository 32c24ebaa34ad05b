"""The entries of a feed, and the keys by which they are found."""

from typing import Annotated
from urllib.parse import quote

from msgspec import Meta, Struct

from controller.policy.advisories import ecosystems
from controller.policy.advisories.affected_versions import Interval, Version

_Identifier = Annotated[str, Meta(min_length=1, max_length=128)]


class Entry(Struct, frozen=True, array_like=True, omit_defaults=True, forbid_unknown_fields=True, gc=False):
    """The statement of one record about one package. It is stored as a JSON array.

    Attributes:
        id: The identifier of the record.
        intervals: The affected ranges.
        versions: Additional affected versions.
        aliases: Other identifiers of the same vulnerability.
        spelling: The package's name if it has capital letters that matter (`ecosystems.spelling`).
    """

    id: _Identifier
    intervals: tuple[Interval, ...] = ()
    versions: tuple[Version, ...] = ()
    aliases: tuple[_Identifier, ...] = ()
    spelling: str = ""


def key_of(kind: str, name: str) -> bytes:
    """Return the key of a package, which is equal for all spellings of its name."""
    return f"{kind}/{quote(ecosystems.folded_name(kind, name), errors='replace')}".encode()
