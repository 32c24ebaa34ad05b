"""The faults of the fake registry, checked with a plain HTTP client."""

import gzip
import json
from collections.abc import AsyncIterator

import aiohttp
import pytest

from controller.base.model.reference import Digest
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from tests.support.drivers.clocks import timed_out
from tests.support.servers import faults
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.servers import HangingListener, Recorder

PATH = "/v2/shop/web/manifests/1.4"


@pytest.fixture
def image(faulty_registry: FaultyRegistry) -> Image:
    return ImageBuilder(faulty_registry).image("shop/web", "1.4")


@pytest.fixture
async def client(faulty_registry: FaultyRegistry, image: Image) -> AsyncIterator[aiohttp.ClientSession]:
    async with aiohttp.ClientSession(faulty_registry.url, timeout=aiohttp.ClientTimeout(60)) as session:
        yield session


async def _status(client: aiohttp.ClientSession, path: str = PATH) -> int:
    async with client.get(path, allow_redirects=False) as response:
        return response.status


async def test_a_fault_applies_to_the_given_requests_and_number_of_times(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession, image: Image
) -> None:
    fault = faulty_registry.inject(faults.status(503), Kind.MANIFEST, times=2, skip=1)
    assert [await _status(client) for _ in range(5)] == [200, 503, 503, 200, 200]
    assert fault.hits == 2
    faulty_registry.inject(faults.status(500), path=r"/referrers/")
    assert await _status(client) == 200
    assert await _status(client, f"/v2/shop/web/referrers/{image.digest}") == 500
    faulty_registry.heal()
    assert await _status(client, f"/v2/shop/web/referrers/{image.digest}") == 200


async def test_injected_answers_have_the_given_status_and_headers(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession
) -> None:
    faulty_registry.inject(faults.too_many_requests("7"), times=1)
    async with client.get(PATH) as response:
        assert (response.status, response.headers["Retry-After"]) == (429, "7")
    faulty_registry.inject(faults.challenge("http://evil.example/token"), times=1)
    async with client.get(PATH) as response:
        assert response.status == 401
        assert response.headers["WWW-Authenticate"] == 'Bearer realm="http://evil.example/token",service="registry"'


async def test_headers_and_bodies_can_be_replaced_separately(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession, image: Image
) -> None:
    other = str(Digest.of(b"other"))
    faulty_registry.inject(faults.header("Docker-Content-Digest", other), times=1)
    async with client.get(PATH) as response:
        assert response.headers.getall("Docker-Content-Digest") == [other]
        assert Digest.of(await response.read()) == image.digest
    faulty_registry.inject(faults.header("Docker-Content-Digest", None), times=1)
    async with client.get(PATH) as response:
        assert "Docker-Content-Digest" not in response.headers
    faulty_registry.inject(faults.content(b"other"), times=1)
    async with client.get(PATH) as response:
        assert response.headers["Docker-Content-Digest"] == str(image.digest)
        assert response.content_type == image.media_type
        assert await response.read() == b"other"


@pytest.mark.parametrize("blob", [b"some", b"x" * 500_000], ids=["small", "large"])
async def test_a_truncated_body_ends_before_its_length(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession, blob: bytes
) -> None:
    digest = faulty_registry.put_blob("shop/web", blob)
    faulty_registry.inject(faults.truncated(keep=2))
    async with client.get(f"/v2/shop/web/blobs/{digest}") as response:
        assert response.headers["Content-Length"] == str(len(blob))
        with pytest.raises(aiohttp.ClientPayloadError):
            await response.read()
    assert faulty_registry.requests[-1].status == 0


async def test_a_content_length_can_be_too_short_or_too_long(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession, image: Image
) -> None:
    # The rest of the body is read as the next response, so aiohttp closes the connection.
    faulty_registry.inject(faults.lying_length(10), times=1)
    with pytest.raises(aiohttp.ClientResponseError):
        await _status(client)
    faulty_registry.inject(faults.lying_length(image.size + 1), times=1)
    async with client.get(PATH) as response:
        assert response.headers["Content-Length"] == str(image.size + 1)
        with pytest.raises(aiohttp.ClientPayloadError):
            await response.read()


