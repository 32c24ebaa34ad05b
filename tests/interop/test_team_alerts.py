"""A deadline reaches its team's channel: the real operator, Prometheus and Alertmanager, configured as in the manual."""

import json
import re
import shlex
import subprocess
import time
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager
from pathlib import Path
from typing import Any, Final

import pytest
import yaml
from aiohttp import web

from tests.interop import tools
from tests.interop.recorded_monitoring import alertmanager, prometheus, serving
from tests.interop.rule_tests import run_promtool
from tests.support.drivers import chart
from tests.support.drivers.commandline import sigward
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.scanned_teams import DAY, Teams
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry

pytestmark = [pytest.mark.interop, pytest.mark.usefixtures("monitoring_programs")]

GUIDE: Final = Path(__file__).parents[2] / "docs/guides/operations/monitoring.md"
ENDED: Final = "fixed, deleted, or the date has passed:"
Channels = dict[str, list[str]]


def example(key: str) -> Any:
    """Return the guide's example that has this key."""
    blocks = re.findall(r"```yaml\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    (found,) = (document for document in map(yaml.safe_load, blocks) if key in document)
    return found


def team_rules() -> str:
    groups = chart.one("PrometheusRule", values={**example("settings"), "prometheusRule": {"enabled": True}})["spec"][
        "groups"
    ]
    return json.dumps({"groups": [group for group in groups if group["name"] == "sigward.teams"]})


def routing(folder: Path, address: str) -> dict[str, Any]:
    """Return the guide's configuration with shorter times, and with URLs on loopback."""
    text = json.dumps(example("receivers")).replace("/etc/alertmanager/secrets", str(folder))
    configuration: dict[str, Any] = json.loads(text)
    configuration["route"]["routes"][0] |= {"group_wait": "1s", "group_interval": "1s", "repeat_interval": "2s"}
    for team in ("shop", "pay"):
        (folder / team).mkdir()
        (folder / team / "url").write_text(f"{address}{team}")
    version = subprocess.check_output([tools.find("prometheus-alertmanager"), "--version"], text=True, timeout=60)
    if re.search(r"version 0\.2[0-7]\.", version):  # as in Debian 12; it cannot send to Teams
        pay = configuration["receivers"][-1]
        (teams,) = pay.pop("msteamsv2_configs")
        pay["slack_configs"] = [{"api_url_file": teams.pop("webhook_url_file"), **teams}]
    return configuration


@asynccontextmanager
async def chat(folder: Path, metrics_port: int) -> AsyncIterator[Channels]:
    """Run both programs with seconds in place of the rules' minutes, and yield the messages by team."""
    channels: Channels = defaultdict(list)

    async def receive(request: web.Request) -> web.Response:
        (attachment,) = (await request.json())["attachments"]
        text = attachment["content"]["body"][1]["text"] if "content" in attachment else attachment["text"]
        channels[request.path.strip("/")].append(text)
        return web.Response(text="ok")

    (folder / "rules.yaml").write_text(team_rules().replace('"5m"', '"2s"').replace("[10m]", "[6s]"))
    operator = {"job_name": "sigward", "static_configs": [{"targets": [f"127.0.0.1:{metrics_port}"]}]}
    scraping = {"global": {"scrape_interval": "1s", "evaluation_interval": "1s"}, "scrape_configs": [operator]}
    async with serving(receive) as address:
        with ExitStack() as stack:
            port = stack.enter_context(alertmanager(folder, routing(folder, address)))
            stack.enter_context(prometheus(folder, port, scraping))
            yield channels


async def message_with(messages: list[str], *parts: str) -> str:
    """Wait for a message that has all these parts."""
    await until(lambda: any(all(part in each for part in parts) for each in messages))
    return next(each for each in messages if all(part in each for part in parts))


@pytest.mark.release
async def test_a_team_that_follows_each_message_hears_of_every_deadline(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig(tmp_path / "user")))
    teams, insecure = Teams(api, faulty_registry, tmp_path), ("--insecure-registry", faulty_registry.host)
    app = teams.image("apps/web", 10 * DAY, "CVE-2026-1 <!channel> *{{ 1 }}*", "CVE-2026-2")
    helper, proxy = teams.image("apps/helper", 11 * DAY, "CVE-2026-3"), teams.image("apps/proxy", 12 * DAY, "CVE-2026-4")
    teams.run("shop", "web", app, helper, injected=proxy)
    teams.run("shop", "trial", teams.image("trial/new"))
    base = teams.image("apps/base", 13 * DAY, "CVE-2026-5")
    for number in range(22):
        teams.run("pay", f"job-{number:02}", base)

    async with teams.operator() as operator:
        await until(lambda: operator.telemetry.registry.get_sample_value("sigward_reverification_timestamp_seconds"))
        async with chat(tmp_path, operator.metrics_port) as channels:
            shop, pay = channels["shop"], channels["pay"]

            # The first message has the workload, the date, the worst finding and the step. Its commands show the rest.
            date = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(teams.now + 10 * DAY))
            first = await message_with(shop, f"ReplicaSet/web in shop will be refused from {date}.")
            assert all(part in first for part in ("found CVE-2026-1", "Next: deploy a build", "with a deadline: 2.")), first
            assert set(first).isdisjoint("<>*{}"), first
            explain, report = (shlex.split(each) for each in re.findall(r"`sigward ([^`]+)`", first))
            assert "CVE-2026-2" in (await sigward(*explain, *insecure)).out
            assert "apps/proxy" in (await sigward(*report, *insecure)).out
            await message_with(shop, "ReplicaSet/trial in shop fails a policy, and would be refused if")

            # After each fix, the reminder names the next image, and the alert does not end.
            for image, following in ((app, "CVE-2026-3"), (helper, "CVE-2026-4")):
                teams.scan(image, teams.now)
                await sigward("recheck")
                await message_with(shop, following)
            assert not any(ENDED in each for each in shop)

            # The other team gets 20 of its 22 workloads, and the last two once there is room.
            await message_with(pay, *(f"job-{number:02} in pay" for number in range(20)), "not listed: 2.")
            assert not any("job-20" in each for each in pay)
            teams.delete("pay", "job-00")
            teams.delete("pay", "job-01")
            await message_with(pay, "job-20 in pay", "job-21 in pay")
            await message_with(pay, f"{ENDED} ReplicaSet/job-00")

            # The last passing scan of the sidecar becomes too old. The failure is announced before the deadline ends.
            teams.require_scans(max_age=int(1.5 * DAY))
            ended = await message_with(shop, f"{ENDED} ReplicaSet/web")
            assert any(
                "ReplicaSet/web in shop has an image that a policy refuses" in each for each in shop[: shop.index(ended)]
            )

    assert not any("job-" in each for each in shop)
    assert not any(" in shop" in each for each in pay)
    assert not any(re.search("trial in shop (will|may|cannot)", each) for each in shop)


