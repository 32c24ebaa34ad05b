"""Compares files and pages with what the code produces. `make generate` runs the same tests to renew them."""

import difflib
import os
import re
from pathlib import Path
from typing import Final

RENEW: Final = "run `make generate`, and review the differences"


class Snapshots:
    """Tests get this from the `snapshots` fixture, by which `make generate` selects them."""

    def assert_file(self, path: Path, expected: str) -> None:
        if os.environ.get("SIGWARD_SNAPSHOTS") == "write":
            path.write_text(expected, encoding="utf-8")
        stored = path.read_text(encoding="utf-8") if path.exists() else ""
        if stored != expected:
            lines = difflib.unified_diff(stored.splitlines(), expected.splitlines(), "stored", "expected", n=0, lineterm="")
            raise AssertionError("\n".join([f"{path} is out of date: {RENEW}", *lines]))

    def assert_block(self, page: Path, language: str, expected: str, index: int = 0) -> None:
        """Compare a code block of a Markdown page. `index` counts the blocks in this language."""
        text = page.read_text(encoding="utf-8")
        start, end = list(re.finditer(rf"(?s)```{language}\n(.*?)\n```", text))[index].span(1)
        self.assert_file(page, text[:start] + expected + text[end:])
