"""Attacks 20 and 30: a credential reaches another registry, realm or redirect. The recorded requests are the proof."""

import asyncio
from pathlib import Path

import pytest
from aiohttp import web

from controller.base.errors import Code, DecidingClue, Refused, Undecided
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Descriptor
from controller.registry.auth.credentials import Anonymous
from controller.registry.client import RegistryClient
from controller.registry.http.calls import Credential
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry, Handler
from controller.tools.demo.request_log import Kind
from tests.support.drivers.clients import transport
from tests.support.servers import faults
from tests.support.servers.authentication import Account, BasicAuthentication, TokenAuthentication
from tests.support.servers.faults import Call
from tests.support.servers.names import Names
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.servers import Recorder
from tests.support.servers.tls import Authority

ALICE = Account("alice", "wonderland")
_LOCAL = [["127.0.0.1"]]
_NAMES = Names(registry_corp_example=_LOCAL, login_corp_example=_LOCAL, corp_evil_example=_LOCAL, evil_test=_LOCAL)


class SameCredentialForHosts(Anonymous):
    """The same credential for the given hosts of the test."""

    def __init__(self, *hosts: str, **credential: str) -> None:
        self._hosts = hosts
        self._credential = Credential(**credential, cloud=None) if credential else Credential("alice", "wonderland")

    async def find(self, repository: Repository) -> Credential | None:
        return self._credential if repository.registry in self._hosts else None


def _port(host: str) -> str:
    return host.rpartition(":")[2]


@pytest.mark.parametrize("kind", [Kind.MANIFEST, Kind.BLOB, Kind.REFERRERS])
@pytest.mark.parametrize("scheme", ["basic", "token"])
async def test_a_redirect_to_another_host_carries_no_credential(kind: Kind, scheme: str) -> None:
    authentication = BasicAuthentication(ALICE) if scheme == "basic" else TokenAuthentication(ALICE)
    async with FaultyRegistry(authentication=authentication) as registry, Recorder() as foreign:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        stored = registry.manifest("shop/web", image.digest)
        assert stored
        foreign.body = stored.content
        registry.inject(faults.redirect(foreign.url), kind)
        async with transport(registry, foreign) as connections:
            client = RegistryClient(connections, SameCredentialForHosts(registry.host))
            if kind is Kind.MANIFEST:
                assert (await client.resolve(image.reference)).digest == image.digest
            elif kind is Kind.BLOB:
                descriptor = Descriptor("application/x", image.digest, len(stored.content))
                assert await client.blob(image.repository, descriptor, limit=10_000) == stored.content
            else:
                with pytest.raises(Refused):
                    await client.referrers(image.repository, image.digest)
        assert len(foreign.requests) == 1
        assert foreign.requests.authorized == []
        assert registry.requests.authorized


async def test_a_redirect_back_to_the_registry_carries_no_credential() -> None:
    """Another host must not choose which resource the credential is used for."""
    async with FaultyRegistry(authentication=BasicAuthentication(ALICE)) as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        async with Recorder(status=307) as foreign:
            foreign.headers["Location"] = f"{registry.url}/v2/shop/secret/manifests/latest"
            registry.inject(faults.redirect(foreign.url), Kind.MANIFEST, path="/web/")
            async with transport(registry, foreign) as connections:
                client = RegistryClient(connections, SameCredentialForHosts(registry.host))
                with pytest.raises(Undecided) as caught:
                    await client.resolve(image.reference)
        assert caught.value.reason.code is Code.UNAUTHORIZED
        led = [request.authorized for request in registry.requests if "/secret/" in request.path]
        assert led
        assert not any(led)


@pytest.mark.parametrize(
    "location",
    [
        "http://alice:wonderland@127.0.0.1:{port}/x",
        "http://@127.0.0.1:{port}/x",
        "file:///etc/passwd",
        "gopher://127.0.0.1:{port}/x",
        "",
        "http://127.0.0.1:{port}/a b",
        "http://127.0.0.1:99999/x",
        "http://127.0.0.1:0/x",
    ],
)
async def test_invalid_redirects_are_not_followed(location: str) -> None:
    async with FaultyRegistry() as registry, Recorder() as foreign:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        target = location.format(port=_port(foreign.host))
        registry.inject(faults.status(307, {"Location": target}), Kind.MANIFEST)
        async with transport(registry, foreign) as connections:
            with pytest.raises(Undecided) as caught:
                await RegistryClient(connections).resolve(image.reference)
        assert (caught.value.reason.code, "redirects" in caught.value.reason.message) == (Code.REGISTRY_ERROR, True)
        assert len(foreign.requests) == 0


