"""The released versions, oldest first."""

from pathlib import Path
from typing import Final, NamedTuple


class Release(NamedTuple):
    """A released commit, and the folder with the recordings of `recording.py`."""

    commit: str
    folder: Path

    def __str__(self) -> str:
        return self.commit[:8]


FIRST: Final = Release("495f9356e075e8a4edf130d729e025d5a67c62a8", Path(__file__).parent / "released")
SECOND: Final = Release("74e3b535bb0dcd2f3cb17d56b15824729d4018d8", Path(__file__).parent / "released-74e3b535")
THIRD: Final = Release("0d3570a6ff37171e5e597c50d755daa4e4d710a3", Path(__file__).parent / "released-0d3570a6")
FOURTH: Final = Release("7ac8446ee1b36cb4b3a755799e7095d6af42f853", Path(__file__).parent / "released-7ac8446e")
FIFTH: Final = Release("f88b85185bc9cbb035913b8022f25c08af832108", Path(__file__).parent / "released-f88b8518")
SIXTH: Final = Release("02c5db72babf870f1068cffb1903f037ac3ce2bd", Path(__file__).parent / "released-02c5db72")
SEVENTH: Final = Release("513699b1c7dbf6c2434aa2d54f44fcaa23690e4d", Path(__file__).parent / "released-513699b1")
RELEASES: Final = (FIRST, SECOND, THIRD, FOURTH, FIFTH, SIXTH, SEVENTH)
STORING: Final = RELEASES[1:]
"""The releases that store evidence, histories and signing requests."""
LISTING: Final = RELEASES[RELEASES.index(FIFTH) :]
"""The releases whose recordings also have the list of failing workloads, and evidence for outages in Valkey."""
