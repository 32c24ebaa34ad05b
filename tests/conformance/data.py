"""Test data of third-party projects.

If the environment variable `SIGWARD_CONFORMANCE` names a directory, tests fail where its data is missing. Without the
variable, they use the data that `make conformance-data` has fetched, and are skipped without it.
"""

import os
from pathlib import Path
from typing import Final

import pytest

from tests.conformance.fetch import FETCHED

_NAMED: Final = os.environ.get("SIGWARD_CONFORMANCE", "")


def folder(project: str) -> Path:
    """Return the directory with the data of `project`. It may not exist."""
    return Path(_NAMED or FETCHED) / project


def needs_data(project: str) -> pytest.MarkDecorator:
    """Return the mark that skips a test without the data of `project`."""
    reason = f"no conformance data for {project}: see `make conformance-data` in docs/contributing/testing.md"
    return pytest.mark.skipif(not _NAMED and not folder(project).is_dir(), reason=reason)
