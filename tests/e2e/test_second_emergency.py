"""Each emergency exception of the manual works again while the one of an earlier emergency still exists.

An exception's lifetime counts from its creation, so a later `expiresAt` can make an existing one invalid.
"""

import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.e2e.cluster import Cluster
from tests.e2e.replicas import REPOSITORY
from tests.interop import tools
from tests.interop.scenes.nightly_job import wait_for_next_second

pytestmark = pytest.mark.e2e

REASON = "[INC-1] outage: see #123, `touch ran` and $(touch ran)"
SCRIPTS = {
    f"{page.stem}-{number}": script
    for page in sorted((REPOSITORY / "docs").rglob("*.md"))
    for number, script in enumerate(re.findall(r"(?s)```sh\n(.*?)```", page.read_text(encoding="utf-8")))
    if "kind: TrustException" in script
}


def test_the_manual_has_such_steps() -> None:
    assert {name.rpartition("-")[0] for name in SCRIPTS} >= {"exceptions", "signing-requests"}


@pytest.mark.parametrize("script", SCRIPTS.values(), ids=SCRIPTS.keys())
def test_a_second_run_creates_another_exception(script: str, cluster: Cluster, tmp_path: Path) -> None:
    path = os.pathsep.join((str(tools.find("kubectl").parent), os.environ["PATH"]))
    environment = tools.environment(tmp_path, PATH=path, KUBECONFIG=str(cluster.kubeconfig))
    if "> exception.yaml" in script:
        script += "kubectl apply -f exception.yaml"  # as the next step, in the break-glass guide
    script = re.sub(r"(  reason: (?:>-\s+)?).*", rf"\g<1>{REASON}", script)
    results: dict[str, str] = {}
    try:
        for _ in range(2):
            wait_for_next_second()
            name, result = subprocess.check_output(["sh", "-ec", script], cwd=tmp_path, env=environment, text=True).split()
            results[name] = result
            assert cluster.get(name)["spec"]["reason"] == REASON
    finally:
        for name in results:
            cluster.kubectl("delete", name)
    assert list(results.values()) == ["created", "created"]
    assert not (tmp_path / "ran").exists(), "the shell has run the reader's text"
