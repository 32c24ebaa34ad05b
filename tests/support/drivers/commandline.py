"""Run commands: arguments in; exit code, output and errors out."""

import asyncio
import contextlib
import io
import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

from controller.cli import main
from tests.support.drivers import jsonschema

SCHEMA: dict[str, Any] = json.loads(Path("docs/reference/output.schema.json").read_text(encoding="utf-8"))


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The result of a command."""

    code: int
    out: str
    err: str

    @property
    def lines(self) -> list[str]:
        """Standard output."""
        return self.out.splitlines()

    @property
    def document(self) -> dict[str, Any]:
        """Standard output as JSON, checked against the published schema and its own exit code."""
        document: dict[str, Any] = json.loads(self.out)
        assert jsonschema.problems(document, SCHEMA) == []
        assert document["exitCode"] == self.code
        return document


class _Terminal(io.TextIOWrapper):
    def isatty(self) -> bool:
        return True


async def on_terminal(columns: int, *arguments: object) -> CommandResult:
    """Run a command whose output goes to a terminal without colors."""
    with mock.patch.dict(os.environ, COLUMNS=str(columns), NO_COLOR="1"):
        return await asyncio.to_thread(run, *arguments, stream=_Terminal)


async def sigward(*arguments: object) -> CommandResult:
    """Run a command in its own thread, because it runs its own event loop."""
    return await asyncio.to_thread(run, *arguments)


def run(*arguments: object, stream: type[io.TextIOWrapper] = io.TextIOWrapper) -> CommandResult:
    """Run a command."""
    out, err = (stream(io.BytesIO(), encoding="utf-8", newline="") for _ in range(2))
    with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
        try:
            code = main([str(argument) for argument in arguments])
        except SystemExit as error:  # argparse
            code = int(error.code or 0)
    return CommandResult(code, *map(_written, (out, err)))


def _written(stream: io.TextIOWrapper) -> str:
    stream.seek(0)
    return stream.read()
