"""The guide's policy for Docker's reusable workflows admits what they write, and every command describes such an image."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import Image
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod_spec, workload
from tests.support.builders.stored_documents import DocumentBuilder
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.scenes.docker_builder import builder_run, built_by_docker
from tests.support.scenes.suggest import LAYER, PRIVATE, SuggestScene
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.authorities import Identity
from tests.support.signers.keyless import PRIVATE_REPOSITORY, SHAPES, trust_root_of
from tests.support.signers.keys import signing_key

PAGE = (Path(__file__).parents[3] / "docs/guides/policies/writing-policies.md").read_text(encoding="utf-8")
SECTION = PAGE.partition("## Require a signature by a reusable workflow")[2].partition("\n## ")[0]
(EXAMPLE,) = re.findall(r"```yaml\n(.*?)```", SECTION, re.DOTALL)
OWN = builder_run()


@pytest.fixture
def world(faulty_registry: FaultyRegistry, tmp_path: Path) -> SuggestScene:
    return SuggestScene(faulty_registry, tmp_path)


def example() -> dict[str, Any]:
    spec: dict[str, Any] = yaml.safe_load(EXAMPLE.replace("public-good", "private"))
    return spec


async def under(spec: dict[str, Any], world: SuggestScene, *arguments: object) -> CommandResult:
    """Run a command with a policy for the local registry."""
    match = {"images": [f"{world.registry.host}/shop/**"]}
    resource = {"apiVersion": "sigward.dev/v1alpha1", "kind": "ClusterTrustPolicy", "metadata": {"name": "shop"}}
    path = world.write(
        "guide.yaml", yaml.safe_dump_all([trust_root_of(PRIVATE), resource | {"spec": spec | {"match": match}}])
    )
    return await sigward(*arguments, "--policy", path, "--insecure-registry", world.registry.host)


def words(ran: CommandResult) -> str:
    return " ".join((ran.out + ran.err).replace("│", " ").split())


def running(world: SuggestScene, *signers: Identity | None) -> Image:
    image = built_by_docker(world.registry, str(len(world.names)), signers)
    world.names.append(str(image.reference))
    return image


@pytest.mark.slow
@pytest.mark.parametrize(
    ("signers", "exit_code"),
    [
        pytest.param([OWN, OWN], 0, id="build.yml"),
        pytest.param([builder_run("bake.yml")] * 2, 0, id="bake.yml"),
        pytest.param([OWN], 0, id="one platform"),
        pytest.param([builder_run(caller="else/shop")] * 2, 1, id="another caller"),
        pytest.param([builder_run(built="refs/pull/7/merge")] * 2, 1, id="a pull request"),
        pytest.param([builder_run("verify.yml")] * 2, 1, id="another workflow"),
        pytest.param([OWN, None], 1, id="an unsigned platform"),
    ],
)
async def test_the_example(world: SuggestScene, signers: list[Identity | None], exit_code: int) -> None:
    assert (await under(example(), world, "verify", running(world, *signers).reference)).code == exit_code


async def test_a_private_repository_needs_the_field_that_the_page_names(world: SuggestScene) -> None:
    image, spec = built_by_docker(world.registry, "1", [OWN, OWN], PRIVATE_REPOSITORY), example()
    assert (await under(spec, world, "verify", image.reference)).code == 1
    (field,) = re.findall(r"`(transparencyLog: \w+)`", SECTION)
    spec["authorities"][0] |= yaml.safe_load(field)
    assert (await under(spec, world, "verify", image.reference)).code == 0


async def test_a_policy_for_signatures_gets_the_step_that_helps(world: SuggestScene) -> None:
    spec = {"authorities": example()["authorities"]}
    text = words(await under(spec, world, "explain", running(world, OWN, OWN).reference))
    assert "ask the platform team to require its provenance with storedAs: [SignedManifest]" in text
    assert [advice for advice in ("cosign sign", "hint:") if advice in text] == []


async def test_an_authority_with_another_identity_gets_the_usual_step(world: SuggestScene) -> None:
    """Messages show only the first identities of an authority, but the advice depends on all of them."""
    spec = {"authorities": example()["authorities"]}
    identities = spec["authorities"][0]["keyless"]["identities"]
    subjects = ("https://github.com/docker/github-builder/.github/workflows/a.yml@refs/tags/v1", "release@example.com")
    identities += [{"issuer": dict(identities[0]["issuer"]), "subject": {"exact": subject}} for subject in subjects]
    text = words(await under(spec, world, "explain", running(world, OWN, OWN).reference))
    assert "storedAs: [SignedManifest]" not in text


async def test_the_refusal_of_an_unsigned_platform(world: SuggestScene) -> None:
    text = words(await under(example(), world, "explain", running(world, OWN, None).reference))
    assert 'by "builder" for linux/arm64/v8; "builder" is the identity' in text
    assert "deploy an image whose platforms were all built and pushed by Docker's workflow" in text
    assert [advice for advice in ("oras attach", "push-to-registry") if advice in text] == []


async def test_tree_shows_the_signature_of_each_attestation_manifest(world: SuggestScene) -> None:
    image = running(world, OWN, builder_run(caller="else/shop"))
    attachments = (await under(example(), world, "tree", image.reference, "-o", "json")).document["attachments"]
    signatures = [(each["what"], each["about"], each["proved"]) for each in attachments if "Signature" in each["what"]]
    amd64, arm64 = (str(platform.digest) for platform in image.platforms)
    assert signatures == [("ManifestSignature", amd64, True), ("ManifestSignature", arm64, False)]
    text = words(await under(example(), world, "tree", image.reference))
    assert "✓ signature of attestations" in text
    assert text.count("its manifest has a verified signature") == text.count("only with a signature on") > 0


@pytest.mark.slow
async def test_find_and_report_read_the_signed_documents(world: SuggestScene) -> None:
    image = running(world, OWN, OWN)
    for package, exit_code in (("express", 1), ("lodash", 0)):
        assert (await under(example(), world, "find", "--package", f"pkg:npm/{package}", image.reference)).code == exit_code
    manifest = world.write("web.yaml", yaml.safe_dump(workload("Deployment", pod_spec(str(image.reference)))))
    report = (await under(example(), world, "report", "-f", manifest, "-o", "json")).document
    assert report["exitCode"] == 0
    assert "docker/github-builder" in str(report["signers"])


@pytest.mark.slow
async def test_suggest_writes_a_policy_for_the_builder(world: SuggestScene) -> None:
    image = running(world, OWN, OWN)
    ran = await world.suggest()
    assert ("Images of which only attestations are signed" in ran.err, "Unsigned images" in ran.err) == (True, False)
    later = ([OWN, OWN], [OWN, None], [builder_run(caller="else/shop")] * 2, [builder_run(built="refs/pull/7/merge")] * 2)
    assert await world.admits(ran, image, *(running(world, *each) for each in later)) == [True, True, False, False, False]


@pytest.mark.slow
@pytest.mark.parametrize("rival", ["index", "one manifest", "unknown key"])
async def test_a_rival_of_the_builder_holds_back_the_suggestion(world: SuggestScene, rival: str) -> None:
    builder, stranger = DocumentBuilder(world.registry), PRIVATE.holder(Identity("untrusted@example.com"))
    manifests: list[Image] = []

    def attach(registry: Any, manifest: Image, *signer: Any) -> None:
        manifests.append(manifest)
        SHAPES["bundle, Rekor 1"](registry, manifest, *signer)

    image = built_by_docker(world.registry, "1", [OWN, OWN], attach)
    world.names.append(str(image.reference))
    if rival == "unknown key":
        Signer(world.registry).sign(manifests[1], signing_key("other"))
    else:
        LAYER(world.registry, image if rival == "index" else manifests[1], PRIVATE, stranger)
    found = (await world.suggest("-o", "json")).document
    assert (found["exitCode"], found["policies"]) == (1, [])

    # Signed manifests that were copied into another index say nothing about it.
    world.names[:] = [str(builder.index(builder.platforms("copy"), manifests, "copy").reference)]
    assert (await world.suggest("-o", "json")).document["signers"] == []


async def test_suggest_does_not_offer_a_partly_signed_repository_as_unsigned(world: SuggestScene) -> None:
    running(world, OWN, None)
    assert (await world.suggest("-o", "json")).document["unsignedRepositories"] == []
