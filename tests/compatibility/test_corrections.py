"""Each entry of `corrected.yaml` has a reason, and names differences of the interface or a test that exists."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.compatibility import corrections, interface


def missing(tests: list[str]) -> list[str]:
    """Return the IDs that pytest does not collect. An ID without parameters stands for all cases of its function."""
    root = Path(__file__).parents[2]
    files = sorted({file for test in tests if (root / (file := test.partition("::")[0])).is_file()})
    if not files:
        return tests
    command = [sys.executable, "-m", "pytest", "--collect-only", "--verbosity=-1", "-p", "no:cacheprovider", *files]
    collected = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False).stdout.splitlines()
    known = {*collected, *(line.partition("[")[0] for line in collected)}
    return [test for test in tests if "::" not in test or test not in known]


def test_each_entry_has_a_reason_and_either_differences_or_a_test() -> None:
    forms = ({"reason", "differences"}, {"reason", "test"})
    assert [entry for entry in corrections.entries() if set(entry) not in forms or not all(entry.values())] == []


def test_each_difference_belongs_to_a_section() -> None:
    assert [line for line in corrections.differences() if line.partition(": ")[0] not in interface.SECTIONS] == []


@pytest.mark.slow
def test_each_named_test_exists() -> None:
    file = "tests/compatibility/test_corrections.py"
    absent = [f"{file}::test_each_named", f"{file}::missing", file, "tests/absent.py::test_absent"]
    assert missing([*corrections.tests(), f"{file}::test_each_named_test_exists", *absent]) == absent
