"""Registry credentials from Secrets and ServiceAccounts of a real API server, under RBAC (rows 20 and 21)."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from controller.tools.demo.images import Image
from tests.e2e.background import Loop
from tests.e2e.cluster import Cluster, Own
from tests.e2e.conftest import settings
from tests.e2e.objects import Document, named, workload_object
from tests.e2e.processes import until
from tests.e2e.replicas import Installation, Replica
from tests.e2e.shop import DENIED, Shop, namespace_shop
from tests.support.builders.reviews import pod_spec
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.e2e

PULLER = Account("puller", "secret")
UNCHECKED = "Warning: Sigward did not check"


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


def pull_secret(shop: Shop, name: str = "mine", namespace: str = "", password: str = PULLER.password) -> Document:
    entries = {shop.registry.host: {"username": PULLER.name, "password": password}}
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
    assert "requires credentials" in private.refuse("bare", image)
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
    assert "requires credentials" in message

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


def application(shop: Shop, name: str, image: Image, kind: str = "Deployment", **spec: Any) -> Document:
    return workload_object(kind, shop.namespace, pod_spec(named(image), **spec), name)


def service_account(shop: Shop, name: str, secret: str) -> Document:
    metadata = {"name": name, "namespace": shop.namespace}
    return {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata, "imagePullSecrets": of(secret)}


def reconcile(shop: Shop, *commit: Document, is_checked: bool = False) -> str:
    """Apply a commit as Flux does, after a dry run of all its objects. Return the errors and warnings of the real run."""
    command, text = ("apply", "--server-side", "--validate=false", "-f", "-"), yaml.safe_dump_all(commit)
    dry_run = shop.kubectl(*command, "--dry-run=server", stdin=text)
    assert (dry_run.returncode, UNCHECKED not in dry_run.stderr) == (0, is_checked), dry_run.stderr
    return shop.kubectl(*command, stdin=text).stderr


def pod_images(shop: Shop) -> set[str]:
    return {pod["spec"]["containers"][0]["image"] for pod in shop.cluster.get("-n", shop.namespace, "pods")["items"]}


def wait_for_pods(shop: Shop, *images: Image) -> None:
    until(lambda: pod_images(shop) == {f"{image.reference}@{image.digest}" for image in images}, "the pinned Pods")


def test_a_new_application_arrives_with_its_credentials(private: Shop, open_registry: FaultyRegistry) -> None:
    first, second, third = (private.signed(f"shop/new-{number}") for number in range(3))
    commits = [
        (
            service_account(private, "a", "a"),
            pull_secret(private, "a"),
            application(private, "a", first, serviceAccountName="a"),
        ),
        (pull_secret(private, "b"), application(private, "b", second, imagePullSecrets=of("b"))),
        (service_account(private, "c", "b"), application(private, "c", third, serviceAccountName="c")),
    ]
    for commit in commits:
        assert reconcile(private, *commit) == ""

    elsewhere = Shop(private.cluster, open_registry, private.namespace)
    elsewhere.enforce(elsewhere.corp(name="public"))
    public = elsewhere.signed("shop/public")
    assert (
        reconcile(
            private,
            service_account(private, "d", "d"),
            pull_secret(private, "d"),
            application(private, "d", public, serviceAccountName="d"),
            is_checked=True,
        )
        == ""
    )
    wait_for_pods(private, first, second, third, public)


def test_a_commit_changes_the_image_and_renames_the_pull_secret(private: Shop) -> None:
    images = []
    for version in ("1", "2"):
        images.append(private.signed("shop/renamed", tag=version))
        deployment = application(private, "web", images[-1], imagePullSecrets=of(f"pull-{version}"))
        assert reconcile(private, pull_secret(private, f"pull-{version}"), deployment) == ""
        wait_for_pods(private, *images)


def expire_password(shop: Shop, image: Image) -> Document:
    """Give the Secret `mine` a password that the registry rejects, and return it when the replica uses it."""
    secret = pull_secret(shop, password=f"old-{PULLER.password}")
    shop.cluster.apply(secret)
    shop.refuse("probe", f"{image.reference}-absent", imagePullSecrets=of("mine"))  # a 404 renews the cached Secret
    return secret


def test_a_later_commit_corrects_an_expired_password(private: Shop) -> None:
    old, new = (private.signed("shop/expired", tag=tag) for tag in ("1", "2"))
    running, changed = (application(private, "web", image, imagePullSecrets=of("mine")) for image in (old, new))
    private.cluster.apply(pull_secret(private), running)
    wait_for_pods(private, old)

    assert DENIED in reconcile(private, expire_password(private, old), changed), "a real update could stop the Pods"
    assert reconcile(private, pull_secret(private), changed) == ""
    wait_for_pods(private, old, new)

    expire_password(private, new)
    assert reconcile(private, pull_secret(private), changed, is_checked=True) == "", "without a new image"


def test_pods_start_only_when_the_secret_has_arrived_and_the_image_passes(private: Shop) -> None:
    late, never, unsigned = private.signed("shop/late"), private.signed("shop/lost"), private.unsigned()
    commit = [
        application(private, name, image, imagePullSecrets=of(secret))
        for name, image, secret in (("late", late, "late"), ("never", never, "never"), ("unsigned", unsigned, "late"))
    ]
    assert reconcile(private, *commit).count(UNCHECKED) == len(commit)

    def refused() -> set[str]:
        deployments = private.cluster.get("-n", private.namespace, "deployments")["items"]
        return {each["metadata"]["name"] for each in deployments if "denied the request" in json.dumps(each["status"])}

    until(lambda: refused() == {"late", "never", "unsigned"}, "the refusals of all Pods")
    assert pod_images(private) == set()
    private.cluster.apply(pull_secret(private, "late"))
    private.kubectl("annotate", "replicasets", "--all", "retry=now")  # ends the controller's backoff
    until(lambda: refused() == {"never", "unsigned"}, "the end of one refusal")
    wait_for_pods(private, late)
    private.refuse("unsigned", unsigned, imagePullSecrets=of("late"))
    assert DENIED in reconcile(
        private, pull_secret(private), application(private, "with-secret", unsigned, imagePullSecrets=of("mine"))
    )


def test_a_cronjob_with_an_expired_password_gets_no_job_until_it_is_corrected(private: Shop) -> None:
    image = private.signed("shop/nightly")
    cronjob = application(private, "nightly", image, "CronJob", imagePullSecrets=of("mine"))
    assert reconcile(private, pull_secret(private), cronjob) == ""
    expire_password(private, image)
    run = ("create", "job", "run", "--from=cronjob/nightly")  # the CronJob is the controller of this Job
    assert DENIED in private.kubectl(*run).stderr
    assert reconcile(private, pull_secret(private), cronjob, is_checked=True) == ""
    assert private.kubectl(*run).stderr == ""
    wait_for_pods(private, image)
