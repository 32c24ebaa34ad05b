"""Install the chart as a subchart in a cluster that has only IPv6: `python -m tests.e2e.scenes.ipv6 DIRECTORY`.

The processes have the arguments of their Deployments. They share a network namespace, so only their ports are changed.
"""

import json
import shutil
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import Final

import yaml

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.e2e.background import Loop
from tests.e2e.cluster import running_cluster
from tests.e2e.conftest import settings
from tests.e2e.network import Network
from tests.e2e.objects import pod
from tests.e2e.processes import free_port, running, until
from tests.e2e.replicas import CHART, NO_CHECK, Installation, fetch
from tests.e2e.shop import DENIED, RELEASE
from tests.interop import tools
from tests.support.drivers.gates import authority, policy

NAMESPACE: Final = "sigward"
"""Also the name of the Deployment and of the ConfigMap, as `Installation` expects."""


def install(release: Installation) -> None:
    parent = release.folder / "platform"
    shutil.copytree(CHART, parent / "charts" / "sigward")
    version = yaml.safe_load((CHART / "Chart.yaml").read_bytes())["version"]
    dependency = {"name": "sigward", "version": version, "alias": "admission", "condition": "admission.enabled"}
    head = {"apiVersion": "v2", "name": "platform", "version": "1.0.0", "dependencies": [dependency]}
    values = {"enabled": True, "settings": release.settings, "signing": {"enabled": True}, **NO_CHECK}
    (parent / "Chart.yaml").write_text(yaml.safe_dump(head), encoding="utf-8")
    (parent / "values.yaml").write_text(yaml.safe_dump({"admission": values}), encoding="utf-8")
    command = [str(tools.find("helm")), "install", "platform", str(parent), "-n", NAMESPACE, "--create-namespace"]
    subprocess.run([*command, "--kubeconfig", release.cluster.kubeconfig], check=True, env=tools.environment(release.folder))
    release.cluster.wait_for_definitions()


def start(stack: ExitStack, loop: Loop, release: Installation, name: str, *, has_service: bool) -> None:
    """Run the process of a Deployment, wait for its probe, and let its Service lead to it."""
    cluster, log, port, metrics = release.cluster, release.folder / f"{name}.log", free_port(), free_port()
    command = [sys.executable, "-m", "controller", *release._arguments_of(name, name), f"--namespace={NAMESPACE}"]
    command += [f"--kubeconfig={cluster.service_account(NAMESPACE, name)}", f"--metrics-port={metrics}"]
    stack.enter_context(running([*command, *([f"--port={port}"] if has_service else [])], log, env=release._environment()))
    until(lambda: fetch(f"http://[::1]:{metrics}/readyz")[0] == 200, f"the probe of {name}", log)
    if has_service:
        address = cluster.get("-n", NAMESPACE, "service", name)["spec"]["clusterIP"]
        subprocess.run([tools.find("ip"), "address", "add", f"{address}/128", "dev", "lo", "nodad"], check=True)
        stack.enter_context(Network(loop, (address, 443), lambda: [("::1", port)]))


def main(folder: Path) -> None:
    with ExitStack() as stack:
        loop, cluster = stack.enter_context(Loop()), stack.enter_context(running_cluster(folder))
        registry = EmbeddedRegistry(address="::1")
        loop.run(registry.start())
        stack.callback(lambda: loop.run(registry.stop()))
        own = settings(registry.host, imagePaths=[], roots={"refresh": "0s"})
        release = Installation(cluster, folder, NAMESPACE, own)
        install(release)
        start(stack, loop, release, "sigward-operator", has_service=False)
        start(stack, loop, release, "sigward", has_service=True)
        start(stack, loop, release, "sigward-signing", has_service=True)

        signed, unsigned = (ImageBuilder(registry).image(f"shop/{name}", "1") for name in ("signed", "unsigned"))
        Signer(registry).sign(signed, RELEASE)
        cluster.add_namespace("shop")
        corp = policy(match={"images": [f"{registry.host}/shop/**"]}, authorities=[authority("release", RELEASE)])
        until(lambda: cluster.apply(corp, check=False).returncode == 0, "the webhook for policies")
        refused = pod("refused", "shop", str(unsigned.reference))
        until(lambda: DENIED in cluster.create(refused, "--dry-run=server").stderr, "a refusal")
        cluster.create(pod("admitted", "shop", str(signed.reference))).check_returncode()
        assert str(signed.digest) in json.dumps(cluster.get("-n", "shop", "pod", "admitted")["spec"])

        spec = {"image": str(signed.pinned), "signer": "absent"}
        request = {"apiVersion": "sigward.dev/v1alpha1", "kind": "SigningRequest", "metadata": {"name": "web"}, "spec": spec}

        def is_answered() -> bool:
            done = cluster.create(request, "-n", "shop", "--dry-run=server")
            return done.returncode == 0 or 'signing.sigward.dev" denied' in done.stderr

        until(is_answered, "the webhook of the signing service", folder / "sigward-signing.log")

        def command(*words: str) -> subprocess.CompletedProcess[str]:
            line = [sys.executable, "-m", "controller", *words, f"--kubeconfig={cluster.kubeconfig}"]
            return subprocess.run(line, capture_output=True, text=True, check=False, env=release._environment())

        template = cluster.get("-n", NAMESPACE, "deployment", "sigward")["spec"]["template"]  # no controller makes its Pods
        replica = {"apiVersion": "v1", "kind": "Pod", **template, "metadata": {**template["metadata"], "name": "sigward-1"}}
        cluster.create(replica, "-n", NAMESPACE).check_returncode()
        status = json.loads(command("status", "-o", "json").stdout)
        assert (status["namespace"], [each["component"] for each in status["pods"]]) == (NAMESPACE, ["webhook"]), status
        assert status["check"]["passed"], status
        explained = command("explain", str(unsigned.reference), "-n", "shop")
        assert (explained.returncode, "has no signature" in explained.stdout) == (1, True), explained


if __name__ == "__main__":
    main(Path(sys.argv[1]))
