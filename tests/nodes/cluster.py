"""A cluster with a registry. The lab, kind and a named context differ only in the values of these fields."""

import json
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from tests.nodes.commands import PATIENCE, Shell

ROOT: Final = Path(__file__).parents[2]
TIMEOUT: Final = f"--timeout={PATIENCE}s"
CLIENTS: Final = ("kubectl", "helm", "cosign")
PUBLIC_BUSYBOX: Final = "docker.io/library/busybox:1.37"
Object = dict[str, Any]


@dataclass(frozen=True)
class Registry:
    """The place for test images.

    Attributes:
        pull: Host and optional path, as the nodes and Sigward reach it.
        push: The same place, as the clients reach it.
        busybox: The image that test images are built on.
    """

    pull: str
    push: str
    busybox: str


@dataclass(frozen=True)
class Cluster:
    """A cluster that may be changed at will.

    Attributes:
        shell: The place where the clients run.
        context: The context in the kubeconfig of the shell. Every command names it.
        folder: For keys and other files.
        values: The chart values that this cluster needs.
    """

    shell: Shell
    context: str
    registry: Registry
    folder: Path
    values: Mapping[str, Any] = field(default_factory=dict)

    def attempt(self, *arguments: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
        """Run kubectl, and return its result even if it fails."""
        return self.shell.attempt("kubectl", f"--context={self.context}", *arguments, stdin=stdin)

    def kubectl(self, *arguments: str | Path, stdin: str = "") -> str:
        return self.shell.run("kubectl", f"--context={self.context}", *arguments, stdin=stdin)

    def helm(self, *arguments: str | Path, stdin: str = "") -> str:
        return self.shell.run("helm", f"--kube-context={self.context}", *arguments, stdin=stdin)

    def get(self, *arguments: str) -> Object:
        found: Object = json.loads(self.kubectl("get", *arguments, "--output=json"))
        return found

    def items(self, *arguments: str) -> list[Object]:
        return list(self.get(*arguments)["items"])

    def apply(self, *objects: Object) -> None:
        self.kubectl("apply", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    @contextmanager
    def proxy(self, *listen: str) -> Iterator[str]:
        """Run `kubectl proxy`, and yield its address. It is the way of Python processes to the API server."""
        with self.shell.server("kubectl", f"--context={self.context}", "proxy", *listen) as greeting:
            assert greeting.startswith("Starting to serve on "), greeting
            yield greeting.removeprefix("Starting to serve on ")
