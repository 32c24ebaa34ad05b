"""A stored policy exempts a tag by `image.name`. In mode Enforce, exactly these Pods are pinned, and then refused."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.operator.agreement.cluster import FORMS, Cluster
from tests.integration.operator.agreement.installation import installed
from tests.integration.operator.agreement.situations import SITUATIONS
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.slow

EXEMPT_TAG = SITUATIONS["an exempt tag that pinning defeats"]


def in_audit_mode(cluster: Cluster) -> Iterator[None]:
    cluster.spec["mode"] = "Audit"
    yield from EXEMPT_TAG(cluster)


async def test_audit_mode_predicts_the_refusals_of_enforce_mode(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with installed(Cluster(api, faulty_registry, tuple(FORMS)), in_audit_mode, tmp_path, monkeypatch) as site:
        # Today, nothing is refused, and the command agrees.
        assert await site.refused() == set()
        assert (await site.command("verify", site.cluster.app, "-o", "json")).document["images"][0]["verdict"] == "Allow"

        # Also the workloads without a running Pod are counted.
        running = (await site.command("verify", "--running", "-o", "json")).document
        predicted = {
            each["object"]["namespace"] for each in running["workloads"] + running["idle"] if each["result"] == "Refused"
        }
        site.cluster.spec["mode"] = "Enforce"
        site.cluster.apply_policy()
        assert predicted == await site.refused_at(time.time()) == set(FORMS)


async def test_explain_does_not_call_a_pinned_pod_unpinned(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with installed(Cluster(api, faulty_registry, ("deployment",)), EXEMPT_TAG, tmp_path, monkeypatch) as site:
        pod, response = await site.cluster.create_pod(site.webhook, "deployment")
        pinned = pod["spec"]["containers"][0]["image"]
        assert ("@" in pinned, response.allowed) == (True, False)
        for what in (site.cluster.app, pinned, "--running"):
            ran = await site.command("explain", what, "-o", "json")
            assert (ran.code, "Pods are not pinned" in ran.out, "pinned despite unsafeKeepTag" in ran.out) == (
                1,
                False,
                True,
            )
