"""A change queues what it can affect, and its results wait for no other work."""

import asyncio
import random
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any
from unittest.mock import create_autospec

import pytest
from aiohttp import web

from controller.base.settings import CacheSettings
from controller.base.settings.operator import ReverificationSettings
from controller.operator.reverification import failing_workloads
from controller.operator.reverification.pod_evaluator import PodEvaluator
from controller.operator.reverification.rounds import retry_pause
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.builders.evidence import bill
from tests.support.builders.policies import exception
from tests.support.drivers.clocks import PATIENT, set_forward
from tests.support.drivers.cluster import NAMESPACE, QUICK, operating, running_pod
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import named, put, until
from tests.support.scenes.failing_workloads import put_workload, status_of
from tests.support.scenes.feeds import advisory_feed, naming, push_feed
from tests.support.scenes.notifications import Receiver
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

RELEASE, LEAKED = signing_key("release"), signing_key("other")
TRUSTED = [authority("release", RELEASE, LEAKED)]
REVOKING = policy("leak", mode="Audit", revoked={"keys": [LEAKED.fingerprint]})


class Cluster:
    """An operator that resolves every tag anew, so that the registry sees each evaluation."""

    def __init__(self, api: ApiServer, registry: FaultyRegistry, folder: Path) -> None:
        self.api, self.registry, self._folder = api, registry, folder
        self.later = 0.0
        put(api, named("shop"), named("pay"), policy(authorities=TRUSTED))

    def run(self, name: str, key: Any = RELEASE, namespace: str = "shop") -> Image:
        image = ImageBuilder(self.registry).image(f"{namespace}/{name}", "1", content=name.encode())
        if key:
            Signer(self.registry).sign(image, key)
        self.api.put("pods", running_pod(name, str(image.reference), owner=name, namespace=namespace))
        return image

    @asynccontextmanager
    async def operating(self, limits: dict[str, Any] | None = None, **changes: Any) -> AsyncIterator[None]:
        settings = local(
            self.registry.host,
            limits=QUICK.model_copy(update=PATIENT | {"scanned_images": 2, "feed_refresh": 0.2} | (limits or {})),
            reverification=ReverificationSettings(delay=0.05, follow=0.05, probe=0),
            cache=CacheSettings(tag_ttl=0),
            **changes,
        )
        async with operating(self.api, self._folder, settings, clock=lambda: time.time() + self.later) as operator:
            self._sample = operator.telemetry.registry.get_sample_value
            yield

    def rounds(self) -> float:
        return self._sample("sigward_reverification_rounds_total", {"outcome": "done"}) or 0

    async def settled(self, rounds: int = 1) -> set[str]:
        """Wait for an empty queue, and return the repositories that were asked for since the last call."""
        await until(lambda: self.rounds() == rounds and not self._sample("sigward_reverification_pending"))
        paths = {"/".join(each.path.split("/")[2:4]) for each in self.registry.requests if "/manifests/" in each.path}
        self.registry.requests.clear()
        return paths

    def unknown_namespaces(self) -> tuple[str, ...] | None:
        bases = [failing_workloads.decode(each).basis for each in self.api.all("configmaps")]
        return next((basis.pending for basis in bases if basis), None)

    def warned(self) -> list[str]:
        return sorted(each["regarding"]["name"] for each in self.api.all("events") if each["reason"] == "ImageFailsPolicy")


@pytest.fixture
def cluster(api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path) -> Cluster:
    return Cluster(api, faulty_registry, tmp_path)


