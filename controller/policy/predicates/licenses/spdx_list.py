"""SPDX's license list (spdx.org/licenses): full name, addresses and first words of the text of all licenses.

`data/README.md` says where the data come from.
"""

import json
from collections.abc import Mapping
from importlib import resources
from types import MappingProxyType
from typing import Final, NamedTuple

_FILE: Final = "data/spdx-licenses.json"


class ListedLicense(NamedTuple):
    """A license on the list.

    Args:
        name: The full name.
        opening: The title and first words of the license's text; empty if the text has no title.
        addresses: The addresses of the text, without scheme.
    """

    name: str
    opening: str
    addresses: tuple[str, ...]


def _read() -> Mapping[str, ListedLicense]:
    text = resources.files(__package__).joinpath(_FILE).read_text(encoding="utf-8")
    return {
        identifier: ListedLicense(name, opening, tuple(addresses))
        for identifier, (name, opening, *addresses) in json.loads(text).items()
    }


LICENSES: Final = MappingProxyType(_read())
"""The licenses by their current identifiers."""
IDENTIFIERS: Final = MappingProxyType({name.lower(): name for name in LICENSES})
"""The current identifiers by their spelling in lower case."""
