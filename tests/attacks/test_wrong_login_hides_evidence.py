"""Attack 43: a tenant adds a pull secret that the registry rejects.

`onUnavailable: Warn` admits images while a registry is unavailable. The kubelet tries the next credentials and pulls the
image, so Sigward does the same: no pull secret hides evidence that the controller can read without it.
"""

import base64
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from controller.base.settings import Settings
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.builders.pullsecrets import SHOP, account, of, own_config, pull_secret, workload_verdict
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.clocks import LATE, PATIENT, set_forward
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import reasons
from tests.support.drivers.webhook_in_cluster import QUICK, named, put, webhook_in_cluster
from tests.support.scenes.denied_packages import BILL, RELEASE, SIGNED, WITH_DENIED_PACKAGE
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import Account, BasicAuthentication, TokenAuthentication
from tests.support.servers.faults import Behavior, Call
from tests.support.servers.registry import FaultyRegistry

TENANT = Account("tenant", "wrong")
HEADER = "Basic " + base64.b64encode(f"{TENANT.name}:{TENANT.password}".encode()).decode()
LIMITS = QUICK.model_copy(update={"retries": 1, "retry_base": 0.001, "read_timeout": 60.0})


def corp(*require: dict[str, Any]) -> dict[str, Any]:
    return policy(authorities=[authority("release", RELEASE)], require=list(require), onUnavailable="Warn")


def for_the_tenants_login(behavior: Behavior) -> Behavior:
    """The registry responds to the tenant's credentials with `behavior`, and the remaining requests normally."""

    async def behave(call: Call) -> web.StreamResponse:
        tenant = call.request.headers.get("Authorization") == HEADER
        return await (behavior(call) if tenant else call.proceed())

    return behave


@pytest.fixture
async def api() -> AsyncIterator[ApiServer]:
    async with ApiServer() as running:
        put(running, corp(SIGNED), named("default", "shop", "ServiceAccount"))
        yield running


@pytest.fixture
async def closed() -> AsyncIterator[FaultyRegistry]:
    async with FaultyRegistry(authentication=BasicAuthentication(SHOP)) as running:
        yield running


@pytest.fixture
def settings(closed: FaultyRegistry, tmp_path: Path) -> Settings:
    """A controller with its own credentials for the registry."""
    return local(closed.host, limits=LIMITS, docker_config=own_config(tmp_path, closed.host))


def images(registry: FaultyRegistry) -> tuple[Image, Image]:
    """An unsigned image, and a signed image in another repository."""
    builder = ImageBuilder(registry)
    signed = builder.image("shop/good", "1")
    Signer(registry).sign(signed, RELEASE)
    return builder.image("shop/evil", "1"), signed


FAULTS = {
    "refused": faults.status(401),
    "forbidden": faults.status(403),
    "hidden": faults.status(404),
    "limited": faults.status(429),
    "failing": faults.status(500),
    "cut": faults.reset(),
    "portal": faults.status(200, {"Content-Type": "text/html"}, b"<html>Log in</html>"),
}


@pytest.mark.parametrize("fault", FAULTS)
async def test_a_wrong_pull_secret_admits_no_unsigned_image(
    api: ApiServer, tmp_path: Path, closed: FaultyRegistry, settings: Settings, fault: str
) -> None:
    closed.inject(for_the_tenants_login(FAULTS[fault]), before_authentication=True)
    put(api, pull_secret("wrong", closed.host, TENANT))
    unsigned, signed = images(closed)
    async with webhook_in_cluster(api, tmp_path, settings) as webhook:
        assert await workload_verdict(webhook, unsigned, imagePullSecrets=of("wrong")) == (False, ["NoEvidence"])
        assert await workload_verdict(webhook, signed, imagePullSecrets=of("wrong")) == (True, [])


async def test_a_wrong_pull_secret_admits_no_unsigned_image_of_a_public_registry(api: ApiServer, tmp_path: Path) -> None:
    everybody = Account("", "")
    async with FaultyRegistry(authentication=TokenAuthentication(everybody)) as public:
        put(api, pull_secret("wrong", public.host, TENANT))
        unsigned, signed = images(public)
        async with webhook_in_cluster(api, tmp_path, local(public.host, limits=LIMITS)) as webhook:
            assert await workload_verdict(webhook, unsigned, imagePullSecrets=of("wrong")) == (False, ["NoEvidence"])
            assert await workload_verdict(webhook, signed, imagePullSecrets=of("wrong")) == (True, [])


