"""Every form of workload in every situation: today, in an outage, around its date, and after its last Pod is lost."""

import time
from pathlib import Path

import pytest

from controller.cli import COMMANDS
from tests.integration.operator.agreement.cluster import DATE, FORMS, RESTING, WITHOUT_TEMPLATE, Cluster
from tests.integration.operator.agreement.commands import ON_CLUSTERS, ON_MANIFESTS, ON_NAMES, WITHOUT_PREDICTION
from tests.integration.operator.agreement.comparison import Comparison
from tests.integration.operator.agreement.differences import ACCEPTED, PAGE
from tests.integration.operator.agreement.installation import Installation, installed
from tests.integration.operator.agreement.situations import SITUATIONS
from tests.support.scenes.shared_evidence import coverage
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry


async def check_outage(site: Installation, situation: str) -> None:
    is_covered = set(coverage(site.operator)) <= {"covered"}
    site.cluster.registry.inject(faults.status(503))
    can_start = not await site.refused_at(time.time())
    site.cluster.registry.heal()
    if "tag moved" not in situation:  # the count is of images, and has the running digest beside the tag's
        assert is_covered == can_start


@pytest.mark.parametrize(
    ("situation", "forms"),
    [
        pytest.param("aging sidecar", ("statefulset",), id="quick"),
        pytest.param("unsafeKeepTag, app", ("custom",), id="no template", marks=pytest.mark.slow),
        *(pytest.param(name, tuple(FORMS), id=name, marks=pytest.mark.slow) for name in SITUATIONS),
    ],
)
async def test_predictions_agree_with_the_webhook(
    api: ApiServer,
    faulty_registry: FaultyRegistry,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    situation: str,
    forms: tuple[str, ...],
) -> None:
    async with installed(Cluster(api, faulty_registry, forms), SITUATIONS[situation], tmp_path, monkeypatch) as site:
        refused, later = await site.refused(), await site.refused_at(DATE + 5)
        assert later == refused or await site.refused_at(DATE - 5) == refused
        today = Comparison(site, situation, refused, later)
        await today.check_status()
        await today.check_commands()
        if forms != ("custom",):
            await today.check_manifests()
            await today.check_names()
        await check_outage(site, situation)

        if later != refused:
            await site.go_to(DATE + 5)
            await Comparison(site, situation, later, later).check_status()
        if later:
            for form in set(forms) - RESTING - WITHOUT_TEMPLATE:
                await site.cluster.lose_pod(site.webhook, form)
            await site.go_to(DATE + 5)
            without_pods = Comparison(site, situation, later, later, has_lost_pod=True)
            await without_pods.check_status()
            await without_pods.check_commands()


def test_every_command_is_compared_or_gives_no_verdict() -> None:
    assert sorted([*{*ON_MANIFESTS, *ON_NAMES, *ON_CLUSTERS}, *WITHOUT_PREDICTION]) == sorted(COMMANDS)


def test_the_manual_has_each_accepted_difference() -> None:
    assert [sentence for sentence in ACCEPTED if sentence not in PAGE.read_text(encoding="utf-8")] == []
