"""The ecosystems of OSV that a feed supports, and the rules for the names of their packages.

https://ossf.github.io/osv-schema/#defined-ecosystems. `kind` is the type of a package URL. Distributions are absent on
purpose: their advisories name source packages of one release, and matching those is the work of a scanner.
"""

import re
from collections.abc import Mapping
from typing import Final

from controller.policy.predicates.sbom.package_urls import GO_STANDARD_LIBRARY, canonical_name, with_slashes

KINDS: Final[Mapping[str, str]] = {
    "ConanCenter": "conan",
    "CRAN": "cran",
    "crates.io": "cargo",
    "Go": "golang",
    "Hackage": "hackage",
    "Hex": "hex",
    "Maven": "maven",
    "npm": "npm",
    "NuGet": "nuget",
    "Packagist": "composer",
    "Pub": "pub",
    "PyPI": "pypi",
    "RubyGems": "gem",
    "SwiftURL": "swift",
}
_KINDS_IN_LOWER_CASE: Final = {ecosystem.lower(): kind for ecosystem, kind in KINDS.items()}
_CASE_SENSITIVE: Final = frozenset({"cran", "gem", "golang", "hackage", "maven", "npm"})
_AROUND_REPOSITORY: Final = re.compile(r"^(?:[a-z+]+://)?(?:[^/@]+@)?|(?:\.git)?/?$")
"""The parts of a Git address that the package URL of a Swift package does not have."""


def kind_of(ecosystem: str) -> str:
    """Return the type for an ecosystem, which may name a repository (`Maven:https://…`); empty if it is not supported."""
    return _KINDS_IN_LOWER_CASE.get(ecosystem.partition(":")[0].lower(), "")


def purl_name(kind: str, osv_name: str) -> str:
    """Return a name of OSV as package URLs write it: `group/artifact` for Maven's `group:artifact`."""
    if kind == "swift":
        return with_slashes(_AROUND_REPOSITORY.sub("", osv_name))
    return with_slashes(osv_name) if kind == "maven" else osv_name


def folded_name(kind: str, name: str) -> str:
    """Return the name in lower case, and with one spelling for the separators that the ecosystem treats as equal."""
    if kind == "swift":
        return name.lower()  # `canonical_name` would shorten `github.com/vapor/vapor`
    if kind == "golang" and name.lower() in GO_STANDARD_LIBRARY:
        return "stdlib"
    return canonical_name(kind, name.replace("_", "-") if kind == "cargo" else name)


def spelling(kind: str, name: str) -> str:
    """Return the name if it has capital letters, and these matter in the ecosystem; else an empty text."""
    return name if kind in _CASE_SENSITIVE and name != name.lower() else ""
