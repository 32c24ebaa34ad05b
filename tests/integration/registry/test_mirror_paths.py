"""A mirror that has a registry's repositories below a path, as a proxy project of Harbor does."""

import json
from pathlib import Path
from urllib.parse import parse_qs

import pytest
import yaml

from controller.base.errors import Invalid
from controller.base.model.attachments import EvidenceKind
from controller.base.model.reference import Reference
from controller.base.settings import RegistrySettings
from controller.registry.auth.credentials import DockerConfigFile
from controller.registry.client import RegistryClient
from controller.registry.http.endpoints import Endpoints, all_hosts
from controller.registry.rounds import discover_all
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.clients import transport
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.servers import faults
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

_SIGNATURES = frozenset({EvidenceKind.SIGNATURES})


@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
async def test_tag_and_evidence_are_read_below_the_path(
    faulty_registry: FaultyRegistry, tmp_path: Path, style: Style
) -> None:
    upstream = faulty_registry
    upstream.inject(faults.status(400))
    async with FaultyRegistry() as harbor:
        image = ImageBuilder(harbor).image("proxy/cache/shop/web", "1")
        Signer(harbor).sign(image, signing_key(), style=style, docker_reference=f"{upstream.host}/shop/web")
        reach = {"insecure": True, "privateAddress": True}
        registries = {upstream.host: {**reach, "mirrors": [f"{harbor.host}/proxy/cache"]}, harbor.host: reach}
        signature = {"signedName": "Repository"} if style is Style.TAG else {}
        require = [{"name": "a", "signature": signature}, {"name": "b", "config": {"validations": [{"expression": "true"}]}}]
        settings, policies = tmp_path / "settings.yaml", tmp_path / "policy.yaml"
        settings.write_text(yaml.safe_dump({"registries": registries}), encoding="utf-8")
        document = policy(authorities=[authority("release", signing_key())], require=require)
        policies.write_text(yaml.safe_dump(document), encoding="utf-8")
        ran = await sigward("verify", f"{upstream.host}/shop/web:1", "--config", settings, "--policy", policies)
    assert ran.code == 0, ran.out + ran.err
    assert str(image.digest) in ran.out


async def test_the_login_and_the_token_are_for_the_name_at_the_mirror(
    faulty_registry: FaultyRegistry, tmp_path: Path
) -> None:
    account = Account("robot", "secret", pull=("cache/*",))
    async with FaultyRegistry(authentication=TokenAuthentication(account)) as harbor:
        image = ImageBuilder(harbor).image("cache/web", "1")
        logins = tmp_path / "config.json"
        login = {"username": "robot", "password": "secret"}
        logins.write_text(json.dumps({"auths": {f"{harbor.host}/cache": login}}), encoding="utf-8")
        own = {faulty_registry.host: {"mirrors": (f"{harbor.host}/cache",)}}
        async with transport(faulty_registry, harbor, own=own) as connections:
            client = RegistryClient(connections, DockerConfigFile(logins))
            assert (await client.resolve(Reference.parse(f"{faulty_registry.host}/web:1"))).digest == image.digest
    assert not faulty_registry.requests


async def test_the_registry_itself_is_asked_without_the_path(faulty_registry: FaultyRegistry) -> None:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    own = {faulty_registry.host: {"mirrors": (f"{faulty_registry.host}/cache",)}}
    async with transport(faulty_registry, own=own) as connections:
        assert (await RegistryClient(connections).resolve(image.reference)).digest == image.digest


def test_only_the_host_of_a_mirror_counts_as_named_in_the_settings() -> None:
    assert all_hosts({"a.example": RegistrySettings(mirrors=("b.example:5000/cache",))}) == {"a.example", "b.example"}


@pytest.mark.parametrize("path", ["", "cache/", "../v1", "Cache", "a:1", "a@b", "a?b", "*"])
def test_an_invalid_path_is_a_settings_error(path: str) -> None:
    with pytest.raises(Invalid, match="a host with an optional port and path") as caught:
        Endpoints({"a.example": RegistrySettings(mirrors=(f"b.example/{path}",))})
    assert caught.value.field == "registries.a.example.mirrors"


@pytest.mark.parametrize("is_complete", [True, False])
async def test_every_request_to_a_mirror_names_the_registry(faulty_registry: FaultyRegistry, *, is_complete: bool) -> None:
    """One mirror may serve several registries, and tell them apart by containerd's parameter `ns`."""
    async with FaultyRegistry(page_size=1) as mirror:
        image = ImageBuilder(mirror).image("shop/web", "1")
        Signer(mirror).sign(image, signing_key("a"), signing_key("b"), style=Style.BUNDLE)
        own = {faulty_registry.host: {"mirrors": (mirror.host,), "mirrors_complete": is_complete}}
        async with transport(faulty_registry, mirror, own=own) as connections:
            client, reference = RegistryClient(connections), Reference.parse(f"{faulty_registry.host}/shop/web:1")
            digest = (await client.resolve(reference)).digest
            found = await discover_all(client, [reference.repository], digest, connections.limits, _SIGNATURES)
    assert len(found.attachments) == 2
    assert {tuple(parse_qs(each.query).get("ns", ())) for each in mirror.requests} == {(faulty_registry.host,)}
    assert not any(each.query for each in faulty_registry.requests)