@pytest.mark.slow
async def test_each_change_fetches_only_the_images_that_it_can_affect(cluster: Cluster, api: ApiServer) -> None:
    cluster.run("web")
    cluster.run("till", namespace="pay")
    selected = {"images": ["*/**"], "namespaceSelector": {"matchLabels": {"verify": "on"}}}
    put(api, policy("labeled", match=selected, authorities=[authority("other", LEAKED)]))
    async with cluster.operating():
        assert await cluster.settled() == {"shop/web", "pay/till"}

        put(api, policy("own", kind="TrustPolicy", namespace="pay", authorities=TRUSTED))
        await until(lambda: (api.get("trustpolicies", "own", "pay") or {}).get("status", {}).get("matched"))
        assert await cluster.settled() == {"pay/till"}

        for name, labels in {"new": {"verify": "on"}, "pay": {"unread": "x"}, "shop": {"verify": "on"}}.items():
            api.put("namespaces", {"metadata": {"name": name, "labels": labels}})
        await until(lambda: cluster.warned() == ["web"])
        assert await cluster.settled() == {"shop/web"}

        put(api, policy("till", match={"images": ["*/pay/*"]}, authorities=TRUSTED))
        assert await cluster.settled(rounds=2) == {"pay/till"}
        api.put("trustexceptions", dict(exception(match={"images": ["*/**"], "namespaces": ["shop"]}).value))
        assert await cluster.settled(rounds=3) == {"shop/web"}
    assert len([each for each in api.asked("pods", watch=False) if "phase" in each.query]) == 1


@pytest.mark.slow
@pytest.mark.parametrize("change", ["revoked key", "removed key", "revoked digest", "feed"])
async def test_likely_failures_and_new_pods_overtake_work_that_hangs(cluster: Cluster, api: ApiServer, change: str) -> None:
    images = {name: cluster.run(name) for name in ("a-1", "a-2", "a-3")} | {"zebra": cluster.run("zebra", LEAKED)}
    if change == "feed":
        for name, image in images.items():
            document = bill(CYCLONEDX, name=name, version="1.3.0", purl=f"pkg:npm/{name}@1.3.0")
            Signer(cluster.registry).attest(image, RELEASE, predicate_type=CYCLONEDX, predicate=document)
        push_feed(cluster.registry, naming("left-pad", hours_old=1))
        require = [{"name": "sbom", "onMissing": "Deny", "sbom": {"advisories": ["daily"]}}]
        put(api, advisory_feed(cluster.registry), policy(authorities=TRUSTED, require=require))
    async with cluster.operating():
        await cluster.settled()
        answering = asyncio.Event()
        held = cluster.registry.inject(faults.held_until(answering), path="/shop/a-")
        cluster.later = 3600
        await until(lambda: held.hits)
        match change:
            case "revoked key":
                put(api, REVOKING)
            case "removed key":
                put(api, policy(authorities=[authority("release", RELEASE)]))
            case "revoked digest":
                put(api, policy("leak", revoked={"digests": [str(images["zebra"].digest)]}))
            case _:
                push_feed(cluster.registry, naming("zebra"))
        await until(lambda: cluster.warned() == ["zebra"])
        cluster.run("unsigned", None)
        await until(lambda: cluster.warned() == ["unsigned", "zebra"])
        assert cluster.rounds() == 1
        answering.set()
        await cluster.settled(rounds=3)


