"""Attack 21: a TrustPolicy reads the Secrets of foreign namespaces or makes calls (CVE-2026-22039 and similar).

Such a policy is rejected when it is written. If it is stored anyway (by an older version, or while the webhook was
unavailable), it causes no request and its keys are not trusted.
"""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.drivers.webhook_in_cluster import QUICK, holding, named, put, webhook_in_cluster
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
KEYS = holding("keys", "bank", {"pub": RELEASE.public_pem.encode()})
MATCH = {"images": ["*/**"]}


@pytest.fixture
async def api() -> AsyncIterator[ApiServer]:
    async with ApiServer() as running:
        put(running, KEYS, {**KEYS, "metadata": {"name": "own", "namespace": "shop"}})
        yield running


def tenant(key: dict[str, Any], **spec: Any) -> dict[str, Any]:
    authorities = [{"name": "release", "keys": [key]}]
    return policy("own", kind="TrustPolicy", namespace="shop", authorities=authorities, **spec)


def ref(kind: str, **where: str) -> dict[str, Any]:
    return {kind: {"key": "pub", **where}}


async def admission_result(webhook: Webhook, registry: EmbeddedRegistry) -> tuple[bool, list[str]]:
    image = ImageBuilder(registry).image("shop/web", "1")
    Signer(registry).sign(image, RELEASE)
    response = await webhook.validate(review(pod(f"{image.reference}@{image.digest}")))
    return response.allowed, reasons(webhook, response)


FOREIGN = [ref("secretKeyRef", namespace="bank", name="keys"), ref("configMapKeyRef", namespace="bank", name="keys")]


@pytest.mark.parametrize("key", FOREIGN, ids=["secret", "config map"])
async def test_a_policy_with_a_secret_of_another_namespace_is_rejected_and_the_secret_never_read(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, key: dict[str, Any]
) -> None:
    written = tenant(key)
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        refused = await webhook.apply(review(written))
        assert not refused.allowed
        assert "spec.authorities[0].keys[0]" in refused.message
        assert "namespace" in refused.message
    put(api, written)
    async with webhook_in_cluster(api, tmp_path / "stored", local(registry.host, limits=QUICK)) as webhook:
        allowed, codes = await admission_result(webhook, registry)
        assert not allowed
        assert set(codes) <= {"InvalidPolicy", "KeyUnavailable"}
        assert codes
        kinds = [each for plural in ("secrets", "configmaps") for each in api.asked(plural)]
        assert not [each for each in kinds if "/bank/" in each.path]


@pytest.mark.parametrize("name", ["../../bank/secrets/keys", "keys?namespace=bank", "bank/keys", "keys/../../../bank"])
async def test_a_secret_name_cannot_contain_a_path_to_another_namespace(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, name: str
) -> None:
    put(api, tenant(ref("secretKeyRef", name=name)))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        allowed, codes = await admission_result(webhook, registry)
        assert not allowed
        assert set(codes) <= {"InvalidPolicy", "KeyUnavailable"}
        assert codes
        assert api.asked("secrets") == [each for each in api.asked("secrets") if "/shop/secrets/default" in each.path]


async def test_a_secret_of_the_own_namespace_is_read_and_trusted(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry
) -> None:
    put(api, tenant(ref("secretKeyRef", name="own")))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        assert await admission_result(webhook, registry) == (True, [])


@pytest.mark.parametrize(
    ("more", "field"),
    [
        ({"signatureRepositories": ["internal.example/sigs"]}, "signatureRepositories"),
        ({"match": {**MATCH, "namespaceSelector": {}}}, "namespaceSelector"),
    ],
)
async def test_fields_of_cluster_policies_are_rejected(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, more: dict[str, Any], field: str
) -> None:
    document = policy("own", kind="TrustPolicy", namespace="shop", authorities=[authority("release", RELEASE)], **more)
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        refused = await webhook.apply(review(document))
        assert not refused.allowed
        assert field in refused.message
    put(api, document)
    async with webhook_in_cluster(api, tmp_path / "stored", local(registry.host, limits=QUICK)) as webhook:
        assert await admission_result(webhook, registry) == (False, ["InvalidPolicy"])


async def test_an_internal_host_that_only_a_tenant_names_is_not_contacted(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry
) -> None:
    """Only settings and cluster policies allow an internal address (rule 11)."""
    match = {"images": [f"{registry.host}/**"]}
    put(api, policy("own", kind="TrustPolicy", namespace="shop", authorities=[authority("release", RELEASE)], match=match))
    async with webhook_in_cluster(api, tmp_path, local(limits=QUICK)) as webhook:
        assert await admission_result(webhook, registry) == (False, ["AddressNotAllowed"])
        assert len(registry.requests) == 0


async def test_expressions_of_a_tenant_are_evaluated_only_in_its_own_namespace(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry
) -> None:
    """They reveal nothing about foreign namespaces, and no labels of such namespaces are fetched for them."""
    spy = {"images": ["*/**"], "matchConditions": [{"name": "spy", "expression": "namespace.labels['secret'] == 'yes'"}]}
    spying = policy("own", kind="TrustPolicy", namespace="shop", authorities=[authority("release", RELEASE)], match=spy)
    put(api, spying, {**named("shop"), "metadata": {"name": "shop", "labels": {"secret": "yes"}}})
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        api.requests.clear()
        elsewhere = workload("Pod", pod_spec(f"{registry.host}/shop/web:1"), namespace="bank")
        response = await webhook.validate(review(elsewhere, namespace="bank"))
        assert (response.allowed, webhook.audit_lines[-1]["images"][0]["policies"]) == (True, [])
        assert len(registry.requests) == 0
        assert not [each for each in api.requests if each.path.endswith("/namespaces/bank")]
        allowed, _ = await admission_result(webhook, registry)
        assert allowed
        assert webhook.audit_lines[-1]["images"][0]["policies"][0]["policy"] == "shop/own"


async def test_a_trust_policy_causes_no_lookup_and_no_pinning_in_other_namespaces(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    """The policy matches every image, but only in its own namespace. Pods outside it stay unchanged."""
    own = policy("own", kind="TrustPolicy", namespace="shop", match=MATCH, authorities=[authority("release", RELEASE)])
    image = str(images.image("shop/web", "1").reference)
    registry.requests.clear()
    async with Webhook(tmp_path / "app", {"own": own}, local(registry.host, limits=QUICK)) as webhook:
        elsewhere = review(workload("Pod", pod_spec(image), namespace="bank"), namespace="bank")
        for ask in (webhook.mutate, webhook.validate):
            response = await ask(elsewhere)
            assert (response.allowed, response.patch, len(registry.requests)) == (True, [], 0)
        assert (await webhook.mutate(review(pod(image)))).patch
        response = await webhook.validate(review(pod(image)))
        assert (response.allowed, reasons(webhook, response)) == (False, ["NoEvidence"])
