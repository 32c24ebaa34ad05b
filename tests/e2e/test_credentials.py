"""Registry credentials from Secrets and ServiceAccounts of a real API server, under RBAC (rows 20 and 21)."""

import json
from collections.abc import Iterator

import pytest
import yaml

from tests.e2e.background import Loop
from tests.e2e.cluster import Cluster, Own
from tests.e2e.conftest import settings
from tests.e2e.objects import Document
from tests.e2e.processes import until
from tests.e2e.replicas import Installation, Replica
from tests.e2e.shop import Shop, namespace_shop
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.e2e

PULLER = Account("puller", "secret")


@pytest.fixture(scope="module")
def closed_registry(loop: Loop) -> Iterator[FaultyRegistry]:
    """A registry that requires credentials."""
    found = FaultyRegistry(authentication=TokenAuthentication(PULLER))
    loop.run(found.start())
    yield found
    loop.run(found.stop())


@pytest.fixture(scope="module")
def private_installation(
    cluster: Cluster,
    closed_registry: FaultyRegistry,
    open_registry: FaultyRegistry,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Installation]:
    """An installation with both registries in its settings."""
    folder = tmp_path_factory.mktemp("guarded")
    made = Installation(cluster, folder, "sigward-guarded", settings(closed_registry.host, open_registry.host))
    made.install()
    yield made
    made.uninstall()


@pytest.fixture(scope="module")
def private_replica(private_installation: Installation) -> Iterator[Replica]:
    with private_installation.replica() as running:
        private_installation.configure()
        yield running


@pytest.fixture
def private(
    cluster: Cluster,
    closed_registry: FaultyRegistry,
    namespace: str,
    private_installation: Installation,
    private_replica: Replica,
) -> Iterator[Shop]:
    """A namespace with images in the closed registry, under an enforced policy."""
    closed_registry.requests.clear()
    with namespace_shop(cluster, closed_registry, namespace, private_installation.name, private_replica) as shop:
        shop.enforce()
        yield shop


def pull_secret(shop: Shop, name: str = "mine", namespace: str = "") -> Document:
    entries = {shop.registry.host: {"username": PULLER.name, "password": PULLER.password}}
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": namespace or shop.namespace},
        "type": "kubernetes.io/dockerconfigjson",
        "stringData": {".dockerconfigjson": json.dumps({"auths": entries})},
    }


def of(*names: str) -> list[dict[str, str]]:
    return [{"name": name} for name in names]


def test_the_pods_pull_secret_is_used(private: Shop) -> None:
    image = private.signed("shop/private")
    assert "requires credentials with access (without credentials" in private.refuse("bare", image)
    private.cluster.apply(pull_secret(private))
    private.admit("armed", image, imagePullSecrets=of("mine"))
    assert private.image_of("armed") == f"{image.reference}@{image.digest}"


def test_the_service_accounts_pull_secret_is_used(private: Shop) -> None:
    image = private.signed("shop/private")
    private.cluster.apply(pull_secret(private, "theirs"))
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "builder", "namespace": private.namespace}}
    private.cluster.apply({**account, "imagePullSecrets": of("theirs")})
    private.admit("armed", image, serviceAccountName="builder")
    private.refuse("bare", image)


def test_a_pull_secret_of_another_namespace_is_never_used(
    private: Shop, private_installation: Installation, own: Own
) -> None:
    image = private.signed("shop/private")
    private.cluster.apply(pull_secret(private, "lent", "default"))
    try:
        message = private.refuse("borrower", image, imagePullSecrets=of("lent"))
    finally:
        private.cluster.kubectl("-n", "default", "delete", "secret", "lent")
    assert "without credentials" in message

    def read() -> set[tuple[str, str]]:
        asked = [each.get("objectRef", {}) for each in own.requests(private_installation.user)]
        return {(each.get("namespace"), each.get("name")) for each in asked if each.get("resource") == "secrets"}

    until(lambda: (private.namespace, "lent") in read(), "the request in the Pod's namespace")
    assert "default" not in {namespace for namespace, _ in read()}


def test_a_credential_is_sent_to_its_registry_only(private: Shop, open_registry: FaultyRegistry) -> None:
    image = private.signed("shop/private")
    elsewhere = Shop(private.cluster, open_registry, private.namespace)
    other = elsewhere.signed("shop/public")
    private.cluster.apply(pull_secret(private), elsewhere.corp(name="public"))
    elsewhere.settles(elsewhere.unsigned(), admitted=False)
    open_registry.requests.clear()
    more = {"imagePullSecrets": of("mine"), "initContainers": [{"name": "first", "image": str(other.reference)}]}
    private.admit("both", image, **more)
    assert len(open_registry.requests) > 0
    assert open_registry.requests.authorized == []
    assert private.registry.requests.authorized != []


def test_a_workload_without_credentials_gets_no_cached_result(private: Shop) -> None:
    image = private.signed("shop/private")
    private.cluster.apply(pull_secret(private))
    for _ in range(2):
        private.admit("armed", image, imagePullSecrets=of("mine"))
        private.refuse("bare", image)
        private.kubectl("delete", "pod", "armed", "--wait=false")


def test_a_namespaced_policy_cannot_refer_to_a_secret_of_another_namespace(private: Shop) -> None:
    """Row 21 (CVE-2026-22039)."""
    keys = [{"secretKeyRef": {"namespace": "default", "name": "keys", "key": "pub"}}]
    spec = {"match": {"images": ["*/**"]}, "authorities": [{"name": "own", "keys": keys}]}
    metadata = {"name": "own", "namespace": private.namespace}
    document = {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustPolicy", "metadata": metadata, "spec": spec}
    done = private.kubectl("create", "-f", "-", stdin=yaml.safe_dump(document))
    assert done.returncode != 0
    assert "spec.authorities[0].keys[0].secretKeyRef" in done.stderr
