"""`helm install` as in the quickstart: the real operator issues the certificate."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from tests.e2e.objects import SENT
from tests.e2e.processes import free_port, running
from tests.e2e.replicas import MUTATING, NO_CHECK, VALIDATING, Installation, Replica


@dataclass
class Fresh(Installation):
    """A release with the operator and the default values, which verifies the Pods of a single namespace.

    Attributes:
        namespace: The verified namespace.
        crds: Whether the release installs the resource definitions.
    """

    namespace: str = ""
    crds: bool = False

    def install(self, *flags: str, **more_values: Any) -> None:
        """`helm install` with additional flags and values."""
        in_namespace = {"key": "kubernetes.io/metadata.name", "operator": "In", "values": [self.namespace]}
        self.values = {
            "nameOverride": self.name,
            "settings": self.settings,
            "webhook": {"namespaceSelector": {"matchExpressions": [in_namespace]}, "customKinds": SENT},
            "crds": {"install": self.crds},
            **(NO_CHECK if (self.chart / "templates" / "check.yaml").exists() else {}),
            **more_values,
        }
        self.cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}})
        self.helm.install(self.chart, self.values, *flags)
        self.address = self.cluster.get("-n", self.name, "service", self.name)["spec"]["clusterIP"]
        self.kubeconfig = self.cluster.service_account(self.name, self.name)

    def upgrade(self) -> None:
        """`helm upgrade` with the current values."""
        self.helm.upgrade(self.chart, self.values)
        self.cluster.catch_up()

    @contextmanager
    def operator(self, log_name: str = "operator") -> Iterator[Replica]:
        """Run the operator with the arguments and the ServiceAccount of its Deployment."""
        name = f"{self.name}-operator"
        port, log = free_port(), self.folder / f"{log_name}.log"
        command = [sys.executable, "-m", "controller", *self._arguments_of(name, log_name), "--namespace", self.name]
        command += ["--kubeconfig", str(self.cluster.service_account(self.name, name))]
        command += ["--metrics-host", "127.0.0.1", "--metrics-port", str(port)]
        with running(command, log, env=self._environment()) as process:
            yield Replica(f"http://127.0.0.1:{port}", ("", 0), log, process)

    def bundles(self) -> set[str]:
        """Every `caBundle` of both webhook configurations. A missing bundle is an empty string."""
        found = (self.cluster.get(kind, self.name)["webhooks"] for kind in (VALIDATING, MUTATING))
        return {webhook["clientConfig"].get("caBundle", "") for webhooks in found for webhook in webhooks}
