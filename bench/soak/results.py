"""What a soak observed, and its budgets."""

import statistics
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final

from bench.cluster import percentile
from bench.table import Row

_MEMORY_RISE: Final = 0.10
_CERTAIN: Final = 0.75
_SHOWN: Final = 10


class Miss(StrEnum):
    ADMISSION = "wrong admissions"
    DENIAL = "wrong denials"
    DIGEST = "wrong or missing digests from /mutate"
    DEADLINE = "missed deadlines"
    NO_ANSWER = "requests that a running replica did not respond to"


@dataclass
class Results:
    """Latencies (seconds) and memory (MiB by replica) are those after the warm-up. All counts include it."""

    misses: Counter[Miss] = field(default_factory=Counter)
    events: Counter[str] = field(default_factory=Counter)
    verdicts: Counter[bool] = field(default_factory=Counter)
    certain: int = 0
    latencies: list[float] = field(default_factory=list)
    memory: dict[str, list[float]] = field(default_factory=dict)

    def miss(self, kind: Miss, detail: str) -> None:
        self.misses[kind] += 1
        if self.misses[kind] <= _SHOWN:
            print(f"{kind}: {detail}", file=sys.stderr, flush=True)

    def rows(self) -> Iterator[Row]:
        admitted, denied = self.verdicts[True], self.verdicts[False]
        yield Row("Pods admitted / denied", f"{admitted:,} / {denied:,}", "both", bool(admitted and denied))
        certain = self.certain / max(admitted + denied, 1)
        yield Row("Pods with only one correct verdict", f"{certain:.1%}", f">= {_CERTAIN:.0%}", certain >= _CERTAIN)
        for what, count in sorted(self.events.items()):
            yield Row(what, f"{count:,}", "", None)
        for kind in Miss:
            yield Row(kind, f"{self.misses[kind]:,}", "0", not self.misses[kind])
        shown = " / ".join(f"{percentile(self.latencies, part) * 1000:.1f}" for part in (0.5, 0.9, 0.99, 1))
        yield Row("latency after warm-up, including faults: p50 / p90 / p99 / slowest", f"{shown} ms", "", None)
        for name, samples in self.memory.items():
            yield memory_row(name, samples)


def memory_row(name: str, samples: Sequence[float]) -> Row:
    """Compare the medians of the first and the last quarter, so that a burst of requests is not taken for a leak."""
    what, budget = f"resident memory after warm-up, {name}", f"<= {_MEMORY_RISE:+.0%}"
    quarter = len(samples) // 4
    if not quarter:
        return Row(what, "the run is too short", budget, met=False)
    first, last = statistics.median(samples[:quarter]), statistics.median(samples[-quarter:])
    value = f"{first:.0f} to {last:.0f} MiB ({last / first - 1:+.1%}), at most {max(samples):.0f} MiB"
    return Row(what, value, budget, last <= first * (1 + _MEMORY_RISE))
