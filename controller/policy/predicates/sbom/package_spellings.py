"""Spellings of package URLs that differ from the specification: unregistered types, and variants of a package's vendor.

For example, `standard_spelling("deb", "debian:buster:widget")` is the type `deb` with the name `debian/widget`.
"""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

TYPE_ALIASES: Final[Mapping[str, str]] = {
    "alpine": "apk",  # Syft until 2023 (https://github.com/anchore/syft/pull/1431), Tern, ScanCode
    "gradle": "maven",  # GitLab (https://github.com/aquasecurity/trivy/issues/2886)
    "gav": "maven",  # this and the next two are the names in Xray's identifiers of components
    "go": "golang",
    "pip": "pypi",
    "dotnet": "nuget",
    "rubygems": "gem",
}
"""Unregistered types, with the registered type of the same ecosystem."""
_DISTRIBUTION_TYPES: Final = frozenset({"alpm", "apk", "deb", "rpm"})
_TYPES_WITH_GROUPS: Final = frozenset({"composer", "maven", "npm"})
"""Types whose names have no colon, unless it is between group and name."""
_UNKNOWN_VENDOR: Final = "unknown"
"""The vendor that apko and melange write if none is configured."""
_CERTAIN_VENDORS: Final = frozenset({"alpine", "debian", "ubuntu"})
"""A name with colons starts with a vendor (`debian:buster:widget`) or a release (`el6:widget`). Only these are vendors."""
_ARCHITECTURES: Final = frozenset({"all", "amd64", "arm64", "armel", "armhf", "i386", "ppc64el", "riscv64", "s390x"})
_SEPARATOR: Final = re.compile("[:/]")


class Spelling(NamedTuple):
    """The type and the name of a package, and the epoch if the name contained it."""

    kind: str
    name: str
    epoch: str = ""


def standard_spelling(kind: str, name: str) -> Spelling:
    """Return type and name as the specification writes them. An uncertain vendor is left out of the name."""
    kind = TYPE_ALIASES.get(kind, kind)
    if kind in _TYPES_WITH_GROUPS:
        name_with_slashes = name.replace(":", "/").strip("/")
        return Spelling(kind, name_with_slashes or name)  # a name of only separators stays unchanged
    if kind not in _DISTRIBUTION_TYPES:
        return Spelling(kind, name)
    parts = [part for part in _SEPARATOR.split(name) if part]
    if not parts:
        return Spelling(kind, name)
    # The specification has only `vendor/name`. A colon or a third part means that a release or a suffix was added.
    if ":" in name or len(parts) > 2:  # noqa: PLR2004 - vendor and name
        last_segment = name.rpartition("/")[2]
        return _parse_xray_name(kind, parts, ends_after_colon=":" in last_segment)
    if parts[0].lower() == _UNKNOWN_VENDOR:
        return Spelling(kind, parts[-1])
    return Spelling(kind, name)


def _parse_xray_name(kind: str, parts: list[str], *, ends_after_colon: bool) -> Spelling:
    """Read a name as JFrog Xray writes it: `debian:buster:widget`, `3.15:widget`, or with an epoch `8:widget:1`.

    dpkg adds the architecture in the same way: `widget:amd64`. So if the last part follows a colon (`ends_after_colon`), it
    may be an epoch or an architecture instead of the name.
    """
    epoch = ""
    if ends_after_colon and len(parts) > 1:
        if kind == "rpm" and parts[-1].isascii() and parts[-1].isdigit():
            epoch = parts.pop()
        elif kind == "deb" and parts[-1] in _ARCHITECTURES:
            parts.pop()
    name = parts[-1]
    if len(parts) > 1 and parts[0].lower() in _CERTAIN_VENDORS:
        name = f"{parts[0]}/{name}"
    return Spelling(kind, name, epoch)
