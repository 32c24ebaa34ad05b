"""`status` names an unavailable registry, and its images are verified again when it responds, without a full round."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Settings
from controller.base.settings.operator import ReverificationSettings
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.drivers.clocks import PATIENT
from tests.support.drivers.cluster import CTP, NAMESPACE, QUICK, condition, operating, running_pod, webhook_configuration
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook_in_cluster import named, put, until
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key


@pytest.fixture
def settings(api: ApiServer, faulty_registry: FaultyRegistry) -> Settings:
    """The settings for a cluster in which three workloads run two Pods each."""
    key = signing_key("release")
    put(api, named("shop"), policy(authorities=[authority("release", key)]))
    api.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
    api.put("deployments", {"metadata": {"name": "sigward", "namespace": NAMESPACE}})
    for name in ("broken", "unsigned", "web"):
        image = ImageBuilder(faulty_registry).image(f"shop/{name}", "1")
        if name != "unsigned":
            Signer(faulty_registry).sign(image, key)
        for suffix in "ab":
            api.put("pods", running_pod(f"{name}-{suffix}", str(image.reference), owner=name))
    reverification = ReverificationSettings(follow=0.1, probe=0.1)
    return local(faulty_registry.host, limits=QUICK.model_copy(update={"retries": 0}), reverification=reverification)


def status(api: ApiServer) -> dict[str, Any]:
    return dict((api.get("clustertrustpolicies", "corp") or {}).get("status", {}))


def counts(api: ApiServer) -> list[int | None]:
    return [status(api).get("images", {}).get(name) for name in ("passing", "failing", "undecided")]


def has_outage(api: ApiServer) -> bool:
    return any(each["type"] == "RegistryUnavailable" for each in status(api).get("conditions", ()))


@pytest.mark.slow
async def test_undecided_images_are_verified_again_when_the_registry_answers(
    api: ApiServer, faulty_registry: FaultyRegistry, settings: Settings, tmp_path: Path
) -> None:
    faulty_registry.inject(faults.status(503))
    async with operating(api, tmp_path, settings) as operator:
        await until(lambda: counts(api)[2] == 3 and has_outage(api))
        faulty_registry.heal()
        faulty_registry.inject(faults.status(503), path="/broken/")
        await until(lambda: counts(api) == [1, 1, 1])
        faulty_registry.heal()
        await until(lambda: counts(api) == [2, 1, 0] and not has_outage(api))
        assert operator.telemetry.registry.get_sample_value("sigward_reverification_rounds_total", {"outcome": "done"}) == 1


@pytest.mark.slow
async def test_status_names_an_outage_before_the_first_round_has_ended(
    api: ApiServer, faulty_registry: FaultyRegistry, settings: Settings, tmp_path: Path
) -> None:
    faulty_registry.inject(faults.hang(), path="/web/")
    faulty_registry.inject(faults.status(503))
    limits = settings.limits.model_copy(update=PATIENT)
    async with operating(api, tmp_path, settings.model_copy(update={"limits": limits})):
        await until(lambda: has_outage(api))
        assert "images" not in status(api)
        done = await sigward("status", "--kubeconfig", str(api.kubeconfig(tmp_path)))
        assert (done.code, "policies with an unavailable registry (1)" in done.lines[-1]) == (1, True)


@pytest.mark.slow
async def test_status_names_a_registry_that_fails_between_two_rounds(
    api: ApiServer, faulty_registry: FaultyRegistry, settings: Settings, tmp_path: Path
) -> None:
    command = ("status", "-n", NAMESPACE, "--kubeconfig", str(api.kubeconfig(tmp_path)))
    async with operating(api, tmp_path, settings):
        await until(lambda: counts(api) == [2, 1, 0])
        faulty_registry.inject(faults.status(503))
        await until(lambda: has_outage(api))
        done = await sigward(*command)
        assert done.code == 1
        assert f"registry {faulty_registry.host} is unavailable" in " ".join(done.out.split())
        assert "policies with an unavailable registry (1)" in done.out
        assert f"→ restore these registries: {faulty_registry.host}" in done.lines
        (corp,) = (await sigward(*command, "-o", "json")).document["resources"]
        assert corp["outage"].endswith("Other images are denied")

        faulty_registry.heal()
        faulty_registry.inject(faults.status(401))  # a registry that rejects credentials is available
        await until(lambda: not has_outage(api))
        assert "unavailable" not in (await sigward(*command)).out


@pytest.mark.slow
async def test_a_policy_that_only_revokes_keys_has_no_outage(
    api: ApiServer, faulty_registry: FaultyRegistry, settings: Settings, tmp_path: Path
) -> None:
    put(api, policy("revocation", mode="Audit", revoked={"keys": [f"sha256:{'5b' * 32}"]}))
    faulty_registry.inject(faults.status(503))
    async with operating(api, tmp_path, settings):
        await until(lambda: has_outage(api) and "images" in (api.get(CTP, "revocation") or {}).get("status", {}))
        assert condition(api, CTP, "revocation", "RegistryUnavailable") == {}
