"""The real webhook in a cluster with the fake API server."""

import asyncio
import base64
import os
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

from controller.base.settings import Limits, Settings
from controller.kube.options import ClusterOptions
from controller.kube.policies import PolicyWatch
from controller.tools.demo.images import Image
from tests.support.builders.reviews import pod, review
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.servers.apiserver import ApiServer

QUICK: Final = Limits(lame_duck=0, drain=5, watch_retry_longest=0.2)
"""Limits with a short maximum delay before a broken watch restarts."""

PATIENCE: Final = float(os.environ.get("SIGWARD_PATIENCE", "60"))
"""Seconds to wait for an event on a busy machine. Only failing tests wait this long, so `make test-package` sets less."""

_FIRST_PAUSE: Final = 0.005
_LONGEST_PAUSE: Final = 0.05
"""Seconds between two checks of a condition. The delay grows, so that a long wait needs little CPU time."""

_PLURALS: Final = {
    "ClusterTrustPolicy": "clustertrustpolicies",
    "TrustPolicy": "trustpolicies",
    "TrustRoot": "trustroots",
    "TrustException": "trustexceptions",
    "AdvisoryFeed": "advisoryfeeds",
    "Namespace": "namespaces",
    "Secret": "secrets",
    "ConfigMap": "configmaps",
    "ServiceAccount": "serviceaccounts",
}


@asynccontextmanager
async def webhook_in_cluster(
    api: ApiServer,
    folder: Path,
    settings: Settings,
    *,
    tls_secret: str = "",
    ready: bool = True,
    clock: Callable[[], float] = time.time,
) -> AsyncIterator[Webhook]:
    """Run a replica in the cluster of `api`. By default wait until it is ready."""
    within = ClusterOptions(api.kubeconfig(folder), "sigward", tls_secret)
    async with Webhook(folder / "app", settings=settings, within=within, clock=clock) as webhook:
        if ready:
            await until(lambda: not webhook.app.not_ready())
        yield webhook


def age(webhook: Webhook) -> float:
    """Seconds since the API server last confirmed all objects that the policies depend on."""
    policies = webhook.app.policies
    assert isinstance(policies, PolicyWatch)
    return policies.age()


def put(api: ApiServer, *documents: Mapping[str, Any]) -> None:
    """Create or replace objects."""
    for document in documents:
        api.put(_PLURALS[document["kind"]], document)


def named(name: str, namespace: str = "", kind: str = "Namespace", **more: Any) -> dict[str, Any]:
    """A minimal object, by default a Namespace without labels."""
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **more}


def holding(name: str, namespace: str, data: Mapping[str, bytes], kind: str = "Opaque") -> dict[str, Any]:
    """A Secret of a type."""
    encoded = {key: base64.b64encode(value).decode() for key, value in data.items()}
    return named(name, namespace, "Secret", type=kind, data=encoded)


async def confirmed_since(webhook: Webhook, since: float) -> None:
    """Wait until the API server has confirmed all objects of policies after `since` (monotonic seconds).

    Choose `since` while the API server is unavailable, as a restarted watch is confirmed once and then not for some time.
    """
    try:
        await until(lambda: age(webhook) < time.monotonic() - since)
    except TimeoutError:
        policies = webhook.app.policies
        assert isinstance(policies, PolicyWatch)
        ages = [f"{each.watched}: {each.age:.1f} s, {each.failure or 'connected'}" for each in policies._all_reflectors]
        keys_age = policies._reference_watch.age()
        raise AssertionError(f"confirmed before: {'; '.join(ages)}; keys: {keys_age:.1f} s") from None


async def until(condition: Callable[[], object], seconds: float = PATIENCE) -> None:
    """Wait until the condition holds, without blocking the event loop."""
    pause = _FIRST_PAUSE
    async with asyncio.timeout(seconds):
        while not condition():
            await asyncio.sleep(pause)
            pause = min(pause * 1.1, _LONGEST_PAUSE)


async def asked(webhook: Webhook, image: Image, namespace: str = "shop") -> tuple[bool, list[str]]:
    """Send a Pod with the image by digest. Return whether it is admitted, and the reason codes."""
    document = pod(f"{image.reference}@{image.digest}")
    document["metadata"]["namespace"] = namespace
    response = await webhook.validate(review(document, namespace=namespace))
    return response.allowed, reasons(webhook, response)


async def becomes(
    webhook: Webhook, image: Image, wanted: tuple[bool, list[str]], namespace: str = "shop", seconds: float = PATIENCE
) -> None:
    """Wait until the verdict is `wanted`. There is a watch per kind, so changes arrive at different times."""
    found: Any = None
    try:
        async with asyncio.timeout(seconds):
            while (found := await asked(webhook, image, namespace)) != wanted:  # noqa: ASYNC110 - as `until`
                await asyncio.sleep(0.02)
    except TimeoutError:
        raise AssertionError(f"{found}, not {wanted}") from None
