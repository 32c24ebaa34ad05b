"""Everything that the chart renders for some sets of values, compared with reviewed snapshots.

A change of the chart shows in these files. Except for the defaults, they hold only the templates that differ.
`make generate` writes them again. Review the differences before you commit them.
"""

from pathlib import Path
from typing import Final

import pytest

from controller import __version__
from tests.support.drivers import chart
from tests.support.scenes.chart import SETS
from tests.support.snapshots import Snapshots

_SNAPSHOTS: Final = Path(__file__).parent / "snapshots"
_UNSEEN: Final = frozenset({"crds.yaml", "monitoring.yaml"})
"""Templates that only contain files of the chart."""


def templates(name: str) -> dict[str, str]:
    """Return the rendered text per template, unless it is empty."""
    values, kube = SETS[name]
    made = chart.texts({**values, "crds": {"install": False}}, kube)
    told = {path: text.strip().replace(__version__, "VERSION") for path, text in sorted(made.items())}
    return {path: text for path, text in told.items() if text and path not in _UNSEEN}


@pytest.mark.parametrize("name", SETS)
def test_the_rendered_chart_equals_its_snapshot(name: str, snapshots: Snapshots) -> None:
    made, usual = templates(name), templates("defaults") if name != "defaults" else {}
    shown = [f"# {path}\n{body}\n" for path, body in made.items() if body != usual.get(path)]
    text = "\n".join(shown + [f"# not: {path}\n" for path in usual if path not in made])
    snapshots.assert_file(_SNAPSHOTS / f"{name}.yaml", text)


def test_each_snapshot_belongs_to_a_set_of_values() -> None:
    assert {path.stem for path in _SNAPSHOTS.glob("*.yaml")} == set(SETS)
