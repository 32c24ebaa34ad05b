"""Watches during and after a lost connection to the API server (row 38), and the size of a replica's watches."""

import base64
import json
import re
import time
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.base.settings import Limits
from controller.base.telemetry import Telemetry
from controller.kube import resources, waiting_workloads
from controller.kube.client import ClusterClient
from controller.kube.object_watch import ObjectWatch
from tests.e2e.background import Loop
from tests.e2e.cluster import Cluster, Own
from tests.e2e.conftest import settings
from tests.e2e.network import Network
from tests.e2e.objects import Document, pod
from tests.e2e.processes import free_port, until
from tests.e2e.replicas import Installation, Replica
from tests.e2e.shop import OTHER, RELEASE, SCOPE, Shop, namespace_shop
from tests.support.builders.policies import config_map, exception, secret
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keyless import SHAPES, trust_root_of, trusting
from tests.support.signers.sigstore import PrivateSigstore

pytestmark = pytest.mark.e2e

UNRELATED: Final = 20_000
PRIVATE, SPARE = PrivateSigstore("private"), PrivateSigstore("spare")
_QUICK: Final = {"watchRetryLongest": "500ms"}

_BY_NAME: Final = re.compile(r"fieldSelector=metadata\.name|/(secrets|configmaps)/[a-z0-9.-]+($|\?)")


@pytest.fixture(scope="module")
def connection(cluster: Cluster, loop: Loop) -> Iterator[Network]:
    """The connection from the replica to the API server. Webhook calls do not use it."""
    port = int(cluster.own.server.rpartition(":")[2])
    with Network(loop, ("127.0.0.1", free_port()), lambda: [("127.0.0.1", port)]) as network:
        yield network


