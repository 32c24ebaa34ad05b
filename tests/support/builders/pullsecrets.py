"""Pull secrets, ServiceAccounts that list them, and the credentials that a registry received."""

import base64
import json
from pathlib import Path
from typing import Any

from controller.tools.demo.images import Image
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.drivers.webhook_in_cluster import holding, named
from tests.support.servers.authentication import Account

SHOP, BANK = Account("shop", "shop-pass"), Account("bank", "bank-pass", pull=("bank/*",))


def pull_secret(name: str, registry: str, account: Account = SHOP, namespace: str = "shop", *, old: bool = False) -> Any:
    entries = {registry: {"username": account.name, "password": account.password}}
    if old:
        return holding(name, namespace, {".dockercfg": json.dumps(entries).encode()}, "kubernetes.io/dockercfg")
    raw = json.dumps({"auths": entries}).encode()
    return holding(name, namespace, {".dockerconfigjson": raw}, "kubernetes.io/dockerconfigjson")


def of(*names: str) -> list[dict[str, str]]:
    return [{"name": name} for name in names]


def account(*names: str, name: str = "default", namespace: str = "shop") -> dict[str, Any]:
    return named(name, namespace, "ServiceAccount", imagePullSecrets=of(*names))


def own_config(folder: Path, registry: str, account: Account = SHOP) -> Path:
    """The controller's own Docker configuration."""
    path = folder / "config.json"
    path.write_text(json.dumps({"auths": {registry: {"username": account.name, "password": account.password}}}))
    return path


def shown(registry: EmbeddedRegistry) -> list[str]:
    """The user names that the token service received, in order."""
    headers = (request.headers["Authorization"] for request in registry.requests.of(Kind.TOKEN) if request.authorized)
    return [base64.b64decode(header.removeprefix("Basic ")).decode().partition(":")[0] for header in headers]


def failed_logins(registry: EmbeddedRegistry) -> int:
    """The number of requests with a password that got 401."""
    rejected = (request for request in registry.requests if request.status == 401)
    return sum(request.headers.get("Authorization", "").startswith("Basic ") for request in rejected)


async def workload_verdict(
    webhook: Webhook, made: Image, kind: str = "Pod", namespace: str = "shop", **spec: Any
) -> tuple[bool, list[str]]:
    document = workload(kind, pod_spec(f"{made.reference}@{made.digest}", **spec), namespace=namespace)
    response = await webhook.validate(review(document, namespace=namespace))
    return response.allowed, reasons(webhook, response)
