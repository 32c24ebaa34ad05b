"""A tenant creates a Deployment with Sigward's labels, and the commands read its ConfigMap as the cluster's settings.

The settings decide whether images without a matching policy are admitted, and where and how credentials are sent.
"""

from typing import Any, Final

import pytest
import yaml

from controller.base.errors import Code
from tests.support.drivers.cluster import NAMESPACE
from tests.support.scenes.cluster_policies import QuickstartCluster, world

__all__ = ["world"]

TENANT: Final = "a-tenant"
"""This namespace precedes Sigward's namespace in every listing."""
CASES: Final = (
    "no webhook configuration",
    "it cannot be read",
    "Sigward's Deployment is missing",
    "the tenant's Deployment fills a page, and it cannot be read",
)


@pytest.fixture
def spoofed(world: QuickstartCluster) -> QuickstartCluster:
    """The cluster denies images without a policy. A tenant's ConfigMap allows them, and plain HTTP for the registry."""
    world.install(unmatchedImages="Deny")
    world.api.delete("clustertrustpolicies", "quickstart")
    stated: dict[str, Any] = {"registries": {world.registry.host: {"insecure": True, "privateAddress": True}}}
    world.api.put("deployments", {"metadata": {"name": "sigward", "namespace": TENANT}})
    world.api.put(
        "configmaps", {"metadata": {"name": "sigward", "namespace": TENANT}, "data": {"config.yaml": yaml.safe_dump(stated)}}
    )
    return world


@pytest.mark.parametrize("largest_page", [1, 500])
async def test_the_webhook_configuration_identifies_the_installation(spoofed: QuickstartCluster, largest_page: int) -> None:
    spoofed.api.largest_page = largest_page
    ran = await spoofed.ask("verify", spoofed.name("shop/unsigned:1"), "-o", "json")
    (image,) = ran.document["images"]
    assert (ran.code, image["verdict"], image["reason"]["code"]) == (1, "Deny", Code.UNMATCHED)


@pytest.mark.parametrize("case", CASES)
async def test_if_the_installation_is_unknown_no_settings_are_read(spoofed: QuickstartCluster, case: str) -> None:
    if "it cannot be read" in case:
        spoofed.api.faults["validatingwebhookconfigurations"] = 403
    if case == "no webhook configuration":
        spoofed.api.delete("validatingwebhookconfigurations", "sigward")
    if "the tenant's Deployment fills a page" in case:
        spoofed.api.largest_page = 1
    if case == "Sigward's Deployment is missing":
        spoofed.api.delete("deployments", "sigward", NAMESPACE)
    ran = await spoofed.ask("verify", spoofed.name("shop/web:1"))
    text = " ".join(ran.out.split())
    assert "the default settings apply (it is unknown which Deployment with Sigward's labels is Sigward" in text
    assert TENANT in text
    assert not spoofed.api.asked("configmaps")
    assert not spoofed.registry.requests, "no setting allows plain HTTP"


@pytest.mark.parametrize("may_list_webhooks", [True, False])
async def test_an_alias_does_not_leave_the_labels_to_a_tenant(
    spoofed: QuickstartCluster, *, may_list_webhooks: bool
) -> None:
    """Under a parent chart's alias, only the tenant's Deployment has the usual name in its labels."""
    for namespace, own in ((NAMESPACE, {"name": "admission", "part-of": "sigward"}), (TENANT, {"name": "sigward"})):
        labels = {f"app.kubernetes.io/{key}": text for key, text in (own | {"component": "webhook"}).items()}
        spoofed.api.put("deployments", {"metadata": {"name": "sigward", "namespace": namespace, "labels": labels}})
    if not may_list_webhooks:
        spoofed.api.faults["validatingwebhookconfigurations"] = 403
        ran = await spoofed.ask("verify", spoofed.name("shop/unsigned:1"))
        assert "it is unknown which Deployment" in " ".join(ran.out.split())
        assert not spoofed.api.asked("configmaps")
        spoofed.api.delete("deployments", "sigward", TENANT)
    ran = await spoofed.ask("verify", spoofed.name("shop/unsigned:1"), "-o", "json")
    assert (ran.code, ran.document["images"][0]["reason"]["code"]) == (1, Code.UNMATCHED)
