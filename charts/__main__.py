"""`python -m charts --write | --check`: generate the chart's schema, dashboard and README, or compare them with the code."""

import argparse
import json
import sys
from collections.abc import Callable, Mapping
from typing import Any, Final

from charts.dashboard import dashboard
from charts.readme import readme
from charts.schema import CHART, values_schema

_GENERATED: Final[Mapping[str, Callable[[], Any]]] = {
    "values.schema.json": values_schema,
    "files/dashboard.json": dashboard,
    "README.md": readme,
}


def main() -> int:
    """Write or compare the files."""
    parser = argparse.ArgumentParser(prog="python -m charts", description=__doc__)
    action = parser.add_mutually_exclusive_group(required=True)
    action.add_argument("--write", action="store_true", help="write the files")
    action.add_argument("--check", action="store_true", help="compare the files, and exit with status 1 if one differs")
    arguments = parser.parse_args()
    status = 0
    for name, generate in _GENERATED.items():
        path, content = CHART / name, generate()
        text = content if isinstance(content, str) else json.dumps(content, indent=1, ensure_ascii=False) + "\n"
        if arguments.write:
            path.write_text(text, encoding="utf-8")
        elif not path.exists() or path.read_text(encoding="utf-8") != text:
            sys.stderr.write(f"{path.relative_to(CHART.parents[1])} differs from the code; run make generate\n")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
