"""A real Prometheus with the chart's alerts. It runs in the lab's hub, which has routes to the Pods."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

from tests.nodes.cluster import ROOT, Cluster
from tests.nodes.commands import wait_until
from tests.nodes.quickstart import NAMESPACE

_ADDRESS: Final = "127.0.0.1:9090"
_SECONDS_PER_MINUTE: Final = 2
"""Shortens the `for` of every alert. `tests/interop/alerts.yaml` tests the real times."""


@dataclass(frozen=True)
class Prometheus:
    cluster: Cluster

    def query(self, expression: str) -> list[dict[str, str]]:
        """Return the labels of the series that an expression selects."""
        answer = self.cluster.shell.run("promtool", "query", "instant", "--format=json", f"http://{_ADDRESS}", expression)
        return [series["metric"] for series in json.loads(answer)]

    def firing(self) -> set[str]:
        return {labels["alertname"] for labels in self.query('ALERTS{alertstate="firing"}')}


@contextmanager
def running(cluster: Cluster, folder: Path) -> Iterator[Prometheus]:
    """Scrape the API server, and the endpoints that the chart's ServiceMonitor currently selects."""
    rules = yaml.safe_load((ROOT / "charts/sigward/files/alerts.yaml").read_text(encoding="utf-8"))
    for group in rules["groups"]:
        for rule in group["rules"]:
            rule["for"] = f"{int(rule.get('for', '0m').removesuffix('m')) * _SECONDS_PER_MINUTE}s"
    folder.mkdir()
    (folder / "rules.yaml").write_text(yaml.safe_dump(rules), encoding="utf-8")
    with cluster.proxy("--port=0") as api_server:
        (folder / "prometheus.yaml").write_text(yaml.safe_dump(_configuration(cluster, api_server)), encoding="utf-8")
        cluster.shell.run("promtool", "check", "config", folder / "prometheus.yaml")
        flags = f"--config.file={folder}/prometheus.yaml --storage.tsdb.path={folder}/data --web.listen-address={_ADDRESS}"
        with cluster.shell.server("prometheus", *flags.split(), greets=False):
            prometheus = Prometheus(cluster)
            wait_until("Prometheus has scraped the leader", lambda: prometheus.query("sigward_leader == 1"))
            yield prometheus


def _configuration(cluster: Cluster, api_server: str) -> dict[str, Any]:
    """The targets are fixed, because Debian builds Prometheus without the discovery for Kubernetes."""
    targets = []
    for endpoints in cluster.items("endpointslices", f"--namespace={NAMESPACE}", "--selector=sigward.dev/metrics=true"):
        (port,) = (port["port"] for port in endpoints["ports"] if port["name"] == "metrics")
        targets += [f"{endpoint['addresses'][0]}:{port}" for endpoint in endpoints["endpoints"]]
    sigward = {"job_name": "sigward", "static_configs": [{"targets": targets}]}
    kubernetes = {
        "job_name": "apiserver",
        "scrape_interval": "10s",  # its page has megabytes
        "static_configs": [{"targets": [api_server]}],
        "metric_relabel_configs": [{"source_labels": ["__name__"], "regex": "apiserver_admission_.*", "action": "keep"}],
    }
    return {
        "global": {"scrape_interval": "3s", "evaluation_interval": "1s"},
        "rule_files": ["rules.yaml"],
        "scrape_configs": [sigward, kubernetes],
    }
