"""Detection of changed files, and reloading."""

import os
import time
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from controller.base.errors import Code, Invalid
from controller.base.telemetry import Telemetry
from controller.webhook.file_watcher import Files, Watched

if TYPE_CHECKING:
    from collections.abc import Sequence


def aged(path: Path) -> None:
    """Make the file's own time an hour old (its status time stays now)."""
    past = time.time() - 3600
    os.utime(path, (past, past))


class TestFiles:
    def test_changed_content_is_detected_though_time_and_size_are_the_same(self, tmp_path: Path) -> None:
        path = tmp_path / "a.yaml"
        path.write_text("one")
        aged(path)
        files = Files([tmp_path])
        before = files.fingerprint()
        assert files.fingerprint() == before
        path.write_text("two")
        aged(path)
        assert files.fingerprint() != before

    def test_an_unchanged_file_is_not_read_again(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        path = tmp_path / "a.yaml"
        path.write_text("one")
        files = Files([tmp_path])
        before = files.fingerprint()
        later = time.time() + 60
        monkeypatch.setattr("controller.webhook.file_watcher.time.time", lambda: later)
        assert files.fingerprint() == before
        monkeypatch.setattr("builtins.open", None)  # reading now would fail
        assert files.fingerprint() == before

    def test_added_renamed_and_removed_files_change_the_stamp(self, tmp_path: Path) -> None:
        files = Files([tmp_path])
        seen = [files.fingerprint()]
        (tmp_path / "a.yaml").write_text("a")
        seen.append(files.fingerprint())
        (tmp_path / "a.yaml").rename(tmp_path / "b.yaml")
        seen.append(files.fingerprint())
        (tmp_path / "b.yaml").unlink()
        assert files.fingerprint() == seen[0]
        assert len(set(seen)) == 3

    def test_hidden_entries_and_folders_below_do_not_count(self, tmp_path: Path) -> None:
        files = Files([tmp_path])
        before = files.fingerprint()
        (tmp_path / ".a.swp").write_text("x")
        (tmp_path / "folder").mkdir()
        (tmp_path / "folder" / "a.yaml").write_text("x")
        assert files.fingerprint() == before

    def test_missing_and_special_files_have_a_stamp(self, tmp_path: Path) -> None:
        missing = tmp_path / "missing"
        files = Files([missing])
        absent = files.fingerprint()
        os.mkfifo(missing)
        pipe = files.fingerprint()
        missing.unlink()
        missing.write_text("x")
        assert len({absent, pipe, files.fingerprint()}) == 3


class TestWatched:
    async def test_each_change_is_loaded_once_and_failures_keep_the_last(self) -> None:
        outcomes: Sequence[int | Exception] = (1, Invalid(Code.INVALID_FILE, "broken"), KeyError("unforeseen"), 4)
        coming = iter(outcomes)
        stamps = iter([("a",), ("a",), ("b",), ("b",), ("c",), ("d",)])
        used: list[int] = []
        telemetry = Telemetry()

        def load() -> int:
            outcome = next(coming)
            if isinstance(outcome, int):
                return outcome
            raise outcome

        watched = Watched("thing", lambda: ((next(stamps)[0], ""),), load, telemetry, used.append)
        assert [await watched.refresh() for _ in range(4)] == [True, False, False, False]
        assert (watched.current, str(watched.error)) == (1, "broken")
        assert not await watched.refresh()
        assert watched.current == 1
        assert watched.error is not None
        assert watched.error.reason.code is Code.INTERNAL
        assert telemetry.registry.get_sample_value("sigward_reload_errors_total", {"what": "thing"}) == 2
        assert await watched.refresh()
        assert (watched.current, used) == (4, [1, 4])
        assert watched.error is None
