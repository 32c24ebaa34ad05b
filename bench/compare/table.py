"""The tables of a comparison."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from statistics import median


@dataclass(frozen=True)
class Row:
    """The values of two sides in each round (NaN if unknown), and the highest ratio that meets the budget."""

    what: str
    rounds: Sequence[tuple[float, float]]
    budget: float | None = None

    def __str__(self) -> str:
        values = [_number(median(side)) for side in zip(*self.rounds, strict=True)]
        ratios = self._ratios()
        ratio = f"{median(ratios):.2f}" if ratios else "-"
        spread = f"{min(ratios):.2f} to {max(ratios):.2f}" if len(ratios) > 1 else ""
        budget = "" if self.budget is None else f"<= {self.budget:g}"
        return f"| {' | '.join([self.what, *values, ratio, spread, budget, self._result(ratios)])} |"

    @property
    def is_missed(self) -> bool:
        ratios = self._ratios()
        if self.budget is None or not ratios:
            return False
        return not median(ratios) <= self.budget  # NaN is a miss, too

    def _ratios(self) -> list[float]:
        return [ours / theirs for ours, theirs in self.rounds if theirs > 0]

    def _result(self, ratios: Sequence[float]) -> str:
        if self.budget is None:
            return ""
        if not ratios:
            return "not measured"
        return "**missed**" if self.is_missed else "met"


@dataclass(frozen=True)
class Table:
    """The rows that compare two sides."""

    first: str
    second: str
    rows: list[Row] = field(default_factory=list)

    def __str__(self) -> str:
        head = f"| what | {self.first} | {self.second} | ratio | spread | budget | |\n|---|---|---|---|---|---|---|"
        return "\n".join([head, *map(str, self.rows)])


def _number(value: float) -> str:
    if math.isnan(value):
        return "-"
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