def test_both_examples_of_the_guide_have_the_same_route_and_text() -> None:
    file, resource = example("receivers"), example("spec")["spec"]
    route, (slack,) = file["route"]["routes"][0], file["receivers"][1]["slack_configs"]
    (matcher,), (own_slack,) = resource["route"]["matchers"], resource["receivers"][0]["slackConfigs"]
    assert route["matchers"] == [f'{matcher["name"]}{matcher["matchType"]}"{matcher["value"]}"']
    assert (route["group_by"], slack["title"], slack["text"]) == (
        resource["route"]["groupBy"],
        own_slack["title"],
        own_slack["text"],
    )


def series(metric: str, values: str, **labels: str) -> dict[str, str]:
    names = {"workload_namespace": "shop", "workload": "Deployment/web", "image": "a/web:1@sha256:12", "instance": "old"}
    text = ",".join(f'{key}="{value}"' for key, value in {**names, "other_images": "0", "omitted": "0", **labels}.items())
    return {"series": f"sigward_workload_{metric}{{{text}}}", "values": values}


def deadline(values: str, **labels: str) -> dict[str, str]:
    details = {"cause": "MaxAge", "idle": "false", "conditional": "false", "why": "it is old", "next": "renew it"}
    return series("deadline_timestamp_seconds", values, **details | labels)


def test_an_alert_outlasts_new_details_and_a_new_leader_and_ends_after_the_failure_fires(
    promtool: str, tmp_path: Path
) -> None:
    inputs = [
        deadline("3600x9 stale"),
        deadline("_x10 3600x9 stale", image="a/web:2", idle="true", conditional="true", omitted="3"),
        deadline("_x27 3600x32 stale", instance="new"),
        series("failing", "_x60 1x20", instance="new", state="CannotRestart", reason="the scan is too old"),
    ]
    minutes = {"SigwardTeamDeadline": range(5, 69), "SigwardTeamWorkloadFailing": range(65, 80)}
    checks = [
        {
            "expr": f'count(ALERTS{{alertname="{name}", alertstate="firing", namespace="shop"}})',
            "eval_time": f"{minute}m",
            "exp_samples": [{"labels": "{}", "value": 1}] if minute in firing else [],
        }
        for name, firing in minutes.items()
        for minute in range(80)
        if minute != 69  # Prometheus 2 includes the start of a range, and Prometheus 3 does not
    ]
    labels = {"severity": "warning", "cause": "MaxAge", "workload": "Deployment/web"}
    annotations = {
        "runbook": "docs/guides/operations/alerts.md#sigwardteamdeadline",
        "summary": "Deployment/web in shop, which is scaled to zero, may be refused from 1970-01-01 01:00:00 UTC.",
        "description": "The image is `a/web:2`, and the cause is that it is old. Next: renew it. For all findings, run "
        "`sigward explain -n shop a/web:2`. More workloads with a deadline in this namespace, not listed: 3. "
        "`sigward report -n shop -o markdown` lists them.",
    }
    alert = {"exp_labels": {**labels, "namespace": "shop", "workload_namespace": "shop"}, "exp_annotations": annotations}
    text = {"eval_time": "11m", "alertname": "SigwardTeamDeadline", "exp_alerts": [alert]}
    scene = {"interval": "1m", "input_series": inputs, "promql_expr_test": checks, "alert_rule_test": [text]}
    done = run_promtool(promtool, tmp_path, team_rules(), yaml.safe_dump({"tests": [scene]}))
    assert done.returncode == 0, done.stdout + done.stderr
