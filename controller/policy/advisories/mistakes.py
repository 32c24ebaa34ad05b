"""Recognize names and versions that the OSV schema allows, but that no package of the ecosystem can have."""

import re
from typing import Final

from controller.policy.predicates.sbom import versions

_PART: Final = r"[^\s*?,;<>=|^@:/\\]+"
_NAMES: Final = {
    "npm": re.compile(rf"(?:@{_PART}/)?{_PART}"),
    **dict.fromkeys(("composer", "maven"), re.compile(rf"{_PART}/{_PART}")),
    **dict.fromkeys(("golang", "swift"), re.compile(rf"{_PART}(?:/{_PART})*")),
}
_SINGLE_PART: Final = re.compile(_PART)
_SEVERAL_VERSIONS: Final = re.compile(r"[\s,;|<>=()\[\]]|\.\.|(?:\.[xX]|\+)$|^(?i:all|any|latest)$")
_ONLY_ORDERED_VERSIONS: Final = frozenset({"cargo", "golang", "hex", "npm", "nuget", "pub"})
"""The other registries also have versions outside their order, such as Packagist's `dev-main`."""


def is_possible_name(kind: str, name: str) -> bool:
    """Whether a package of this type can have the name, as package URLs write it."""
    return _NAMES.get(kind, _SINGLE_PART).fullmatch(name) is not None


def is_possible_version(kind: str, version: str) -> bool:
    """Whether a string can be a single version of a package of this type."""
    if kind in _ONLY_ORDERED_VERSIONS:
        return versions.is_version(kind, version)
    return _SEVERAL_VERSIONS.search(version) is None
