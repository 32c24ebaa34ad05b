"""What the targets of the Makefile would run."""

import re
import shlex
import subprocess
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[3]


def pytest_runs(*targets: str, root: Path = ROOT) -> list[list[str]]:
    """Return the arguments of each pytest that the targets would start."""
    command = ["make", "--dry-run", "--no-print-directory", *targets]
    printed = subprocess.run(command, cwd=root, check=True, capture_output=True, text=True).stdout
    return [shlex.split(run) for run in re.findall(r"-m pytest (?!--collect-only)(.*?)(?: 2>&1|$)", printed, re.MULTILINE)]


def paths(arguments: list[str]) -> list[str]:
    return [each for each in arguments if each.startswith("tests/")]
