"""Rollouts: the verdict on a Deployment's ReplicaSet is left to its Pods, and a restart warns of refused Pods."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.settings import Limits
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.reviews import Document, pod_spec, review, workload
from tests.support.drivers import chart
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

TRUSTED = [authority("release", signing_key("release"))]
CORP = {"corp": policy(authorities=TRUSTED)}
OWNER = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "uid": "1", "controller": True}


@pytest.fixture
def bad(images: ImageBuilder) -> str:
    return str(images.image("shop/bad", "1").reference)


def owned(kind: str, image: str, owners: Any) -> Document:
    document = workload(kind, pod_spec(image))
    document["metadata"]["ownerReferences"] = owners
    return document


def restart(kind: str, *images: str) -> Document:
    """An update of the template's metadata that adds all images after the first."""
    new = workload(kind, pod_spec(*images), labels={"restarted": "today"})
    return review(new, operation="UPDATE", old=workload(kind, pod_spec(images[0])))


async def test_only_a_new_replicaset_of_a_workload_is_admitted(tmp_path: Path, registry: EmbeddedRegistry, bad: str) -> None:
    not_owners = (None, "Deployment", [1], [{**OWNER, "controller": False}], [{**OWNER, "kind": "ConfigMap"}])
    refused = [
        *(review(owned("ReplicaSet", bad, owners)) for owners in not_owners),
        *(review(owned(kind, bad, [OWNER])) for kind in ("Pod", "Deployment", "StatefulSet")),
        review(owned("Pod", bad, [{**OWNER, "kind": "ReplicaSet"}])),
        review(owned("Job", bad, [{**OWNER, "apiVersion": "batch/v1", "kind": "CronJob"}])),
        review(owned("ReplicaSet", bad, [OWNER]), operation="UPDATE", old=owned("ReplicaSet", f"{bad}0", [OWNER])),
    ]
    async with Webhook(tmp_path, CORP, local(registry.host)) as webhook:
        assert (await webhook.validate(review(owned("ReplicaSet", bad, [OWNER])))).allowed
        assert not registry.requests
        for request in refused:
            assert "no signature by" in (await webhook.validate(request)).message


async def test_a_forged_owner_does_not_escape_a_policy_that_exempts_controllers(
    tmp_path: Path, registry: EmbeddedRegistry, bad: str
) -> None:
    people = {"name": "people", "expression": "!request.userInfo.username.startsWith('system:')"}
    corp = policy(match={"images": ["*/**"], "matchConditions": [people]}, authorities=TRUSTED)
    async with Webhook(tmp_path, {"corp": corp}, local(registry.host)) as webhook:
        assert "no signature by" in (await webhook.validate(review(owned("ReplicaSet", bad, [OWNER])))).message


async def test_a_forged_owner_does_not_escape_a_webhook_that_exempts_controllers(
    tmp_path: Path, registry: EmbeddedRegistry, bad: str
) -> None:
    people = {"name": "people", "expression": "!('system:serviceaccounts:kube-system' in request.userInfo.groups)"}
    rendered = chart.one("ConfigMap", values={"webhook": {"matchConditions": [people]}})["data"]["config.yaml"]
    settings = local(registry.host, evaluate_owned_replica_sets=yaml.safe_load(rendered)["evaluateOwnedReplicaSets"])
    async with Webhook(tmp_path, CORP, settings) as webhook:
        assert "no signature by" in (await webhook.validate(review(owned("ReplicaSet", bad, [OWNER])))).message


async def test_a_restart_warns_only_of_pods_that_will_be_refused(
    tmp_path: Path, registry: EmbeddedRegistry, bad: str, signed: Image
) -> None:
    good, unchanged = str(signed.reference), workload("Deployment", pod_spec(bad))
    async with Webhook(tmp_path, CORP, local(registry.host, limits=Limits(restart_warning_wait=25))) as webhook:
        for request in (restart("Deployment", bad), restart("CronJob", bad), restart("StatefulSet", bad, good)):
            response = await webhook.validate(request)
            (warning,) = response.warnings
            assert response.allowed
            assert warning.startswith(f"Sigward: {bad}: it has no signature")
            assert warning.endswith("new Pods will be refused.")
        for request in (
            restart("Deployment", good),
            restart("Pod", bad),
            review(unchanged, operation="UPDATE", old=unchanged),
        ):
            response = await webhook.validate(request)
            assert (response.allowed, response.warnings) == (True, [])
        assert not (await webhook.validate(restart("Deployment", good, bad))).allowed


async def test_a_silent_registry_does_not_block_a_restart(tmp_path: Path, faulty_registry: FaultyRegistry) -> None:
    faulty_registry.inject(faults.hang())
    async with Webhook(tmp_path, CORP, local(faulty_registry.host, limits=Limits(restart_warning_wait=0.05))) as webhook:
        response = await webhook.validate(restart("Deployment", f"{faulty_registry.host}/shop/web:1"))
    assert response.allowed
    assert response.warnings[0].endswith("new Pods may be refused.")
