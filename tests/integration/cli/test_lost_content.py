"""The advice for an image whose evidence or platforms are gone, or whose scans have aged in a backup."""

import json
import re
import shlex
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.model.reference import Digest
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.scenes.pruning import SCANNER, Scanned, scan_policy
from tests.support.servers.registry import FaultyRegistry

BACKUP_PAGE = Path(__file__).parents[3] / "docs/guides/operations/backup.md"
GONE = "the registry lists evidence that is gone"
MIRRORED = "for a mirrored image"
SIGNED = {"name": "signed", "signature": {}}


@pytest.fixture
async def scene(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Scanned]:
    monkeypatch.chdir(tmp_path)
    async with FaultyRegistry() as registry:
        yield Scanned(registry, "fallback")


async def run(scene: Scanned, *arguments: object) -> CommandResult:
    return await sigward(*arguments, "--policy", scene.write_policies(Path()), "--insecure-registry", scene.registry.host)


def delete_bundles(scene: Scanned, image: Image) -> None:
    for digest in scene.listed(image):
        scene.registry.delete_manifest(image.path, Digest.parse(digest))


@pytest.mark.parametrize("command", ["verify", "explain"])
async def test_a_deleted_signature_changes_only_the_hint(scene: Scanned, command: str) -> None:
    scene.policies = [scan_policy(require=[SIGNED])]
    unsigned = await run(scene, command, scene.image.reference)
    Signer(scene.registry).sign(scene.image, SCANNER, style=Style.BUNDLE)
    delete_bundles(scene, scene.image)
    lost = await run(scene, command, scene.image.reference)
    assert (unsigned.code, GONE in unsigned.out, MIRRORED in unsigned.out) == (1, False, True)
    assert (lost.code, GONE in lost.out, MIRRORED in lost.out) == (1, True, False)
    assert '"NoEvidence"' in (await run(scene, command, scene.image.reference, "-o", "json")).out


@pytest.mark.parametrize("spec", [{}, {"require": [SIGNED], "platforms": "IndexOrEach"}], ids=["scan", "signature"])
async def test_deleted_evidence_of_a_later_platform_is_named(scene: Scanned, spec: dict[str, Any]) -> None:
    scene.policies = [scan_policy(**spec)]
    index = ImageBuilder(scene.registry).index("shop/web", "2")
    scene.scan(1, on=index.platforms[-1])
    Signer(scene.registry).sign(index.platforms[-1], SCANNER, style=Style.BUNDLE)
    delete_bundles(scene, index.platforms[-1])
    ran = await run(scene, "verify", index.reference)
    assert (ran.out.count(GONE), MIRRORED in ran.out) == (1, False)


@pytest.mark.parametrize(
    ("days_ago", "found", "expected"),
    [(20, [], (1, True)), (2, [], (0, False)), (2, ["CVE-2026-1"], (1, False))],
    ids=["too old", "passing", "vulnerable"],
)
async def test_the_hint_depends_on_the_scan_that_is_left(
    scene: Scanned, days_ago: int, found: list[str], expected: tuple[int, bool]
) -> None:
    scene.scan(1)
    delete_bundles(scene, scene.image)
    scene.scan(days_ago, *found)
    ran = await run(scene, "verify", scene.image.reference)
    assert (ran.code, GONE in ran.out) == expected


@pytest.mark.parametrize(
    "spec",
    [{}, {"require": [SIGNED], "platforms": "Each"}, {"revoked": {"digests": [f"sha256:{'1' * 64}"]}}],
    ids=["scan", "signature", "revoked digests"],
)
async def test_a_partial_copy_needs_all_platforms(scene: Scanned, spec: dict[str, Any]) -> None:
    scene.policies = [scan_policy(**spec)]
    index = ImageBuilder(scene.registry).index("shop/web", "2")
    for platform in index.platforms:
        scene.scan(1, on=platform)
        Signer(scene.registry).sign(platform, SCANNER)
    scene.registry.delete_manifest(index.path, index.platforms[-1].digest)
    advice = ("with all its platforms", "check the name", "a tag that stays")

    ran = await run(scene, "explain", index.reference)
    assert (ran.code, [each in ran.out for each in advice]) == (1, [True, False, False])
    ran = await run(scene, "explain", index.platforms[-1].pinned)
    assert advice[0] not in ran.out

    ImageBuilder(scene.registry).index("shop/web", "2")
    assert (await run(scene, "verify", index.reference)).code == 0


def unpack_backup(image: Image) -> None:
    """Write a Pod as Velero does, which stores each object twice."""
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "1", "controller": True}
    metadata = {"name": "db-0", "namespace": "shop", "ownerReferences": [owner]}
    spec = {"containers": [{"name": "db", "image": f"{image.reference}@{image.digest}"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
    for version in ("", "v1-preferredversion"):
        directory = Path("resources/pods", version, "namespaces/shop")
        directory.mkdir(parents=True)
        (directory / "db-0.json").write_text(json.dumps(pod), encoding="utf-8")


async def test_the_documented_command_admits_the_pods_of_an_old_backup(scene: Scanned) -> None:
    scene.scan(20)
    unpack_backup(scene.image)
    assert (await run(scene, "verify", "-f", "resources/pods")).code == 1

    (command,) = re.findall(r"^sigward (.+) > exceptions.yaml$", BACKUP_PAGE.read_text(encoding="utf-8"), re.MULTILINE)
    printed = await run(scene, *shlex.split(command))
    (exception,) = yaml.safe_load_all(printed.out)
    assert (printed.code, exception["spec"]["requirements"]) == (0, ["recent-scan"])
    assert "recent-scan" in printed.err

    exception["metadata"]["creationTimestamp"] = scene.time(0)
    scene.policies.append(exception)
    assert (await run(scene, "verify", "-f", "resources/pods")).code == 0
