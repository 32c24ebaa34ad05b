"""The guard of the suite. These tests only raise audit events: they send nothing, even if the guard is broken."""

import subprocess
import sys

import pytest

from tests.support.guard.sitecustomize import take_refusals

LOOKUP = "import sys; sys.audit('socket.getaddrinfo', 'registry.invalid', 443)"


@pytest.mark.parametrize(
    ("event", "arguments"),
    [
        ("connect", (None, ("192.0.2.1", 80))),
        ("connect", (None, ("::ffff:192.0.2.1", 80, 0, 0))),
        ("sendto", (None, ("2001:db8::1", 53, 0, 0))),
        ("sendmsg", (None, ("192.0.2.1", 53))),
        ("getaddrinfo", (b"localhost.invalid", 443)),
        ("gethostbyname", ("registry.invalid",)),
        ("gethostbyaddr", ("192.0.2.1",)),
        ("getnameinfo", (("192.0.2.1", 80),)),
    ],
)
def test_other_machines_are_refused_and_reported(event: str, arguments: tuple[object, ...]) -> None:
    with pytest.raises(OSError, match="tests stay on loopback"):  # a parallel worker has two copies of the error class
        sys.audit(f"socket.{event}", *arguments)
    assert len(take_refusals()) == 1


def test_loopback_is_allowed() -> None:
    for address in (("127.0.0.2", 80), ("::1", 80, 0, 0), "/tmp/socket"):
        sys.audit("socket.connect", None, address)
    for host in ("localhost", None, "192.0.2.1"):
        sys.audit("socket.getaddrinfo", host, 80)
    assert take_refusals() == []


@pytest.mark.slow
@pytest.mark.parametrize("environment", [None, {"PYTHONPATH": "elsewhere"}])
@pytest.mark.parametrize(
    "code",
    [LOOKUP, f"import subprocess, sys; subprocess.run([sys.executable, '-c', {LOOKUP!r}], env={{}})"],
    ids=["child", "grandchild"],
)
def test_child_processes_are_guarded(code: str, environment: dict[str, str] | None) -> None:
    done = subprocess.run([sys.executable, "-c", code], env=environment, capture_output=True, text=True, check=False)
    assert "tests stay on loopback" in done.stderr
    assert take_refusals() == ["socket.getaddrinfo registry.invalid"]
