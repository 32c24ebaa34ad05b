"""A rejected password is not sent again for `cache.refusalTtl`, and nothing else is held back."""

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable

import pytest
from aiohttp import web

from controller.base.errors import Code, Reason, Undecided
from controller.base.model.reference import Reference
from controller.base.settings import CacheSettings, Limits
from controller.registry.auth.credentials import Anonymous, DockerConfig
from controller.registry.auth.pull_secret_logins import PullSecret, PullSecrets
from controller.registry.client import RegistryClient
from controller.registry.transport import RegistryTransport
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.request_log import Kind
from tests.support.builders.pullsecrets import SHOP, failed_logins
from tests.support.drivers.clients import transport
from tests.support.drivers.clocks import set_forward
from tests.support.servers import faults
from tests.support.servers.authentication import SCHEMES_FOR_ONE_PATH, Account
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.servers import Recorder
from tests.support.servers.zoo_failures import NO_DATABASE

TTL = CacheSettings().refusal_ttl
EXPIRED = Account("shop", "expired")
NO_RETRIES = Limits(retries=0)


@pytest.fixture(params=SCHEMES_FOR_ONE_PATH)
async def closed(request: pytest.FixtureRequest) -> AsyncIterator[FaultyRegistry]:
    """`SHOP` may read `shop/*`. It gets 401 for everything else, including a login without a repository."""
    async with FaultyRegistry(authentication=SCHEMES_FOR_ONE_PATH[request.param](SHOP, "shop/*")) as running:
        for path in ("shop/web", "shop/job", "bank/vault"):
            ImageBuilder(running).image(path, "1")
        yield running


async def failure(connections: RegistryTransport, registry: FaultyRegistry, path: str, *accounts: Account) -> Reason | None:
    """Read an image with a pull secret for each account."""
    configs = [json.dumps({"auths": {registry.host: {"username": one.name, "password": one.password}}}) for one in accounts]
    secrets = [PullSecret(config, DockerConfig.parse(config.encode())) for config in configs]
    try:
        client = RegistryClient(connections, PullSecrets(secrets, Anonymous(), max_logins=4))
        await client.resolve(Reference.parse(f"{registry.host}/{path}:1"))
    except Undecided as error:
        return error.reason
    return None


def on_each_password(registry: FaultyRegistry, behavior: faults.Behavior) -> None:
    """Give the requests that carry a password another response."""

    def behave(call: faults.Call) -> Awaitable[web.StreamResponse]:
        return behavior(call) if call.request.headers.get("Authorization", "").startswith("Basic") else call.proceed()

    registry.inject(behave, Kind.TOKEN, Kind.MANIFEST, Kind.PING, before_authentication=True)


async def test_a_rejection_is_repeated_from_memory_until_it_expires(closed: FaultyRegistry) -> None:
    async with transport(closed) as connections:
        fresh = await failure(connections, closed, "shop/web", EXPIRED)
        assert fresh is not None
        assert (fresh.code, failed_logins(closed)) == (Code.UNAUTHORIZED, 1)
        set_forward(TTL / 2)
        assert (await failure(connections, closed, "shop/web", EXPIRED), failed_logins(closed)) == (fresh, 1)
        set_forward(TTL / 2)
        assert (await failure(connections, closed, "shop/web", EXPIRED), failed_logins(closed)) == (fresh, 2)


async def test_other_credentials_work_at_once(closed: FaultyRegistry) -> None:
    async with transport(closed) as connections:
        assert await failure(connections, closed, "shop/web", EXPIRED)
        assert await failure(connections, closed, "shop/web", EXPIRED, SHOP) is None
        assert failed_logins(closed) == 1


async def test_anonymous_access_is_still_tried_and_its_rejection_is_not_remembered(closed: FaultyRegistry) -> None:
    async with transport(closed) as connections:
        assert await failure(connections, closed, "shop/web", EXPIRED)
        closed.authentication = None
        assert await failure(connections, closed, "shop/web", EXPIRED) is None


@pytest.mark.parametrize(
    "outage",
    [
        faults.status(503),
        faults.status(429),
        faults.reset(),
        faults.status(
            401,
            {"WWW-Authenticate": ""},
            json.dumps({"errors": [{"code": "UNAUTHORIZED", "message": NO_DATABASE}]}).encode(),
        ),
    ],
    ids=["503", "429", "reset", "Harbor without its database"],
)
async def test_an_outage_is_not_remembered(closed: FaultyRegistry, outage: faults.Behavior) -> None:
    async with transport(closed, limits=NO_RETRIES) as connections:
        on_each_password(closed, outage)
        assert await failure(connections, closed, "shop/web", SHOP)
        closed.heal()
        assert await failure(connections, closed, "shop/web", SHOP) is None