@pytest.fixture(scope="module")
def watching(
    cluster: Cluster, connection: Network, open_registry: FaultyRegistry, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Replica]:
    """A replica that reaches the API server through `connection`."""
    folder = tmp_path_factory.mktemp("watching")
    made = Installation(cluster, folder, "sigward-watching", settings(open_registry.host, limits=_QUICK))
    made.install()
    document = yaml.safe_load(made.kubeconfig.read_text(encoding="utf-8"))
    document["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{connection.place[1]}"
    through = folder / "through.kubeconfig"
    through.write_text(yaml.safe_dump(document), encoding="utf-8")
    with made.replica(kubeconfig=through) as running:
        made.configure()
        yield running
        made.uninstall()


@pytest.fixture
def shop(cluster: Cluster, registry: FaultyRegistry, namespace: str, watching: Replica) -> Iterator[Shop]:
    """A namespace that this replica covers."""
    with namespace_shop(cluster, registry, namespace, "sigward-watching", watching) as shop:
        yield shop


def cache_age(replica: Replica) -> float:
    return replica.metric("sigward_policy_age_seconds")


@pytest.mark.parametrize("restarted", [False, True], ids=["the watch goes on", "410: the API server forgot"])
def test_objects_deleted_during_a_lost_watch_are_removed_after_reconnecting(
    shop: Shop, connection: Network, watching: Replica, own: Own, *, restarted: bool
) -> None:
    good, bad, excepted = shop.signed(), shop.unsigned(), shop.unsigned("shop/excepted")
    night = exception("night", match={"images": [f"{shop.registry.host}/shop/excepted"], "namespaces": ["*"]}).value
    keys = secret("keys", shop.namespace, pub=RELEASE.public_pem).value
    by_secret = {"name": "release", "keys": [{"secretKeyRef": {"namespace": shop.namespace, "name": "keys", "key": "pub"}}]}
    named = {**shop.corp(name="named"), "spec": {**shop.corp()["spec"], "authorities": [by_secret]}}
    shop.cluster.apply(keys, named, {**night, "metadata": {"name": "night"}})
    shop.enforce()
    shop.settles(bad, admitted=False, saying="policies corp and named")
    shop.settles(excepted, admitted=True)
    shop.settles(good, admitted=True)
    with connection.cut():
        shop.cluster.kubectl("delete", "ctp/corp", "tx/night")
        shop.kubectl("delete", "secret", "keys")
        if restarted:
            own.restart()
        assert "admitted by exception night" in shop.settles(excepted, admitted=True), "as last confirmed"
        shop.settles(good, admitted=True)
        shop.settles(bad, admitted=False)
        until(lambda: cache_age(watching) > 1, "the age of its policies shows")
    # Each kind has its own watch, so the Secret, the exception and the policy disappear in any order.
    shop.settles(good, admitted=False, saying="create this Secret")
    counts = [f'sigward_policies{{state="{state}"}}' for state in ("ready", "broken")]
    until(lambda: sum(map(watching.metric, counts)) == 1, "policy corp is gone")
    assert "corp" not in shop.settles(excepted, admitted=False, saying="policy named")
    shop.cluster.kubectl("delete", "ctp", "named")
    shop.settles(bad, admitted=True)


def test_policies_stay_enforced_over_a_restart_of_the_api_server(shop: Shop, watching: Replica, own: Own) -> None:
    good, bad = shop.signed(), shop.unsigned()
    shop.enforce()
    began = time.monotonic()
    own.restart()
    shop.settles(bad, admitted=False)
    shop.settles(good, admitted=True)
    shop.cluster.apply(shop.corp(OTHER))
    shop.settles(good, admitted=False)
    until(lambda: cache_age(watching) < time.monotonic() - began, "everything is confirmed anew")


@pytest.mark.parametrize("is_restored", [False, True], ids=["a short cut", "etcd was restored"])
def test_the_operators_watches_resume_with_the_default_limits(
    cluster: Cluster, connection: Network, loop: Loop, tmp_path: Path, *, is_restored: bool
) -> None:
    """The selector matches nothing, so no event ends the interruption. After a restore, a watch is ahead of the cluster."""
    document = yaml.safe_load(cluster.kubeconfig.read_text(encoding="utf-8"))
    document["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{connection.place[1]}"
    (tmp_path / "kubeconfig").write_text(yaml.safe_dump(document), encoding="utf-8")
    limits, telemetry, query = Limits(), Telemetry(), {"labelSelector": "matches=nothing"}
    outcomes: dict[str, str] = {}
    client = loop.run(ClusterClient.connect(limits, tmp_path / "kubeconfig"))
    kinds = (resources.PODS, *waiting_workloads.RESOURCES)
    versions = {each: int(loop.run(client.get(each.path(), query)).json()["metadata"]["resourceVersion"]) for each in kinds}
    failures = partial(telemetry.registry.get_sample_value, "sigward_watch_disconnections_total")

    async def start(resource: resources.ApiResource) -> ObjectWatch:
        missed, resumed = (partial(outcomes.update, {resource.kind: outcome}) for outcome in ("listed", "resumed"))
        watch = ObjectWatch(
            client, resource, query, limits, telemetry, changed=lambda *_: None, missed=missed, resumed=resumed
        )
        stack.callback(lambda: loop.run(watch.stop()))
        watch.start(str(versions[resource] + (10**6 if is_restored else 0)))
        return watch

    with ExitStack() as stack:
        stack.callback(lambda: loop.run(client.close()))
        with connection.cut():
            watches = [loop.run(start(resource)) for resource in kinds]
            until(lambda: all(failures({"resource": each.resource.plural}) for each in watches), "the interruptions")
        until(lambda: len(outcomes) == len(watches) or any(each.lasting_failure for each in watches), "their end")
        assert [each.lasting_failure for each in watches] == [None] * len(watches)
    assert set(outcomes.values()) == {"listed" if is_restored else "resumed"}


def test_a_changed_namespace_label_takes_effect(shop: Shop) -> None:
    bad = shop.unsigned()
    selector = {"matchLabels": {"tier": "prod"}}
    shop.cluster.apply(shop.corp(match={"images": [f"{shop.registry.host}/**"], "namespaceSelector": selector}))
    shop.kubectl("label", "namespace", shop.namespace, "tier=prod")
    shop.settles(bad, admitted=False)
    shop.kubectl("label", "namespace", shop.namespace, "tier=dev", "--overwrite")
    shop.settles(bad, admitted=True)
    shop.kubectl("label", "namespace", shop.namespace, "tier=prod", "--overwrite")
    shop.settles(bad, admitted=False)


def test_a_changed_key_in_a_config_map_takes_effect(shop: Shop) -> None:
    first, second = (
        shop.signed("shop/mapped-first"),
        shop.signed("shop/mapped-second", OTHER),
    )  # the key OTHER has no other use in this test
    shop.cluster.apply(config_map("keys", shop.namespace, pub=RELEASE.public_pem).value)
    reference = {"configMapKeyRef": {"namespace": shop.namespace, "name": "keys", "key": "pub"}}
    shop.enforce({**shop.corp(), "spec": {**shop.corp()["spec"], "authorities": [{"name": "release", "keys": [reference]}]}})
    shop.settles(first, admitted=True)
    shop.cluster.apply(config_map("keys", shop.namespace, pub=OTHER.public_pem).value)
    shop.settles(second, admitted=True)
    assert "another key" in shop.settles(first, admitted=False, at_once=True)


def test_a_changed_trust_root_takes_effect(shop: Shop) -> None:
    image = shop.unsigned("shop/keyless")
    SHAPES["bundle, Rekor 1"](shop.registry, image, PRIVATE, PRIVATE.holder())
    shop.cluster.apply(trust_root_of(PRIVATE))
    shop.enforce({**shop.corp(), "spec": {**shop.corp()["spec"], "authorities": [trusting()]}})
    shop.settles(image, admitted=True)
    for root, admitted in ((SPARE, False), (PRIVATE, True)):
        shop.cluster.apply(trust_root_of(root))
        shop.settles(image, admitted=admitted)


def test_the_labels_of_a_new_namespace_apply_to_its_first_pod(shop: Shop) -> None:
    """A single kubectl command creates both. The Pod's webhook call may arrive before the watch event of the namespace."""
    bad = shop.unsigned()
    selector = {"matchLabels": {"tier": "prod"}}
    shop.kubectl("label", "namespace", shop.namespace, "tier=prod")
    shop.enforce(shop.corp(match={"images": [f"{shop.registry.host}/**"], "namespaceSelector": selector}))
    for number, tier in enumerate(("prod", "dev", "prod")):
        labels = {SCOPE: "sigward-watching", "tier": tier}
        name = f"{shop.namespace}-{number}"
        made = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}
        account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": name}}
        done = shop.cluster.apply(made, account, pod("web", name, bad), check=False)
        assert (done.returncode == 0) is (tier == "dev"), done.stderr
        shop.kubectl("delete", "namespace", name, "--wait=false")


def test_a_namespace_missing_from_the_watch_is_requested_from_the_api_server(shop: Shop, connection: Network) -> None:
    """Row 16 (CVE-2025-46342): without a connection this request fails, too, and the Pod is denied."""
    bad = shop.unsigned()
    selector = {"matchLabels": {"tier": "prod"}}
    match = {"images": [f"{shop.registry.host}/**"], "namespaceSelector": selector}
    shop.kubectl("label", "namespace", shop.namespace, "tier=prod")
    shop.enforce(shop.corp(match=match))
    name = f"{shop.namespace}-new"
    made = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {SCOPE: "sigward-watching"}}}
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": name}}
    with connection.cut():
        message = shop.cluster.apply(made, account, pod("web", name, bad), check=False)
        assert message.returncode != 0
        assert "namespace" in message.stderr
        assert "policy corp" in message.stderr
    until(lambda: shop.cluster.apply(pod("web", name, bad), check=False).returncode == 0, "it is not prod")
    shop.kubectl("delete", "namespace", name, "--wait=false")


