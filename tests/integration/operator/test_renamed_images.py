"""Pods that no policy matches although one matches their template, as behind a webhook that rewrites images to a mirror."""

import re
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.settings import Settings
from controller.base.settings.operator import ReverificationSettings
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.cluster import NAMESPACE, QUICK, operating, running_pod, webhook_configuration
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.failing_workloads import CTP, TRUSTED, listed, put_workload
from tests.support.servers.apiserver import ApiServer

METRIC = "sigward_renamed_workloads"


@pytest.fixture
async def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, registry: EmbeddedRegistry) -> AsyncIterator[ApiServer]:
    async with ApiServer() as running:
        running.put("namespaces", {"metadata": {"name": "shop"}})
        running.put("deployments", {"metadata": {"name": "sigward", "namespace": NAMESPACE}})
        running.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
        running.put(CTP, policy(match={"images": [f"{registry.host}/shop/**"]}, authorities=TRUSTED))
        monkeypatch.setenv("KUBECONFIG", str(running.kubeconfig(tmp_path)))
        yield running


@pytest.fixture
def settings(registry: EmbeddedRegistry) -> Settings:
    return local(registry.host, limits=QUICK, reverification=ReverificationSettings(delay=0.1, follow=0.1))


@pytest.fixture
def unsigned_copy(images: ImageBuilder, signed: Image) -> str:
    return str(images.image(f"cache/{signed.path}", "1", content=b"unsigned").reference)


async def notices() -> list[str]:
    warnings = (await sigward("status", "-o", "json")).document["warnings"]
    return [warning for warning in warnings if "no policy checks" in warning]


@pytest.mark.slow
async def test_status_prints_the_settings_that_cure_it(
    api: ApiServer, tmp_path: Path, settings: Settings, signed: Image, unsigned_copy: str
) -> None:
    put_workload(api, "ReplicaSet", "web-1", signed, replicas=1)
    api.put("pods", running_pod("web-1-a", unsigned_copy))
    async with operating(api, tmp_path, settings) as operator:
        await listed()
        (notice,) = await notices()
        assert "the Pods of Deployment shop/web: " in notice
        assert operator.telemetry.registry.get_sample_value(METRIC) == 1
        api.delete("pods", "web-1-a", "shop")
        await until(lambda: operator.telemetry.registry.get_sample_value(METRIC) == 0)

    api.put("pods", running_pod("web-1-a", unsigned_copy))
    printed = yaml.safe_load("\n".join(re.findall("`([^`]+)`", notice)))
    host = signed.repository.registry
    assert printed == {"remap": {f"{host}/cache": host}, "matchOriginalNames": True}
    cured = settings.model_copy(update={"remap": printed["remap"], "match_original_names": True})
    async with operating(api, tmp_path, cured):
        await listed(cannotRestart=1)
        assert await notices() == []


@pytest.mark.parametrize("command", [("report",), ("verify", "--running")], ids=" ".join)
async def test_commands_print_the_settings_without_an_operator(
    api: ApiServer, tmp_path: Path, signed: Image, unsigned_copy: str, command: tuple[str, ...]
) -> None:
    put_workload(api, "ReplicaSet", "web-1", signed, replicas=1)
    api.put("pods", running_pod("web-1-a", unsigned_copy))
    host, config = signed.repository.registry, tmp_path / "settings.yaml"
    cure = {"remap": {f"{host}/cache": host}, "matchOriginalNames": True}
    for settings, count in (({}, 1), (cure, 0)):
        config.write_text(yaml.safe_dump({"registries": {host: {"insecure": True}}, **settings}), encoding="utf-8")
        left_out = (await sigward(*command, "--config", config, "-o", "json")).document["leftOut"]
        assert sum(f"`remap: {{{host}/cache: {host}}}`" in entry["message"] for entry in left_out) == count


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "label", "metadata", "status"),
    [
        ("StatefulSet", "controller-revision-hash", {}, {"updateRevision": "2", "observedGeneration": 1, "replicas": 1}),
        (
            "DaemonSet",
            "pod-template-generation",
            {"annotations": {"deprecated.daemonset.template.generation": "2"}},
            {"desiredNumberScheduled": 1, "currentNumberScheduled": 1},
        ),
    ],
)
async def test_a_pod_of_an_older_revision_is_not_renamed(
    api: ApiServer,
    tmp_path: Path,
    settings: Settings,
    signed: Image,
    *,
    kind: str,
    label: str,
    metadata: dict[str, Any],
    status: dict[str, Any],
) -> None:
    for name, revision in (("rolling", "1"), ("rewritten", "2")):
        document = workload(kind, pod_spec(str(signed.reference)))
        document["metadata"] |= {"name": name, "generation": 1, **metadata}
        api.put(f"{kind.lower()}s", {**document, "status": status})
        owners = [{"apiVersion": "apps/v1", "kind": kind, "name": name, "controller": True}]
        api.put("pods", running_pod(name, "other.invalid/app:1", ownerReferences=owners, labels={label: revision}))
    async with operating(api, tmp_path, settings):
        await listed()
        (notice,) = await notices()
    assert f"the Pods of {kind} shop/rewritten: " in notice


@pytest.mark.slow
async def test_sidecars_and_copies_with_a_policy_are_not_reported(
    api: ApiServer, tmp_path: Path, settings: Settings, signed: Image, unsigned_copy: str
) -> None:
    api.put(CTP, policy("copies", match={"images": ["*/cache/**"]}, authorities=TRUSTED))
    put_workload(api, "ReplicaSet", "web-1", signed, replicas=1)
    api.put("pods", running_pod("web-1-a", unsigned_copy, "other.invalid/sidecar:1"))
    async with operating(api, tmp_path, settings):
        await listed(cannotRestart=1)
        assert await notices() == []
