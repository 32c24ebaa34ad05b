"""`make conformance-data`, with a repository on this machine in place of the public repositories."""

import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.conformance import fetch
from tests.conformance.data import folder, needs_data

PROJECTS = fetch.read_sources(fetch.SOURCES)


def commit(repository: Path, files: dict[str, str]) -> str:
    for name, text in files.items():
        (repository / name).parent.mkdir(parents=True, exist_ok=True)
        (repository / name).write_text(text, encoding="utf-8")
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
    for step in (["init"], ["add", "."], ["commit", "-m", "data"]):
        subprocess.run([*git, *step], cwd=repository, check=True, capture_output=True)
    return subprocess.check_output([*git, "rev-parse", "HEAD"], cwd=repository, text=True).strip()


def run(tmp_path: Path, pinned: str, *names: str) -> int:
    source = {"repository": (tmp_path / "source").as_uri(), "commit": pinned, "paths": {"assets": list(names)}}
    (tmp_path / "sources.yaml").write_text(yaml.safe_dump({"project": [source]}), encoding="utf-8")
    return fetch.main(tmp_path / "sources.yaml", tmp_path / "out")


def fetched(tmp_path: Path) -> dict[str, str]:
    files = (path for path in (tmp_path / "out").rglob("*") if path.is_file())
    return {str(path.relative_to(tmp_path / "out")): path.read_text(encoding="utf-8") for path in files}


@pytest.fixture
def pinned(tmp_path: Path) -> str:
    first = commit(tmp_path / "source", {"assets/a.txt": "pinned", "assets/case/bundle": "{}", "assets/other": ""})
    commit(tmp_path / "source", {"assets/a.txt": "later"})
    return first


def test_the_named_files_of_the_pinned_commit_replace_earlier_data(tmp_path: Path, pinned: str) -> None:
    assert run(tmp_path, pinned, "other") == 0
    assert run(tmp_path, pinned, "a.txt", "case") == 0
    assert fetched(tmp_path) == {"project/a.txt": "pinned", "project/case/bundle": "{}"}


def test_the_repository_of_a_git_hook_stays_as_it_is(tmp_path: Path, pinned: str, monkeypatch: pytest.MonkeyPatch) -> None:
    commit(tmp_path / "own", {"file": ""})
    head = (tmp_path / "own/.git/HEAD").read_bytes()
    monkeypatch.setenv("GIT_DIR", str(tmp_path / "own/.git"))
    assert run(tmp_path, pinned, "a.txt") == 0
    assert (tmp_path / "own/.git/HEAD").read_bytes() == head


def test_an_error_names_its_cause_and_keeps_earlier_data(
    tmp_path: Path, pinned: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(tmp_path, pinned, "a.txt") == 0
    assert run(tmp_path, pinned, "case", "absent") == 1
    assert "has no assets/absent" in capsys.readouterr().err
    assert run(tmp_path, "1" * 40, "case") == 1
    assert "cannot be cloned" in capsys.readouterr().err
    assert fetched(tmp_path) == {"project/a.txt": "pinned"}


@pytest.mark.parametrize("project", [pytest.param(name, marks=needs_data(name)) for name in PROJECTS])
def test_the_sources_name_the_data_that_the_tests_use(project: str) -> None:
    sources = PROJECTS[project]
    assert all(re.fullmatch(r"[0-9a-f]{40}", source.commit) for source in sources)
    named = {name for source in sources for names in source.paths.values() for name in names}
    assert named == {path.name for path in folder(project).iterdir()} - {"README.md"}
