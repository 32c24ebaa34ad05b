"""The signer history from running Pods to the command, and its reports on every channel."""

import asyncio
import json
from collections.abc import AsyncIterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits, Settings
from controller.base.settings.operator import ReverificationSettings
from controller.policy.api.predicate_types import VULN
from controller.tools.demo import predicates
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.builders import scans
from tests.support.builders.reviews import pod, review
from tests.support.builders.signers import known_key
from tests.support.drivers.cluster import QUICK, operating, replica, running_pod
from tests.support.drivers.commandline import CommandResult, run
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.notifications import Receiver
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

OLD, NEW = signing_key("old"), signing_key("new")
TEAM = [authority("team", OLD, NEW)]
BUILDER = "https://ci.example.com/builder"


@pytest.fixture
async def api() -> AsyncIterator[ApiServer]:
    async with ApiServer() as running:
        running.put("namespaces", {"metadata": {"name": "shop"}})
        running.put("clustertrustpolicies", policy(authorities=TEAM))
        yield running


def settings(registry: EmbeddedRegistry, **more: Any) -> Settings:
    return local(registry.host, limits=QUICK, reverification=ReverificationSettings(delay=0.1, follow=0.1), **more)


def deploy(api: ApiServer, registry: EmbeddedRegistry, tag: str, *keys: SigningKey) -> None:
    image = ImageBuilder(registry).image("shop/web", tag, content=tag.encode())
    built = predicates.provenance(image, datetime.now(UTC), builder=BUILDER)
    for key in keys:
        Signer(registry).sign(image, key)
        Signer(registry).attest(image, key, predicate_type="https://slsa.dev/provenance/v1", predicate=built)
    api.put("pods", running_pod(f"web-{tag}", str(image.pinned)))


def stored(api: ApiServer) -> list[dict[str, str]]:
    repositories = [own for each in api.all("signerhistories") for own in each["spec"]["repositories"]]
    return [{"signer": signer["signer"]} for own in repositories for signer in own["signers"]]


def notes(api: ApiServer, reason: str) -> list[str]:
    return [each["note"] for each in api.all("events") if each["reason"] == reason]


async def history(api: ApiServer, folder: Path, *arguments: str) -> CommandResult:
    return await asyncio.to_thread(run, "history", "--kubeconfig", api.kubeconfig(folder, "shop"), *arguments)


@pytest.mark.slow
async def test_a_change_during_a_restart_is_reported(api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path) -> None:
    deploy(api, registry, "1", OLD)
    async with operating(api, tmp_path, settings(registry)):
        await until(lambda: stored(api))
    deploy(api, registry, "2", NEW)
    async with (
        Receiver(tmp_path / "receiver") as receiver,
        operating(api, tmp_path, settings(registry, notifications=receiver.settings)) as operator,
    ):
        await until(lambda: notes(api, "SignerChanged") and receiver.received and len(stored(api)) == 2)
        assert operator.telemetry.registry.get_sample_value("sigward_changes_total", {"reason": "SignerChanged"}) == 1
    old, new = (f"key SHA256:{key.fingerprint[:12]}…" for key in (OLD, NEW))
    text = f"was signed by {old} for less than a day, and since today by {new}"
    assert notes(api, "SignerChanged") == [receiver.documents[0]["message"]] == [f"{registry.host}/shop/web {text}"]
    shown = await history(api, tmp_path, f"{registry.host}/shop/web")
    assert shown.code == 0
    assert known_key(NEW)["signer"] in shown.out
    assert (await history(api, tmp_path, f"{registry.host}/shop/other")).code == 1


@pytest.mark.slow
@pytest.mark.parametrize("replaces", [False, True], ids=["before the workloads", "over the operator's own"])
async def test_a_history_that_is_restored_while_the_operator_runs_is_kept(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path, *, replaces: bool
) -> None:
    then = "2020-01-01T00:00:00Z"
    signers = [{**known_key(OLD), "label": "old", "firstSeen": then, "lastSeen": then}]
    images = [{"digest": f"sha256:{'5b' * 32}", "date": then, "lastSeen": then}]
    backup = [
        {"repository": f"{registry.host}/shop/{name}", "signers": signers, "images": images} for name in ("idle", "web")
    ]
    async with operating(api, tmp_path, settings(registry)):
        await until(lambda: api.asked("signerhistories"))
        if replaces:
            deploy(api, registry, "1", OLD)
            await until(lambda: stored(api))
        api.put("signerhistories", {"metadata": {"name": "sigward", "namespace": "shop"}, "spec": {"repositories": backup}})
        deploy(api, registry, "2", OLD, NEW)
        await until(lambda: known_key(NEW) in stored(api) and notes(api, "SignerChanged"))
    idle, web = api.all("signerhistories")[0]["spec"]["repositories"]
    assert (idle["images"], web["images"][:1], len(web["images"])) == (images, images, 2 + replaces)
    assert web["signers"][0]["firstSeen"] == then < web["signers"][0]["lastSeen"]


