"""The targets leave out no test or snapshot, `make format` formats, and a failed setup can be repeated."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.drivers.make import ROOT, paths, pytest_runs
from tests.support.snapshots import Snapshots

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
        "create-venv" in subprocess.run([*command, "--dry-run"], cwd=ROOT, check=True, capture_output=True, text=True).stdout
    )


def test_format_corrects_what_lint_only_reports(tmp_path: Path) -> None:
    def make(*targets: str) -> subprocess.CompletedProcess[str]:
        command = ["make", f"--file={ROOT}/Makefile", "--old-file=dev", "BIN=venv", *targets]
        return subprocess.run(command, cwd=tmp_path, check=False, capture_output=True, text=True)

    (tmp_path / "venv").symlink_to(Path(sys.executable).parent)
    source = tmp_path / "source.py"
    source.write_text("x=1\n")
    assert ("make format" in make("lint").stderr, source.read_text()) == (True, "x=1\n")
    assert (make("format", "style").returncode, source.read_text()) == (0, "x = 1\n")


def test_generate_selects_every_test_that_writes_snapshots(request: pytest.FixtureRequest, snapshots: Snapshots) -> None:
    (run,) = pytest_runs("generate")
    assert request.node.get_closest_marker(run[run.index("-m") + 1])
    sources = {str(path.relative_to(ROOT)): path.read_bytes() for path in ROOT.glob("tests/**/test_*.py")}
    writers = {name for name, source in sources.items() if b"snapshots.assert_" in source or b"SIGWARD_SNAPSHOTS" in source}
    assert writers <= set(paths(run)), "use the `snapshots` fixture, in a suite that needs no other program"


def test_a_stale_snapshot_names_the_target_that_renews_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    page, blocks = tmp_path / "page.md", "```text\nold\n```\n\n```text\n{}\n```\n"
    page.write_text(blocks.format("old"))
    monkeypatch.delenv("SIGWARD_SNAPSHOTS", raising=False)
    with pytest.raises(AssertionError, match=r"(?s)page\.md .*`make generate`.*-old\n\+new"):
        Snapshots().assert_block(page, "text", "new", index=1)
    monkeypatch.setenv("SIGWARD_SNAPSHOTS", "write")
    Snapshots().assert_block(page, "text", "new", index=1)
    assert page.read_text() == blocks.format("new")
