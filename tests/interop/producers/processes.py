"""A network without a route out, and servers in it.

Several of the servers listen on all addresses or on fixed ports, and cosign calls public servers by default. So they run
in a network namespace, which needs root. Each process reads a pipe of the test process, and ends when the pipe closes.
"""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.interop import tools
from tests.nodes.commands import Shell, program, wait_until

_LISTENING: Final = "0A"
"""The state of a listening socket in /proc/net/tcp."""


@contextmanager
def own_network(folder: Path) -> Iterator[Shell]:
    """Yield a shell in a network that has only loopback. `folder` is its home."""
    with _holding("unshare", "--net", "sh", "-ec", "ip link set lo up; echo started; exec cat") as holder:
        prefix = ("nsenter", f"--target={holder}", "--net", "--")
        yield Shell(prefix, tools.environment(folder, SIGWARD_OFFLINE="1"))


@contextmanager
def server(shell: Shell, log: Path, port: int, name: str, *arguments: str | Path) -> Iterator[None]:
    """Run a server until the block ends. The block starts when the server listens on `port`."""
    # The server and its children are in a PID namespace, which ends with its first process.
    namespaces = ("unshare", "--pid", "--mount-proc", "--kill-child")
    script = '{ "$@" >"$0" 2>&1; touch "$0.ended"; } & echo started; cat'
    with _holding(*shell.prefix, *namespaces, "sh", "-c", script, log, program(name), *arguments, shell=shell) as holder:

        def listens() -> bool:
            assert not Path(f"{log}.ended").exists(), f"{name} ended:\n{log.read_text(errors='replace')}"
            return port in _listening_ports(holder)

        wait_until(f"{name} listens", listens, pause=0.1)
        yield


@contextmanager
def _holding(*command: str | Path, shell: Shell | None = None) -> Iterator[int]:
    environment = shell.environment if shell else None
    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"started\n", "cannot create namespaces; the cause is on standard error"
        yield process.pid


def _listening_ports(process: int) -> set[int]:
    tables = [path for name in ("tcp", "tcp6") if (path := Path(f"/proc/{process}/net/{name}")).exists()]
    rows = [line.split() for table in tables for line in table.read_text().splitlines()]
    return {int(row[1].rpartition(":")[2], 16) for row in rows if row[3] == _LISTENING}
