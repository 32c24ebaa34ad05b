"""The targets leave out no test, `make test` keeps the attacks, and a failed setup can be repeated."""

import re
import shlex
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[3]
WITH_TARGETS_OF_THEIR_OWN = {"e2e", "image", "interop", "nodes"}


def pytest_runs(*targets: str) -> list[list[str]]:
    """Return the arguments of each pytest that the targets would start."""
    command = ["make", "--dry-run", "--no-print-directory", *targets]
    printed = subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout
    return [shlex.split(run) for run in re.findall(r"-m pytest (?!--collect-only)(.*?)(?: 2>&1|$)", printed, re.MULTILINE)]


def paths(arguments: list[str]) -> list[str]:
    return [each for each in arguments if each.startswith("tests/")]


def test_the_quick_and_the_slow_target_divide_every_suite_between_them() -> None:
    suites = {path.relative_to(ROOT).parts[1] for path in ROOT.glob("tests/*/**/test_*.py")} - WITH_TARGETS_OF_THEIR_OWN
    runs = pytest_runs("test", "test-slow")
    selected = [(path, run[run.index("-m") + 1]) for run in runs for path in paths(run)]
    assert sorted(selected) == sorted((f"tests/{suite}", marks) for suite in suites for marks in ("not slow", "slow"))


def test_the_parts_that_ci_runs_have_each_file_of_e2e_once() -> None:
    parts = re.findall(r"\be2e-\d\b", (ROOT / ".ci" / "run").read_text(encoding="utf-8"))
    files = [path for run in pytest_runs(*parts) for path in paths(run)]
    assert sorted(files) == sorted(str(path.relative_to(ROOT)) for path in ROOT.glob("tests/e2e/**/test_*.py"))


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
