"""Policy keys in Secrets that the replica may not read: metrics show their age, and refusals give the reason."""

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from controller.tools.demo.images import Image
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook_in_cluster import (
    QUICK,
    age,
    asked,
    becomes,
    confirmed_since,
    holding,
    put,
    until,
    webhook_in_cluster,
)
from tests.support.servers.apiserver import ApiServer, ResourcePath
from tests.support.signers.keys import signing_key

RELEASE, NEXT = signing_key("release"), signing_key("next")


@pytest.fixture
async def api() -> AsyncIterator[ApiServer]:
    async with ApiServer(bookmarks=0.2) as running:
        yield running


def by_secret(space: str, **more: Any) -> dict[str, Any]:
    named = {"secretKeyRef": {"namespace": space, "name": "keys", "key": "pub"}}
    return policy("keys", authorities=[{"name": "release", "keys": [named]}], **more)


def keys(namespace: str, pem: str) -> dict[str, Any]:
    return holding("keys", namespace, {"pub": pem.encode()})


@pytest.mark.slow
async def test_the_policy_age_grows_while_a_key_of_a_cluster_policy_is_unreadable(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
) -> None:
    """The old key stays trusted although it may have been replaced. Only the age metric shows this."""
    put(api, by_secret("sec"), keys("sec", RELEASE.public_pem))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        assert await asked(webhook, signed) == (True, [])
        api.faults["secrets"] = 403
        put(api, keys("sec", NEXT.public_pem))
        await until(lambda: age(webhook) > 2.5)
        assert await asked(webhook, signed) == (True, []), "what was last read stays in force"
        api.faults.clear()
        await becomes(webhook, signed, (False, ["WrongKey"]))
        await until(lambda: age(webhook) < 2)


async def test_an_unreadable_key_of_a_namespaced_policy_does_not_raise_the_policy_age(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
) -> None:
    put(api, by_secret("shop", kind="TrustPolicy", namespace="shop"), keys("shop", RELEASE.public_pem))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        await becomes(webhook, signed, (True, []))
        api.faults["secrets"] = 403
        await asyncio.sleep(0.5)
        await confirmed_since(webhook, time.monotonic())
        assert not webhook.app.not_ready()


async def test_a_forbidden_secret_is_reported_as_a_missing_permission(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
) -> None:
    """`rbac.secrets: None`, or a namespace that it does not list."""
    api.faults["secrets"] = 403
    put(api, by_secret("sec"), keys("sec", RELEASE.public_pem))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        response = await webhook.validate(review(pod(f"{signed.reference}@{signed.digest}")))
        assert not response.allowed
        assert "Secret sec/keys may not be read" in response.message
        assert "no right (rbac.secrets)" in response.message
        assert "Next: ask the platform team to let Sigward read it" in response.message
        await until(lambda: age(webhook) < 2)  # no key from the Secret is in force, so no key ages
        api.faults.clear()
        await becomes(webhook, signed, (True, []))


async def test_a_starting_replica_is_ready_only_after_it_read_the_keys_of_cluster_policies(
    api: ApiServer,
    tmp_path: Path,
    registry: EmbeddedRegistry,
    signed: Image,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The API server is slow, as after a cold start. A replica that is ready without the keys would refuse signed images."""
    answer = api._refusal

    async def slowly(request: web.Request, where: ResourcePath, fault: Any) -> web.Response | None:
        await asyncio.sleep(1.0 if where.plural == "secrets" else 0.0)
        return await answer(request, where, fault)

    monkeypatch.setattr(api, "_refusal", slowly)
    put(api, by_secret("sec"), keys("sec", RELEASE.public_pem))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        assert await asked(webhook, signed) == (True, [])
