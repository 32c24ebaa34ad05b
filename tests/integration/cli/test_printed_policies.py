"""Every command that prints policies stays within the limits of their definitions, however large its input is."""

from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.base.settings import Limits
from controller.policy.api.files import read_text
from controller.policy.compile import compile_policies
from controller.tools.demo.predicates import DemoComponent
from controller.tools.demo.signer import Signer
from controller.tools.publishers.entries import read_publishers
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.scenes.find import SearchScene, policy_trusting
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

MANY: Final = 270
"""More than the 256 entries of the longest lists."""
RELEASE: Final = signing_key("release")
REPOSITORIES: Final = [f"registry.example.com/shop/app-{number}" for number in range(MANY)]


def valid_specs(ran: CommandResult) -> list[dict[str, Any]]:
    """Compile the output as a replica does, with the models that generate the definitions, and return the specs."""
    documents = read_text(ran.out.encode(), "printed.yaml", Limits())
    policies = compile_policies(documents, 1, Limits()).policies
    assert [policy.invalid_reason for policy in policies] == [None] * len(documents), ran.err
    assert len({document.name for document in documents}) == len(documents) > 0
    return [dict(document.value["spec"]) for document in documents]


def patterns(ran: CommandResult) -> list[str]:
    return sorted(pattern for spec in valid_specs(ran) for pattern in spec["match"]["images"])


@pytest.fixture
def scene(faulty_registry: FaultyRegistry, tmp_path: Path) -> SearchScene:
    return SearchScene(faulty_registry, tmp_path)


@pytest.fixture
def key(tmp_path: Path) -> Path:
    (tmp_path / "release.pub").write_text(RELEASE.public_pem, encoding="utf-8")
    return tmp_path / "release.pub"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("prefix", "name_length", "kind"),
    [("pkg:npm/", 5, {}), ("", 5, {}), ("pkg:npm/", 600, {"kind": "TrustPolicy", "namespace": "shop"})],
)
async def test_find_with_many_packages(scene: SearchScene, prefix: str, name_length: int, kind: dict[str, Any]) -> None:
    scene.policies = [policy_trusting("release", **kind)]
    names = [f"{'p' * name_length}{number}" for number in range(MANY * 2)]
    scene.image("web", *(DemoComponent(name, "1.0.0") for name in names[:MANY]))
    file = scene.folder / "list"
    file.write_text("".join(f"{prefix}{name}@1.0.0\n" for name in names), encoding="utf-8")
    specs = valid_specs(await scene.find("--package-file", file, "--print-policy", "--cache-size", "0"))
    denied = [entry for spec in specs for entry in spec["require"][0]["sbom"]["packages"]["deny"]]
    assert sorted(denied) == sorted(f"pkg:npm/{name}@1.0.0" for name in names[:MANY])


@pytest.mark.slow
async def test_find_and_suggest_with_many_repositories(scene: SearchScene, key: Path) -> None:
    images = [scene.image(f"app-{number}", DemoComponent("evil", "1.0.0")) for number in range(MANY)]
    for image in images:
        Signer(scene.registry).sign(image, RELEASE)
    repositories = sorted(str(image.repository) for image in images)
    assert patterns(await scene.find("--package", "evil", "--print-policy", "--cache-size", "0")) == repositories
    flags = ("--key", key, "--insecure-registry", scene.registry.host)
    assert patterns(await sigward("suggest", scene.folder / "manifests.yaml", *flags)) == repositories


async def test_verify_with_many_images(key: Path) -> None:
    assert patterns(await sigward("verify", *REPOSITORIES, "--key", key, "--print-policy")) == sorted(REPOSITORIES)


@pytest.mark.slow
async def test_all_publishers() -> None:
    assert len(valid_specs(await sigward("publishers", *read_publishers()))) == len(read_publishers())


async def test_import_with_many_patterns(tmp_path: Path) -> None:
    spec = {"images": [{"glob": name} for name in REPOSITORIES], "authorities": [{"key": {"data": RELEASE.public_pem}}]}
    source = {"apiVersion": "policy.sigstore.dev/v1beta1", "kind": "ClusterImagePolicy", "metadata": {"name": "shop"}}
    (tmp_path / "source.yaml").write_text(yaml.safe_dump(source | {"spec": spec}), encoding="utf-8")
    for_unmatched = "*/**"  # policy-controller refuses the images that no policy matches
    assert patterns(await sigward("import", tmp_path / "source.yaml")) == sorted([for_unmatched, *REPOSITORIES])
