"""Registries that count pulls, as Docker Hub does."""

import time
from pathlib import Path

import pytest

from controller.base.errors import Code, Undecided
from controller.registry.auth.credentials import DockerConfigFile
from controller.registry.client import RegistryClient
from controller.registry.cosign_tags import cosign_tag
from controller.registry.transport import RegistryTransport
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.clients import transport
from tests.support.drivers.gates import Clock, authority, policy
from tests.support.drivers.pinning import ADMITTED, pod_verdict
from tests.support.drivers.webhook import Webhook
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.zoo import PULL_LIMIT, ZooRegistry
from tests.support.servers.zoo_profiles import DOCKER_HUB
from tests.support.signers.keys import signing_key

KEY = signing_key("release")
POLICIES = {"corp": policy(authorities=[authority("release", KEY)])}


@pytest.mark.slow
@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
async def test_two_replicas_need_two_pulls_in_six_hours(tmp_path: Path, style: Style) -> None:
    """Every admission finds the tag expired, and every second admission also the evidence."""
    clock = Clock(time.time())
    async with (
        ZooRegistry(DOCKER_HUB) as hub,
        Webhook(tmp_path / "a", POLICIES, hub.settings(), clock) as first,
        Webhook(tmp_path / "b", POLICIES, hub.settings(), clock) as second,
    ):
        image = ImageBuilder(hub).image("shop/web", "1")
        Signer(hub).sign(image, KEY, style=style)
        for _ in range(6 * 12):
            assert [await pod_verdict(replica, image.reference) for replica in (first, second)] == [ADMITTED] * 2
            clock.pass_(301)
        metrics = (await first.get("/metrics")).text
    assert hub.pulls == 2 < PULL_LIMIT / 10
    for part, value in (("limit", 100), ("remaining", 98)):
        assert f'sigward_registry_rate_limit{{login="false",part="{part}",registry="{hub.host}"}} {value}.0' in metrics


async def test_a_kept_manifest_counts_only_while_its_tag_names_it(tmp_path: Path) -> None:
    clock = Clock(time.time())
    async with ZooRegistry(DOCKER_HUB) as hub, Webhook(tmp_path, POLICIES, hub.settings(), clock) as webhook:
        image = ImageBuilder(hub).image("shop/web", "1")

        async def later() -> tuple[bool, list[str]]:
            clock.pass_(601)
            return await pod_verdict(webhook, image.reference)

        Signer(hub).sign(image, KEY)
        assert await later() == ADMITTED
        hub.delete_tag(image.path, cosign_tag(image.digest, "sig"))
        assert await later() == (False, ["NoEvidence"])
        Signer(hub).sign(image, signing_key("other"))
        assert await later() == (False, ["WrongKey"])
        Signer(hub).sign(image, KEY)
        assert await later() == ADMITTED


async def test_a_kept_manifest_is_not_given_to_a_caller_without_access(tmp_path: Path) -> None:
    async with ZooRegistry(DOCKER_HUB) as hub, RegistryTransport(hub.settings(tmp_path)) as connections:
        image = ImageBuilder(hub).image("private/web", "1")
        owner = RegistryClient(connections, DockerConfigFile(tmp_path / "config.json"))
        assert await owner.resolve(image.pinned) == await owner.resolve(image.pinned)
        assert hub.pulls == 1
        with pytest.raises(Undecided) as caught:
            await RegistryClient(connections).resolve(image.pinned)
    assert caught.value.reason.code is Code.UNAUTHORIZED


@pytest.mark.parametrize(
    ("headers", "is_repeated"),
    [
        ({"ratelimit-remaining": "0;w=21600"}, False),
        ({"ratelimit-remaining": "0", "ratelimit-reset": "600"}, False),
        ({"ratelimit-remaining": "0", "ratelimit-reset": "0"}, True),
        ({"ratelimit-remaining": "0", "retry-after": "0"}, True),
        ({"ratelimit-remaining": "7;w=21600", "ratelimit-reset": "600"}, True),
        ({"ratelimit-remaining": "0x"}, True),
    ],
)
async def test_a_request_is_not_repeated_while_the_quota_is_used_up(
    faulty_registry: FaultyRegistry, headers: dict[str, str], *, is_repeated: bool
) -> None:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    fault = faulty_registry.inject(faults.status(429, headers))
    async with transport(faulty_registry) as connections:
        with pytest.raises(Undecided) as caught:
            await RegistryClient(connections).resolve(image.reference)
    assert (caught.value.reason.code, fault.hits > 1) == (Code.RATE_LIMITED, is_repeated)
