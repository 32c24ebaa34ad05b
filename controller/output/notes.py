"""Notes for the person who runs a command."""

import sys

from controller.output.tree import write
from controller.report.sanitize import clean


def note(text: str) -> None:
    """Print a line on standard error."""
    write(f"sigward: {clean(text)}", sys.stderr)
