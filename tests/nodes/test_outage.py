"""With the Valkey of the guide, an image that does not fit into the Secrets starts while its registry is down."""

import lzma
import re
import shlex
import textwrap
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import msgspec
import pytest

from controller.base.structs import replace
from tests.nodes.cluster import ROOT, TIMEOUT
from tests.nodes.commands import missing, program, wait_until
from tests.nodes.installation import Installation
from tests.nodes.lab import contents
from tests.nodes.lab.machines import Lab
from tests.nodes.quickstart import DENIED, NAMESPACE
from tests.support.builders import long_documents

SHARED_BYTES = 192 * 1024
OWN = f"--namespace={NAMESPACE}"


@contextmanager
def valkey_of_the_guide(sigward: Installation) -> Iterator[None]:
    """Follow the guide's steps with the lab's image of Valkey and with small Secrets. Undo them at the end."""
    cluster, page = sigward.cluster, (ROOT / "docs/guides/operations/shared-cache.md").read_text(encoding="utf-8")
    section = page.partition("\n## Keep evidence for outages")[2].partition("\n## ")[0]
    commands, manifest, values = map(textwrap.dedent, re.findall(r"```\w+\n(.*?)```", section, re.DOTALL))
    kubectl = shlex.join([str(program("kubectl")), f"--context={cluster.context}"])
    (cluster.folder / "valkey-values.yaml").write_text(values, encoding="utf-8")
    with ExitStack() as undo:
        created = ("deployment/valkey", "service/valkey", "secret/valkey-tls", "secret/sigward-cache")
        undo.callback(cluster.kubectl, "delete", OWN, "--ignore-not-found", *created)
        cluster.shell.run("sh", "-ec", f'cd "$0"\n{commands.replace("kubectl", kubectl)}', cluster.folder)
        manifest = re.sub(r"image: \S+", f"image: {contents.push_valkey(cluster)}", manifest)
        cluster.kubectl("apply", "--filename=-", stdin=manifest)
        cluster.kubectl("rollout", "status", "deployment/valkey", OWN, TIMEOUT)
        sigward.upgrade(f"--values={cluster.folder}/valkey-values.yaml", f"--set=settings.cache.sharedBytes={SHARED_BYTES}")
        undo.callback(cluster.helm, "rollback", "sigward", OWN, "--wait", TIMEOUT)
        yield


def has_stored_everything(sigward: Installation) -> bool:
    wanted = (
        r'sigward_reverification_rounds_total{outcome="done"} [1-9]',
        r'sigward_outage_images{state="covered"} [1-9]',
        r'sigward_outage_images{state="no_room"} 0',
        r"sigward_shared_evidence_pending 0",
    )
    for pod in sigward.pods("operator"):
        path = f"/api/v1/namespaces/{NAMESPACE}/pods/{pod['metadata']['name']}:9090/proxy/metrics"
        metrics = sigward.cluster.kubectl("get", "--raw", path)
        if all(re.search(line, metrics) for line in wanted):
            return True
    return False


def test_new_replicas_admit_an_image_whose_sbom_is_only_in_valkey(lab: Lab, sigward: Installation, namespace: str) -> None:
    if absent := missing("valkey", "openssl"):
        pytest.skip(f"neither in .build/tools nor on PATH: {', '.join(absent)} (see tests/nodes/README.md)")
    cluster, sbom = sigward.cluster, sigward.cluster.folder / "long-sbom.json"
    sbom.write_bytes(msgspec.json.encode(long_documents.sbom("outage", 3_000_000)))
    assert len(lzma.compress(sbom.read_bytes())) > SHARED_BYTES
    image = sigward.publisher.push("shop/long-sbom:1")
    sigward.publisher.sign(image)
    sigward.publisher.attest(image, sbom)
    # The Pod starts before Valkey does, so no replica can leave its own lookup there.
    node = sigward.run_pod(namespace, "before", image)["spec"]["nodeName"]

    with valkey_of_the_guide(sigward):
        wait_until("the operator has stored the evidence", lambda: has_stored_everything(sigward))
        assert "running images can start again in an outage" in sigward.attempt_status().stdout
        with lab.registry_outage():
            sigward.roll()
            sigward.run_pod(namespace, "during", replace(image, name=image.pinned), nodeName=node)
            unsigned = cluster.attempt("run", "unsigned", f"--namespace={namespace}", f"--image={sigward.unsigned.pinned}")
            assert DENIED in unsigned.stderr
