"""Attacks 40 and 30: an image reference, a redirect or a token realm leads to an internal address."""

import json
from pathlib import Path
from typing import Any

import pytest

from controller.base.errors import Code, Invalid, Undecided
from controller.base.model import media_types
from controller.base.model.reference import Digest, Reference
from controller.base.model.source import Descriptor
from controller.base.settings import Limits, RegistrySettings, Settings
from controller.registry.client import RegistryClient
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.request_log import Kind
from tests.support.builders.reviews import pod, review
from tests.support.drivers.clients import QUICK, transport
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.servers import faults
from tests.support.servers.names import Names
from tests.support.servers.registry import FaultyRegistry, sign_elsewhere
from tests.support.servers.servers import Recorder
from tests.support.signers.keys import signing_key

_NAMES = Names(
    internal_test=[["127.0.0.1"]],
    mixed_test=[["1.1.1.1", "127.0.0.1"]],
    mapped_test=[["::ffff:127.0.0.1"]],
    nat64_test=[["64:ff9b::7f00:1"]],
    metadata_test=[["169.254.169.254"]],
    zero_test=[["0.0.0.0"]],  # noqa: S104 - not bound to
    ula_test=[["fd00::1"]],
    localhost=[["127.0.0.1"]],
)


@pytest.mark.parametrize(
    "host",
    [
        "127.0.0.1",
        "127.8.8.8",
        "0.0.0.0",  # noqa: S104 - the same
        "[::1]",
        "[::]",
        "[::ffff:127.0.0.1]",
        "[64:ff9b::7f00:1]",
        "10.96.0.1",
        "169.254.169.254",
        "[fd00:ec2::254]",
        "localhost",
        "internal.test",
        "mixed.test",
        "mapped.test",
        "nat64.test",
        "metadata.test",
        "zero.test",
        "ula.test",
    ],
)
async def test_a_reference_to_an_internal_host_is_not_contacted(host: str) -> None:
    async with Recorder() as inside:
        reference = Reference.parse(f"{host}:{inside.host.rpartition(':')[2]}/shop/web:1.4")
        own = {reference.repository.registry: {"insecure": True}}
        async with transport(own=own, resolver=_NAMES) as connections:
            with pytest.raises(Undecided, match="Sigward does not call") as caught:
                await RegistryClient(connections).resolve(reference)
        assert caught.value.reason.code is Code.ADDRESS_NOT_ALLOWED
        assert caught.value.source == reference.repository.registry
        assert len(inside.requests) == 0


async def test_an_internal_signature_repository_is_contacted_only_while_a_cluster_policy_names_it(tmp_path: Path) -> None:
    """The rule for registries applies to signature repositories, too. The settings only state that neither host has TLS."""
    release = signing_key("release")
    async with FaultyRegistry() as registry, FaultyRegistry() as sigs:
        image = ImageBuilder(registry).image("shop/web", "1", content=b"web")
        plain = {host: RegistrySettings(insecure=True) for host in (registry.host, sigs.host)}
        spec: dict[str, Any] = {"match": {"images": [f"{registry.host}/**"]}, "authorities": [authority("release", release)]}
        place = sign_elsewhere(sigs, image, release)
        named = policy("corp", **spec, signatureRepositories=[place])
        tenant = policy("own", kind="TrustPolicy", namespace="shop", **spec, signatureRepositories=[place])
        every = policy("every", match={"images": ["*/**"]}, authorities=spec["authorities"])
        settings = Settings(registries=plain, limits=Limits(lame_duck=0, drain=1))
        async with Webhook(tmp_path / "app", {"corp": named}, settings) as webhook:
            response = await webhook.validate(review(pod(str(image.reference))))
            assert (response.allowed, reasons(webhook, response)) == (True, [])
            before = len(sigs.requests)
            webhook.write_policy("corp", policy("corp", **spec))
            for name, other, asked, code in (
                ("own", tenant, str(image.reference), "InvalidPolicy"),
                ("own", every, f"{sigs.host}/scratch/web:1", "AddressNotAllowed"),
            ):
                webhook.write_policy(name, other)
                assert await webhook.app.policies.refresh()
                response = await webhook.validate(review(pod(asked)))
                assert response.allowed is False
                assert code in reasons(webhook, response)
            assert len(sigs.requests) == before > 0


@pytest.mark.parametrize("host", ["2130706433", "0177.0.0.1", "127.1", "0x7f.1", "127.0.0.1.", "localhost."])
async def test_other_spellings_of_an_internal_address_are_not_contacted(host: str) -> None:
    """Some are not valid hosts in a reference, some are not addresses for aiohttp, and some are names that do not exist."""
    async with Recorder() as inside:
        own = {f"{host}:1": {"insecure": True}} if not host.endswith(".") else {}
        async with transport(own=own, resolver=_NAMES) as connections:
            client = RegistryClient(connections)
            with pytest.raises(
                Exception, match=r"Sigward does not call|the HTTP request to|did not respond|not a host name"
            ) as caught:
                await client.resolve(Reference.parse(f"{host}:{inside.host.rpartition(':')[2]}/shop/web:1.4"))
        assert isinstance(caught.value, Undecided | Invalid)
        assert len(inside.requests) == 0


