"""The Valkey of the guide as the store for outages, and an image whose evidence fits only there."""

import lzma
import re
import shlex
import textwrap
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import msgspec
import pytest

from tests.nodes.cluster import ROOT, TIMEOUT
from tests.nodes.commands import missing, program
from tests.nodes.installation import Installation
from tests.nodes.lab import contents
from tests.nodes.publisher import Image
from tests.nodes.quickstart import CHART, NAMESPACE
from tests.support.builders import long_documents

SHARED_BYTES = 192 * 1024
OWN = f"--namespace={NAMESPACE}"


@contextmanager
def valkey_of_the_guide(sigward: Installation, chart: Path = CHART) -> Iterator[None]:
    """Follow the guide's steps with the lab's image of Valkey and with small Secrets. Undo them at the end."""
    if absent := missing("valkey", "openssl"):
        pytest.skip(f"neither in .build/tools nor on PATH: {', '.join(absent)} (see tests/nodes/README.md)")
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
        small_secrets = f"--set=settings.cache.sharedBytes={SHARED_BYTES}"
        sigward.upgrade(f"--values={cluster.folder}/valkey-values.yaml", small_secrets, chart=chart)
        undo.callback(cluster.helm, "rollback", "sigward", OWN, "--wait", TIMEOUT)
        yield


def release_with_long_sbom(sigward: Installation, path: str) -> Image:
    """Push a signed image whose SBOM does not fit into the Secrets."""
    sbom = sigward.cluster.folder / "long-sbom.json"
    sbom.write_bytes(msgspec.json.encode(long_documents.sbom(path, 3_000_000)))
    assert len(lzma.compress(sbom.read_bytes())) > SHARED_BYTES
    image = sigward.publisher.push(path)
    sigward.publisher.sign(image)
    sigward.publisher.attest(image, sbom)
    return image