@pytest.mark.parametrize("location", ["", "//", "http://", "?again"])
async def test_endless_redirects_are_rejected(location: str) -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        registry.inject(faults.status(307, {"Location": location or "#"}), Kind.MANIFEST)
        async with transport(registry) as connections:
            with pytest.raises(Refused, match=r"limits\.redirects") as caught:
                await RegistryClient(connections).resolve(image.reference)
        assert caught.value.reason.code is Code.LIMIT_EXCEEDED
        assert len(registry.requests) == 6


async def test_a_redirect_from_https_to_http_is_not_followed(tmp_path: Path) -> None:
    authority = Authority.create(tmp_path)
    async with Recorder() as foreign:
        for status, headers in (
            (307, {"Location": foreign.url + "/v2/x"}),
            (401, {"WWW-Authenticate": f'Bearer realm="{foreign.url}/token"'}),
        ):
            registry = _TlsRegistry(authority, status, headers)
            async with registry:
                own = {registry.host: {"insecure": False, "ca_file": authority.certificate}}
                async with transport(registry, foreign, own=own) as connections:
                    client = RegistryClient(connections, SameCredentialForHosts(registry.host))
                    with pytest.raises(Undecided) as caught:
                        await client.resolve(Reference.parse(f"{registry.host}/shop/web:1.4"))
            assert caught.value.reason.code is Code.REGISTRY_ERROR
        assert len(foreign.requests) == 0


