"""Images that reach a node without a pull for an admitted Pod: preloaded images, and images of static Pods."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.nodes import quickstart
from tests.nodes.cluster import TIMEOUT
from tests.nodes.commands import CommandError, wait_until
from tests.nodes.installation import Installation, pod_with
from tests.nodes.lab.layout import WORKER
from tests.nodes.lab.machines import Lab
from tests.nodes.publisher import Image

pytestmark = pytest.mark.release

STATIC = f"static-{WORKER.name}"
"""The name of the mirror Pod."""


def test_audit_leaves_a_preloaded_image_runnable(lab: Lab, sigward: Installation, namespace: str) -> None:
    cluster, image = sigward.cluster, sigward.publisher.push("audited/preloaded:1")
    archive = cluster.folder / "preloaded.tar"
    cluster.shell.run("crane", "pull", image.name, archive)
    lab.images(WORKER, "import", archive)  # as `kind load` does. The node gives the image another digest than the registry.
    policy = quickstart.policy(cluster, "audited", "audited")
    cluster.apply(policy)
    try:
        # Audit shows nothing in a response. With this refusal before and none after, the replicas have the changed policy.
        quickstart.wait_for_answer(cluster, image, "policy audited")
        cluster.apply({**policy, "spec": {**policy["spec"], "mode": "Audit"}})
        quickstart.wait_for_answer(cluster, image, "created")

        cluster.apply(pod_with(namespace, "preloaded", image, pull="Never", nodeName=WORKER.name))

        assert cluster.get("pod/preloaded", f"--namespace={namespace}")["spec"]["containers"][0]["image"] == image.name
        assert sigward.first_line(namespace, "preloaded") == image.greeting
    finally:
        cluster.kubectl("delete", "clustertrustpolicy/audited")


@pytest.fixture
def manifest(lab: Lab) -> Iterator[Path]:
    """The file of a static Pod on the worker."""
    path = lab.files.static_pods(WORKER) / "static.json"
    yield path
    path.unlink(missing_ok=True)


def start_static_pod(sigward: Installation, manifest: Path, namespace: str, image: Image) -> None:
    manifest.write_text(json.dumps(pod_with(namespace, "static", image)))
    assert sigward.first_line(namespace, STATIC) == image.greeting
    sigward.cluster.kubectl("wait", "--for=condition=Ready", f"pod/{STATIC}", f"--namespace={namespace}", TIMEOUT)
    mirror = sigward.cluster.get("pod", STATIC, f"--namespace={namespace}")
    assert mirror["spec"]["containers"][0]["image"] == image.name


def wait_for_state(sigward: Installation, namespace: str, state: str) -> None:
    def is_listed() -> bool:
        rows = sigward.failing(namespace)
        if [(row["workload"], row["state"]) for row in rows] != [(f"Pod/{STATIC}", state)]:
            raise CommandError(f"found {rows}")
        return True

    wait_until(f"`status --failing` lists the static Pod as {state}", is_listed)


def test_a_static_pod_with_an_unsigned_image_is_visible_and_fails(
    sigward: Installation, manifest: Path, namespace: str
) -> None:
    start_static_pod(sigward, manifest, namespace, sigward.publisher.push("shop/static:unsigned"))
    wait_for_state(sigward, namespace, "CannotRestart")


@pytest.mark.parametrize(("node_knows_digest", "state"), [(True, "CannotRestart"), (False, "Undecided")])
def test_a_static_pod_is_not_verified_by_a_signed_image_that_has_taken_its_tag(
    lab: Lab, sigward: Installation, manifest: Path, namespace: str, *, node_knows_digest: bool, state: str
) -> None:
    path = f"shop/static:{state.lower()}"
    unsigned = sigward.publisher.push(path)
    lab.images(WORKER, "pull", unsigned.name)
    if node_knows_digest:  # The kubelet's own pull records this name, too.
        lab.images(WORKER, "pull", f"{unsigned.name.rpartition(':')[0]}@{unsigned.digest}")
    sigward.publisher.release(path)

    start_static_pod(sigward, manifest, namespace, unsigned)

    wait_for_state(sigward, namespace, state)
