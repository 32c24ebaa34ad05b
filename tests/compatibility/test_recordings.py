"""The recordings of released versions store no file twice."""

from itertools import pairwise

from tests.compatibility.releases import RELEASES


def test_a_version_has_only_the_files_that_differ_from_the_previous_version() -> None:
    for previous, release in pairwise(RELEASES):
        for path in release.changed_files.rglob("*"):
            earlier = previous.folder / path.relative_to(release.changed_files)
            assert not (earlier.is_file() and earlier.read_bytes() == path.read_bytes()), path
