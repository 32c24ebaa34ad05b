"""Every object of the chart against the schemas that the API servers of two releases serve, as kubectl would validate it.

The end-to-end suite runs the newer release.
"""

import copy
import json
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import pytest

from tests.e2e.cluster import served_schemas
from tests.interop import tools
from tests.interop.conftest import missing
from tests.support.drivers import chart
from tests.support.scenes.chart import SETS

pytestmark = pytest.mark.interop

RELEASES: Final = {"older-kube-apiserver": "v1.29.4", "kube-apiserver": "v1.34.3"}
MONITORED: Final[dict[str, Any]] = {
    "serviceMonitor": {"enabled": True},
    "prometheusRule": {"enabled": True},
    "grafana": {"dashboard": {"enabled": True}},
}
OTHER_KINDS: Final = {"Certificate", "Issuer", "ServiceMonitor", "PrometheusRule"}
"""Kinds of cert-manager and of the Prometheus operator."""


@dataclass(frozen=True)
class Validation:
    known: bool
    errors: list[str]


@pytest.fixture(scope="module", params=RELEASES)
def release(request: pytest.FixtureRequest) -> str:
    """The name of an API server's program."""
    return str(request.param)


@pytest.fixture(scope="module")
def schema(release: str, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("schemas")
    try:
        tools.find("kubeschemas")
        (folder / "openapi.json").write_bytes(served_schemas(release, folder))
    except tools.ToolMissingError as error:
        missing(str(error))
    return folder / "openapi.json"


def validate(schema: Path, objects: Sequence[chart.Document]) -> list[Validation]:
    program = tools.find("kubeschemas")
    done = subprocess.run(
        [program, schema], input=json.dumps(objects), capture_output=True, text=True, check=False, timeout=120
    )
    assert done.returncode == 0, done.stderr
    return [Validation(**each) for each in json.loads(done.stdout)[str(schema)]]


def rendered(release: str) -> list[chart.Document]:
    found: list[chart.Document] = []
    for values, _ in (*SETS.values(), (MONITORED, "")):
        usable = copy.deepcopy(values)
        if release == "older-kube-apiserver" and "webhook" in usable:
            usable["webhook"].pop("namespaceSelector", None)  # the chart requires Kubernetes 1.30 for this value
        found += chart.documents(usable, RELEASES[release])
    return found + chart.definitions()


def test_every_object_is_valid(release: str, schema: Path) -> None:
    objects = rendered(release)
    answers = validate(schema, objects)
    assert {made["kind"] for made, answer in zip(objects, answers, strict=True) if not answer.known} == OTHER_KINDS
    invalid = [
        (made["kind"], made["metadata"]["name"], answer.errors) for made, answer in zip(objects, answers, strict=True)
    ]
    assert [each for each in invalid if each[2]] == []


def test_unknown_and_mistyped_fields_are_found(schema: Path) -> None:
    misspelled, mistyped = (copy.deepcopy(chart.one("Deployment")) for _ in range(2))
    misspelled["spec"]["template"]["spec"]["terminationGracePeriod"] = 30
    mistyped["spec"]["replicas"] = "three"
    answers = validate(schema, [misspelled, mistyped])
    assert ['unknown field "terminationGracePeriod"' in " ".join(answer.errors) for answer in answers] == [True, False]
    assert "replicas" in " ".join(answers[1].errors)
