"""The steps of the quickstart for a cluster that has the image. `make cluster` and `make nodes` both run them."""

import json
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import yaml

from tests.nodes import rollouts
from tests.nodes.cluster import ROOT, TIMEOUT, Cluster, Object
from tests.nodes.commands import CommandError, wait_until
from tests.nodes.publisher import Image, Publisher

NAMESPACE: Final = "sigward-system"
SHOP: Final = "sigward-quickstart"
"""The namespace of the example."""
CHART: Final = ROOT / "charts" / "sigward"
POLICY: Final = Path(__file__).with_name("policy.yaml")
DENIED: Final = 'admission webhook "validate.sigward.dev" denied the request'


@dataclass(frozen=True)
class Outcome:
    """The result of the quickstart.

    Attributes:
        refusal: The error message for the unsigned image.
        seconds: From the start of `helm install` to this refusal.
        pod: The running Pod of the signed image.
        log: The output of this Pod.
    """

    unsigned: Image
    signed: Image
    refusal: str
    seconds: float
    pod: Object
    log: str


def run(cluster: Cluster, publisher: Publisher, say: Callable[[str], None]) -> Outcome:
    """Install Sigward, and deploy an unsigned and a signed image.

    Raises:
        CommandError: A step failed, or the unsigned image was admitted.
    """
    say("Pushing two images. One gets a signature and an SBOM.")
    unsigned, signed = publisher.push("shop/unsigned:1"), publisher.release("shop/web:1")
    create_shop(cluster)

    say("Installing the chart and a policy.")
    start = time.monotonic()
    with rollouts.watching(cluster, NAMESPACE, say):
        install(cluster)
    apply_policy(cluster, publisher, unsigned)
    refused = cluster.attempt("create", "deployment", "unsigned", f"--namespace={SHOP}", f"--image={unsigned.name}")
    seconds = time.monotonic() - start
    if DENIED not in refused.stderr:
        raise CommandError(f"Expected a refusal of {unsigned.name}, found: {refused.stdout}{refused.stderr}")
    say(f"\nThe unsigned image is refused, {seconds:.0f} s after the start of `helm install`:\n\n{refused.stderr}")

    say("Deploying the signed image.")
    pod = rollouts.deploy(cluster, SHOP, "web", signed.name, say)
    log = wait_until("the Pod has printed a line", lambda: cluster.kubectl("logs", "deployment/web", f"--namespace={SHOP}"))
    say(f"The signed image runs, with the digest that Sigward verified:\n\n{pod['spec']['containers'][0]['image']}\n")
    return Outcome(unsigned, signed, refused.stderr, seconds, pod, log)


def create_shop(cluster: Cluster) -> None:
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SHOP}})


def install(cluster: Cluster) -> None:
    """Install the chart into a namespace that enforces the Pod Security Standard `restricted`."""
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE, "labels": labels}})
    options = (f"--namespace={NAMESPACE}", "--values=-", "--wait", TIMEOUT)
    cluster.helm("install", "sigward", CHART, *options, stdin=json.dumps(cluster.values))


def policy(cluster: Cluster, name: str = "quickstart", folder: str = "shop") -> Object:
    """Return the policy of the quickstart for a directory of this cluster's registry."""
    found: Object = yaml.safe_load(POLICY.read_text(encoding="utf-8"))
    found["metadata"]["name"] = name
    found["spec"]["match"]["images"] = [f"{cluster.registry.pull}/{folder}/**"]
    return found


def apply_policy(cluster: Cluster, publisher: Publisher, unsigned: Image) -> None:
    """Require the publisher's signature and SBOM, and wait until the replicas have the policy and its key."""
    data = {"cosign.pub": publisher.public_key.read_text(encoding="utf-8")}
    cluster.apply(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "keys", "namespace": NAMESPACE}, "data": data}
    )
    cluster.apply(policy(cluster))
    wait_for_answer(cluster, unsigned, 'no signature by "me"')


def wait_for_answer(cluster: Cluster, image: Image, text: str) -> None:
    """Wait until the API server's response to a Pod has `text`, several times in a row: each replica has its own watch."""

    def answered() -> bool:
        done = cluster.attempt("run", "probe", f"--namespace={SHOP}", f"--image={image.name}", "--dry-run=server")
        if text not in done.stdout + done.stderr:
            raise CommandError(done.stdout + done.stderr)
        return True

    wait_until(f"the response for {image.name} contains `{text}`", lambda: all(answered() for _ in range(5)))
