"""The definition of a released kind gains no default (ADR 0041).

The API server adds a default to the stored objects as soon as Helm has updated the definition. A replica of the release does
not know the field, takes the policy for invalid, and denies its images: during the upgrade, and for good after a rollback.
"""

import json

import pytest

from tests.compatibility import interface
from tests.compatibility.releases import RELEASES, Release
from tests.compatibility.schemas import Items


def new_defaults(released: Items, present: Items) -> list[str]:
    """Return the fields of released kinds with a default that the release does not have."""
    return [
        name
        for name, item in present.items()
        if "default" in item and name.split()[0] in released and "default" not in released.get(name, {})
    ]


def resources_of(release: Release) -> Items:
    return dict(json.loads((release.folder / "resources.json").read_text(encoding="utf-8")))


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES, ids=str)
def test_no_released_kind_has_a_new_default(release: Release) -> None:
    assert new_defaults(resources_of(release), interface.resources()) == [], "give these fields the default None"


def test_the_defaults_that_broke_an_upgrade_are_found() -> None:
    found = new_defaults(resources_of(RELEASES[0]), resources_of(RELEASES[1]))
    assert {name.split()[-1] for name in found} == {"spec.revoked.requireAccess", "spec.require[].sbom.allowEmpty"}