class _TlsRegistry(EmbeddedRegistry):
    """Gives the same response to every request, over HTTPS."""

    def __init__(self, authority: Authority, status: int, headers: dict[str, str]) -> None:
        super().__init__(tls=authority.issue("127.0.0.1").context())
        self._answer = faults.status(status, headers)

    async def serve(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        return await self._answer(Call(request, lambda: handler(request), asyncio.Event()))


@pytest.mark.parametrize(
    ("realm_host", "shown"),
    [("login.corp.example", True), ("registry.corp.example", True), ("corp.evil.example", False), ("evil.test", False)],
)
async def test_a_realm_in_another_domain_gets_no_credential(realm_host: str, *, shown: bool) -> None:
    async with FaultyRegistry() as registry, Recorder(body=b'{"token":"t"}') as realm:
        ImageBuilder(registry).image("shop/web", "1.4")
        name = f"registry.corp.example:{_port(registry.host)}"
        registry.inject(faults.challenge(f"http://{realm_host}:{_port(realm.host)}/token"), times=1 if shown else 2)
        own = {
            host: {"insecure": True, "private_address": True}
            for host in (name, *(f"{entry}:{_port(realm.host)}" for entry in (realm_host,)))
        }
        async with transport(own=own, resolver=_NAMES) as connections:
            client = RegistryClient(connections, SameCredentialForHosts(name))
            reference = Reference.parse(f"{name}/shop/web:1.4")
            if shown:
                assert (await client.resolve(reference)).raw
                assert len(realm.requests.authorized) == 1
                return
            realm.status = 401
            with pytest.raises(Undecided, match="are not sent to") as caught:
                await client.resolve(reference)
        assert caught.value.reason.code is Code.UNAUTHORIZED
        assert caught.value.source == f"{realm_host}:{_port(realm.host)}"
        assert "tokenRealms" in caught.value.reason.expected
        assert caught.value.reason.has(DecidingClue.NEEDS_TOKEN_REALM)
        assert realm.requests.authorized == []


async def test_a_realm_in_another_domain_that_the_settings_list_gets_the_credential() -> None:
    async with FaultyRegistry() as registry, Recorder(body=b'{"token":"t"}') as realm:
        ImageBuilder(registry).image("shop/web", "1.4")
        name = f"registry.corp.example:{_port(registry.host)}"
        registry.inject(faults.challenge(f"http://evil.test:{_port(realm.host)}/token"), times=1)
        own = {name: {"insecure": True, "private_address": True, "token_realms": ("evil.test",)}}
        async with transport(own=own, resolver=_NAMES) as connections:
            assert (
                await RegistryClient(connections, SameCredentialForHosts(name)).resolve(
                    Reference.parse(f"{name}/shop/web:1.4")
                )
            ).raw
        assert len(realm.requests.authorized) == 1


@pytest.mark.parametrize("credential", [{"username": "alice", "password": "x"}, {"identity_token": "refresh"}])
async def test_a_redirect_of_a_realm_carries_no_credential(credential: dict[str, str]) -> None:
    async with (
        FaultyRegistry(authentication=TokenAuthentication(ALICE)) as registry,
        Recorder(body=b'{"token":"t"}') as foreign,
    ):
        image = ImageBuilder(registry).image("shop/web", "1.4")
        registry.inject(faults.redirect(foreign.url, 307), Kind.TOKEN, methods=("GET", "POST"))
        async with transport(registry, foreign) as connections:
            client = RegistryClient(connections, SameCredentialForHosts(registry.host, **credential))
            with pytest.raises(Undecided) as caught:
                await client.resolve(image.reference)
        assert caught.value.reason.code in {Code.UNAUTHORIZED, Code.REGISTRY_ERROR}
        assert foreign.requests.authorized == []
        assert not [request for request in foreign.requests if request.method == "POST"]


async def test_a_registry_gets_only_its_own_credential() -> None:
    async with FaultyRegistry() as registry, Recorder(status=401, headers={"WWW-Authenticate": "Basic realm=x"}) as foreign:
        async with transport(registry, foreign) as connections:
            client = RegistryClient(connections, SameCredentialForHosts(registry.host))
            with pytest.raises(Undecided) as caught:
                await client.resolve(Reference.parse(f"{foreign.host}/shop/web:1.4"))
        assert caught.value.reason.code is Code.UNAUTHORIZED
        assert foreign.requests.authorized == []


@pytest.mark.parametrize("known", [True, False])
async def test_a_registry_that_names_the_realm_of_another_registry_gets_no_token_of_it(*, known: bool) -> None:
    """Realm, service and scope are equal, but a registry's token must not be sent to a different registry."""
    shared = TokenAuthentication(ALICE, Account("", "", pull=("*",)))
    async with FaultyRegistry(authentication=shared) as registry, Recorder() as foreign:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        challenge = f'Bearer realm="{registry.url}/token",service="registry",scope="repository:shop/web:pull"'
        foreign.status, foreign.headers = 401, {"WWW-Authenticate": challenge}
        async with transport(registry, foreign) as connections:
            client = RegistryClient(connections, SameCredentialForHosts(registry.host) if known else Anonymous())
            await client.resolve(image.reference)
            held = {request.headers["Authorization"] for request in registry.requests.authorized}
            with pytest.raises(Undecided):
                await client.resolve(Reference.parse(f"{foreign.host}/shop/web:1.4"))
        assert held
        assert not held & {request.headers["Authorization"] for request in foreign.requests.authorized}


@pytest.mark.parametrize(
    "link",
    [
        '<{foreign}/v2/shop/web/referrers/x?page=2>; rel="next"',
        "<//{host}/v2/shop/web/referrers/x>; rel=next",
        '</v2/other/web/referrers/x?page=2>; rel="next"',
        '</v2/shop/web/referrers/../../../token>; rel="next"',
        '</v2/shop/web/referrers/%2E./%2e%2e/x>; rel="next"',
        '</token?service=registry>; rel="next"',
    ],
)
async def test_the_next_page_is_not_fetched_from_another_host(link: str) -> None:
    async with FaultyRegistry(authentication=BasicAuthentication(ALICE)) as registry, Recorder() as foreign:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        registry.inject(faults.header("Link", link.format(foreign=foreign.url, host=foreign.host)), Kind.REFERRERS)
        async with transport(registry, foreign) as connections:
            client = RegistryClient(connections, SameCredentialForHosts(registry.host))
            with pytest.raises(Refused, match="next page outside") as caught:
                await client.referrers(image.repository, image.digest)
        assert caught.value.reason.code is Code.MALFORMED
        assert len(foreign.requests) == 0
        assert [request.path for request in registry.requests.of(Kind.REFERRERS)] == [
            f"/v2/shop/web/referrers/{image.digest}"
        ]


async def test_cookies_are_not_stored() -> None:
    async with FaultyRegistry() as registry:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        registry.inject(faults.header("Set-Cookie", "session=1; Path=/"))
        async with transport(registry) as connections:
            client = RegistryClient(connections)
            await client.resolve(image.reference)
            await client.manifest(image.repository, Digest.of(b"other"))
        assert not [request for request in registry.requests if "Cookie" in request.headers]
