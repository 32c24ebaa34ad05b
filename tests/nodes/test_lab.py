"""The lab leaves the machine alone."""

import json
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.nodes.cluster import ROOT
from tests.nodes.commands import children, wait_until
from tests.nodes.lab.boot import MACHINE_SYSCTLS
from tests.nodes.lab.keeper import cgroups_of
from tests.nodes.lab.layout import NODES, Files
from tests.nodes.lab.machines import Lab

pytestmark = pytest.mark.release

OWNER = """
import sys
from tests.nodes.lab import machines
with machines.running() as lab:
    print(lab.files.root, flush=True)
    sys.stdin.read()
"""


def test_the_only_way_out_of_the_nodes_ends_at_the_hub(lab: Lab) -> None:
    hub = lab.cluster.shell
    links = json.loads(hub.run("ip", "-json", "link"))
    assert {link["ifname"] for link in links} == {"lo", "hub", *(node.name for node in NODES)}
    for family in ("-4", "-6"):
        assert hub.run("ip", family, "route", "show", "default") == ""


def test_a_node_cannot_write_a_sysctl_of_the_machine(lab: Lab) -> None:
    for node in NODES:
        writable = lab.shell(node).run("find", "/proc/sys", "-path", "/proc/sys/net", "-prune", "-o", "-writable", "-print")
        assert sorted(writable.split()) == sorted(f"/proc/sys/{name}" for name in MACHINE_SYSCTLS)
        assert set(lab.shell(node).run("stat", "--file-system", "--format=%T", *writable.split()).split()) == {"tmpfs"}


@dataclass(frozen=True)
class Second:
    """Another lab with running Pods, and the process that owns it."""

    owner: subprocess.Popen[str]
    files: Files
    cgroups: list[Path]
    processes: set[tuple[int, bytes]]

    def has_ended(self) -> bool:
        return not any(start_time(pid) == started for pid, started in self.processes)

    def is_removed(self) -> bool:
        return not any(folder.exists() for folder in (self.files.root, *self.cgroups))


@contextmanager
def second_lab() -> Iterator[Second]:
    command = [sys.executable, "-c", OWNER]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as owner:
        assert owner.stdout is not None
        files = Files(Path(owner.stdout.readline().strip()))
        folders = cgroups_of(files)
        assert all((folder / NODES[0].name).is_dir() for folder in folders)
        yield Second(owner, files, folders, {(pid, time) for pid in descendants(owner.pid) if (time := start_time(pid))})


def descendants(parent: int) -> list[int]:
    return [pid for child in children(parent) for pid in (child, *descendants(child))]


def start_time(pid: int) -> bytes | None:
    """Tell a living process from a later process with the same PID."""
    with suppress(OSError):
        fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
        return None if fields[0] == b"Z" else fields[19]
    return None


def test_nothing_remains_after_sigkill_of_the_test_process(lab: Lab) -> None:
    with second_lab() as second:
        assert second.files.root.name not in Path("/proc/self/mountinfo").read_text()
        second.owner.kill()
        wait_until("the lab's processes have ended", second.has_ended)
        assert second.is_removed()


def test_the_next_lab_removes_the_files_of_a_killed_keeper(lab: Lab) -> None:
    with second_lab() as second:
        (keeper,) = (pid for pid in children(second.owner.pid) if b"keeper" in Path(f"/proc/{pid}/cmdline").read_bytes())
        os.kill(keeper, signal.SIGKILL)
        second.owner.kill()
        wait_until("the lab's processes have ended", second.has_ended)

        next_keeper = [sys.executable, "-m", "tests.nodes.lab.keeper"]
        subprocess.run(next_keeper, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, check=True)

        wait_until("its files and cgroups are removed", second.is_removed)
    assert lab.files.cgroups.exists()
