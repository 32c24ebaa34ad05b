"""The targets leave out no test, `make test` keeps the attacks, and a failed setup can be repeated."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.drivers.make import ROOT, paths, pytest_runs

WITH_TARGETS_OF_THEIR_OWN = {"e2e", "image", "interop", "nodes"}


def test_the_quick_and_the_slow_target_divide_every_suite_between_them() -> None:
    suites = {path.relative_to(ROOT).parts[1] for path in ROOT.glob("tests/*/**/test_*.py")} - WITH_TARGETS_OF_THEIR_OWN
    runs = pytest_runs("test", "test-slow")
    selected = [(path, run[run.index("-m") + 1]) for run in runs for path in paths(run)]
    assert sorted(selected) == sorted((f"tests/{suite}", marks) for suite in suites for marks in ("not slow", "slow"))


def test_a_large_machine_gets_no_more_workers_than_its_memory_is_likely_to_hold(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "nproc").write_text("#!/bin/sh\necho 64\n")
    (tmp_path / "nproc").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert sorted(int(run[run.index("-n") + 1]) for run in pytest_runs("test")) == [4, 12]


def test_no_attack_is_marked_as_slow() -> None:
    assert [path.name for path in ROOT.glob("tests/attacks/**/*.py") if "mark.slow" in path.read_text("utf-8")] == []


def test_an_environment_whose_creation_failed_is_created_again(tmp_path: Path) -> None:
    """Without its package python3-venv, Debian's Python creates an environment without pip, and fails."""
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\n[ "$2" != venv ] || {{ {shlex.quote(sys.executable)} "$@" --without-pip; exit 1; }}\n')
    python.chmod(0o755)
    command = ["make", "demo", f"VENV={tmp_path}/env", f"PYTHON={python}"]
    assert subprocess.run(command, cwd=ROOT, check=False, capture_output=True).returncode != 0
    assert (tmp_path / "env" / "pyvenv.cfg").exists()
    assert (
        " -m venv " in subprocess.run([*command, "--dry-run"], cwd=ROOT, check=True, capture_output=True, text=True).stdout
    )
