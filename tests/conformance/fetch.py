"""Clones the public sources of `sources.yaml`, and copies their test data to .build/conformance."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

import msgspec

SOURCES: Final = Path(__file__).with_name("sources.yaml")
FETCHED: Final = Path(__file__).parents[2] / ".build" / "conformance"
_SECONDS: Final = 600


class Source(msgspec.Struct, forbid_unknown_fields=True):
    """Files and directories of a commit. `paths` lists their names by the directory that contains them."""

    repository: str
    commit: str
    paths: dict[str, list[str]]


class FetchError(Exception):
    """A source cannot be cloned, or is missing a file."""


def read_sources(path: Path) -> dict[str, list[Source]]:
    """Return the sources by project."""
    return msgspec.yaml.decode(path.read_bytes(), type=dict[str, list[Source]])


def fetch(project: list[Source], target: Path) -> None:
    """Replace `target` by the data of a project. After an error it is unchanged."""
    target.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=target.parent) as work:
        data = Path(work, "data")
        data.mkdir()
        for number, source in enumerate(project):
            clone = Path(work, str(number))
            _clone(source, clone)
            _copy(source, clone, data)
        shutil.rmtree(target, ignore_errors=True)
        data.rename(target)


def _clone(source: Source, clone: Path) -> None:
    clone.mkdir()
    # Signed files must keep their line ends, whatever the user's configuration says.
    steps = (
        ("init",),
        ("fetch", "--depth=1", source.repository, source.commit),
        ("-c", "core.autocrlf=false", "checkout", source.commit),
    )
    # A Git hook exports variables such as GIT_DIR, which would turn these steps on the user's repository.
    local = subprocess.run(["git", "rev-parse", "--local-env-vars"], capture_output=True, text=True, check=True).stdout
    own = {name: value for name, value in os.environ.items() if name not in local.split()}
    for step in steps:
        done = subprocess.run(
            ["git", *step], cwd=clone, env=own, capture_output=True, text=True, check=False, timeout=_SECONDS
        )
        if done.returncode != 0:
            raise FetchError(f"commit {source.commit} of {source.repository} cannot be cloned: {done.stderr.strip()}")


def _copy(source: Source, clone: Path, data: Path) -> None:
    for folder, names in source.paths.items():
        for name in names:
            found = clone / folder / name
            if found.is_dir():
                shutil.copytree(found, data / name)
            elif found.is_file():
                shutil.copyfile(found, data / name)
            else:
                raise FetchError(f"commit {source.commit} of {source.repository} has no {folder}/{name}")


def main(sources: Path = SOURCES, target: Path = FETCHED) -> int:
    """Fetch every project, and return the exit status."""
    status = 0
    for name, project in read_sources(sources).items():
        try:
            fetch(project, target / name)
        except FetchError as error:
            sys.stderr.write(f"{name}: {error}\n")
            status = 1
        else:
            sys.stdout.write(f"{name}: {target / name}\n")
    return status


if __name__ == "__main__":
    sys.exit(main())
