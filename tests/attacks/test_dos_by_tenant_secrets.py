"""Attack 22: tenants name many, long or constantly changing Secrets. The cost falls on the tenants alone.

No tenant delays a key that the cluster's policies name, makes replicas exceed their request rate to the API server, or fills
their memory. If a Secret is not kept, the policies that name it are unknown.
"""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from controller.base.concurrency.rate_limit import Backoff
from controller.base.settings import Limits
from controller.kube import referenced_objects as following
from controller.kube.client import ClusterClient
from controller.kube.object_limits import fair_share
from controller.kube.policies import PolicyWatch
from controller.kube.referenced_objects import ReferenceWatch
from controller.policy.compile.references import KeysByObject, ObjectRef, Referenced
from controller.tools.demo.images import Image
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import RecordedRequest
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook_in_cluster import PATIENCE, QUICK, asked, becomes, holding, put, until, webhook_in_cluster
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

RELEASE, NEXT = signing_key("release"), signing_key("next")
BURST = 4
"""Number of tenants' Secrets that may be read at once."""


def keys(namespace: str, *names: str, kind: str = "TrustPolicy") -> dict[str, Any]:
    """A policy with keys in the Secrets of these names."""
    written = [{"secretKeyRef": {"namespace": namespace, "name": name, "key": "pub"}} for name in names]
    own = {} if kind == "ClusterTrustPolicy" else {"kind": kind, "namespace": namespace}
    return policy("keys", **own, authorities=[{"name": "release", "keys": written}])


def holds(name: str, namespace: str, content: bytes, **more: bytes) -> dict[str, Any]:
    return holding(name, namespace, {"pub": content, **more})


def name(requests: Iterable[RecordedRequest]) -> list[str]:
    return [each.path.rpartition("/")[2] for each in requests]


def whole(api: ApiServer) -> list[str]:
    """Names of the Secrets that were requested with their data."""
    return name(each for each in api.asked("secrets") if "as=" not in each.headers["Accept"])


def names(namespace: str, *names: str) -> KeysByObject:
    return {ObjectRef("Secret", namespace, each): {"pub": 100} for each in names}


@asynccontextmanager
async def reading(
    api: ApiServer, folder: Path, changed: list[str] | None = None, **limits: Any
) -> AsyncIterator[ReferenceWatch]:
    bounds = Limits(watch_retry_longest=0.2, **limits)
    changes = [] if changed is None else changed
    async with await ClusterClient.connect(bounds, api.kubeconfig(folder)) as client:
        objects = ReferenceWatch(client, bounds, changes.append, lambda _: None)
        try:
            yield objects
        finally:
            await objects.close()


async def test_a_changed_cluster_key_takes_effect_although_tenants_name_too_many_secrets(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(following, "_FIRST_WAIT", 0.1)
    put(api, keys("sec", "corp", kind="ClusterTrustPolicy"), holds("corp", "sec", RELEASE.public_pem.encode()))
    for number in range(3):
        put(api, keys(f"t{number}", *(f"s{each}" for each in range(32))))
    limits = QUICK.model_copy(update={"referenced_reads": 1})
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=limits)) as webhook:
        await becomes(webhook, signed, (True, []))
        put(api, holds("corp", "sec", NEXT.public_pem.encode()))
        await becomes(webhook, signed, (False, ["WrongKey"]))
    counts = Counter(each.path for each in api.asked("secrets"))
    assert counts.pop("/api/v1/namespaces/sec/secrets/corp") > max(counts.values()) == 1
    assert len(counts) < 96


async def test_constant_changes_by_a_tenant_do_not_delay_changes_of_cluster_keys(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
) -> None:
    put(api, keys("sec", "corp", kind="ClusterTrustPolicy"), holds("corp", "sec", RELEASE.public_pem.encode()))
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=QUICK)) as webhook:
        await becomes(webhook, signed, (True, []))
        policies = webhook.app.policies
        assert isinstance(policies, PolicyWatch)
        policies._settle_time = Backoff(60, 60)  # longer than the delay after many changes
        put(api, keys("shop", "own"))
        await until(policies._any_change.is_set)
        put(api, holds("corp", "sec", NEXT.public_pem.encode()))
        await becomes(webhook, signed, (False, ["WrongKey"]), "bank")


