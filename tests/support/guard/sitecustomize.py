"""Refuses connections and name lookups beyond loopback, in the suite and in the Python processes that it starts.

Python imports a module of this name at its start. The audit hook runs before the system call. Sigward handles network
errors, so each refusal is also written to a file, and `conftest.py` fails the test.

Not covered: programs in other languages, `python -I`, and the lookup (not the connection) of a name that is passed directly
to `socket.connect`.
"""

import functools
import ipaddress
import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path
from typing import Any

REPORT = "SIGWARD_TEST_REFUSALS"
"""The environment variable that names the file with the refusals."""
_FOLDER = str(Path(__file__).parent)
_SENDS = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})
_LOOKUPS = frozenset({"socket.getaddrinfo", "socket.gethostbyname"})
_EVENTS = _SENDS | _LOOKUPS | {"socket.gethostbyaddr", "socket.getnameinfo"}


class BeyondLoopbackError(OSError):
    """A test tried to reach another machine."""


def install() -> None:
    """Guard this process and its children, also children with an environment of their own."""
    sys.addaudithook(_audit)
    start = subprocess.Popen.__init__

    @functools.wraps(start)
    def guarded(*arguments: Any, env: Any = None, **options: Any) -> None:
        env = dict(os.environ if env is None else env)
        env["PYTHONPATH"] = os.pathsep.join(filter(None, (_FOLDER, env.get("PYTHONPATH"))))
        env.setdefault("SIGWARD_OFFLINE", "1")  # otherwise commands would fetch trusted roots
        env.setdefault("HOME", os.environ.get("HOME", os.devnull))  # otherwise programs would look up the user's
        start(*arguments, **{**options, "env": {**env, REPORT: os.environ[REPORT]}})

    subprocess.Popen.__init__ = guarded  # type: ignore[method-assign]  # asyncio starts its processes here, too


def take_refusals() -> list[str]:
    """Return the refusals since the last call."""
    report = Path(os.environ[REPORT])
    if report.stat().st_size == 0:
        return []
    refusals = report.read_text(encoding="utf-8").splitlines()
    report.write_bytes(b"")
    return refusals


def _audit(event: str, arguments: tuple[Any, ...]) -> None:
    if event not in _EVENTS:
        return
    target = arguments[1 if event in _SENDS else 0]
    if event in _SENDS and not isinstance(target, tuple):  # a Unix socket, or a connected socket
        return
    host = target[0] if isinstance(target, tuple) else target
    host = host.decode(errors="replace") if isinstance(host, bytes) else host
    if not host or host == "localhost":
        return
    with suppress(ValueError):
        address = ipaddress.ip_address(host)
        # The lookup of an IP address asks no server. Listening on all addresses needs it.
        if event in _LOOKUPS or (getattr(address, "ipv4_mapped", None) or address).is_loopback:
            return
    # kopf looks up the machine's own name, and does without a response. That is refused, too, but fails no test.
    if (event, host) != ("socket.gethostbyaddr", os.uname().nodename):
        with Path(os.environ[REPORT]).open("a", encoding="utf-8") as report:
            report.write(f"{event} {host}\n")
    raise BeyondLoopbackError(f"tests stay on loopback: {event} {host}")


if __name__ == "sitecustomize":
    install()
