"""The additional hosts of a registry: token service, storage, and a registry to which it forwards."""

import re
from pathlib import Path

import pytest
import yaml
from pydantic import ValidationError

from controller.base.settings import Limits, RegistrySettings
from controller.registry.http.endpoints import Endpoints, hosts_setting
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.pinning import ADMITTED, create_pod, pod_verdict
from tests.support.drivers.webhook import Webhook
from tests.support.servers import faults
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.servers import Recorder
from tests.support.servers.zoo import ZooRegistry
from tests.support.servers.zoo_profiles import GITLAB, Oddity, Profile
from tests.support.signers.keys import signing_key

KEY = signing_key("release")
POLICIES = {"corp": policy(authorities=[authority("release", KEY)])}
FORWARDING = Profile("forwarding", 404, (Oddity.FORWARDS_MANIFESTS,), storage="another registry")


@pytest.mark.slow
@pytest.mark.parametrize("path", ["shop/web", "private/web"])
async def test_the_setting_in_the_refusals_leads_to_the_admission(tmp_path: Path, path: str) -> None:
    login = tmp_path if path == "private/web" else None
    async with ZooRegistry(GITLAB) as registry:
        image = ImageBuilder(registry).image(path, "1")
        Signer(registry).sign(image, KEY, style=Style.BUNDLE)
        hosts: tuple[str, ...] = ()
        for server in (registry, registry.token_service, registry.storage):
            async with Webhook(tmp_path / str(len(hosts)), POLICIES, registry.settings(login, hosts)) as webhook:
                response = await create_pod(webhook, image.reference)
            assert (response.allowed, len(server.requests)) == (False, 0)
            # The refusal takes a registry on loopback for the node's, so its own setting is only in the audit line.
            text = webhook.audit.getvalue() if server is registry else " ".join(response.message.split())
            printed = re.search(r"\.hosts: \[(.*?)\]", text)
            assert printed, response.message
            hosts = tuple(printed[1].split(", "))
        assert hosts == (registry.host, registry.token_host, registry.storage.host)
        async with Webhook(tmp_path / "all", POLICIES, registry.settings(login, hosts)) as webhook:
            assert await pod_verdict(webhook, image.reference) == ADMITTED
            direct = f"{registry.storage.host}/backend/{path}:1"
            assert await pod_verdict(webhook, direct) == (False, ["AddressNotAllowed"]), "it is listed for one registry"


def test_the_list_for_ecr_contains_its_bucket() -> None:
    name = "123456789012.dkr.ecr.eu-west-1.amazonaws.com"
    bucket = "prod-eu-west-1-starport-layer-bucket.s3.eu-west-1.amazonaws.com"
    assert hosts_setting(Endpoints({}).of(name)[0], name) == f"registries.{name}.hosts: [{name}, {bucket}]"


@pytest.mark.parametrize("host", ["[fd00::5]:5000", "[fd00::5]", "10.0.0.5:5000", "minio:9000"])
def test_the_advised_list_is_a_valid_setting(host: str) -> None:
    advised = hosts_setting(Endpoints({}).of("registry.corp.example")[0], host).partition(": ")[2]
    assert RegistrySettings(hosts=yaml.safe_load(advised)).hosts == (host,)


@pytest.mark.parametrize("host", ["*.corp.example", "https://s3.corp.example", "s3.corp.example/bucket", ""])
def test_hosts_are_literal(host: str) -> None:
    assert RegistrySettings(hosts=("S3.corp.example:443", "minio:9000")).hosts == ("s3.corp.example", "minio:9000")
    with pytest.raises(ValidationError, match="a host with an optional port"):
        RegistrySettings(hosts=(host,))


async def test_a_challenge_behind_a_redirect_is_answered_without_the_login(tmp_path: Path) -> None:
    async with ZooRegistry(FORWARDING) as front, Webhook(tmp_path / "app", POLICIES, front.settings(tmp_path)) as webhook:
        front.storage.authentication = TokenAuthentication(Account("", "", pull=("backend/shop/*",)))
        signed, unsigned, private = (ImageBuilder(front).image(path, "1") for path in ("shop/a", "shop/b", "private/c"))
        for image in (signed, private):
            Signer(front).sign(image, KEY, style=Style.BUNDLE)
        assert await pod_verdict(webhook, signed.reference) == ADMITTED
        assert await pod_verdict(webhook, unsigned.reference) == (False, ["NoEvidence"])
        refusal = await create_pod(webhook, private.reference)
    assert not refusal.allowed
    assert "mirrors" in refusal.message
    assert [each.authorized for each in front.storage.requests.of(Kind.TOKEN)][:3] == [False] * 3
    own, other = ({each.headers["Authorization"] for each in host.requests.authorized} for host in (front, front.storage))
    assert own.isdisjoint(other)


@pytest.mark.parametrize(
    ("prefix", "body", "code"),
    [
        ("", b'{"errors":[{"code":"MANIFEST_UNKNOWN"}]}', "NoEvidence"),
        ("", b"<Error><Code>NoSuchKey</Code></Error>", "RegistryError"),
        ("/bucket", b'{"errors":[{"code":"MANIFEST_UNKNOWN"}]}', "RegistryError"),
    ],
)
async def test_only_a_registry_can_say_404_behind_a_redirect(
    tmp_path: Path, faulty_registry: FaultyRegistry, prefix: str, body: bytes, code: str
) -> None:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    async with Recorder(404, body) as other:
        faulty_registry.inject(faults.redirect(other.url + prefix), path=r"\.sig$")
        settings = local(faulty_registry.host, other.host, limits=Limits(lame_duck=0))
        async with Webhook(tmp_path, POLICIES, settings) as webhook:
            assert await pod_verdict(webhook, image.reference) == (False, [code])