async def test_constantly_changing_secret_names_do_not_increase_the_request_rate(api: ApiServer, tmp_path: Path) -> None:
    async with reading(api, tmp_path) as objects:
        started = time.monotonic()
        for turn in range(4):
            tenants = {f"t{space}": names(f"t{space}", *(f"s{turn}-{each}" for each in range(8))) for space in range(4)}
            await objects.follow(Referenced(names("sec", "corp"), tenants))
        asked = [each for each in api.asked("secrets") if "/sec/" not in each.path]
        assert len(asked) <= BURST + 1 + 32 * (time.monotonic() - started)
        assert "corp" in name(api.asked("secrets")[: BURST + 1]), "the cluster's Secret does not wait"


async def test_a_namespace_with_few_secrets_does_not_wait_for_one_with_many(api: ApiServer, tmp_path: Path) -> None:
    async with reading(api, tmp_path, referenced_reads=1000) as objects:
        greedy = {f"greedy{each}": names(f"greedy{each}", *(f"s{at}" for at in range(20))) for each in range(3)}
        await objects.follow(Referenced({}, {**greedy, "shop": names("shop", "mine")}))
        # It is in the first two rounds of 61 Secrets. The order within a round may differ.
        assert "mine" in name(api.asked("secrets")[:8])


async def test_long_secrets_delay_only_their_own_namespace(
    api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Metadata count, too: annotations and managed fields can be as long as the data."""
    monkeypatch.setattr(following, "_POLL", 0.02)
    for each in ("a", "b"):
        long = holds(each, "greedy", b"one")
        put(api, {**long, "metadata": {**long["metadata"], "annotations": {"much": "x" * 100_000}}})
    put(api, holds("mine", "shop", b"one"))
    async with reading(api, tmp_path, referenced_reads=1000, referenced_bytes_per_second=4000) as objects:
        monkeypatch.setattr(following, "_FIRST_WAIT", 0.1)
        await objects.follow(Referenced({}, {"greedy": names("greedy", "a", "b"), "shop": names("shop", "mine")}))
        await until(lambda: name(api.asked("secrets")).count("mine") > 3)
        assert name(api.asked("secrets")).count("a") + name(api.asked("secrets")).count("b") <= BURST


async def test_only_changed_secrets_are_read_with_their_data(
    api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(following, "_POLL", 0.05)
    changed: list[str] = []
    put(api, holds("mine", "shop", b"one", other=b"x" * 5000))
    async with reading(api, tmp_path, changed) as objects:
        wanted = Referenced({}, {"shop": names("shop", "mine")})
        await objects.follow(wanted)
        (document,) = objects.documents()
        assert (document.namespace, document.name, document.value["data"]) == ("shop", "mine", {"pub": "b25l"})
        await until(lambda: len(api.asked("secrets")) >= 3)
        assert whole(api) == ["mine"]
        put(api, holds("mine", "shop", b"two"))
        await until(lambda: objects.documents()[0].value["data"] == {"pub": "dHdv"})
        assert (whole(api), changed) == (["mine"] * 2, ["shop"] * 2)
        api.delete("secrets", "mine", "shop")
        await until(lambda: not objects.documents())
        again = api.put("secrets", holds("mine", "shop", b"one"))
        await until(objects.documents)
        again["metadata"]["uid"] = "another"  # created again, with the same version
        api._objects["secrets", "shop", "mine"]["data"] = {"pub": "dHdv"}
        await until(lambda: objects.documents()[0].value["data"] == {"pub": "dHdv"})
        api.faults["secrets"] = 500
        before = len(api.asked("secrets"))
        await until(lambda: len(api.asked("secrets")) > before + 2)
        assert objects.documents(), "the last data stays"
        await objects.follow(Referenced({}, {}))
        assert not objects.documents()


async def test_over_the_memory_limit_the_largest_namespaces_lose_secrets_first(api: ApiServer, tmp_path: Path) -> None:
    for each in ("a", "b"):
        put(api, holds(each, "greedy", b"x" * 60), holds(each, "bank", b"x" * 20))
    put(api, holds("corp", "sec", b"x" * 90))
    async with reading(api, tmp_path, referenced_bytes=150, referenced_bytes_per_namespace=120) as objects:
        tenants = {space: names(space, "a", "b") for space in ("greedy", "bank")}
        await objects.follow(Referenced(names("sec", "corp"), tenants))

        def kept(namespace: str) -> list[str]:
            found = [each for each in objects.documents() if each.namespace == namespace]
            return [each.name for each in found if isinstance(each.value["data"]["pub"], str)]

        assert [kept(space) for space in ("sec", "bank", "greedy")] == [["corp"], ["a", "b"], ["a"]]
        (text,) = (
            str(each.value["data"]["pub"]) for each in objects.documents() if (each.name, each.namespace) == ("b", "greedy")
        )
        assert "namespace greedy" in text
    assert fair_share([10, 60, 100], 150, 120) == 80
    assert fair_share([10, 60, 100], 1000, 50) == 50


async def test_a_secret_left_out_is_kept_once_there_is_memory_again(
    api: ApiServer, tmp_path: Path, registry: EmbeddedRegistry, signed: Image
) -> None:
    pem = RELEASE.public_pem.encode()
    corp = keys("sec", "corp", kind="ClusterTrustPolicy")
    put(
        api,
        corp,
        holds("corp", "sec", pem),
        keys("shop", "a", "b"),
        holds("a", "shop", NEXT.public_pem.encode().ljust(4 * len(pem))),
        holds("b", "shop", pem),
    )
    limits = QUICK.model_copy(update={"referenced_bytes_per_namespace": len(pem) * 6})
    async with webhook_in_cluster(api, tmp_path, local(registry.host, limits=limits)) as webhook:
        await becomes(webhook, signed, (True, []), "bank")
        async with asyncio.timeout(PATIENCE):  # the keys of tenants may be read after the replica is ready
            while "limits.referencedBytesPerNamespace" not in str(webhook.audit_lines[-1]):
                assert await asked(webhook, signed) == (False, ["KeyUnavailable"])
        put(api, holds("a", "shop", NEXT.public_pem.encode()))
        await becomes(webhook, signed, (True, []))
        put(api, holds("b", "shop", b"x" * (limits.key_bytes + 1)))
        await becomes(webhook, signed, (False, ["KeyUnavailable"]))
        assert "is too long in the key pub" in str(webhook.audit_lines[-1])
        assert await asked(webhook, signed, "bank") == (True, [])


async def test_a_tenants_limit_does_not_affect_a_cluster_key_in_the_same_secret(api: ApiServer, tmp_path: Path) -> None:
    put(api, holds("keys", "shop", b"one", much=b"x" * 90))
    ref = ObjectRef("Secret", "shop", "keys")
    async with reading(api, tmp_path, referenced_bytes_per_namespace=10) as objects:
        await objects.follow(Referenced({ref: {"pub": 100}}, {"shop": {ref: {"pub": 100, "much": 100}}}))
        (document,) = objects.documents()
        assert document.value["data"]["pub"] == "b25l"
        assert "was not kept" in document.value["data"]["much"].message


async def test_a_hanging_request_for_one_secret_does_not_delay_the_others(api: ApiServer, tmp_path: Path) -> None:
    put(api, *(holds(each, "shop", b"one") for each in ("a", "b", "z")))
    api.faults["secrets"] = lambda _, where: "hang" if where.name == "a" else None
    async with reading(api, tmp_path) as objects:
        waiting = asyncio.create_task(objects.follow(Referenced({}, {"shop": names("shop", "a", "b", "z")})))
        await until(lambda: [each.name for each in objects.documents()] == ["b", "z"])
        waiting.cancel()
