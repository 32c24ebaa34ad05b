"""Another webhook gives each Pod a label or a pull secret that its template does not have."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from controller.base.model.validity import format_time
from tests.integration.operator.agreement.cluster import DATE, Cluster
from tests.integration.operator.agreement.comparison import Comparison
from tests.integration.operator.agreement.installation import installed
from tests.integration.operator.agreement.situations import Situation
from tests.support.builders.pullsecrets import SHOP, account, pull_secret
from tests.support.drivers.gates import START
from tests.support.drivers.webhook_in_cluster import put, until
from tests.support.scenes.deadlines import DAY
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.slow

FORM, CVE = "deployment", "CVE-2026-1"


def select_by_added_label(cluster: Cluster) -> None:
    cluster.match["objectSelector"] = {"matchLabels": {"mesh": "on"}}
    cluster.pod_patch = [{"op": "add", "path": "/metadata/labels/mesh", "value": "on"}]


def labeled_app(cluster: Cluster) -> Iterator[None]:
    cluster.push("app", CVE)
    select_by_added_label(cluster)
    yield


def labeled_sidecar(cluster: Cluster) -> Iterator[None]:
    cluster.push("app")
    cluster.sidecar = str(cluster.push("proxy", CVE).reference)
    select_by_added_label(cluster)
    yield


def unpinned_sidecar(cluster: Cluster) -> Iterator[None]:
    cluster.settings["mutate"] = False
    yield from labeled_sidecar(cluster)


def private_sidecar(cluster: Cluster) -> Iterator[None]:
    cluster.push("app")
    cluster.sidecar = str(cluster.push("proxy", CVE).reference)
    cluster.registry.authentication = TokenAuthentication(SHOP, Account("", "", pull=("shop/app",)))
    put(cluster.api, pull_secret("mesh", cluster.registry.host, namespace=FORM), account(namespace=FORM))
    cluster.pod_patch = [{"op": "add", "path": "/spec/imagePullSecrets", "value": [{"name": "mesh"}]}]
    yield


@pytest.mark.parametrize("situation", [labeled_app, labeled_sidecar, unpinned_sidecar, private_sidecar])
async def test_the_deadline_is_announced_until_it_is_averted(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, situation: Situation
) -> None:
    async with installed(Cluster(api, faulty_registry, (FORM,)), situation, tmp_path, monkeypatch) as site:
        assert (await site.refused(), await site.refused_at(DATE + 5)) == (set(), {FORM})
        ahead = Comparison(site, "", set(), {FORM})
        await ahead.check_status()
        if situation is not private_sidecar:  # commands read no pull secrets
            await ahead.check_commands()

        site.cluster.ignored = [{"id": CVE, "until": format_time(DATE + 30 * DAY), "reason": "not reachable"}]
        site.cluster.apply_policy()
        await site.go_to(START)
        assert not await site.refused_at(DATE + 5)
        await Comparison(site, "", set(), set()).check_status()


@pytest.mark.parametrize("by_digest", [False, True])
async def test_the_deadline_ends_when_the_template_gets_another_image(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, by_digest: bool
) -> None:
    async with installed(Cluster(api, faulty_registry, ("statefulset",)), labeled_app, tmp_path, monkeypatch) as site:
        image = site.cluster.push("app" if by_digest else "new")
        site.cluster.app = f"{image.reference}@{image.digest}" if by_digest else str(image.reference)
        changed = site.cluster.objects("statefulset")[0]
        changed["status"]["updateRevision"] = "2"
        api.put("statefulsets", changed)
        await site.go_to(START)
        assert not await site.refused_at(DATE + 5)
        await Comparison(site, "", set(), set()).check_status()


@pytest.mark.parametrize("gap", ["between two runs", "long outage"])
async def test_the_owner_is_told_once(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, gap: str
) -> None:
    form = FORM if gap == "long outage" else "cronjob"
    async with installed(Cluster(api, faulty_registry, (form,)), labeled_app, tmp_path, monkeypatch) as site:
        await until(lambda: site.receiver.documents)
        if gap == "long outage":
            faulty_registry.inject(faults.status(503))
            await site.go_to(START + 1.25 * DAY)
            faulty_registry.heal()
        else:
            await site.cluster.start(site.webhook, form)
        await site.go_to(START)
        await Comparison(site, "", set(), {form}).check_status()
    (told,) = site.receiver.documents
    assert "may be refused" in told["message"]
