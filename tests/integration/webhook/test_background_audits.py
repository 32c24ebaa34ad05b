"""Mode Audit does not wait for a registry, and this changes no verdict."""

import asyncio
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from controller.base.settings import Limits, Unmatched
from controller.tools.demo.images import ImageBuilder
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

TRUSTED = [authority("release", signing_key("release"))]
AUDIT = policy("audit", mode="Audit", authorities=TRUSTED)
NO_WAIT = Limits(audit_wait=0)


@dataclass
class Silent:
    """An unsigned image in a registry that is silent until `answers` is set."""

    host: str
    image: str
    answers: asyncio.Event


@pytest.fixture
def silent(faulty_registry: FaultyRegistry) -> Silent:
    answers = asyncio.Event()

    async def hold(call: faults.Call) -> web.StreamResponse:
        await until(lambda: answers.is_set() or call.stopping.is_set())
        return await call.proceed()

    faulty_registry.inject(hold)
    return Silent(faulty_registry.host, str(ImageBuilder(faulty_registry).image("shop/web", "1").reference), answers)


async def test_the_answer_comes_first_and_the_audit_line_and_metrics_follow(tmp_path: Path, silent: Silent) -> None:
    async with Webhook(tmp_path, {"audit": AUDIT}, local(silent.host, mutate=True)) as webhook:
        assert (await webhook.mutate(review(pod(silent.image)))).patch == []
        response = await webhook.validate(review(pod(silent.image)))
        assert (response.allowed, response.warnings, webhook.audit_lines) == (True, [], [])
        silent.answers.set()
        await until(lambda: webhook.audit_lines)
        (line,) = webhook.audit_lines
        assert (line["verdict"], line["images"][0]["policies"][0]["outcome"]) == ("Audit", "Missing")
        assert 'sigward_unenforced_denials_total{policy="audit"} 1.0' in (await webhook.get("/metrics")).text
        assert (await webhook.mutate(review(pod(silent.image)))).patch == [], "also if the digest is known"


async def test_an_enforced_image_beside_an_audited_one_is_pinned_and_refused(
    tmp_path: Path, silent: Silent, images: ImageBuilder
) -> None:
    bad = images.image("shop/bad", "1").reference
    host = bad.repository.registry
    documents = {"audit": AUDIT, "corp": policy(match={"images": [f"{host}/**"]}, authorities=TRUSTED)}
    request = review(pod(silent.image, str(bad)))
    async with Webhook(tmp_path, documents, local(silent.host, host, mutate=True, limits=NO_WAIT)) as webhook:
        assert {each["path"] for each in (await webhook.mutate(request)).patch} == {"/spec/containers/1/image"}
        response = await webhook.validate(request)
        assert not response.allowed
        assert "shop/bad" in response.message
    assert [each["verdict"] for each in webhook.audit_lines[0]["images"]] == ["Audit", "Deny"]


@pytest.mark.parametrize("case", ["revoked", "revoked by an invalid policy", "invalid", "invalid mode", "enforced"])
async def test_another_policy_still_refuses(tmp_path: Path, images: ImageBuilder, case: str) -> None:
    image = images.image("shop/bad", "1")
    revoking = {"mode": "Audit", "revoked": {"digests": [str(image.digest)]}}
    specs: dict[str, dict[str, Any]] = {
        "revoked": revoking,
        "revoked by an invalid policy": {**revoking, "misspelled": True},
        "invalid": {"misspelled": True},
        "invalid mode": {"mode": "audit", "authorities": TRUSTED},
        "enforced": {"onUnavailable": "Warn", "authorities": TRUSTED},
    }
    settings = local(image.reference.repository.registry, limits=NO_WAIT)
    async with Webhook(tmp_path, {"audit": AUDIT, "corp": policy(**specs[case])}, settings) as webhook:
        response = await webhook.validate(review(pod(str(image.reference))))
        assert not response.allowed
        assert "policy corp" in response.message
        assert "Busy" not in reasons(webhook, response)


@pytest.mark.parametrize("unmatched", list(Unmatched))
async def test_an_audit_policy_of_a_namespace_does_not_lift_unmatched_images(
    tmp_path: Path, silent: Silent, unmatched: Unmatched
) -> None:
    tenant = policy(kind="TrustPolicy", namespace="shop", mode="Audit", authorities=TRUSTED)
    async with Webhook(tmp_path, {"tenant": tenant}, local(silent.host, unmatched_images=unmatched)) as webhook:
        response = await webhook.validate(review(pod(silent.image)))
    assert (response.allowed, bool(response.warnings)) == (unmatched is not Unmatched.DENY, unmatched is Unmatched.WARN)


async def test_an_image_is_pinned_for_a_policy_that_matches_only_at_validation(tmp_path: Path, images: ImageBuilder) -> None:
    image = images.image("shop/bad", "1").reference
    match = {"images": ["*/**"], "matchConditions": [{"name": "named", "expression": "request.name != ''"}]}
    documents = {"audit": AUDIT, "corp": policy(match=match, authorities=TRUSTED)}
    async with Webhook(tmp_path, documents, local(image.repository.registry, mutate=True, limits=NO_WAIT)) as webhook:
        assert (await webhook.mutate(review(pod(str(image)), name=""))).patch
        assert (await webhook.validate(review(pod(str(image)), name=""))).allowed


async def test_a_namespace_has_a_share_of_the_limit_and_no_line_is_lost(tmp_path: Path, silent: Silent) -> None:
    settings = local(silent.host, limits=Limits(audit_wait=0, background_audits=2))
    async with Webhook(tmp_path, {"audit": AUDIT}, settings) as webhook:
        for name in ("shop", "shop", "pay", "mail"):
            response = await webhook.validate(
                review(workload("Pod", pod_spec(silent.image), namespace=name), namespace=name)
            )
            assert response.allowed
        assert [line["namespace"] for line in webhook.audit_lines] == ["shop", "mail"]
        assert webhook.audit_lines[-1]["images"][0]["policies"][0]["reasons"][0]["code"] == "Busy"
    assert len(webhook.audit_lines) == 4
