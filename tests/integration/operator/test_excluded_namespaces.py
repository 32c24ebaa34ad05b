"""Pods that are created in an excluded namespace while the operator runs."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.settings.operator import ReverificationSettings
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.drivers.cluster import CTP, QUICK, operating, running_pod
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import named, put, until
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key


@pytest.mark.slow
async def test_a_new_pod_in_an_excluded_namespace_is_not_verified(
    api: ApiServer, tmp_path: Path, images: ImageBuilder, signed: Image, registry: EmbeddedRegistry
) -> None:
    def counts() -> Any:
        return (api.get(CTP, "corp") or {}).get("status", {}).get("images", {})

    unsigned = images.image("shop/bad", "1")
    put(api, named("shop"), named("kube-system"), policy(authorities=[authority("release", signing_key())]))
    excluding = ReverificationSettings(delay=0.1, follow=0.1, exclude_namespaces=("kube-system",))
    async with operating(api, tmp_path, local(registry.host, limits=QUICK, reverification=excluding)):
        await until(counts)
        api.put("pods", running_pod("proxy", str(unsigned.reference), namespace="kube-system"))
        # The watch keeps the order of changes, so the operator has seen the excluded Pod when it counts this Pod.
        api.put("pods", running_pod("web-1-a", str(signed.reference)))
        await until(lambda: counts()["passing"])
        assert counts() == {"passing": 1, "failing": 0, "undecided": 0}
    assert [request.path for request in api.requests if "/namespaces/kube-system/pods" in request.path] == []
