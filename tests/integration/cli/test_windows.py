"""Commands in a Python without the parts that Windows does not have. No test runs on Windows itself."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from controller.base.errors import Invalid
from controller.registry.replay.oci_layout import LayoutSource
from tests.support.builders.policies import LIMITS
from tests.support.drivers.commandline import run


@pytest.mark.parametrize("command", ["demo", "serve --policies policies/company-key", "test policies"])
def test_a_command_that_cannot_work_says_so(command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "O_DIRECTORY")
    ran = run(*command.split())
    assert (ran.code, "needs Linux or macOS" in ran.err) == (2, True), ran.err


def test_a_layout_is_not_read_without_handles_of_folders(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "O_DIRECTORY")
    with pytest.raises(Invalid, match="needs Linux or macOS"):
        LayoutSource(Path("policies/company-key/tests/record"), LIMITS)


@pytest.mark.slow
def test_every_command_is_imported_without_the_module_resource() -> None:
    code = (
        "import sys; sys.modules['resource'] = None; from controller import cli; list(map(cli.load_command, cli.COMMANDS))"
    )
    subprocess.run([sys.executable, "-c", code], check=True)
