"""A real Valkey or Redis server on loopback."""

import secrets
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from msgspec import Struct
from valkey import Valkey

from tests.interop import tools


class CacheServer(Struct, frozen=True):
    port: int
    process: subprocess.Popen[bytes]
    keys_file: Path
    call: Any
    """Sends a command as the administrator."""

    def defaults(self) -> dict[str, Any]:
        """The setting `sharedCache` for this server."""
        return {"host": "127.0.0.1", "port": self.port, "insecure": True, "keysFile": str(self.keys_file)}

    def settings(self, **changes: Any) -> dict[str, Any]:
        """As `defaults`, with times that a busy machine does not reach."""
        return {**self.defaults(), "timeout": "60s", "wait": "60s", **changes}

    def entries(self) -> dict[bytes, bytes]:
        return {name: entry for name in self.call("KEYS", "*") if (entry := self.call("GET", name))}


def program(*preferred: str) -> Path:
    for name in (*preferred, "valkey-server"):
        with suppress(tools.ToolMissingError):
            return tools.find(name)
    return tools.find("redis-server")


@contextmanager
def cache_server(*options: object, tls: bool = False, server: Path | None = None) -> Iterator[CacheServer]:
    # The path of a Unix socket must be short. The bound port is not given to other tests, but the server can listen on it.
    with tempfile.TemporaryDirectory(dir="/tmp") as name, socket.socket() as reserved:
        reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        reserved.bind(("127.0.0.1", 0))
        folder, port = Path(name), reserved.getsockname()[1]
        (folder / "keys").write_text(secrets.token_hex(32))
        log, admin = folder / "log", folder / "admin"
        log.touch()
        command = [server or program(), "--bind", "127.0.0.1", "--dir", folder, "--save", ""]
        command += ["--logfile", log, "--unixsocket", admin]
        command += ["--port", 0, "--tls-port", port] if tls else ["--port", port]
        with subprocess.Popen([*map(str, command), *map(str, options)]) as process:
            try:
                ends = time.monotonic() + 120
                while "ready to accept" not in log.read_text().lower():
                    assert process.poll() is None, log.read_text()
                    assert time.monotonic() < ends, log.read_text()
                    time.sleep(0.01)
                with Valkey(unix_socket_path=str(admin), socket_timeout=120) as client:
                    yield CacheServer(port, process, folder / "keys", client.execute_command)
            finally:
                process.kill()