@pytest.mark.slow
async def test_pods_are_evaluated_together_until_a_policy_reads_their_difference(
    cluster: Cluster, api: ApiServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    evaluate = create_autospec(PodEvaluator.evaluate, side_effect=PodEvaluator.evaluate)
    monkeypatch.setattr(PodEvaluator, "evaluate", evaluate)
    image = cluster.run("web")
    for number in range(10):
        api.put("pods", running_pod(f"p{number}", str(image.reference), owner=f"p{number}", annotations={"n": f"{number}"}))
    async with cluster.operating():
        await cluster.settled()
        assert evaluate.call_count == 1
        conditions = [{"name": "seven", "expression": "object.metadata.?annotations.n.orValue('') == '7'"}]
        match = {"images": ["*/**"], "matchConditions": conditions}
        put(api, policy("own", kind="TrustPolicy", namespace="shop", match=match, authorities=[authority("other", LEAKED)]))
        await until(cluster.warned)
        await cluster.settled()
        assert cluster.warned() == ["p7"]
    assert not [each for each in api.requests if "/replicasets/" in each.path or "/pods/" in each.path]


@pytest.mark.slow
async def test_a_failed_page_is_requested_again_and_not_the_whole_list(cluster: Cluster, api: ApiServer) -> None:
    for name in "abc":
        cluster.run(name)
    api.largest_page, tokens = 1, []

    def fail_twice(request: web.Request, _: object) -> int | None:
        if "phase" not in request.query.get("fieldSelector", "") or "watch" in request.query:
            return None
        tokens.append(request.query.get("continue", ""))
        return 504 if len(tokens) in {2, 3} else None

    api.faults["pods"] = fail_twice
    async with cluster.operating():
        assert len(await cluster.settled()) == 3
    assert [tokens.count(token) for token in dict.fromkeys(tokens)] == [1, 3, 1]


@pytest.mark.slow
async def test_every_workload_is_reported_under_its_known_name_even_above_the_rate_limit(
    cluster: Cluster, api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("controller.base.concurrency.rate_limit._MINUTE", 1.0)
    image = cluster.run("web-1", LEAKED)
    put_workload(api, "ReplicaSet", "web-1", image, replicas=1)
    put_workload(api, "CronJob", "nightly", image)
    async with (
        Receiver(tmp_path / "receiver") as receiver,
        cluster.operating({"notifications_per_namespace": 1}, notifications=receiver.settings),
    ):
        await cluster.settled()
        put(api, REVOKING)
        await until(lambda: len(receiver.documents) == 2 and cluster.warned() == ["nightly", "web"])
        api.delete("replicasets", "web-1", "shop")  # its Pod stays for a moment, and is not a new failure
        await until(lambda: "ReplicaSet" in str(api.all("reports")))
        cluster.run("zebra", None)
        await until(lambda: len(receiver.documents) >= 3)
    assert sorted(each["object"] for each in receiver.documents) == ["CronJob/nightly", "Deployment/web", "ReplicaSet/zebra"]


@pytest.mark.slow
async def test_a_new_leader_reports_what_began_to_fail_without_one(cluster: Cluster, api: ApiServer) -> None:
    cluster.run("always", None)
    cluster.run("meanwhile", LEAKED)
    async with cluster.operating():
        await until(lambda: any(failing_workloads.decode(each).complete for each in api.all("configmaps")))
    assert not cluster.warned(), "without an earlier list, no failure is known to be new"
    put(api, REVOKING)
    async with cluster.operating():
        await until(lambda: status_of(api).get("failing") == 2 and cluster.warned())
    assert cluster.warned() == ["meanwhile"]


async def test_huge_pods_that_a_tenants_policy_reads_are_left_out(cluster: Cluster, api: ApiServer) -> None:
    image = cluster.run("till", namespace="pay")
    match = {"images": ["*/**"], "matchConditions": [{"name": "all", "expression": "size(object) > 0"}]}
    put(api, policy("own", kind="TrustPolicy", namespace="shop", match=match, authorities=TRUSTED))
    noise = random.Random(0).randbytes(200_000).hex()
    api.put("pods", running_pod("huge", str(image.reference), annotations={"noise": noise}))
    async with cluster.operating({"scanned_pods": 10, "namespace_share": 0.01}):
        await until(lambda: status_of(api).get("images", {}).get("passing") == 1)
        assert "failing" not in status_of(api)
        await until(lambda: cluster.unknown_namespaces() == ("shop",))
        api.delete("pods", "huge", "shop")
        await until(lambda: status_of(api).get("failing") == 0)


async def test_a_policy_shows_no_zero_while_a_namespace_is_labeled_into_it(cluster: Cluster, api: ApiServer) -> None:
    cluster.run("web", None)
    put(api, policy(match={"images": ["*/**"], "namespaceSelector": {"matchLabels": {"verify": "on"}}}, authorities=TRUSTED))
    answering = asyncio.Event()
    cluster.registry.inject(faults.held_until(answering))
    async with cluster.operating():
        await until(lambda: status_of(api).get("failing") == 0)
        api.put("namespaces", {"metadata": {"name": "shop", "labels": {"verify": "on"}}})
        await until(lambda: "failing" not in status_of(api))
        answering.set()
        await until(lambda: status_of(api).get("failing") == 1)


async def test_a_pod_that_changes_faster_than_it_is_evaluated_holds_up_no_round(cluster: Cluster, api: ApiServer) -> None:
    image = cluster.run("web")
    hanging = cluster.registry.inject(faults.hang(), path="/shop/web/")
    async with cluster.operating({"follow_timeout": 3600.0}):
        await until(lambda: hanging.hits)
        for number in range(20):
            api.put("pods", running_pod("web", f"{image.reference}.{number}"))
        await until(lambda: cluster.rounds() == 1 and cluster.unknown_namespaces() == ("shop",))


async def test_an_internal_error_holds_up_no_round(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster.run("web")
    monkeypatch.setattr(PodEvaluator, "evaluate", create_autospec(PodEvaluator.evaluate, side_effect=RuntimeError))
    async with cluster.operating():
        await until(lambda: cluster.rounds() == 1 and cluster.unknown_namespaces() == ("shop",))


@pytest.mark.slow
@pytest.mark.parametrize("fault", ["rejected credentials", "unreadable pull secret", "internal error"])
async def test_a_result_that_is_not_definite_is_retried_whatever_has_queued_it(
    cluster: Cluster, api: ApiServer, monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    pod = running_pod("web", str(cluster.run("web", None).reference), owner="web")
    api.put("pods", pod | {"spec": pod["spec"] | {"imagePullSecrets": [{"name": "pull"}]}})
    original = PodEvaluator.evaluate
    evaluate = create_autospec(original, side_effect=RuntimeError if fault == "internal error" else original)
    monkeypatch.setattr(PodEvaluator, "evaluate", evaluate)
    cluster.registry.inject(faults.status(401))
    if fault == "unreadable pull secret":
        api.faults["secrets"] = lambda _, where: 500 if where.name == "pull" else None
    pauses = create_autospec(retry_pause, return_value=0.05)
    monkeypatch.setattr("controller.operator.reverification.runner.retry_pause", pauses)
    async with cluster.operating():
        await until(lambda: evaluate.call_count > 3)
        assert [call.args[0] for call in pauses.call_args_list[:3]] == [0, 1, 2]
        evaluate.side_effect = original
        api.faults.clear()
        cluster.registry.heal()
        await until(lambda: status_of(api).get("failing") == 1)
        await cluster.settled(rounds=1)


async def test_a_refused_watch_is_tried_again(cluster: Cluster, api: ApiServer) -> None:
    api.faults["pods"] = lambda request, _: 403 if request.query.get("watch") else None
    async with cluster.operating():
        await cluster.settled()
        cluster.run("unsigned", None)
        del api.faults["pods"]
        await until(cluster.warned)


@pytest.mark.slow
async def test_a_cron_job_is_evaluated_again_when_it_runs(cluster: Cluster, api: ApiServer) -> None:
    image = ImageBuilder(cluster.registry).image("shop/report", "1")
    put_workload(api, "CronJob", "report", image)
    async with cluster.operating():
        await until(lambda: status_of(api).get("failing") == 1)
        Signer(cluster.registry).sign(image, RELEASE)
        cluster.later = 60
        put_workload(api, "CronJob", "report", image, active=[{"name": "report-1"}])
        await until(lambda: status_of(api).get("failing") == 0)


@pytest.mark.slow
@pytest.mark.parametrize(("has_other_led", "rounds"), [(False, 1), (True, 2)])
async def test_a_paused_operator_keeps_its_table_unless_another_has_led(
    cluster: Cluster, api: ApiServer, rounds: int, *, has_other_led: bool
) -> None:
    async with cluster.operating():
        await cluster.settled()
        if has_other_led:
            lease = api.get("leases", "sigward-operator", NAMESPACE) or {}
            api.put("leases", {**lease, "spec": {**lease["spec"], "holderIdentity": ""}})
        set_forward(QUICK.lease_renew_deadline + 1)
        renewals = len(api.writes("leases"))
        await until(lambda: len(api.writes("leases")) > renewals + 5)
        await cluster.settled(rounds)
