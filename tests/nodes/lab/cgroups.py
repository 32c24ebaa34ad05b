"""The cgroups of a lab: a cgroup per hierarchy, with a child per node. The kubelet sees this child as the root.

The code for a machine with only cgroup v2 has not been run.
"""

import ctypes
import os
import subprocess
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

_ROOT: Final = Path("/sys/fs/cgroup")
_CLONE_NEWCGROUP: Final = 0x02000000
_WEIGHT: Final = 4
"""On a busy machine, the lab gets the CPU time of this many processes."""
_REMOVAL_SECONDS: Final = 120


def only_v2() -> bool:
    return (_ROOT / "cgroup.controllers").exists()


def plan(name: str) -> list[Path]:
    """Return the directories for a new lab."""
    if only_v2():  # The caller's cgroup has processes, so it cannot give controllers to a child.
        return [_ROOT / name]
    own = (_mount_point(controllers) / path.lstrip("/") for controllers, path in _hierarchies())
    return [folder / name for folder in own if folder.is_dir()]


def create(folders: Iterable[Path]) -> None:
    for folder in folders:
        _make(folder)
        if only_v2():
            _delegate(folder)
        for file, default in (("cpu.shares", 1024), ("cpu.weight", 100)):
            if (folder / file).exists():
                (folder / file).write_text(str(default * _WEIGHT))


def enter(folders: list[Path]) -> None:
    """Create these cgroups, move this process there, and make them the roots of a new cgroup namespace."""
    for folder in folders:
        _make(folder)
        (folder / "cgroup.procs").write_text(str(os.getpid()))
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWCGROUP) != 0:
        raise OSError(ctypes.get_errno(), "cannot create a cgroup namespace")
    if only_v2():  # The root must be empty to give controllers to `kubepods`.
        (root,) = folders
        _make(root / "system")
        (root / "system" / "cgroup.procs").write_text(str(os.getpid()))
        _delegate(root)


def mount_again() -> None:
    """In a node's mount namespace: replace the machine's view of /sys and of the hierarchies by the node's view."""
    unified = only_v2()
    mounted = [controllers for controllers, _ in _hierarchies() if _mount_point(controllers).is_dir()]
    subprocess.run(["umount", "--recursive", _ROOT], check=True)
    subprocess.run(["mount", "-t", "sysfs", "none", "/sys"], check=True)
    subprocess.run(["mount", "-t", "cgroup2" if unified else "tmpfs", "none", _ROOT], check=True)
    for controllers in () if unified else mounted:
        options = f"none,{controllers}" if controllers.startswith("name=") else controllers
        kind = ["cgroup", "-o", options] if controllers else ["cgroup2"]
        _mount_point(controllers).mkdir()
        subprocess.run(["mount", "-t", *kind, "none", _mount_point(controllers)], check=True)
        for single in controllers.split(",") if "," in controllers else ():
            (_ROOT / single).symlink_to(controllers)


def thaw(folders: Iterable[Path]) -> None:
    """Let frozen processes end. runc freezes a container for a moment, and under cgroup v1 SIGKILL then has no effect."""
    for folder in folders:
        for parent, _, files in os.walk(folder):
            if "freezer.state" in files:
                Path(parent, "freezer.state").write_text("THAWED")


def remove(folders: list[Path]) -> None:
    """Remove these cgroups and their children. Waits for processes that are still ending."""
    deadline = time.monotonic() + _REMOVAL_SECONDS
    while any(folder.exists() for folder in folders):
        try:
            thaw(folders)
            for folder in folders:
                for parent, _, _ in os.walk(folder, topdown=False):
                    Path(parent).rmdir()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def _hierarchies() -> Iterator[tuple[str, str]]:
    """Yield the controllers of each hierarchy (none for v2), and this process's cgroup in it."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        yield controllers, path


def _mount_point(controllers: str) -> Path:
    return _ROOT / (controllers.removeprefix("name=") or "unified")


def _make(folder: Path) -> None:
    folder.mkdir(exist_ok=True)
    for name in ("cpuset.cpus", "cpuset.mems"):  # Under v1, an empty set accepts no process.
        if not only_v2() and (folder / name).exists():
            (folder / name).write_text((folder.parent / name).read_text())


def _delegate(folder: Path) -> None:
    available = (folder / "cgroup.controllers").read_text().split()
    (folder / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in available))
