"""`make mutate` may disable a check of addresses. This test only raises an audit event, and sends nothing."""

import subprocess
import sys
from pathlib import Path

import pytest

FILES = {
    "controller/__init__.py": "",
    "controller/client.py": """
import sys

def connect(host):
    if host != "127.0.0.1":
        raise ValueError
    sys.audit("socket.connect", None, (host, 80))
    open("connected", "w").close()
""",
    "test_client.py": """
import urllib.request
import pytest
from controller import client

def test_client():
    assert not urllib.request.getproxies_environment()
    pytest.raises(ValueError, client.connect, "192.0.2.1")
""",
    "tests/mutation/exemptions.yaml": "{}",
}


@pytest.mark.slow
def test_tests_outside_the_suite_are_guarded_and_have_no_proxy(tmp_path: Path) -> None:
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    # With `env`, the command inherits no guard from this process, and needs its own.
    command = ["env", f"PYTHONPATH={Path(__file__).parents[3]}", "https_proxy=http://127.0.0.1:1", sys.executable]
    command += ["-m", "tests.mutation", "controller/client.py", "--tests", "test_client.py"]
    ran = subprocess.run(command, cwd=tmp_path, check=False, capture_output=True, text=True)
    assert not (tmp_path / "connected").exists()
    assert ran.stdout.splitlines()[-1] == "controller/client.py: 1 checks, 1 tested, 0 exempt, 0 untested"
