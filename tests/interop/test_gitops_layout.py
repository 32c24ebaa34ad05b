"""The layout of the guide to GitOps, with the real `kubectl kustomize`."""

import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.interop import tools
from tests.support.drivers.gates import policy

pytestmark = pytest.mark.interop

GUIDE = Path(__file__).parents[2] / "docs" / "guides" / "operations" / "gitops.md"


def test_the_check_before_a_merge_fails_for_a_name_that_occurs_twice(tmp_path: Path) -> None:
    guide = GUIDE.read_text(encoding="utf-8")
    ((path, kustomization),) = re.findall(r"# (\S+/kustomization\.yaml)\n(.*?)```", guide, re.DOTALL)
    (arguments,) = re.findall(r"^    kubectl (kustomize \S+)", guide, re.MULTILINE)
    policies = (tmp_path / path).parent
    policies.mkdir()
    (tmp_path / path).write_text(kustomization, encoding="utf-8")
    first, *_, last = files = [policies / name for name in yaml.safe_load(kustomization)["resources"]]
    for file in files:
        file.write_text(yaml.safe_dump(policy(file.stem)), encoding="utf-8")

    def check() -> "subprocess.CompletedProcess[str]":
        command, environment = [str(tools.find("kubectl")), *arguments.split()], tools.environment(tmp_path)
        return subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)

    assert len(list(yaml.safe_load_all(check().stdout))) == len(files)
    last.write_text(yaml.safe_dump(policy(first.stem, mode="Audit")), encoding="utf-8")
    done = check()
    assert (done.returncode, f"/{first.stem}." in done.stderr) == (1, True), done.stderr