@pytest.mark.parametrize("extends", [False, True], ids=["replica", "operator"])
async def test_a_rejection_that_turns_out_to_be_an_outage_is_not_remembered(
    closed: FaultyRegistry, *, extends: bool
) -> None:
    def like_gitea_without_its_database(call: faults.Call) -> Awaitable[web.StreamResponse]:
        is_login = call.request.headers.get("Authorization", "").startswith("Basic")
        return faults.status(401 if is_login else 500)(call)

    async with transport(closed, limits=NO_RETRIES, extends_rejections=extends) as connections:
        assert await failure(connections, closed, "shop/job", SHOP) is None
        closed.inject(like_gitea_without_its_database, before_authentication=True)
        outage = await failure(connections, closed, "shop/web", SHOP)
        assert (outage and outage.code, failed_logins(closed)) == (Code.REGISTRY_ERROR, 1)
        closed.heal()
        assert await failure(connections, closed, "shop/web", SHOP) is None


@pytest.mark.parametrize("extends", [False, True], ids=["replica", "operator"])
async def test_an_outage_of_another_repository_does_not_resend_a_password(closed: FaultyRegistry, *, extends: bool) -> None:
    closed.inject(faults.status(502), path="/proxy/", before_authentication=True)
    async with transport(closed, limits=NO_RETRIES, extends_rejections=extends) as connections:
        for _ in range(3):
            assert await failure(connections, closed, "shop/web", EXPIRED)
            outage = await failure(connections, closed, "proxy/web")
            assert (outage and outage.code) is Code.REGISTRY_ERROR
        assert failed_logins(closed) == 1


async def test_a_401_of_another_host_behind_a_redirect_is_not_remembered(closed: FaultyRegistry) -> None:
    async with Recorder(status=401) as storage, transport(closed, storage, limits=NO_RETRIES) as connections:
        on_each_password(closed, faults.redirect(storage.url))
        assert await failure(connections, closed, "shop/web", SHOP)
        closed.heal()
        assert await failure(connections, closed, "shop/web", SHOP) is None


async def test_the_memory_is_limited(closed: FaultyRegistry) -> None:
    async with transport(closed, limits=Limits(tokens=2)) as connections:
        for path in ("a", "b", "c", "a"):
            await failure(connections, closed, path, EXPIRED)
        assert failed_logins(closed) == 4


@pytest.mark.parametrize(("extends", "retries"), [(False, 5), (True, 2)], ids=["replica", "operator"])
async def test_the_operator_retries_a_wrong_password_with_one_request_and_a_login(
    closed: FaultyRegistry, retries: int, *, extends: bool
) -> None:
    async with transport(closed, extends_rejections=extends) as connections:

        async def read_all() -> list[Reason | None]:
            closed.requests.clear()
            return await asyncio.gather(*(failure(connections, closed, f"shop/{name}", EXPIRED) for name in "abcde"))

        fresh = await read_all()
        set_forward(TTL)
        assert (await read_all(), failed_logins(closed)) == (fresh, retries)
        set_forward(600)
        assert (await read_all(), failed_logins(closed)) == (fresh, 5)


async def test_the_operator_never_holds_back_a_repository_that_has_not_rejected_the_password(closed: FaultyRegistry) -> None:
    async with transport(closed, extends_rejections=True) as connections:
        for _ in range(2):
            set_forward(TTL)
            for path in ("bank/vault", "bank/other"):
                assert await failure(connections, closed, path, SHOP)
        assert await failure(connections, closed, "shop/web", SHOP) is None


@pytest.mark.parametrize("sign", ["an accepted request", "an accepted login", "a login that meets an outage"])
async def test_the_operator_retries_every_request_if_the_password_may_be_valid(closed: FaultyRegistry, sign: str) -> None:
    async with transport(closed, limits=NO_RETRIES, extends_rejections=True) as connections:
        on_each_password(closed, faults.status(401))
        for path in ("bank/vault", "shop/web"):
            assert await failure(connections, closed, path, SHOP)
        closed.heal()
        set_forward(TTL)
        assert await failure(connections, closed, "bank/vault", SHOP)
        if sign == "an accepted request":
            assert await failure(connections, closed, "shop/job", SHOP) is None
        else:
            login = faults.status(200 if sign == "an accepted login" else 503)
            closed.inject(login, Kind.TOKEN, Kind.PING, times=1, before_authentication=True)
        assert await failure(connections, closed, "shop/web", SHOP) is None