async def test_a_login_that_gets_404_hides_no_failing_statement(
    api: ApiServer, tmp_path: Path, closed: FaultyRegistry, settings: Settings
) -> None:
    """GitHub responds with 404 to credentials without access. The SBOM would be missing, and `onMissing` admits that."""
    closed.inject(for_the_tenants_login(faults.status(404)), before_authentication=True)
    put(api, corp(BILL), pull_secret("wrong", closed.host, TENANT))
    image, _ = images(closed)
    Signer(closed).attest(image, RELEASE, predicate_type=CYCLONEDX, predicate=WITH_DENIED_PACKAGE, style=Style.TAG)
    async with webhook_in_cluster(api, tmp_path, settings) as webhook:
        assert await workload_verdict(webhook, image, imagePullSecrets=of("wrong")) == (False, ["PackageDenied"])


@pytest.mark.parametrize("kinds", [(), (Kind.BLOB, Kind.TAGS)], ids=["before the lookup", "after the listing"])
async def test_a_login_that_loses_its_rights_hides_no_failing_statement(
    api: ApiServer, tmp_path: Path, closed: FaultyRegistry, settings: Settings, kinds: tuple[Kind, ...]
) -> None:
    closed.authentication = BasicAuthentication(SHOP, TENANT)
    put(api, corp(BILL), pull_secret("lost", closed.host, TENANT))
    first, second = (ImageBuilder(closed).image("shop/evil", tag, content=tag.encode()) for tag in "12")
    for image in (first, second):
        Signer(closed).attest(image, RELEASE, predicate_type=CYCLONEDX, predicate=WITH_DENIED_PACKAGE, style=Style.TAG)
    async with webhook_in_cluster(api, tmp_path, settings) as webhook:
        assert await workload_verdict(webhook, first, imagePullSecrets=of("lost")) == (False, ["PackageDenied"])
        closed.inject(for_the_tenants_login(faults.status(404)), *kinds, before_authentication=True)
        assert await workload_verdict(webhook, second, imagePullSecrets=of("lost")) == (False, ["PackageDenied"])


async def test_a_login_that_reads_the_image_but_not_its_evidence_hides_none(
    api: ApiServer, tmp_path: Path, closed: FaultyRegistry, settings: Settings
) -> None:
    refuse = for_the_tenants_login(faults.status(401))
    closed.inject(refuse, Kind.MANIFEST, path="/sha256-", before_authentication=True)
    closed.inject(refuse, Kind.REFERRERS, before_authentication=True)
    closed.authentication = BasicAuthentication(SHOP, TENANT)
    put(api, pull_secret("partial", closed.host, TENANT))
    unsigned, signed = images(closed)
    async with webhook_in_cluster(api, tmp_path, settings) as webhook:
        assert await workload_verdict(webhook, unsigned, imagePullSecrets=of("partial")) == (False, ["NoEvidence"])
        assert await workload_verdict(webhook, signed, imagePullSecrets=of("partial")) == (True, [])


async def test_many_wrong_logins_do_not_make_the_registry_unavailable(
    api: ApiServer, tmp_path: Path, closed: FaultyRegistry, settings: Settings
) -> None:
    """A rejection takes 50 seconds, so the request reaches its deadline. The registry responded, so it is available."""
    names = [f"wrong{number}" for number in range(8)]
    for name in names:
        put(api, pull_secret(name, closed.host, Account(name, "wrong")))
    put(api, account(*names))
    unsigned, _ = images(closed)

    async def slow(call: Call) -> web.StreamResponse:
        set_forward(50)
        return await call.proceed()

    closed.inject(slow, before_authentication=True, times=4)
    closed.inject(faults.hang(), before_authentication=True)
    patient = settings.model_copy(update={"limits": LIMITS.model_copy(update={**PATIENT, **LATE})})
    async with webhook_in_cluster(api, tmp_path, patient) as webhook:
        document = workload("Pod", pod_spec(str(unsigned.pinned)), namespace="shop")
        response = await webhook.validate(review(document, namespace="shop"), timeout="400s")
        assert (response.allowed, reasons(webhook, response)) == (False, ["Busy"])


@pytest.mark.parametrize("kind", ["Secret", "ServiceAccount"])
async def test_a_pull_secret_over_the_size_limit_is_skipped(
    api: ApiServer, tmp_path: Path, closed: FaultyRegistry, settings: Settings, kind: str
) -> None:
    """It can never be read, so "could not be read now" would last as long as the tenant wants."""
    limit = 64 * 1024
    settings = settings.model_copy(update={"limits": LIMITS.model_copy(update={"cluster_object_bytes": limit})})
    long = "<" * limit
    if kind == "Secret":
        put(api, named("long", "shop", "Secret", type=long, data={}))
    else:
        put(api, named("long", "shop", "ServiceAccount", imagePullSecrets=of(long)))
    spec: dict[str, Any] = {"imagePullSecrets": of("long")} if kind == "Secret" else {"serviceAccountName": "long"}
    unsigned, signed = images(closed)
    async with webhook_in_cluster(api, tmp_path, settings) as webhook:
        assert await workload_verdict(webhook, unsigned, **spec) == (False, ["NoEvidence"])
        assert await workload_verdict(webhook, signed, **spec) == (True, [])
