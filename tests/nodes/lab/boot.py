"""Boots a node: `python -m tests.nodes.lab.boot power FOLDER NUMBER`, in the hub.

The step `power` creates the node's network, cgroups and namespaces. The step `init` runs inside them, and runs the services.
"""

import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Final

from tests.nodes.lab import cgroups, services
from tests.nodes.lab.keeper import cgroups_of
from tests.nodes.lab.layout import HUB, NODES, UNPACKED, Files, Node

MACHINE_SYSCTLS: Final = (
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
)
"""The kubelet insists on writing these, and no namespace separates them from the machine."""


def power(files: Files, node: Node) -> None:
    name = node.name
    _ip(f"netns add {name}")
    # The address stays the same after a power cut, because the neighbors remember it.
    _ip(f"link add {name} type veth peer name eth0 address 02:00:00:00:00:0{node.number} netns {name}")
    _ip(f"link set {name} master hub up")
    _ip(f"-n {name} link set lo up")
    _ip(f"-n {name} link set eth0 up")
    _ip(f"-n {name} address add {node.address}/24 dev eth0")
    _ip(f"-n {name} route add default via {HUB}")  # Packets to Services need a route. The hub forwards nothing.
    for other in set(NODES) - {node}:
        _ip(f"-n {name} route add {other.pods} via {other.address}")
    _ip(f"route replace {node.pods} via {node.address}")
    cgroups.enter([folder / name for folder in cgroups_of(files)])
    command = ["nsenter", f"--net=/run/netns/{name}", "unshare", "--mount", "--pid", "--uts", "--ipc", "--mount-proc"]
    command += ["--kill-child", "--propagation=private", str(UNPACKED / "bin" / "tini-static"), "--"]
    command += [sys.executable, "-m", "tests.nodes.lab.boot", "init", str(files.root), str(node.number)]
    os.execvp(command[0], command)  # noqa: S606 - a fixed argument list


def init(files: Files, node: Node) -> None:
    socket.sethostname(node.name)
    _mount("-t", "tmpfs", "none", "/run")
    if not Path("/etc/resolv.conf").exists():  # a link into /run
        target = Path("/etc/resolv.conf").resolve()
        target.parent.mkdir(parents=True)
        target.write_text((files.root / "resolv.conf").read_text())
    for source, target in ((files.var_lib(node), Path("/var/lib")), (files.logs / node.name, Path("/var/log"))):
        source.mkdir(parents=True, exist_ok=True)
        _mount("--bind", source, target)
    cgroups.mount_again()
    _protect_sysctls()
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")  # belongs to the node's network namespace
    _mount("--make-rshared", "/")
    for command in services.configure(files, node):
        threading.Thread(target=_keep_running, args=(command,)).start()


def _protect_sysctls() -> None:
    """Make all sysctls outside `net` read-only, and give the kubelet plain files for the sysctls that it writes."""
    for group in Path("/proc/sys").iterdir():
        if group.name != "net":
            _mount("--bind", "--read-only", group, group)
    for name in MACHINE_SYSCTLS:
        real, copy = Path("/proc/sys", name), Path("/run", name.replace("/", "."))
        copy.write_text(real.read_text())
        _mount("--bind", copy, real)


def _keep_running(command: list[str]) -> None:
    """Start a service again whenever it ends, so that the order of the services does not matter."""
    with Path("/var/log", f"{Path(command[0]).name}.log").open("ab") as log:
        while True:
            subprocess.run(command, stdout=log, stderr=log, check=False)
            time.sleep(1)


def _ip(arguments: str) -> None:
    subprocess.run(["ip", *arguments.split()], check=True)


def _mount(*arguments: str | Path) -> None:
    subprocess.run(["mount", *arguments], check=True)


if __name__ == "__main__":
    {"power": power, "init": init}[sys.argv[1]](Files(Path(sys.argv[2])), Node(int(sys.argv[3])))
