"""Alerts and the dashboard use metrics that exist, and troubleshooting.md lists exactly the alerts that exist."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import yaml

from controller.base.telemetry import Telemetry
from controller.operator.webhooks import reachability
from tests.support.drivers import chart

ROOT = Path(__file__).parents[3]
METRIC = re.compile(r"\b(?:sigward|process)_[a-z_]+")


def exposed() -> set[str]:
    """Return the name of every sample that a process can expose."""
    telemetry = Telemetry()
    telemetry.add_operator_metrics()
    ends = {"counter": ("_total",), "histogram": ("_bucket", "_sum", "_count"), "gauge": ("",), "info": ("_info",)}
    return {f"{family.name}{end}" for family in telemetry.registry.collect() for end in ends[family.type]}


def alerts() -> Iterator[dict[str, str]]:
    for group in yaml.safe_load((chart.CHART / "files" / "alerts.yaml").read_text(encoding="utf-8"))["groups"]:
        yield from group["rules"]


def test_alerts_use_existing_metrics() -> None:
    for rule in alerts():
        asked = set(METRIC.findall(rule["expr"]))
        assert asked or "apiserver_" in rule["expr"], rule["alert"]
        assert asked <= exposed(), rule["alert"]


def test_the_dashboard_uses_existing_metrics() -> None:
    panels = json.loads((chart.CHART / "files" / "dashboard.json").read_text(encoding="utf-8"))["panels"]
    for panel in panels:
        for target in panel["targets"]:
            asked = set(METRIC.findall(target["expr"]))
            assert asked, panel["title"]
            assert asked <= exposed(), panel["title"]


def test_dashboard_panels_do_not_overlap() -> None:
    places = [panel["gridPos"] for panel in json.loads((chart.CHART / "files" / "dashboard.json").read_text())["panels"]]
    taken = [(x, y) for p in places for x in range(p["x"], p["x"] + p["w"]) for y in range(p["y"], p["y"] + p["h"])]
    assert len(taken) == len(set(taken))
    assert all(0 <= place["x"] <= 24 - place["w"] for place in places)


def test_the_troubleshooting_page_lists_each_alert() -> None:
    guide = (ROOT / "docs/guides/operations/troubleshooting.md").read_text(encoding="utf-8")
    assert {rule["alert"] for rule in alerts()} == set(re.findall(r"\bSigward[A-Z][A-Za-z]+", guide))


def test_an_unreachable_webhook_is_an_alert_within_five_minutes() -> None:
    (rule,) = (rule for rule in alerts() if rule["alert"] == "SigwardWebhookUnreachable")
    longest_call, scrape, evaluation = (
        34,
        30,
        60,
    )  # seconds: the API server's limit, and two defaults
    assert reachability.PAUSE + longest_call + scrape + evaluation + 60 * int(rule["for"].removesuffix("m")) <= 300


def test_a_disabled_operator_is_not_reported_as_absent() -> None:
    for enabled in (True, False):
        values = {"prometheusRule": {"enabled": True}, "certManager": {"enabled": True}, "operator": {"enabled": enabled}}
        assert ("SigwardOperatorAbsent" in chart.texts(values)["monitoring.yaml"]) is enabled


def test_every_runbook_has_an_alert() -> None:
    alerts = (chart.CHART / "files" / "alerts.yaml").read_text(encoding="utf-8")
    for page in ("leaked-key", "key-rotation", "malicious-package", "break-glass", "audit"):
        assert f"runbook: docs/guides/operations/{page}.md" in alerts
