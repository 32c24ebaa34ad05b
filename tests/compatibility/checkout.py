"""The chart and the code of a release, from the git history."""

import io
import subprocess
import tarfile
from pathlib import Path
from typing import Final

import pytest

from tests.compatibility.releases import Release

_REPOSITORY: Final = Path(__file__).parents[2]


def checkout(released: Release, parent: Path) -> Path:
    """Return a directory with the chart and the code of a release."""
    # Tests do not read the user's Git configuration, which may allow a clone that belongs to another user.
    git = ["git", "-c", f"safe.directory={_REPOSITORY}", "-C", str(_REPOSITORY)]
    command = [*git, "archive", released.commit, "charts/sigward", "controller"]
    done = subprocess.run(command, capture_output=True, check=False)
    if done.returncode != 0:
        reason = done.stderr.decode(errors="replace").strip()
        pytest.fail(f"commit {released.commit} is not in this clone. Get its history: git fetch --unshallow. ({reason})")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        archive.extractall(parent / str(released), filter="data")
    return parent / str(released)
