"""Starts a lab, and controls the power of its nodes."""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.interop import tools
from tests.nodes.cluster import ROOT, Cluster, Registry
from tests.nodes.commands import PATIENCE, CommandError, Shell, children, program, wait_until
from tests.nodes.lab import cgroups, contents, pki
from tests.nodes.lab.keeper import cgroups_of
from tests.nodes.lab.layout import HUB, NODES, PLAIN_REGISTRY, REGISTRY, REGISTRY_FOR_CLIENTS, UNPACKED, Files, Node

_PROGRAMS: Final = (
    *("ip", "nsenter", "unshare", "runc", "coredns", "docker-registry", "etcd"),
    *("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet"),
)
_COVERED: Final = ("/run", "/var/lib", "/var/log")
"""A node has its own content in these directories."""


def obstacle() -> str:
    """Return the reason why root cannot start a lab on this machine, or an empty string."""
    if not (UNPACKED / "stamp").exists():
        return "containerd and the other programs of a node are missing: run .ci/node-tools"
    try:
        needed = [ROOT, Path(sys.executable), Path(tempfile.gettempdir()), *map(program, _PROGRAMS)]
    except tools.ToolMissingError as error:
        return str(error)
    for path in needed:
        if any(path.resolve().is_relative_to(folder) for folder in _COVERED):
            return f"the nodes cannot see {path}: move it out of {', '.join(_COVERED)}"
    return ""