async def test_an_endless_body_stops_only_when_the_client_disconnects(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession
) -> None:
    faulty_registry.inject(faults.endless(b"x" * 1000))
    async with client.get(PATH) as response:
        assert "Content-Length" not in response.headers
        assert len(await response.content.readexactly(100_000)) == 100_000
        response.close()


async def test_a_gzip_bomb_is_small_until_it_is_decompressed(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession
) -> None:
    faulty_registry.inject(faults.gzip_bomb(4 * faults.MIB))
    async with aiohttp.ClientSession(faulty_registry.url, auto_decompress=False) as raw, raw.get(PATH) as response:
        assert response.headers["Content-Encoding"] == "gzip"
        body = await response.read()
        assert len(body) < 8192
        assert len(gzip.decompress(body)) == 4 * faults.MIB
    async with client.get(PATH) as response:
        assert len(await response.read()) == 4 * faults.MIB


@pytest.mark.parametrize("same", [True, False])
@pytest.mark.parametrize("kind", [Kind.REFERRERS, Kind.TAGS])
async def test_pages_never_end(
    faulty_registry: FaultyRegistry,
    client: aiohttp.ClientSession,
    image: Image,
    kind: Kind,
    same: bool,  # noqa: FBT001
) -> None:
    faulty_registry.inject(faults.pages(same=same, entries=3), kind)
    address = f"/v2/shop/web/referrers/{image.digest}" if kind is Kind.REFERRERS else "/v2/shop/web/tags/list"
    seen = []
    for _ in range(3):
        seen.append(address)
        async with client.get(address) as response:
            page = json.loads(await response.read())
            address = str(response.links["next"]["url"]).removeprefix(faulty_registry.url)
        assert len(page.get("manifests") or page.get("tags")) == 3
    assert len(set(seen)) == (1 if same else 3)


async def test_a_redirect_leads_to_the_same_path_elsewhere(
    faulty_registry: FaultyRegistry, client: aiohttp.ClientSession
) -> None:
    digest = faulty_registry.put_blob("shop/web", b"blob")
    async with Recorder(body=b"elsewhere") as recorder:
        faulty_registry.inject(faults.redirect(recorder.url), Kind.BLOB)
        async with client.get(f"/v2/shop/web/blobs/{digest}?a=b", headers={"X-Own": "1"}) as response:
            assert await response.read() == b"elsewhere"
        (seen,) = recorder.requests
        assert (seen.path, seen.query, seen.headers["x-own"]) == (f"/v2/shop/web/blobs/{digest}", "a=b", "1")
        assert not seen.authorized


@pytest.mark.slow
async def test_connections_can_be_reset_or_silent(faulty_registry: FaultyRegistry, client: aiohttp.ClientSession) -> None:
    # aiohttp retries once on a new connection.
    faulty_registry.inject(faults.reset(), times=2)
    with pytest.raises(aiohttp.ClientOSError):
        await _status(client)
    for behavior in (faults.hang(), faults.slow(3600)):
        fault = faulty_registry.inject(behavior, times=1)
        with pytest.raises(TimeoutError):
            await timed_out(_status(client), 60, lambda fault=fault: fault.hits)  # type: ignore[misc]
    faulty_registry.inject(faults.slow(0.01), times=1)
    assert await _status(client) == 200
    with HangingListener() as silent, pytest.raises(TimeoutError):
        await timed_out(_status(client, f"http://{silent.host}/v2/"), 60, silent.called)


async def test_faults_apply_after_authentication_by_default() -> None:
    tokens = TokenAuthentication(Account("alice", "secret"))
    async with FaultyRegistry(authentication=tokens) as registry, aiohttp.ClientSession(registry.url) as session:
        fault = registry.inject(faults.status(503))
        assert await _status(session) == 401
        assert fault.hits == 0
        registry.heal()
        registry.inject(faults.status(503), before_authentication=True)
        assert await _status(session) == 503


def test_a_huge_manifest_has_exactly_the_given_size() -> None:
    content = faults.huge_manifest(1_000_000)
    assert len(content) == 1_000_000
    assert json.loads(content)["schemaVersion"] == 2
