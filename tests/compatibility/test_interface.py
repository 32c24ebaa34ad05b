"""The interfaces of all released versions are still there: see `docs/reference/compatibility.md`."""

import json
from typing import Final

import pytest

from tests.compatibility import corrections, interface, running
from tests.compatibility.comparison import differences
from tests.compatibility.releases import RELEASES, Release

_WRITTEN: Final = frozenset({"output"})
"""Sections that Sigward writes and users read."""


def compare(section: str, release: Release) -> list[str]:
    """The differences from a release. An installation starts with the trusted root that this release has stored."""
    items = running.installation(release.folder) if section == "installation" else interface.SECTIONS[section]()
    released = json.loads((release.folder / f"{section}.json").read_text(encoding="utf-8"))
    return list(differences(section, released, json.loads(interface.text(items)), written=section in _WRITTEN))


@pytest.mark.slow
@pytest.mark.parametrize(
    "section",
    [pytest.param(name, marks=[pytest.mark.linux] if name == "installation" else []) for name in interface.SECTIONS],
)
def test_nothing_released_is_removed_renamed_or_narrowed(section: str) -> None:
    found = dict.fromkeys(line for release in RELEASES for line in compare(section, release))
    allowed = [line for line in corrections.differences() if line.startswith(f"{section}: ")]
    broken = [line for line in found if line not in allowed]
    outdated = [line for line in allowed if line not in found]
    assert not broken, "\n".join(["these differences break users of a released version:", *broken])
    assert not outdated, "\n".join(["corrected.yaml lists differences that do not exist:", *outdated])