@pytest.mark.slow
async def test_reading_a_history_again_brings_back_no_dropped_entry(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path
) -> None:
    limits = QUICK.model_copy(update={"history_signers": 1})
    deploy(api, registry, "1", OLD)
    async with operating(api, tmp_path, settings(registry).model_copy(update={"limits": limits})):
        await until(lambda: stored(api))
        deploy(api, registry, "2", NEW)
        await until(lambda: stored(api) == [known_key(NEW)])


async def test_a_confirmed_signer_is_stored_with_its_builder_and_not_reported(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path
) -> None:
    require = [{"name": "built", "provenance": {"of": ["team"], "builders": [BUILDER]}}]
    api.put("clustertrustpolicies", policy(authorities=TEAM, require=require, knownSigners=[known_key(NEW)]))
    deploy(api, registry, "1", OLD)
    async with operating(api, tmp_path, settings(registry)) as operator:
        await until(lambda: stored(api))
        deploy(api, registry, "2", NEW)
        await until(lambda: len(stored(api)) == 2)
        assert not operator.telemetry.registry.get_sample_value("sigward_changes_total", {"reason": "SignerChanged"})
    shown = json.loads((await history(api, tmp_path, "-n", "shop", "-o", "json")).out)
    assert [each["builder"] for each in shown["signers"]] == [BUILDER, BUILDER]


@pytest.mark.slow
@pytest.mark.parametrize("is_signed", [True, False], ids=["beside a signature", "alone"])
async def test_a_new_signer_of_scans_is_reported_only_if_the_image_has_no_other_signer(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path, *, is_signed: bool
) -> None:
    require = [{"name": "signed", "mode": "Warn", "signature": {}}]
    require += [{"name": "scan", "onMissing": "Warn", "vulnerabilities": {}}]
    api.put("clustertrustpolicies", policy(authorities=TEAM, require=require))
    deploy(api, registry, "1", OLD)
    async with operating(api, tmp_path, settings(registry)) as operator:
        await until(lambda: stored(api))
        image = ImageBuilder(registry).image("shop/web", "2", content=b"2")
        if is_signed:
            Signer(registry).sign(image, OLD)
        Signer(registry).attest(image, NEW, predicate_type=VULN, predicate=scans.predicate(scans.trivy()))
        api.put("pods", running_pod("web-2", str(image.pinned)))
        await until(lambda: known_key(NEW) in stored(api))
        changes = operator.telemetry.registry.get_sample_value("sigward_changes_total", {"reason": "SignerChanged"})
    assert bool(changes) != is_signed


async def test_a_policy_of_a_tenant_adds_no_signer(api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path) -> None:
    own = signing_key("tenant")
    api.put("trustpolicies", policy("own", kind="TrustPolicy", namespace="shop", authorities=[authority("own", own)]))
    deploy(api, registry, "1", OLD, own)
    async with operating(api, tmp_path, settings(registry)):
        await until(lambda: stored(api))
    assert stored(api) == [known_key(OLD)]


async def test_an_unreadable_history_is_not_shown_as_empty(api: ApiServer, tmp_path: Path) -> None:
    api.put("signerhistories", {"metadata": {"name": "sigward", "namespace": "shop"}, "spec": {"repositories": 1}})
    assert (await history(api, tmp_path)).code == 3
    api.faults["signerhistories"] = 403
    shown = await history(api, tmp_path)
    assert shown.code == 3
    assert "--namespace" in shown.err
    assert (await history(api, tmp_path, "not a name")).code == 2


async def test_a_rise_of_refusals_is_reported_beyond_the_share_of_its_namespace(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path
) -> None:
    unsigned = pod(str(ImageBuilder(registry).image("shop/bad", "1").pinned))
    limits = Limits(lame_duck=0, drain=5, notifications_per_namespace=1, events_per_namespace=1)
    async with (
        Receiver(tmp_path / "receiver") as receiver,
        replica(api, tmp_path / "app", local(registry.host, limits=limits, notifications=receiver.settings)) as webhook,
    ):
        await until(lambda: not webhook.app.not_ready())
        for _ in range(35):
            assert not (await webhook.validate(review(unsigned, namespace="shop"))).allowed
        await until(lambda: notes(api, "RefusalsRising") and any(each["kind"] == "Change" for each in receiver.documents))
        assert webhook.app.telemetry.registry.get_sample_value("sigward_changes_total", {"reason": "RefusalsRising"}) == 1
    assert notes(api, "RefusalsRising") == ["namespace shop had 30 refusals within 10 minutes, and 0 in the hour before"]
