"""The example for the SLSA project's generator admits what `generator_container_slsa3.yml` writes.

That is provenance of version 0.2, which cosign 2 stores in the tag `.att`:
https://github.com/slsa-framework/slsa-github-generator/blob/main/internal/builders/container/README.md#provenance-format.
"""

from pathlib import Path

import pytest
import yaml

from controller.policy.api.predicate_types import ALIASES
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.media_types import DSSE, PREDICATE_TYPE
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import statement
from tests.support.drivers.commandline import sigward
from tests.support.scenes.suggest import PRIVATE
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers import rekor
from tests.support.signers.authorities import Identity
from tests.support.signers.keyless import trust_root_of

POLICY = (Path(__file__).parents[3] / "policies/provenance-level-3/policy.yaml").read_text(encoding="utf-8")
PROJECT = "https://github.com/slsa-framework/slsa-github-generator"
GENERATOR = f"{PROJECT}/.github/workflows/generator_container_slsa3.yml@refs/tags/v2.1.0"


@pytest.mark.parametrize(
    ("caller", "ref", "exit_code"),
    [("acme/api", "refs/tags/v1.0.0", 0), ("acme/api", "refs/heads/main", 1), ("fork/api", "refs/tags/v1.0.0", 1)],
)
async def test_the_example(faulty_registry: FaultyRegistry, tmp_path: Path, caller: str, ref: str, exit_code: int) -> None:
    image, repository = ImageBuilder(faulty_registry).image("acme/api/server", "1"), f"https://github.com/{caller}"
    source = {"uri": f"git+{repository}@{ref}", "digest": {"sha1": "a" * 40}}
    provenance = {
        "builder": {"id": GENERATOR},
        "buildType": f"{PROJECT}/container@v1",
        "invocation": {"configSource": {**source, "entryPoint": ".github/workflows/release.yml"}, "parameters": {}},
        "materials": [source],
    }
    signer = PRIVATE.holder(Identity(GENERATOR, claims={"sourceRepositoryURI": repository, "sourceRepositoryRef": ref}))
    predicate_type = ALIASES["slsaprovenance02"]
    stored, annotations = PRIVATE.attest_layer(statement(predicate_type, provenance, image.digest), signer, rekor.dsse)
    Signer(faulty_registry).append(image, "att", DSSE, stored, {**annotations, PREDICATE_TYPE: predicate_type})

    policy = POLICY.replace("ghcr.io", faulty_registry.host).replace("public-good", "private")
    (tmp_path / "policy.yaml").write_text(f"{yaml.safe_dump(trust_root_of(PRIVATE))}---\n{policy}", encoding="utf-8")
    flags = ("--policy", tmp_path / "policy.yaml", "--insecure-registry", faulty_registry.host)
    ran = await sigward("verify", image.reference, *flags)
    assert ran.code == exit_code, ran.out + ran.err
