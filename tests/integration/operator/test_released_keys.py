"""Versions up to 0.3.0 stored responses under the scope of all pull secrets."""

import base64
from pathlib import Path
from unittest.mock import patch

import msgspec
import pytest

from controller.registry.client import RegistryClient
from tests.support.builders import pullsecrets
from tests.support.builders.reviews import pod, review
from tests.support.drivers.cluster import running_pod
from tests.support.drivers.webhook_in_cluster import put
from tests.support.scenes.shared_evidence import ADMITTED, HOUR, UNKNOWN, Installation
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry

LOGIN = pullsecrets.of("login")
pytestmark = pytest.mark.slow


@pytest.fixture
async def site(api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path) -> Installation:
    site = Installation(api, faulty_registry, tmp_path)
    put(api, pullsecrets.pull_secret("login", "other.example"))
    site.run("web", imagePullSecrets=LOGIN)
    with patch.object(RegistryClient, "scope_of", lambda client, _: client.scope):
        await site.operate()
    site.clock.pass_(HOUR)
    return site


async def test_they_bridge_an_outage_until_a_workload_with_the_same_logins_is_rejected(site: Installation) -> None:
    site.fail()
    async with site.replica() as replica:
        assert await pullsecrets.workload_verdict(replica, site.image, imagePullSecrets=LOGIN) == ADMITTED
        site.fail(status=401)
        assert await pullsecrets.workload_verdict(replica, site.image) == (False, ["Unauthorized"])
        site.fail()
        assert await pullsecrets.workload_verdict(replica, site.image, imagePullSecrets=LOGIN) == UNKNOWN


async def test_the_operator_removes_them_after_a_rejection(site: Installation) -> None:
    site.fail(status=401)
    await site.operate()
    site.fail()
    async with site.replica() as replica:
        assert await pullsecrets.workload_verdict(replica, site.image, imagePullSecrets=LOGIN) == UNKNOWN


async def test_the_operator_replaces_them(site: Installation) -> None:
    released = {key for _, answers in site.secrets() for key in answers}
    await site.operate()
    present = {key for _, answers in site.secrets() for key in answers}
    assert present != released
    assert len(present) == len(released)


async def add_workload_with_equal_logins(site: Installation) -> None:
    put(site.api, pullsecrets.pull_secret("second", "third.example"))
    twin = running_pod("twin", f"{site.image.reference}@{site.image.digest}", owner="twin")
    twin["spec"]["imagePullSecrets"] = pullsecrets.of("second")
    site.api.put("pods", twin)
    with patch.object(RegistryClient, "scope_of", lambda client, _: client.scope):
        await site.operate()
    site.clock.pass_(HOUR)


async def test_it_removes_a_deleted_tag_for_all_workloads_that_have_shared_its_lookup(site: Installation) -> None:
    await add_workload_with_equal_logins(site)
    site.registry.delete_tag(site.image.path, "1")
    site.registry.inject(faults.slow(0.3))
    await site.operate()
    site.fail()
    async with site.replica() as replica:
        for secrets in (LOGIN, pullsecrets.of("second")):
            document = pod(str(site.image.reference))
            document["spec"]["imagePullSecrets"] = secrets
            assert not (await replica.mutate(review(document))).patch


async def test_it_also_removes_them_for_a_workload_that_has_shared_the_lookup_of_another(site: Installation) -> None:
    await add_workload_with_equal_logins(site)
    await site.operate()
    for secret, answers in site.secrets():  # as if the new listings were dropped, or removed after a rejection
        kept = {key: each for key, each in answers.items() if each.time < site.clock() or not each.needs}
        site.api.put("secrets", {**secret, "data": {"answers.v1": base64.b64encode(msgspec.msgpack.encode(kept)).decode()}})
    site.fail()
    async with site.replica() as replica:
        for secrets in (LOGIN, pullsecrets.of("second")):
            assert await pullsecrets.workload_verdict(replica, site.image, imagePullSecrets=secrets) == UNKNOWN
