"""BuildKit builds an image, cosign signs it at a private Sigstore of real servers, and a node runs it."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.interop.producers import buildkit, sigstore
from tests.interop.producers.buildkit import BuildKit
from tests.interop.producers.sigstore import RealSigstore, workflow
from tests.nodes.commands import missing, program
from tests.nodes.installation import Installation, pod_with
from tests.nodes.lab.machines import Lab
from tests.nodes.publisher import Image
from tests.nodes.quickstart import DENIED, wait_for_answer

pytestmark = pytest.mark.release

FOLDER = "keyless"
"""The policy of the quickstart does not match this directory of the registry."""


@pytest.fixture
def producers(lab: Lab, tmp_path: Path) -> Iterator[tuple[RealSigstore, BuildKit]]:
    """The servers listen on the loopback address of the hub, which Sigward cannot reach."""
    if absent := missing(*sigstore.PROGRAMS, *buildkit.PROGRAMS):
        pytest.skip(f"neither in .build/tools nor on PATH: {', '.join(absent)}")
    cluster = lab.cluster
    with (
        sigstore.running(cluster.shell, tmp_path / "sigstore") as instance,
        buildkit.running(cluster.shell, tmp_path / "buildkit", f"{cluster.registry.push}/{FOLDER}") as builder,
    ):
        yield instance, builder


def test_a_keyless_image_with_the_sbom_of_buildkit_runs(
    sigward: Installation, producers: tuple[RealSigstore, BuildKit], namespace: str
) -> None:
    (instance, builder), cluster, release = producers, sigward.cluster, workflow("refs/heads/main")

    def build(branch: str, package: str) -> Image:
        builder.commit(branch, package=package)
        source = builder.build(branch, ref=f"#refs/heads/{branch}")
        return Image(f"{cluster.registry.pull}/{FOLDER}/{branch}:latest", source, source.partition("@")[2], branch)

    clean, denied = build("main", "express"), build("denied", "event-stream")
    instance.sign(clean.source, release)
    instance.sign(denied.source, release)
    foreign = sigward.publisher.push(f"{FOLDER}/foreign:1")
    instance.sign(foreign.source, workflow("refs/heads/unreviewed"))

    path = instance.save_guide_policy(release, f"{cluster.registry.pull}/{FOLDER}")
    policy = yaml.safe_load(path.read_text())
    sbom = {"storedAs": ["SignedIndex"], "packages": {"deny": ["pkg:npm/event-stream"]}}
    policy["spec"]["require"].append({"name": "sbom", "onMissing": "Deny", "sbom": sbom})
    path.write_text(json.dumps(policy))
    try:
        instance.follow_guide("Use it in a cluster", {"kubectl": (program("kubectl"), f"--context={cluster.context}")})
        # Only a replica that has the policy and the root can name the package.
        wait_for_answer(cluster, denied, "event-stream")

        refused = cluster.attempt("create", "--filename=-", stdin=json.dumps(pod_with(namespace, "foreign", foreign)))
        assert DENIED in refused.stderr
        assert "refs/heads/unreviewed" in refused.stderr
        pod = sigward.run_pod(namespace, "web", clean)
        assert pod["spec"]["containers"][0]["image"] == clean.pinned
    finally:
        cluster.kubectl("delete", "--ignore-not-found", "clustertrustpolicy/shop", "trustroot/corp")
