"""Decide whether a cost grows faster than the work."""

from dataclasses import dataclass, field
from typing import Final

from bench.table import Row

TOLERANCE: Final = 2.0
"""CPU times vary, and large tables leave the CPU's caches. A needless scan grows tenfold per step."""


@dataclass
class Curve:
    """A cost in milliseconds at growing sizes. If `proportional`, the work grows with the size; otherwise it is constant."""

    what: str
    proportional: bool = False
    costs: dict[int, float] = field(default_factory=dict)
    tolerance: float = TOLERANCE

    def add(self, size: int, seconds: float) -> None:
        self.costs[size] = seconds * 1000

    @property
    def steepness(self) -> float:
        """The largest rise of the cost per unit of work from any smaller size, so that small rises add up."""
        units = [cost / size if self.proportional else cost for size, cost in sorted(self.costs.items())]
        return max(units[step] / min(units[:step]) for step in range(1, len(units)))

    def row(self) -> Row:
        what = f"{self.what} {' / '.join(f'{size:,}' for size in self.costs)}"
        value = f"{' / '.join(f'{cost:.2f}' if cost < 10 else f'{cost:.0f}' for cost in self.costs.values())} ms"
        if len(self.costs) < 2:
            return Row(what, value, "", None)
        budget = f"<= {self.tolerance:g} x {'linear' if self.proportional else 'constant'}"
        return Row(what, f"{value}: {self.steepness:.1f} x", budget, self.steepness <= self.tolerance)
