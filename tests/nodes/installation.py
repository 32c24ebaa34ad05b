"""The installed Sigward, as the tests see it."""

import json
import subprocess
import sys
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.nodes import load, quickstart
from tests.nodes.cluster import TIMEOUT, Cluster, Object
from tests.nodes.commands import CommandError, wait_until
from tests.nodes.lab.pki import kubeconfig
from tests.nodes.publisher import Image, Publisher
from tests.nodes.quickstart import CHART, NAMESPACE
from tests.nodes.rollouts import is_ready


@dataclass(frozen=True)
class Installation:
    """The release `sigward` with the policy of the quickstart, which admits `signed` and refuses `unsigned`."""

    cluster: Cluster
    publisher: Publisher
    signed: Image
    unsigned: Image

    def restore(self) -> None:
        """Install the release if a test has removed it, and wait until it works."""
        if not self.cluster.helm("list", f"--namespace={NAMESPACE}", "--short"):
            quickstart.create_shop(self.cluster)
            quickstart.install(self.cluster)
            quickstart.apply_policy(self.cluster, self.publisher, self.unsigned)
        self.wait_for_rollout()

    def upgrade(self, *options: str, chart: Path = CHART) -> None:
        self.cluster.helm(
            "upgrade", "sigward", chart, f"--namespace={NAMESPACE}", "--reuse-values", "--wait", TIMEOUT, *options
        )
        self.wait_for_rollout()

    def roll(self) -> None:
        """Replace all replicas."""
        self.cluster.kubectl("rollout", "restart", "deployment/sigward", f"--namespace={NAMESPACE}")
        self.wait_for_rollout()

    def wait_for_rollout(self) -> None:
        for name in ("sigward", "sigward-operator"):
            self.cluster.kubectl("rollout", "status", f"deployment/{name}", f"--namespace={NAMESPACE}", TIMEOUT)

    def pods(self, component: str = "webhook") -> list[Object]:
        """Return the Pods of a component, except terminating Pods."""
        found = self.cluster.items("pods", f"--namespace={NAMESPACE}", f"--selector=app.kubernetes.io/component={component}")
        return [pod for pod in found if "deletionTimestamp" not in pod["metadata"]]

    def nodes(self) -> list[str]:
        """Return the nodes of the ready replicas."""
        return sorted(pod["spec"]["nodeName"] for pod in self.pods() if is_ready(pod))

    def load(self) -> AbstractContextManager[load.Load]:
        return load.steady(self.cluster, self.signed, self.unsigned)

    def status(self) -> str:
        """Return the output of `sigward status`.

        Raises:
            CommandError: Its exit status is not 0.
        """
        done = self.attempt_status()
        if done.returncode != 0:
            raise CommandError(done.stdout + done.stderr)
        return done.stdout

    def attempt_status(self, *options: str) -> subprocess.CompletedProcess[str]:
        """Run `sigward status`, and return its result even if it fails."""
        return self._attempt("status", *options)

    def recheck(self) -> None:
        """Run `sigward recheck`, which returns after a new round of the operator."""
        done = self._attempt("recheck")
        assert "with fresh evidence" in done.stdout, done.stdout + done.stderr

    def _attempt(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        shell, config = self.cluster.shell, self.cluster.folder / "proxy.conf"
        with self.cluster.proxy("--port=0") as address:
            config.write_text(kubeconfig({"server": f"http://{address}"}, {}, current=True))
            return shell.attempt(sys.executable, "-m", "controller", *arguments, f"--kubeconfig={config}")

    def failing(self, namespace: str) -> list[Object]:
        """Return the rows of `sigward status --failing`."""
        listed = json.loads(self.attempt_status("--failing", namespace, "--output=json").stdout or "{}")
        return list(listed.get("images", ()))

    def warnings(self) -> list[str]:
        """Return the warnings of `sigward status`."""
        return list(json.loads(self.attempt_status("--output=json").stdout)["warnings"])

    def run_pod(self, namespace: str, name: str, image: Image, **spec: Any) -> Object:
        """Create a Pod, and return it once its container has printed the image's greeting."""
        self.cluster.apply(pod_with(namespace, name, image, **spec))
        assert self.first_line(namespace, name) == image.greeting
        return self.cluster.get("pod", name, f"--namespace={namespace}")

    def first_line(self, namespace: str, pod: str) -> str:
        return wait_until(f"{pod} has printed a line", lambda: self.cluster.kubectl("logs", pod, f"--namespace={namespace}"))


def pod_with(namespace: str, name: str, image: Image, pull: str = "IfNotPresent", **spec: Any) -> Object:
    containers = [{"name": "main", "image": image.name, "imagePullPolicy": pull}]
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": containers, **spec}}
