"""The addresses and files of a lab. Addresses exist only inside its namespaces, so several labs can run at once."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.interop.tools import BUILT

UNPACKED: Final = BUILT / "node"
"""The programs that `.ci/node-tools` unpacks."""
HUB: Final = "10.200.0.1"
REGISTRY: Final = "registry.example.com"
REGISTRY_FOR_CLIENTS: Final = "push.example.com"
"""A second name of the registry. With kind, too, clients and nodes use different names."""
PLAIN_REGISTRY: Final = f"{HUB}:5000"
"""The same content without TLS."""
PAUSE: Final = f"{REGISTRY}/lab/pause:1"
PODS: Final = "10.244.0.0/16"
SERVICES: Final = "10.96.0.0/16"
API_SERVICE: Final = "10.96.0.1"
DNS_SERVICE: Final = "10.96.0.10"


@dataclass(frozen=True)
class Node:
    number: int

    @property
    def name(self) -> str:
        return f"node{self.number}"

    @property
    def address(self) -> str:
        return f"10.200.0.1{self.number}"

    @property
    def pods(self) -> str:
        return f"10.244.{self.number}.0/24"


CONTROL_PLANE: Final = Node(1)
"""Runs Pods, too. Its kube-proxy gives the API server a way to the webhook's Service."""
WORKER: Final = Node(2)
NODES: Final = (CONTROL_PLANE, WORKER)


@dataclass(frozen=True)
class Files:
    """The directory of a lab."""

    root: Path

    @property
    def pki(self) -> Path:
        return self.root / "pki"

    @property
    def logs(self) -> Path:
        return self.root / "logs"

    @property
    def cgroups(self) -> Path:
        """Lists the lab's cgroups, one per line."""
        return self.root / "cgroups"

    @property
    def registry_ca(self) -> Path:
        return self.pki / "registry-ca.crt"

    def kubeconfig(self, user: str) -> Path:
        return self.pki / f"{user}.conf"

    def settings(self, node: Node) -> Path:
        """The configuration of a node."""
        return self.root / node.name

    def var_lib(self, node: Node) -> Path:
        """The node's images, containers and etcd. They are in the hub's memory: a busy disk would stall the containers."""
        return self.root / "var-lib" / node.name

    def static_pods(self, node: Node) -> Path:
        return self.settings(node) / "static"
