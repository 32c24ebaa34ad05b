"""Starts the hub, and removes the lab when its standard input ends: `python -m tests.nodes.lab.keeper`.

The test process holds the other end of this pipe, which the kernel closes even after SIGKILL. The hub's first process
reads the pipe itself, so the lab's processes end even if the keeper is killed, too. The next keeper then removes the cgroups
and files. The keeper prints the lab's directory, and the hub prints a second line when it is ready.
"""

import fcntl
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final

from tests.nodes.lab import cgroups
from tests.nodes.lab.layout import HUB, REGISTRY, REGISTRY_FOR_CLIENTS, UNPACKED, Files

_PREFIX: Final = "sigward-lab-"
_HUB: Final = f"""
mount -t tmpfs none /run
mkdir "$0/var-lib"
mount -t tmpfs none "$0/var-lib"
for name in hosts resolv.conf; do
  # The file may be a link into /run.
  [ -e /etc/$name ] || install -D /dev/null "$(readlink -m /etc/$name)"
  mount --bind "$0/$name" /etc/$name
done
ip link set lo up
ip link add hub type bridge
ip address add {HUB}/24 dev hub
ip link set hub up
echo ready
exec cat >/dev/null
"""


def main() -> None:
    _remove_abandoned()
    files = Files(Path(tempfile.mkdtemp(prefix=_PREFIX)))
    fcntl.flock(os.open(files.root, os.O_RDONLY), fcntl.LOCK_EX)  # held until this process ends
    folders = cgroups.plan(files.root.name)
    files.cgroups.write_text("".join(f"{folder}\n" for folder in folders))
    try:
        cgroups.create(folders)
        (files.root / "hosts").write_text(f"127.0.0.1 localhost\n{HUB} {REGISTRY} {REGISTRY_FOR_CLIENTS}\n")
        (files.root / "resolv.conf").write_text(f"nameserver {HUB}\n")  # refuses at once
        print(files.root, flush=True)  # noqa: T201 - the response to the test process
        namespaces = ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", "--propagation=private"]
        with subprocess.Popen([*namespaces, UNPACKED / "bin" / "tini-static", "--", "sh", "-ec", _HUB, files.root]) as hub:
            sys.stdin.read()
            while hub.poll() is None:
                with suppress(OSError, subprocess.TimeoutExpired):
                    cgroups.thaw(folders)
                    hub.wait(1)
    finally:
        _remove(files)


def cgroups_of(files: Files) -> list[Path]:
    return [Path(line) for line in files.cgroups.read_text().splitlines()]


def _remove(files: Files) -> None:
    cgroups.remove(cgroups_of(files))
    shutil.rmtree(files.root)


def _remove_abandoned() -> None:
    """Remove this user's labs that have lost their keeper."""
    for folder in Path(tempfile.gettempdir()).glob(f"{_PREFIX}*"):
        with suppress(OSError):  # It is locked, or another keeper was faster.
            if folder.lstat().st_uid == os.geteuid() and Files(folder).cgroups.exists():
                descriptor = os.open(folder, os.O_RDONLY)
                try:
                    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    _remove(Files(folder))
                finally:
                    os.close(descriptor)


if __name__ == "__main__":
    main()
