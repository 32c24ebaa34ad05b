"""Kustomizations in directories of manifests and of policies. No policy matches the images, so no registry is asked."""

import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.builders.reviews import pod
from tests.support.drivers.commandline import CommandResult, run
from tests.support.drivers.gates import authority, policy
from tests.support.signers.keys import signing_key

IMAGE = "registry.invalid/other/web"
HEAD = {"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization"}
NEW_TAG = [{"name": IMAGE, "newTag": "1.5"}]


def write(path: Path, document: Any) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(yaml.safe_dump(document))


@pytest.fixture
def app(tmp_path: Path) -> Path:
    corp = policy(match={"images": ["registry.invalid/shop/**"]}, authorities=[authority("release", signing_key())])
    write(tmp_path / "policies/corp.yaml", corp)
    write(tmp_path / "app/pod.yaml", pod(f"{IMAGE}:1.4"))
    return tmp_path / "app"


def verify(app: Path) -> CommandResult:
    return run("verify", "-f", app, "--policy", app.parent / "policies", "--unmatched", "allow")


@pytest.mark.parametrize(
    ("name", "document"),
    [
        ("kustomization.yaml", {**HEAD, "images": NEW_TAG}),
        ("kustomization.yml", {"images": NEW_TAG}),
        ("Kustomization", {"Images": NEW_TAG}),
        ("overlay/kustomization.yaml", {**HEAD, "imageTags": NEW_TAG}),
        (
            "part/kustomization.yaml",
            {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component", "images": NEW_TAG},
        ),
        ("kustomization.yaml", {**HEAD, "patches": [{"path": "a-patch.yaml"}]}),
        ("kustomization.yaml", {**HEAD, "replacements": [{"path": "r.txt"}]}),
        ("kustomization.yaml", {**HEAD, "helmCharts": [{"name": "web"}]}),
        ("kustomization.yaml", {**HEAD, "transformers": ["t.txt"]}),
        ("kustomization.yaml", {**HEAD, "resources": ["pod.yaml", "../base"]}),
        ("kustomization.yaml", {**HEAD, "resources": ["https://git.invalid/app.yaml"]}),
        ("kustomization.yaml", {**HEAD, "components": [".hidden"]}),
    ],
)
def test_a_folder_whose_kustomization_may_deploy_other_images_does_not_pass(app: Path, name: str, document: Any) -> None:
    write(app / name, document)
    write(app / "a-patch.yaml", [{"op": "replace"}] if "patches" in document else None)
    ran = verify(app)
    assert ran.code == 2
    assert f"kustomize build {(app / name).parent} | sigward verify -f -" in " ".join(ran.err.split())


def test_a_kustomization_that_only_collects_the_files_is_skipped(app: Path) -> None:
    write(app / "kustomization.yaml", {**HEAD, "resources": ["./pod.yaml", "db"], "namePrefix": "a-", "images": []})
    write(app / "db/Kustomization", {"resources": ["pod.yaml"]})
    write(app / "db/pod.yaml", pod(f"{IMAGE}:2"))
    ran = verify(app)
    assert (ran.code, "2 images" in ran.out, "Kustomization" in ran.err) == (0, True, False)


def test_a_namespace_that_is_not_applied_is_mentioned(app: Path) -> None:
    write(app / "kustomization.yaml", {**HEAD, "resources": ["pod.yaml"], "namespace": "prod"})
    ran = verify(app)
    assert (ran.code, "`namespace` of the Kustomization is not applied" in " ".join(ran.err.split())) == (0, True)


@pytest.mark.parametrize("head", [HEAD, {}])
def test_a_folder_of_policies_skips_its_kustomization(app: Path, head: dict[str, str]) -> None:
    write(app.parent / "policies/kustomization.yaml", {**head, "resources": ["corp.yaml"]})
    assert run("lint", app.parent / "policies").code == 0
    assert verify(app).code == 0


def test_a_policy_in_a_file_with_that_name_is_read(app: Path) -> None:
    (app.parent / "policies/corp.yaml").rename(app.parent / "policies/kustomization.yaml")
    assert verify(app).code == 0


@pytest.mark.parametrize("content", ["port: 80", "- a\n- b", "{{ not: [yaml"])
@pytest.mark.parametrize(
    "fields",
    [
        {"configMapGenerator": [{"name": "a", "files": ["data/app.yaml"]}]},
        {"secretGenerator": [None, {"name": "a", "Files": [7, "key=./data/app.yaml"]}]},
        {"openapi": {"path": "data/app.yaml"}},
    ],
)
def test_a_data_file_leads_to_the_build_command(app: Path, fields: dict[str, Any], content: str) -> None:
    write(app / "kustomization.yaml", {**HEAD, "resources": ["pod.yaml"], **fields})
    (app / "data").mkdir()
    (app / "data/app.yaml").write_text(content)
    ran = verify(app)
    assert (ran.code, f"kustomize build {app} | sigward verify -f -" in ran.err) == (2, True)


@pytest.mark.parametrize("command", ["lint", "verify"])
def test_policies_may_come_through_a_pipe(app: Path, command: str) -> None:
    """As from `<(kustomize build policies)`."""
    reading, writing = os.pipe()
    os.write(writing, (app.parent / "policies/corp.yaml").read_bytes())
    os.close(writing)
    flags = ("-f", app, "--unmatched", "allow", "--policy") if command == "verify" else ()
    ran = run(command, *flags, f"/dev/fd/{reading}")
    os.close(reading)
    assert ran.code == 0, ran.err
