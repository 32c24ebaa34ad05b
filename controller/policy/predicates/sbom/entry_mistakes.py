"""Recognise entries of `packages.deny` that are valid, but miss the package that their author means."""

import difflib
import re
from typing import Final

from controller.policy.predicates.sbom.package_urls import REGISTERED_PREFIXES
from controller.policy.predicates.sbom.packages import DeniedPackage

_REGISTERED_TYPES: Final = frozenset(prefix.removeprefix("pkg:") for prefix in REGISTERED_PREFIXES)
_MISTAKEN_TYPES: Final = frozenset(
    {"apt", "crate", "crates", "debian", "jar", "java", "js", "node", "nodejs", "php", "python", "ruby", "rust", "ubuntu"}
)
"""Words that people write as the type of a package URL, although no such type exists: `pkg:python/…` for `pkg:pypi/…`."""
_ALWAYS_NAMESPACED: Final = frozenset({"bitbucket", "composer", "github", "maven", "swift"})
_GO_STANDARD_LIBRARY: Final = frozenset({"std", "stdlib"})
_MORE_THAN_A_NAME: Final = re.compile(r"[<>=,|]|/v?[0-9]+\.[0-9][^/]*$|\.jar$")
"""A list, a name with a version, or the name of a file."""


def has_mistaken_type(entry: DeniedPackage) -> bool:
    """Whether the type names a language or a tool, or is misspelt. An unknown type alone is no mistake."""
    if entry.kind in _REGISTERED_TYPES:
        return False
    return entry.kind in _MISTAKEN_TYPES or bool(difflib.get_close_matches(entry.kind, _REGISTERED_TYPES, cutoff=0.75))


def is_more_than_a_name(name: str) -> bool:
    """Whether a name also holds a version (`lodash/4.17`), a second name (`a,b`) or the ending of a file (`log4j.jar`)."""
    return _MORE_THAN_A_NAME.search(name) is not None


def has_placeholder_version(entry: DeniedPackage) -> bool:
    """Whether the version is like `2.x`, which is compared as a single version, and not as a range."""
    return entry.version.lower().endswith(".x")


def lacks_namespace(entry: DeniedPackage) -> bool:
    """Whether the name lacks the group, vendor or host that the published packages of its type have."""
    first_part, slash, _ = entry.name.partition("/")
    if first_part.startswith("*"):
        return False
    if entry.kind == "golang":  # the name of a Go module begins with a host, such as github.com
        return "." not in first_part and first_part not in _GO_STANDARD_LIBRARY
    is_pattern_of_groups = "." in first_part and "*" in first_part  # such as org.springframework*
    return entry.kind in _ALWAYS_NAMESPACED and not slash and not is_pattern_of_groups


def in_any_namespace(entry: DeniedPackage) -> str:
    """Return the text of the entry with `*` as its namespace: `pkg:maven/log4j@1.2` becomes `pkg:maven/*/log4j@1.2`."""
    without_scheme = entry.text.partition(":")[2].lstrip("/")
    _type, _, name_and_version = without_scheme.partition("/")
    return f"pkg:{entry.kind}/*/{name_and_version}"