class Lab:
    """A running hub.

    Attributes:
        cluster: The cluster, as the clients in the hub see it.
    """

    def __init__(self, files: Files, hub: int) -> None:
        self.files = files
        self._started: list[subprocess.Popen[bytes]] = []
        self._nodes: dict[Node, subprocess.Popen[bytes]] = {}
        self._registries: list[subprocess.Popen[bytes]] = []
        for folder in (files.logs, files.root / "bin", files.root / "home"):
            folder.mkdir()
        (files.root / "bin" / "runc").symlink_to(program("runc"))
        environment = tools.environment(
            files.root / "home",
            PATH=os.pathsep.join((str(files.root / "bin"), str(UNPACKED / "bin"), os.environ["PATH"])),
            KUBECONFIG=str(files.kubeconfig("admin")),
            SSL_CERT_FILE=str(files.registry_ca),
        )
        registry = Registry(REGISTRY, REGISTRY_FOR_CLIENTS, contents.BUSYBOX)
        values = {"image": {"registry": REGISTRY}}
        self.cluster = Cluster(Shell(_enter(hub), environment), pki.CONTEXT, registry, files.root / "home", values)

    def start_registries(self) -> None:
        tls = {"certificate": f"{self.files.pki}/registry.crt", "key": f"{self.files.pki}/registry.key"}
        storage = {"filesystem": {"rootdirectory": str(self.files.root / "registry")}}
        for name, http in (("registry", {"addr": f"{HUB}:443", "tls": tls}), ("plain-registry", {"addr": PLAIN_REGISTRY})):
            settings = self.files.root / f"{name}.json"
            settings.write_text(json.dumps({"version": "0.1", "log": {"level": "warn"}, "storage": storage, "http": http}))
            self._registries.append(self._start(name, program("docker-registry"), "serve", settings))
        wait_until("the registry responds", lambda: self.cluster.shell.attempt("crane", "catalog", REGISTRY).returncode == 0)

    @contextmanager
    def registry_outage(self) -> Iterator[None]:
        """Stop the registries until the block ends. They keep their content."""
        while self._registries:
            process = self._registries.pop()
            (registry,) = children(process.pid)
            os.kill(registry, signal.SIGKILL)
            process.wait(PATIENCE)
        try:
            yield
        finally:
            self.start_registries()

    def power_on(self, node: Node) -> None:
        """Boot a node, unless it runs."""
        if node not in self._nodes:
            boot = (sys.executable, "-m", "tests.nodes.lab.boot", "power", self.files.root, str(node.number))
            self._nodes[node] = self._start(node.name, *boot)

    def power_off(self, node: Node) -> None:
        """Cut the power: the node sends no additional packet, and keeps only its files."""
        first = self._first_process(node)
        self.cluster.shell.run("ip", "link", "delete", node.name)
        os.kill(first, signal.SIGKILL)
        cgroups.remove([folder / node.name for folder in cgroups_of(self.files)])
        self._nodes.pop(node).wait(PATIENCE)
        self.cluster.shell.run("ip", "netns", "delete", node.name)

    def shell(self, node: Node) -> Shell:
        """Return a shell on a running node."""
        return Shell(_enter(self._first_process(node)), self.cluster.shell.environment)

    def images(self, node: Node, *arguments: str | Path) -> None:
        """Run `ctr images` on a node, for the images that its kubelet sees."""
        options = ("--address=/run/containerd/containerd.sock", "--namespace=k8s.io")
        self.shell(node).run(str(UNPACKED / "bin" / "ctr"), *options, "images", *arguments)

    def wait_for_nodes(self) -> None:
        """Wait until both nodes are ready, and DNS runs on both."""

        def ready() -> bool:
            for node, process in self._nodes.items():
                if process.poll() is not None:
                    raise RuntimeError(f"{node.name} did not boot:\n{(self.files.logs / f'{node.name}.log').read_text()}")
            self.cluster.kubectl("wait", "--for=condition=Ready", "--timeout=0", *(f"node/{node.name}" for node in NODES))
            return contents.dns_is_ready(self.cluster)

        wait_until("the nodes are ready", ready)

    def reap(self) -> None:
        """Wait for the processes that entered the hub, after the hub has ended."""
        for process in self._started:
            process.wait(PATIENCE)

    def _start(self, name: str, *command: str | Path) -> subprocess.Popen[bytes]:
        shell = self.cluster.shell
        with (self.files.logs / f"{name}.log").open("ab") as log:
            # In its own session, Ctrl-C does not reach it: the lab ends in one way only.
            process = subprocess.Popen(
                [*shell.prefix, *command],
                env=shell.environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        self._started.append(process)
        return process

    def _first_process(self, node: Node) -> int:
        (unshare,) = children(self._nodes[node].pid)
        (first,) = children(unshare)
        return first


@contextmanager
def running(keep_logs: Path | None = None) -> Iterator[Lab]:
    """Run a lab until the block ends, and then copy its logs to `keep_logs`."""
    command = [sys.executable, "-m", "tests.nodes.lab.keeper"]
    lab = None
    try:
        with subprocess.Popen(
            command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
        ) as keeper:
            lab = _connect(keeper)
            try:
                _set_up(lab)
                yield lab
            finally:
                if keep_logs is not None:
                    shutil.rmtree(keep_logs, ignore_errors=True)
                    shutil.copytree(lab.files.logs, keep_logs, ignore=shutil.ignore_patterns("containers"))
    finally:
        if lab is not None:
            lab.reap()
    if keeper.returncode != 0:
        raise CommandError(f"{lab.files.root} or its cgroups could not be removed")


def _connect(keeper: subprocess.Popen[str]) -> Lab:
    assert keeper.stdout is not None
    folder = keeper.stdout.readline().strip()
    if keeper.stdout.readline() != "ready\n":
        raise CommandError("The lab's cgroups or namespaces could not be created. The cause is on standard error.")
    (unshare,) = children(keeper.pid)
    (hub,) = children(unshare)
    return Lab(Files(Path(folder)), hub)


def _set_up(lab: Lab) -> None:
    pki.write(lab.files)
    for node in NODES:
        lab.power_on(node)
    lab.start_registries()
    contents.push_basics(lab.cluster)
    contents.start_dns(lab.cluster)
    lab.wait_for_nodes()


def _enter(pid: int) -> tuple[str, ...]:
    return ("nsenter", f"--target={pid}", "--net", "--mount", "--pid", f"--wd={ROOT}", "--")
