"""The chart in a cluster without IPv4. The steps are in `scenes/ipv6.py`, which needs a network namespace of its own."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.cluster import PROGRAMS
from tests.e2e.conftest import require
from tests.e2e.replicas import REPOSITORY

pytestmark = [pytest.mark.e2e, pytest.mark.release]


def test_a_subchart_with_an_alias_works_without_any_ipv4_address(tmp_path: Path) -> None:
    require(*PROGRAMS, "unshare", "ip")
    prepare = 'ip link set lo up && ip address del 127.0.0.1/8 dev lo && exec "$@"'
    command = [
        "unshare",
        "--map-root-user",
        "--net",
        "sh",
        "-c",
        prepare,
        "-",
        sys.executable,
        "-m",
        "tests.e2e.scenes.ipv6",
    ]
    environment = {**os.environ, "SIGWARD_LOOPBACK": "::1"}
    done = subprocess.run([*command, tmp_path], capture_output=True, text=True, check=False, env=environment, cwd=REPOSITORY)
    assert done.returncode == 0, done.stdout + done.stderr
