"""A key with `/*` rotates while replicas and the operator run."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings.kms import KmsSettings
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.builders.key_versions import ALL_VERSIONS, version
from tests.support.drivers.cluster import CTP, running_pod
from tests.support.drivers.commandline import run
from tests.support.drivers.gates import policy
from tests.support.drivers.webhook_in_cluster import PATIENCE, asked, until
from tests.support.scenes.shared_evidence import Installation
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.servers.transit import Transit, serving_transit

pytestmark = pytest.mark.slow


@pytest.fixture
async def transit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Transit]:
    async with serving_transit(tmp_path, monkeypatch) as engine:
        yield engine


@pytest.fixture
async def site(tmp_path: Path) -> AsyncIterator[Installation]:
    """A cluster with a running image that version 1 has signed."""
    async with ApiServer() as api, FaultyRegistry() as registry:
        made = Installation(api, registry, tmp_path)
        made.settings = made.settings.model_copy(update={"kms": KmsSettings(refresh=1)})
        yield made


def trust(site: Installation, *names: str) -> None:
    site.api.put(CTP, policy(authorities=[{"name": "release", "keys": [{"kms": name} for name in names]}]))


def history(site: Installation) -> list[str]:
    repositories = [own for each in site.api.all("signerhistories") for own in each["spec"]["repositories"]]
    return [signer["signer"] for own in repositories for signer in own["signers"]]


def listed_versions(site: Installation) -> int:
    (stored,) = site.api.all(CTP)
    return sum(len(each["keys"]) for each in stored.get("status", {}).get("authorities", ()))


def changes(site: Installation) -> list[Any]:
    return [each["note"] for each in site.api.all("events") if each["reason"] in {"SignerChanged", "SignerSpreading"}]


async def test_a_rotation_during_an_outage_refuses_no_running_image(site: Installation, transit: Transit) -> None:
    trust(site, ALL_VERSIONS)
    async with site.operator(), site.replica() as replica:
        assert (await asked(replica, site.image))[0]
        site.fail()
        transit.rotate(version(2))
        changed = ("sigward_trusted_root_refreshes_total", {"root": ALL_VERSIONS, "outcome": "changed"})
        await until(lambda: replica.app.telemetry.registry.get_sample_value(*changed) == 2)
        await until(lambda: listed_versions(site) == 2)
        # The replica compiles its policies a moment after the refresh.
        for _ in range(8):
            assert (await asked(replica, site.image))[0]
            await asyncio.sleep(0.25)
    assert (await site.verdict())[0]


async def test_neither_the_switch_nor_a_rotation_is_a_change_of_signer(
    site: Installation, transit: Transit, tmp_path: Path
) -> None:
    trust(site, "hashivault://release/1")
    async with site.operator():
        await until(lambda: len(history(site)) == 1)
        for name, number in ((ALL_VERSIONS, 2), ("openbao://release/*", 3)):
            trust(site, name)
            transit.rotate(version(number))
            await until(lambda number=number: listed_versions(site) == number)  # type: ignore[misc]
            deploy(site, number)
            await until(lambda name=name: name in history(site))  # type: ignore[misc]

        # Another key is reported, and nothing before it.
        keys = [{"kms": ALL_VERSIONS}, {"pem": version(9).public_pem}]
        site.api.put(CTP, policy(authorities=[{"name": "release", "keys": keys}]))
        await until(lambda: listed_versions(site) == 4)
        deploy(site, 9)
        await until(lambda: changes(site))
    (change,) = changes(site)
    assert change.endswith(f"since today by key SHA256:{version(9).fingerprint[:12]}…")
    shown = await asyncio.to_thread(run, "history", "--kubeconfig", site.api.kubeconfig(tmp_path, "shop"))
    assert ALL_VERSIONS in shown.out


async def test_a_policy_change_during_a_verification_is_no_change_of_signer(site: Installation, transit: Transit) -> None:
    patient = site.settings.limits.model_copy(update={"follow_timeout": PATIENCE, "read_timeout": PATIENCE})
    site.settings = site.settings.model_copy(update={"limits": patient})
    transit.rotate(version(2))
    trust(site, "hashivault://release/1")
    async with site.operator():
        await until(lambda: len(history(site)) == 1)
        (first_version,) = history(site)
        site.api.delete("pods", "web", "shop")  # or its image would add the name with `/*` to the history
        trust(site, ALL_VERSIONS)
        await until(lambda: listed_versions(site) == 2)

        released = asyncio.Event()
        image = deploy(site, 2)
        held = site.registry.inject(faults.held_until(released), path=image.digest.hex)
        await until(lambda: held.hits)
        trust(site, "hashivault://missing/*")
        await until(lambda: "key hashivault://missing/* cannot be used" in str(site.api.all(CTP)))
        released.set()
        await until(lambda: str(image.digest) in str(site.api.all("signerhistories")))
    assert changes(site) == []
    assert history(site) == [first_version, ALL_VERSIONS]


async def test_a_version_that_is_also_a_pem_is_no_new_signer_after_a_restart(site: Installation, transit: Transit) -> None:
    trust(site, ALL_VERSIONS)
    async with site.operator():
        await until(lambda: history(site))
    transit.rotate(version(2))
    keys = [{"kms": ALL_VERSIONS}, {"pem": version(2).public_pem}]
    site.api.put(CTP, policy(authorities=[{"name": "release", "keys": keys}]))
    image = deploy(site, 2)
    transit.delay = 2
    async with site.operator():
        await until(lambda: str(image.digest) in str(site.api.all("signerhistories")))
    assert (changes(site), history(site)) == ([], [ALL_VERSIONS])


def deploy(site: Installation, number: int) -> Image:
    """Run a new image of `shop/web` that this version has signed."""
    image = ImageBuilder(site.registry).image("shop/web", str(number), content=bytes(number))
    Signer(site.registry).sign(image, version(number))
    site.api.put("pods", running_pod(f"web-{number}", str(image.pinned)))
    return image
