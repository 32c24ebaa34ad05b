"""Versions of Go modules without a tag: `v0.0.0-TIME-COMMIT` (go.dev/ref/mod#pseudo-versions).

Such a version cannot be compared with a release: Syft and cyclonedx-gomod also write it for the main module of a program,
even if that commit has a tag. Two such versions can be compared, by the times of their commits.

`Bounds` are the comparisons in a policy, such as `<v0.0.0-20240101000000-0123456789ab`.
"""

import re
from typing import Final

from controller.policy.predicates.sbom.packaged_versions import Bounds, satisfies

_UNTAGGED: Final = re.compile(r"v?0\.0\.0-(\d{14})-([0-9a-f]{12})(?:\+dirty)?", re.ASCII)
_PLACEHOLDER_TIME: Final = "00010101000000"
"""The time in the placeholder for a module that `go.mod` replaces."""
_LATE_TAGGED_MODULES: Final = "golang.org/x/"
"""These modules had no tags for years. Their `v0.0.0-…` is really older than all releases, and is compared as usual."""


def is_untagged(name: str, version: str) -> bool:
    """Whether a version of the module `name` has the form `v0.0.0-TIME-COMMIT`, and may belong to any release."""
    match = _UNTAGGED.fullmatch(version)
    if match is None:
        return False
    time, _commit = match.groups()
    if time == _PLACEHOLDER_TIME:
        return True
    return not name.startswith(_LATE_TAGGED_MODULES)


def within(version: str, bounds: Bounds) -> bool | None:
    """Whether an untagged version meets all bounds, by the times of the commits; None if that is unknown."""
    has_unknown_order = False
    for operator, limit in bounds:
        order = _order(version, limit)
        if order is None:
            has_unknown_order = True
        elif not satisfies(operator, order):
            return False
    return None if has_unknown_order else True


def _order(version: str, limit: str) -> int | None:
    """Return -1, 0 or 1 if `version` is older than, equal to or newer than `limit`; None unless both have a commit time."""
    version_match, limit_match = _UNTAGGED.fullmatch(version), _UNTAGGED.fullmatch(limit)
    if version_match is None or limit_match is None:
        return None
    time, commit = version_match.groups()
    limit_time, limit_commit = limit_match.groups()
    if _PLACEHOLDER_TIME in {time, limit_time}:
        return None
    if time == limit_time:
        return 0 if commit == limit_commit else None  # two commits of the same second have no order
    return 1 if time > limit_time else -1
