"""The operator's series for single workloads follow a passing date, and outlast an outage and a change of the leader."""

import time
from pathlib import Path
from typing import Final

import pytest

from controller.operator.process import OperatorProcess
from tests.support.drivers.commandline import sigward
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.failing_workloads import listed
from tests.support.scenes.scanned_teams import DAY, MAX_AGE, Teams
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.slow

BOTH: Final = {"failing ReplicaSet/legacy", "deadline ReplicaSet/web"}


@pytest.fixture
def teams(api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Teams:
    monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig(tmp_path / "user")))
    teams = Teams(api, faulty_registry, tmp_path)
    teams.run("shop", "web", teams.image("apps/web", 5 * DAY, "CVE-2026-1"))
    teams.run("shop", "legacy", teams.image("apps/legacy"))
    return teams


def series(operator: OperatorProcess) -> set[str]:
    gauges = {"failing": operator.telemetry.workload_failing, "deadline": operator.telemetry.workload_deadline}
    return {
        f"{name} {sample.labels['workload']}"
        for name, gauge in gauges.items()
        for family in gauge.collect()
        for sample in family.samples
    }


async def test_without_the_setting_no_metric_names_a_workload_or_a_finding(teams: Teams) -> None:
    async with teams.operator(is_on=False) as operator:
        assert (await listed(cannotRestart=1))["deadlines"]
        text = operator.telemetry.render().decode()
    assert [name for name in ("legacy", "apps/web", "ReplicaSet/", "CVE-2026-1") if name in text] == []


async def test_a_failure_takes_the_place_of_its_deadline(teams: Teams) -> None:
    async with teams.operator() as operator:
        await until(lambda: series(operator) == BOTH)
        # The passing scan becomes too old in three seconds.
        teams.require_scans(max_age=int(time.time()) - teams.now + MAX_AGE - 5 * DAY + 3)

        def is_refused() -> bool:
            assert len(series(operator)) == 2, "the workload has one of the two series at any time"
            return "failing ReplicaSet/web" in series(operator)

        await until(is_refused)


async def test_an_outage_ends_no_series_and_a_deletion_does(teams: Teams) -> None:
    async with teams.operator() as operator:
        await until(lambda: series(operator) == BOTH)
        teams.registry.inject(faults.status(503))
        await sigward("recheck")
        await until(lambda: operator.telemetry.registry.get_sample_value("sigward_failing_workloads") == 0)
        assert series(operator) == BOTH
        teams.delete("shop", "legacy")
        await until(lambda: series(operator) == {"deadline ReplicaSet/web"})


async def test_a_new_leader_exports_an_incomplete_list_before_it_has_listed_the_pods(teams: Teams) -> None:
    # The first leader can store only two of three failures.
    for name in ("a", "b"):
        teams.run("pay", name, teams.image(f"apps/{name}"))
    async with teams.operator(listed_images=2):
        assert (await listed(cannotRestart=3))["deadlines"]

    # The second leader gets no list of Pods.
    teams.api.faults["pods"] = 500
    async with teams.operator() as operator:
        await until(lambda: series(operator) == {*BOTH, "failing ReplicaSet/a"})

        # Its first round ends the series of a namespace that has no workloads anymore.
        teams.delete("pay", "a")
        teams.delete("pay", "b")
        del teams.api.faults["pods"]
        await until(lambda: series(operator) == BOTH)