class Etcd:
    """Writes Secrets directly to etcd, a hundred at a time. Through the API it would take minutes."""

    def __init__(self, address: str, namespace: str) -> None:
        self._address, self._prefix, self._namespace = address, f"/registry/secrets/{namespace}/", namespace

    def _post(self, path: str, document: Document) -> None:
        data = json.dumps(document).encode()
        with urllib.request.urlopen(f"{self._address}/v3/kv/{path}", data=data, timeout=30) as response:  # noqa: S310 - ours
            response.read()

    def fill(self, count: int) -> None:
        for start in range(0, count, 100):
            puts = [self._put(number) for number in range(start, start + 100)]
            self._post("txn", {"success": [{"request_put": each} for each in puts]})

    def _put(self, number: int) -> dict[str, str]:
        metadata = {"name": f"unrelated-{number}", "namespace": self._namespace, "uid": f"{number:032x}"}
        data = {"password": base64.b64encode(b"x" * 300).decode()}
        value = {"kind": "Secret", "apiVersion": "v1", "metadata": metadata, "data": data, "type": "Opaque"}
        return {"key": _b64(f"{self._prefix}{metadata['name']}"), "value": _b64(json.dumps(value))}

    def empty(self) -> None:
        self._post("deleterange", {"key": _b64(self._prefix), "range_end": _b64(self._prefix[:-1] + "0")})


def _b64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def test_unrelated_secrets_change_neither_memory_nor_requests(shop: Shop, watching: Replica, own: Own) -> None:
    keys = secret("keys", shop.namespace, pub=RELEASE.public_pem).value
    by_secret = {"name": "release", "keys": [{"secretKeyRef": {"namespace": shop.namespace, "name": "keys", "key": "pub"}}]}
    shop.cluster.apply(keys, {**shop.corp(), "spec": {**shop.corp()["spec"], "authorities": [by_secret]}})
    bad, good = shop.unsigned(), shop.signed()
    shop.settles(bad, admitted=False)
    shop.settles(good, admitted=True)
    user, etcd = "system:serviceaccount:sigward-watching:sigward-watching", Etcd(own.etcd, shop.namespace)
    before, asked = watching.resident, len(_about_secrets(own.requests(user)))
    etcd.fill(UNRELATED)
    try:
        listed = shop.cluster.kubectl("get", "--raw", f"/api/v1/namespaces/{shop.namespace}/secrets?limit=1").stdout
        assert json.loads(listed)["metadata"]["remainingItemCount"] >= UNRELATED
        time.sleep(2)
        shop.settles(good, admitted=True)
        assert watching.resident - before < 4
        since = _about_secrets(own.requests(user))[asked:]
        assert not [each for each in since if "unrelated" in each["requestURI"]]
        assert not [each for each in since if not _BY_NAME.search(each["requestURI"])]
        assert len(since) < UNRELATED / 100, "a watch may end and be begun again"
    finally:
        etcd.empty()


def _about_secrets(requests: Sequence[dict[str, Any]]) -> list[dict[str, Any]]:
    return [each for each in requests if each.get("objectRef", {}).get("resource") == "secrets"]
