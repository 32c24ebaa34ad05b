"""The chart's README, with a row for each value in values.yaml."""

import json
from collections.abc import Iterator, Mapping
from typing import Any, Final

import yaml

from charts.schema import CHART, values_schema

_INTRODUCTION: Final = """\
<!-- `make generate` writes this file from values.yaml. -->
# The Helm chart of Sigward

Sigward admits a workload only if its images carry the signatures and attestations that your policies require. This chart
installs the webhook, the operator and the resource definitions. It installs no policy.

```sh
echo 'image: {registry: registry.example.com}' > values.yaml
helm install sigward charts/sigward -n sigward-system --create-namespace --wait -f values.yaml
```

A first installation with Helm checks no image until the webhook has proved that it works. From then on, Pods outside
`sigward-system` and `kube-system` start only while a replica responds. Read
[Install it in a cluster](../../README.md#install-it-in-a-cluster) and
[Installation](../../docs/guides/operations/installation.md) first.

## Values

| value | default | description |
|---|---|---|
"""


def readme() -> str:
    """Return the page."""
    values = yaml.safe_load((CHART / "values.yaml").read_text(encoding="utf-8"))
    return _INTRODUCTION + "".join(_rows(values, values_schema(), ""))


def _rows(values: Mapping[str, Any], schema: Mapping[str, Any], prefix: str) -> Iterator[str]:
    for name, value in values.items():
        described = schema["properties"][name]
        text = described.get("description", "").replace("|", "\\|").replace("<", "&lt;")
        if isinstance(value, dict) and value and set(value) <= set(described.get("properties", ())):
            if text:
                yield f"| `{prefix}{name}` | | {text} |\n"
            yield from _rows(value, described, f"{prefix}{name}.")
        else:
            yield f"| `{prefix}{name}` | `{json.dumps(value)}` | {text} |\n"
