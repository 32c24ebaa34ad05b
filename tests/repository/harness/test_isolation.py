"""Tests and benchmarks use nothing of their user, and the decoys of `.ci/run` would notice if they did."""

import sys
from pathlib import Path

import pytest

from tests.support import decoys

ROOT = Path(__file__).parents[3]
USES = {
    "called: docker-credential-desktop get": "subprocess.run(['docker-credential-desktop', 'get'])",
    "connected: b'token'": "socket.create_connection(('127.0.0.1', os.environ['VAULT_ADDR'][18:])).sendall(b'token')",
    "changed ~/.kube/config": "os.remove(os.environ['KUBECONFIG'])",
    "changed ~/project/.git/config": "subprocess.run(['git', 'config', 'user.name', 'test'])",
}
SEES_NO_DECOY = """
import os, pathlib
port = os.environ["KUBERNETES_SERVICE_PORT"]
{}
found = {{name for name, value in os.environ.items() if "decoy" in value or f":{{port}}" in value or "KUBE" in name}}
assert found == {{"PATH"}}, found
assert not list(pathlib.Path.home().iterdir())
"""


def test_the_decoys_record_connections_calls_and_changed_files() -> None:
    status, uses = decoys.run([sys.executable, "-c", "\n".join(["import os, socket, subprocess", *USES.values()])])
    assert (status, sorted(uses)) == (0, sorted(USES))


@pytest.mark.parametrize("start", ["from tests.support.environment import isolate; isolate()", "import bench"])
def test_no_variable_and_no_file_of_the_user_remains(start: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(ROOT)
    monkeypatch.delenv("SIGWARD_TEST_ISOLATED")
    assert decoys.run([sys.executable, "-c", SEES_NO_DECOY.format(start)]) == (0, [])


@pytest.mark.slow
def test_a_plain_pytest_uses_no_cluster_and_no_credentials_of_its_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """Without the programs of `make tools`, so that the e2e test has only the user's cluster to choose."""
    (tmp_path / "no_tools.py").write_text(
        "from tests.interop import tools\ntools.BUILT = tools.BUILT / 'absent'\n"
        "find = tools.find\ntools.find = lambda name: find('true' if name == 'kubectl' else 'absent')\n"
    )
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.delenv("SIGWARD_REQUIRE_E2E", raising=False)
    tests = ["tests/e2e/test_long_refusal.py", "tests/attacks/test_laxer_import.py", "tests/conformance/test_fetch.py"]
    assert decoys.run([sys.executable, "-m", "pytest", "-pno_tools", "-pno:cacheprovider", *tests]) == (0, [])
    assert "run `make tools`" in capfd.readouterr().out


@pytest.mark.slow
def test_the_demo_uses_no_credentials_of_its_user(tmp_path: Path) -> None:
    demo = [sys.executable, "-m", "controller", "demo", "--all", "--report", str(tmp_path / "report.html")]
    assert decoys.run(demo) == (0, [])
