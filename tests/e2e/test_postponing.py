"""The last step of "Postpone a deadline" applies no exception for another cause."""

import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.e2e.cluster import Cluster
from tests.e2e.conftest import require
from tests.e2e.replicas import REPOSITORY
from tests.interop import tools
from tests.support.builders.policies import exception

pytestmark = pytest.mark.e2e

WAIVED = {
    "scan": (["scans"], ["recent-scan"]),
    "signature": (["corp"], ["signed"]),
    "both": (["scans"], ["recent-scan", "signed"]),
    "second-scan": (["scans"], ["recent-scan"]),
}


def test_only_the_exceptions_for_scans_are_applied(cluster: Cluster, tmp_path: Path) -> None:
    require("jq")
    documents = [
        {**exception(policies=policies, requirements=requirements).value, "metadata": {"name": name}}
        for name, (policies, requirements) in WAIVED.items()
    ]
    (tmp_path / "exceptions.yaml").write_text(yaml.safe_dump_all(documents), encoding="utf-8")
    guide = (REPOSITORY / "docs/guides/policies/exceptions.md").read_text(encoding="utf-8")
    (step,) = re.findall(r"(?s)```sh\n(kubectl create -f exceptions.yaml.*?)\n```", guide)
    path = os.pathsep.join((str(tools.find("kubectl").parent), os.environ["PATH"]))
    environment = tools.environment(tmp_path, PATH=path, KUBECONFIG=str(cluster.kubeconfig))
    printed = subprocess.check_output(
        ["sh", "-c", f"{step} --dry-run=server -o name"], cwd=tmp_path, env=environment, text=True
    )
    assert [line.partition("/")[2] for line in printed.split()] == ["scan", "second-scan"]