async def test_a_host_that_settings_or_a_cluster_policy_name_is_contacted() -> None:
    async with FaultyRegistry() as registry:
        ImageBuilder(registry).image("shop/web", "1.4")
        port = registry.host.rpartition(":")[2]
        for host in ("127.0.0.1", "internal.test"):
            name = f"{host}:{port}"
            reference = Reference.parse(f"{name}/shop/web:1.4")
            for private, allowed in ((True, lambda _: False), (False, lambda asked, name=name: asked == name)):
                own = {name: {"insecure": True, "private_address": private}}
                async with transport(own=own, resolver=_NAMES, private_allowed=allowed) as connections:
                    assert (await RegistryClient(connections).resolve(reference)).raw


async def test_another_port_of_a_named_host_is_not_contacted() -> None:
    async with FaultyRegistry() as registry, Recorder() as inside:
        reference = Reference.parse(f"{inside.host}/shop/web:1.4")
        async with transport(registry, own={inside.host: {"insecure": True}}) as connections:
            with pytest.raises(Undecided) as caught:
                await RegistryClient(connections).resolve(reference)
        assert caught.value.reason.code is Code.ADDRESS_NOT_ALLOWED
        assert len(inside.requests) == 0


async def test_dns_rebinding_to_an_internal_address_is_not_contacted() -> None:
    """A separate check would see the first DNS answer, and the connection would use the second."""
    async with Recorder() as inside:
        name = f"rebind.test:{inside.host.rpartition(':')[2]}"
        names = Names(rebind_test=[["1.1.1.1"], ["127.0.0.1"]])
        async with transport(own={name: {"insecure": True}}, resolver=names) as connections:
            client = RegistryClient(connections)
            # Sigward connects to the address that it checked: the network guard of the tests reports the address.
            with pytest.raises(UserWarning, match=r'host "1\.1\.1\.1"'):
                await client.resolve(Reference.parse(f"{name}/shop/web:1.4"))
            assert names.asked["rebind.test"] == 1
            with pytest.raises(Undecided) as caught:
                await client.resolve(Reference.parse(f"{name}/shop/web:1.4"))
        assert caught.value.reason.code is Code.ADDRESS_NOT_ALLOWED
        assert caught.value.reason.found == "127.0.0.1"
        assert len(inside.requests) == 0


@pytest.mark.parametrize("code", [301, 302, 303, 307, 308])
async def test_a_redirect_to_an_internal_address_is_not_followed(code: int) -> None:
    async with FaultyRegistry() as registry, Recorder() as inside:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        registry.inject(faults.redirect(inside.url, code), Kind.MANIFEST)
        async with transport(registry) as connections:
            with pytest.raises(Undecided) as caught:
                await RegistryClient(connections).resolve(image.reference)
        assert (caught.value.reason.code, caught.value.source) == (Code.ADDRESS_NOT_ALLOWED, inside.host)
        assert len(inside.requests) == 0


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "internal.test"])
async def test_a_token_realm_at_an_internal_address_is_not_contacted(host: str) -> None:
    async with FaultyRegistry() as registry, Recorder(body=b'{"token":"t"}') as inside:
        image = ImageBuilder(registry).image("shop/web", "1.4")
        realm = f"http://{host}:{inside.host.rpartition(':')[2]}/token"
        registry.inject(faults.challenge(realm), Kind.MANIFEST)
        async with transport(registry, resolver=_NAMES) as connections:
            with pytest.raises(Undecided) as caught:
                await RegistryClient(connections).resolve(image.reference)
        assert caught.value.reason.code is Code.ADDRESS_NOT_ALLOWED
        assert len(inside.requests) == 0


async def test_a_public_registry_cannot_redirect_to_an_internal_registry_that_a_policy_names() -> None:
    """Sigward may contact the internal registry for its own images only."""
    async with Recorder() as inside:
        connections = transport(inside)
        (public,) = connections.endpoints.of("registry.example.com")
        (internal,) = connections.endpoints.of(inside.host)
        target = internal.url / "v2" / "x"
        from controller.registry.http.calls import Call  # noqa: PLC0415 - used here only

        for endpoint, for_token, may in ((public, False, False), (public, True, False), (internal, False, True)):
            call = Call(endpoint, endpoint.url, "x", 1, "limits.x", for_token=for_token)
            assert connections._may_be_private(call, target) is may


async def test_urls_inside_manifests_are_never_fetched() -> None:
    """A descriptor may name additional addresses of its blob (image specification, "urls")."""
    async with FaultyRegistry() as registry, Recorder(body=b"content") as inside:
        layer = {"mediaType": media_types.SIMPLE_SIGNING, "digest": str(Digest.of(b"content")), "size": 7}
        image = ImageBuilder(registry).image("shop/web", "1.4")
        manifest = {
            "schemaVersion": 2,
            "config": {**layer, "urls": [f"{inside.url}/config"]},
            "layers": [{**layer, "urls": [f"{inside.url}/blob"]}],
        }
        registry.put_manifest("shop/web", json.dumps(manifest).encode(), tag="foreign")
        async with transport(registry, inside) as connections:
            client = RegistryClient(connections)
            found = await client.manifest(image.repository, "foreign")
            assert found
            with pytest.raises(Exception, match="is not in") as caught:
                await client.blob(image.repository, found.layers[0], limit=QUICK.signature_bytes)
            assert isinstance(found.layers[0], Descriptor)
        assert caught.typename == "Refused"
        assert len(inside.requests) == 0
