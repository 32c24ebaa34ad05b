"""The rows of the table that a benchmark prints."""

from collections.abc import AsyncIterable
from dataclasses import dataclass


@dataclass(frozen=True)
class Row:
    """A measured value and its budget. `met` is None if there is no budget."""

    what: str
    value: str
    budget: str
    met: bool | None

    def __str__(self) -> str:
        verdict = {True: "met", False: "**missed**", None: ""}[self.met]
        return f"| {self.what} | {self.value} | {self.budget} | {verdict} |"


HEAD = "| what | measured | budget | |\n|---|---|---|---|"


async def print_table(rows: AsyncIterable[Row]) -> int:
    """Print each row as soon as it is measured. Return the exit status: 1 if a budget is missed, and otherwise 0."""
    print(HEAD, flush=True)
    status = 0
    async for row in rows:
        print(row, flush=True)
        if row.met is False:
            status = 1
    return status
