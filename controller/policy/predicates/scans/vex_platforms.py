"""The qualifiers with which the package URL of an image index selects some of its platforms.

Trivy names a platform by the digest of its index and `arch`: `pkg:oci/web@sha256:…?arch=amd64`. apko adds `os`, and BuildKit
writes `platform=linux%2Famd64`.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from itertools import zip_longest
from typing import Final
from urllib.parse import unquote

from controller.base.model.source import OTHER_PLATFORMS

_FIELDS: Final = ("os", "arch", "variant")
"""The parts of a platform's name, such as `linux/arm/v7`."""
_FIRST_FIELD: Final = {"platform": 0, "os": 0, "arch": 1, "architecture": 1, "variant": 2}
"""For each qualifier, the part of the name at which its value begins. A value may have several parts: `arch=arm/v7`."""
_SPELLINGS: Final = {"x86_64": "amd64", "aarch64": "arm64", "i386": "386"}
_DEFAULT_VARIANTS: Final = {"amd64": "v1", "arm64": "v8"}


def qualifiers_in(identifiers: Iterable[str]) -> frozenset[str]:
    """Return the qualifiers in a product's identifiers that select platforms, such as `arch=amd64`."""
    written = (each for name in identifiers for each in name.partition("#")[0].partition("?")[2].split("&"))
    pairs = (unquote(each).strip().lower().partition("=") for each in written)
    return frozenset(f"{key}={value}" for key, _, value in pairs if key in _FIRST_FIELD and value)


def select(qualifiers: Iterable[str], platform: str, listed: Collection[str] = ()) -> bool:
    """Whether all qualifiers fit the name of a platform. `listed` names the platforms of its index."""
    return all(stated == actual for stated, actual in _compared(qualifiers, platform, listed))


def select_another(qualifiers: Collection[str], platform: str, listed: Collection[str]) -> bool:
    """Whether the qualifiers fit a `listed` platform, and contradict a known part of this platform's name."""
    differs = any(actual not in {stated, None, "", "unknown"} for stated, actual in _compared(qualifiers, platform, listed))
    is_certain = "/" in platform and OTHER_PLATFORMS not in platform and not re.search(r"/\d\b", platform)  # `arm/7` is v7
    return differs and is_certain and any(select(qualifiers, other, listed) for other in listed)


def _compared(qualifiers: Iterable[str], platform: str, listed: Collection[str]) -> Iterator[tuple[str, str | None]]:
    """Yield each part that the qualifiers state, with that of the platform. A digest after its name is ignored."""
    name = platform.partition(" ")[0].lower()
    parts = _parts(name)
    if len(parts) == len(_FIELDS) - 1:
        # containerd reads `arm` as v7. But beside an explicit v7, it is probably an older variant.
        is_v7 = parts[-1] == "arm" and not any(
            other.startswith(f"{name}/v7") or OTHER_PLATFORMS in other for other in (platform, *listed)
        )
        parts.append("v7" if is_v7 else _DEFAULT_VARIANTS.get(parts[-1], ""))
    for qualifier in qualifiers:
        key, _, value = qualifier.partition("=")
        first, stated = _FIRST_FIELD[key], _parts(value)
        yield from zip_longest(stated, parts[first : first + len(stated)])


def _parts(name: str) -> list[str]:
    return [_SPELLINGS.get(part, part) for part in name.split("/")]
