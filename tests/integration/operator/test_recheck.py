"""`sigward recheck` makes the operator verify the running images with fresh evidence."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import CacheSettings, Settings
from controller.base.settings.operator import ReverificationSettings
from controller.cli.commands import recheck
from controller.kube.client import ClusterClient
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.pullsecrets import SHOP, own_config
from tests.support.drivers.cluster import NAMESPACE, QUICK, operating, running_pod
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")


@pytest.fixture
def settings(api: ApiServer, registry: EmbeddedRegistry, monkeypatch: pytest.MonkeyPatch) -> Settings:
    monkeypatch.setattr(recheck, "POLL", 0.02)
    api.put("namespaces", {"metadata": {"name": "shop"}})
    api.put("deployments", {"metadata": {"name": "sigward", "namespace": NAMESPACE}})
    api.put("clustertrustpolicies", policy(authorities=[authority("release", RELEASE)]))
    cache = CacheSettings(evidence_ttl=3600, refusal_ttl=3600)
    return local(registry.host, limits=QUICK, cache=cache, reverification=ReverificationSettings(delay=0.01, follow=0.1))


def lease(api: ApiServer) -> dict[str, Any]:
    return api.get("leases", "sigward-operator", NAMESPACE) or {}


@pytest.mark.slow
async def test_a_new_signature_counts_at_once(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, settings: Settings
) -> None:
    web, job = images.image("shop/web", "1"), images.image("shop/job", "1")
    for name in ("web-a", "web-b"):
        api.put("pods", running_pod(name, f"{web.repository}@{web.digest}", f"{job.repository}@{job.digest}"))
    cluster = ("--kubeconfig", api.kubeconfig(tmp_path / "user"))
    async with operating(api, tmp_path, settings) as operator:

        def denied() -> float | None:
            return operator.telemetry.registry.get_sample_value("sigward_running_images", {"verdict": "Deny"})

        await until(lambda: denied() == 2)
        for image in (web, job):
            Signer(registry).sign(image, RELEASE)
        ran = await sigward("recheck", web.reference, *cluster)
        assert (ran.code, denied(), f"of {web.repository} again: 1 with fresh evidence" in ran.out) == (0, 1, True)
        assert ((await sigward("recheck", *cluster)).code, denied()) == (0, 0)

        await registry.stop()  # the earlier evidence remains for an outage
        ran = await sigward("recheck", *cluster)
        assert (ran.code, denied(), "has verified" in ran.out) == (3, 0, False)
        assert "could not verify 2 of 2 running images with fresh evidence" in ran.out
        assert f"{web.repository}@{web.digest}: its registry is unavailable, so earlier evidence was used" in ran.out
        assert len(lease(api)["metadata"]["annotations"]) == 1, "results do not accumulate"


@pytest.mark.slow
async def test_a_rejected_password_is_tried_again(api: ApiServer, tmp_path: Path, settings: Settings) -> None:
    async with EmbeddedRegistry(authentication=TokenAuthentication()) as closed:
        web = ImageBuilder(closed).image("shop/web", "1")
        Signer(closed).sign(web, RELEASE)
        api.put("pods", running_pod("web", str(web.pinned)))
        own = {"registries": local(closed.host).registries, "docker_config": own_config(tmp_path, closed.host)}
        async with operating(api, tmp_path, settings.model_copy(update=own)):
            cluster = ("--kubeconfig", api.kubeconfig(tmp_path / "user"))
            await until(lambda: lease(api))
            assert (await sigward("recheck", *cluster)).code == 3
            closed.authentication = TokenAuthentication(SHOP)
            assert (await sigward("recheck", *cluster)).code == 0


@pytest.mark.slow
async def test_only_the_named_repository_decides_the_exit_status(
    api: ApiServer, tmp_path: Path, faulty_registry: FaultyRegistry, images: ImageBuilder, settings: Settings
) -> None:
    web, lost = images.image("shop/web", "1"), ImageBuilder(faulty_registry).image("shop/lost", "1")
    api.put("pods", running_pod("web", str(web.pinned), str(lost.pinned)))
    await faulty_registry.stop()
    both = local(web.repository.registry, lost.repository.registry, limits=QUICK, reverification=settings.reverification)
    cluster = ("--kubeconfig", api.kubeconfig(tmp_path / "user"))
    async with operating(api, tmp_path, both):
        await until(lambda: lease(api))
        ran = await sigward("recheck", *cluster)
        assert (ran.code, "could not verify 1 of 2" in ran.out, "shop/lost@" in ran.out) == (3, True, True), ran.out
        assert (await sigward("recheck", web.reference, *cluster)).code == 0
        ran = await sigward("recheck", f"{web.repository}b", *cluster)
        assert ran.lines == [f"The operator has found no running images of {web.repository}b that a policy matches"]

        api.faults["cronjobs"] = 403
        ran = await sigward("recheck", web.reference, *cluster)
        assert (ran.code, "has left out workloads" in ran.out) == (3, True)


async def test_a_refused_request_names_the_missing_permission(api: ApiServer, tmp_path: Path, settings: Settings) -> None:
    api.faults["leases"] = 403
    ran = await sigward("recheck", "--kubeconfig", api.kubeconfig(tmp_path / "user"))
    assert (ran.code, "ask for the permission to patch the operator's Lease" in " ".join(ran.err.split())) == (3, True)


async def test_a_request_waits_for_an_operator(api: ApiServer, tmp_path: Path, settings: Settings) -> None:
    cluster = ("--kubeconfig", api.kubeconfig(tmp_path / "user"))
    ran = await sigward("recheck", *cluster)
    assert (ran.code, "a running operator" in ran.err, lease(api)) == (3, True, {})

    metadata = {"name": "sigward-operator", "namespace": NAMESPACE, "annotations": {"other": "stays"}}
    api.put("leases", {"metadata": metadata, "spec": {}})
    ran = await sigward("recheck", "--wait", "1ms", *cluster)
    assert (ran.code, "next: run `kubectl sigward status`" in ran.err) == (3, True)
    kept = ["other", "recheck-result.sigward.dev"]
    async with operating(api, tmp_path, settings):
        await until(lambda: [name.partition("/")[0] for name in lease(api)["metadata"]["annotations"]] == kept)


async def test_an_annotation_during_a_renewal_does_not_end_the_lead(
    api: ApiServer, tmp_path: Path, settings: Settings, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    send, renewals = ClusterClient.request, []

    async def annotate_before_the_first_renewal(
        client: ClusterClient, method: str, path: str, *more: Any, **named: Any
    ) -> Any:
        if method == "PUT" and "/leases/" in path:
            renewals.append(path)
            if len(renewals) == 1:
                api.put("leases", {**lease(api), "metadata": {**lease(api)["metadata"], "annotations": {"a": "b"}}})
        return await send(client, method, path, *more, **named)

    monkeypatch.setattr(ClusterClient, "request", annotate_before_the_first_renewal)
    async with operating(api, tmp_path, settings):
        await until(lambda: len(renewals) > 2)
    assert "the Lease is lost" not in caplog.text
