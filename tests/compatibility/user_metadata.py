"""Which labels and annotations of a user a chart renders. Users select Sigward's objects by them.

`python -m tests.compatibility.user_metadata` records this for all releases, from the git history.
"""

import json
import tempfile
from pathlib import Path
from typing import Any, Final

import yaml
from helm_python import Chart

from tests.compatibility.checkout import checkout
from tests.compatibility.releases import RELEASES
from tests.support.drivers import chart

RECORDING: Final = Path(__file__).with_suffix(".json")
_OWN: Final = "of-the-user"
_KEYS: Final = (
    *(f"app.kubernetes.io/{name}" for name in ("name", "instance", "component", "part-of", "managed-by", "version")),
    "helm.sh/chart",
    "cluster-autoscaler.kubernetes.io/safe-to-evict",
    "velero.io/exclude-from-backup",
    "grafana_dashboard",
    "team",
)
_FEATURES: Final = ("signing.enabled", "serviceMonitor.enabled", "prometheusRule.enabled", "grafana.dashboard.enabled")


def rendered(directory: Path) -> dict[str, dict[str, str]]:
    """Set each value for labels or annotations alone, and return by value and object the keys that have the user's text."""
    loaded, defaults = Chart.load(directory), _flat(yaml.safe_load((directory / "values.yaml").read_text(encoding="utf-8")))
    enabled: dict[str, Any] = {name: True for name in _FEATURES if name in defaults}
    found: dict[str, dict[str, str]] = {}
    for name, default in defaults.items():
        if isinstance(default, dict) and name.lower().endswith(("labels", "annotations")):
            values = _nested({**enabled, "crds.install": False, name: dict.fromkeys(_KEYS, _OWN)})
            found[name] = {}
            for place, metadata in _metadata(chart.texts_of(loaded, values)).items():
                entries = [*(metadata.get("labels") or {}).items(), *(metadata.get("annotations") or {}).items()]
                if keys := sorted(key.rpartition("/")[2] for key, value in entries if value == _OWN):
                    found[name][place] = " ".join(keys)
    return found


def _metadata(texts: dict[str, str]) -> dict[str, dict[str, Any]]:
    """Return the metadata of objects and Pod templates, without hooks. Of a repeated key, the last wins, as in kubectl."""
    found = {}
    for name, text in texts.items():
        for made in yaml.load_all(text, Loader=yaml.CSafeLoader) if name.endswith(".yaml") else ():
            if made and not chart.hook(made):
                place = f"{made['kind']} {made['metadata']['name']}"
                found[place] = made["metadata"]
                if template := made.get("spec", {}).get("template"):
                    found[f"Pod of {place}"] = template["metadata"]
                for group in made["spec"]["groups"] if made["kind"] == "PrometheusRule" else ():
                    found.setdefault("The first alert", group["rules"][0])
    return found


def _flat(values: dict[str, Any], prefix: str = "") -> dict[str, Any]:
    found = {}
    for name, value in values.items():
        found[prefix + name] = value
        if isinstance(value, dict):
            found |= _flat(value, f"{prefix}{name}.")
    return found


def _nested(flat: dict[str, Any]) -> dict[str, Any]:
    values: dict[str, Any] = {}
    for path, value in flat.items():
        *parents, name = path.split(".")
        section = values
        for parent in parents:
            section = section.setdefault(parent, {})
        section[name] = value
    return values


def main() -> None:
    """Write, for each release, what differs from all earlier ones."""
    recording: dict[str, dict[str, dict[str, str]]] = {}
    known: set[tuple[str, str, str]] = set()
    with tempfile.TemporaryDirectory() as parent:
        for release in RELEASES:
            new = recording[release.version] = {}
            for name, places in rendered(checkout(release, Path(parent)) / "charts" / "sigward").items():
                for place, keys in places.items():
                    if (name, place, keys) not in known:
                        known.add((name, place, keys))
                        new.setdefault(name, {})[place] = keys
    RECORDING.write_text(json.dumps(recording, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
