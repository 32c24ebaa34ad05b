"""The Grafana dashboard: its panels and their metrics."""

from dataclasses import dataclass
from typing import Any, Final

_WIDTH: Final = 24
"""The number of columns of a Grafana dashboard."""
_SOURCE: Final = {"type": "prometheus", "uid": "${datasource}"}
_RATE: Final = "[$__rate_interval]"
_HITS: Final = f'sum by (cache) (rate(sigward_cache_lookups_total{{result="hit"}}{_RATE}))'
_REPLICAS: Final = "unless on (instance) sigward_leader"

Series = tuple[str, str]
"""An expression and its legend."""


@dataclass(frozen=True, slots=True)
class Panel:
    """A panel. `kind` is Grafana's name for the panel type, and `unit` its name for the unit."""

    title: str
    series: tuple[Series, ...]
    unit: str = "short"
    kind: str = "timeseries"
    width: int = 8
    text: str = ""

    @property
    def height(self) -> int:
        """The height in rows of the dashboard."""
        return 4 if self.kind == "stat" else 8


def _stat(title: str, expression: str, unit: str = "short") -> Panel:
    return Panel(title, ((expression, ""),), unit, "stat", 4)


def _rate(metric: str, by: str, **labels: str) -> Series:
    chosen = ",".join(f'{name}="{value}"' for name, value in labels.items())
    return f"sum by ({by}) (rate({metric}{{{chosen}}}{_RATE}))", f"{{{{{by}}}}}"


def _quantile(share: float) -> Series:
    buckets = f"sum by (le, path) (rate(sigward_admission_duration_seconds_bucket{_RATE}))"
    return f"histogram_quantile({share}, {buckets})", f"{{{{path}}}} {share}"


_PANELS: Final = (
    _stat("Replicas ready", f"sum((sigward_ready == 1) {_REPLICAS}) or vector(0)"),
    _stat("Policies in force", 'max(sigward_policies{state="ready"})'),
    _stat("Broken policies", 'max(sigward_policies{state="broken"})'),
    _stat("Certificate expires in", "min(sigward_certificate_expiry_timestamp_seconds > 0) - time()", "s"),
    _stat("Age of the policies", "max(sigward_policy_age_seconds)", "s"),
    _stat("Active operators", "sum(sigward_leader) or vector(0)"),
    Panel("Requests by verdict", (_rate("sigward_admissions_total", "verdict", path="validate"),), "reqps"),
    Panel("Response time", (_quantile(0.5), _quantile(0.99)), "s"),
    Panel("Images by verdict", (_rate("sigward_images_total", "verdict"),), "ops"),
    Panel(
        "Admitted images that Enforce would deny",
        (_rate("sigward_unenforced_denials_total", "policy"),),
        "ops",
        text="Enforce a policy only after this has stayed at zero. `sigward status --failing` lists the workloads.",
    ),
    Panel("Images undecided, by reason", (_rate("sigward_images_undecided_total", "code"),), "ops"),
    Panel("Denied without an evaluation, by reason", (_rate("sigward_admission_errors_total", "code"),), "ops"),
    Panel("Requests in progress", (("sum by (instance) (sigward_admissions_in_flight)", "{{instance}}"),)),
    Panel(
        "Shortage of processor time",
        (("max by (instance) (sigward_processor_shortage_ratio)", "{{instance}}"),),
        "percentunit",
        text="Above 10 %, raise the chart value resources.requests.cpu.",
    ),
    Panel("Requests to registries, by outcome", (_rate("sigward_registry_requests_total", "outcome"),), "reqps"),
    Panel(
        "Cache hit ratio",
        (
            (
                f"{_HITS} / sum by (cache) (rate(sigward_cache_lookups_total{_RATE}))",
                "{{cache}}",
            ),
        ),
        "percentunit",
    ),
    Panel(
        "Exceptions used", (("sum by (exception, policy) (increase(sigward_exceptions_used_total[1h]))", "{{exception}}"),)
    ),
    Panel(
        "Policies by replica",
        (("sigward_policy_snapshot_hash", "{{instance}}"),),
        text="All replicas should have the same value. See the alert SigwardReplicasDisagree.",
    ),
    Panel("Interrupted watches", (_rate("sigward_watch_disconnections_total", "resource"),), "ops"),
    Panel("Age of trusted roots", (("max by (root) (sigward_trusted_root_age_seconds)", "{{root}}"),), "s"),
    Panel("Age of feeds", (("max by (feed) (sigward_advisory_feed_age_seconds)", "{{feed}}"),), "s"),
    Panel(
        "Keys and certificates expire in",
        (("min by (policy, authority) (sigward_key_expiry_timestamp_seconds) - time()", "{{policy}} {{authority}}"),),
        "s",
    ),
    Panel("Running images at the last verification", (("max by (verdict) (sigward_running_images)", "{{verdict}}"),)),
    Panel("Memory", (("process_resident_memory_bytes and on (instance) sigward_ready", "{{instance}}"),), "bytes"),
    Panel("CPU", ((f"rate(process_cpu_seconds_total{_RATE}) and on (instance) sigward_ready", "{{instance}}"),)),
)


def dashboard() -> dict[str, Any]:
    """Return the dashboard as a document that Grafana imports."""
    return {
        "title": "Sigward",
        "uid": "sigward",
        "tags": ["sigward"],
        "schemaVersion": 39,
        "editable": True,
        "refresh": "1m",
        "time": {"from": "now-6h", "to": "now"},
        "templating": {
            "list": [{"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Data source"}]
        },
        "panels": _arrange_panels(),
    }


def _arrange_panels() -> list[dict[str, Any]]:
    """Arrange the panels in rows, from left to right."""
    arranged: list[dict[str, Any]] = []
    across = down = 0
    for number, panel in enumerate(_PANELS, 1):
        if across + panel.width > _WIDTH:
            across, down = 0, down + _PANELS[number - 2].height
        place = {"h": panel.height, "w": panel.width, "x": across, "y": down}
        arranged.append(_document(panel, number, place))
        across += panel.width
    return arranged


def _document(panel: Panel, number: int, place: dict[str, int]) -> dict[str, Any]:
    targets = [
        {"refId": chr(ord("A") + index), "datasource": _SOURCE, "expr": expression, "legendFormat": legend}
        for index, (expression, legend) in enumerate(panel.series)
    ]
    return {
        "id": number,
        "title": panel.title,
        "type": panel.kind,
        "description": panel.text,
        "datasource": _SOURCE,
        "gridPos": place,
        "fieldConfig": {"defaults": {"unit": panel.unit}, "overrides": []},
        "targets": targets,
    }
