"""The law of the operator: after any changes, it publishes what a newly started operator would, once its queue is empty.

A seed gives a history of bursts. A burst mostly has one kind of change, because the work for one change can hide that
another was missed. Watches get lost and the operator restarts in between. After each burst, a second operator starts in a
copy of the cluster that has no results. SIGWARD_LONG (`make test-long`) runs more and longer histories.

That law cannot find a mistake that a new operator makes, too. So the account is also compared with what the generator has
put into the cluster, and with `sigward report`, while inputs are missing.
"""

import asyncio
import difflib
import json
import os
import random
import re
import time
from collections import Counter
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest

from controller.base.settings import RootSettings, Settings
from controller.base.settings.operator import ReverificationSettings
from controller.operator.process import OperatorProcess
from controller.operator.reverification.failing_workloads import decode
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.drivers.cluster import NAMESPACE, QUICK, operating, webhook_configuration
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import local
from tests.support.drivers.webhook_in_cluster import PATIENCE
from tests.support.scenes.changing_cluster import INTERVAL, RESOURCES, WORKLOADS, ChangingCluster
from tests.support.scenes.failing_workloads import put_workload
from tests.support.scenes.feeds import FEED_PATH, advisory_feed
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.slow

LONG: Final = bool(os.environ.get("SIGWARD_LONG"))
GAUGES: Final = tuple(
    f"sigward_{name}"
    for name in (
        "running_images",
        "failing_workloads",
        "blocked_workloads",
        "renamed_workloads",
        "denied_workloads",
        "workloads",
        "workloads_unknown",
    )
)
TIMES: Final = frozenset({"lastTransitionTime", "timestamp", "resultID"})
"""The fields that depend on when something was published. A `resultID` hashes a message."""
NOW_IN_MESSAGE: Final = re.compile(r"\S+Z(?= \(now)|(?<=found )[\d.]+ ?h")
"""The time of an evaluation, or an age at that time."""


def without_times(value: Any) -> Any:
    if isinstance(value, str):
        return NOW_IN_MESSAGE.sub("", value)
    if isinstance(value, dict):
        return {name: without_times(member) for name, member in value.items() if name not in TIMES}
    if isinstance(value, str):  # the two operators evaluate at different moments
        return re.sub(r"\d+ minutes old", "some minutes old", value)
    return [without_times(item) for item in value] if isinstance(value, list) else value


def published(api: ApiServer, operator: OperatorProcess) -> dict[str, Any]:
    """Return the list of failing workloads, the statuses, the reports and the gauges."""
    stored = api.get("configmaps", "sigward-operator-workloads", NAMESPACE)
    workloads = msgspec.to_builtins(decode(stored)) if stored else {}
    found = {
        name: without_times(workloads.get(name))
        for name in ("complete", "counts", "images", "notices", "basis", "accounts", "missing_inputs")
    }
    for plural in (*RESOURCES, "reports"):
        for each in api.all(plural):
            name = f"{plural} {each['metadata'].get('namespace', '')}/{each['metadata']['name']}"
            found[name] = without_times([each.get(part) for part in ("status", "summary", "results")])
    for family in operator.telemetry.registry.collect():
        if family.name in GAUGES:
            found |= {f"{sample.name} {sample.labels}": sample.value for sample in family.samples}
        elif family.name == "sigward_reverification_pending":
            found["pending"] = sum(sample.value for sample in family.samples)
    return found


def account_gauge(operator: OperatorProcess) -> dict[str, float]:
    (metric,) = operator.telemetry.workloads.collect()
    return {sample.labels["state"]: sample.value for sample in metric.samples}


def differences(actual: dict[str, Any], expected: dict[str, Any]) -> list[str]:
    lines: list[str] = []
    for name in sorted({*actual, *expected}):
        old, new = (json.dumps(side.get(name), indent=1, sort_keys=True).splitlines() for side in (actual, expected))
        lines += list(difflib.unified_diff(old, new, f"{name}, running operator", "new operator", lineterm=""))[:30]
    return lines


async def check_law(
    api: ApiServer, operator: OperatorProcess, cluster: ChangingCluster, settings: Settings, folder: Path
) -> None:
    async with ApiServer() as copy:
        for plural in ("namespaces", "secrets", "validatingwebhookconfigurations", *WORKLOADS, *RESOURCES):
            for each in api.all(plural):
                copy.load(plural, each | {"status": {}} if plural in RESOURCES else each)
        async with operating(copy, folder / "copy", settings, clock=cluster.now) as new:
            # An empty queue alone proves nothing: a change may still be on its way through a watch.
            deadline = time.monotonic() + PATIENCE
            while True:
                await asyncio.sleep(0.2)
                actual, expected = published(api, operator), published(copy, new)
                if actual == expected and expected["complete"] and not expected.get("pending"):
                    assert sum(account_gauge(operator).values()) == len(cluster.workloads()), "\n".join(cluster.log)
                    return
                if time.monotonic() > deadline:
                    lines = differences(actual, expected) or ["neither operator has finished"]
                    pytest.fail("\n".join([*cluster.log, "", *lines]), pytrace=False)


@pytest.mark.parametrize("seed", range(24) if LONG else [2])  # in version 0.3.0, seed 2 finds a missed label
async def test_an_operator_with_an_empty_queue_has_published_what_a_new_one_would(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path, seed: int
) -> None:
    chance = random.Random(seed)
    api.gone_as_event = True
    api.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
    cluster = ChangingCluster(api, registry, chance)
    reverification = ReverificationSettings(delay=0.02, follow=0.02, interval=INTERVAL, history=False)
    limits = QUICK.model_copy(update={"feed_refresh": 0.3, "follow_timeout": PATIENCE})
    settings = local(registry.host, limits=limits, reverification=reverification)
    kinds = list(cluster.changes)
    async with AsyncExitStack() as stack:
        operator = await stack.enter_async_context(operating(api, tmp_path, settings, clock=cluster.now))
        await check_law(api, operator, cluster, settings, tmp_path)
        each_once, further = chance.sample(kinds, len(kinds)), chance.choices(kinds, k=10)
        for kind in [*each_once, *(further if LONG else ()), "time"]:
            mishap = chance.choices(("none", "other changes", "cut watches", "lost events", "restart"), (5, 2, 1, 2, 1))[0]
            cluster.log.append(f"== burst: {kind}; mishap: {mishap}")
            burst = [kind] * (6 if kind in {"pod", "workload"} else chance.randint(1, 3))
            for name in burst + chance.choices(kinds, k=4 if mishap == "other changes" else 0):
                cluster.changes[name]()
                if mishap == "cut watches":
                    api.cut()
                elif mishap == "lost events":
                    api.compact()
                await asyncio.sleep(chance.choice((0, 0, 0.03, 0.1)))  # the next change may arrive during the work
            if mishap == "restart":
                await stack.aclose()
                cluster.changes[kind]()
                operator = await stack.enter_async_context(operating(api, tmp_path, settings, clock=cluster.now))
            await check_law(api, operator, cluster, settings, tmp_path)


MISSING: Final = {
    "nothing": "",
    "feed": "feed",
    "statefulsets": "kind",
    "cronjobs": "kind",
    "watch": "watch",
    "room": "left_out",
}
"""The inputs that can be missing, each with its label in `sigward_workloads_unknown`."""


async def reported(registry: FaultyRegistry) -> list[dict[str, Any]]:
    """Return the workloads of `sigward report` that are not idle."""
    report = (await sigward("report", "--insecure-registry", registry.host, "-o", "json")).document
    return [each for each in report["workloads"] if not each["idle"]]


async def failing_status() -> dict[str, Any]:
    """Return the JSON of `status --failing`, once the statuses of the resources are written, too."""
    async with asyncio.timeout(PATIENCE):
        while "not yet" in (shown := (await sigward("status", "--failing", "-o", "json")).document)["unknown"]:  # noqa: ASYNC110 - no event announces it
            await asyncio.sleep(0.1)
    return shown


def take_away(missing: str, api: ApiServer, registry: FaultyRegistry) -> None:
    if missing == "feed":
        registry.inject(faults.status(401), path=FEED_PATH)
    elif missing == "watch":
        api.faults["pods"] = lambda request, _: 429 if request.query.get("watch") else None
    elif missing in WORKLOADS:
        api.faults[missing] = 403


async def final_account(api: ApiServer, operator: OperatorProcess, reason: str) -> dict[str, dict[str, int]]:
    """Wait until the metric has only this reason for doubt, and return the stored account by namespace."""
    async with asyncio.timeout(PATIENCE):
        while True:
            await asyncio.sleep(0.05)
            now = published(api, operator)
            (metric,) = operator.telemetry.workloads_unknown.collect()
            reasons = {sample.labels["reason"] for sample in metric.samples if sample.value}
            stored = sum(map(Counter, (now["accounts"] or {}).values()), Counter[str]())
            exported = {label.title().replace("_", ""): count for label, count in account_gauge(operator).items() if count}
            is_written = bool(now["missing_inputs"]) == (reason not in {"", "left_out"}) and stored and stored == exported
            if (
                reasons == {reason} - {""}
                and is_written
                and not now["pending"]
                and (now["complete"] or reason in {"kind", "left_out"})
            ):
                return dict(now["accounts"])


@pytest.mark.parametrize("seed", range(24) if LONG else [1, 2])
async def test_the_account_adds_up_and_a_missing_input_is_never_good_news(
    api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    chance, registry = random.Random(seed), faulty_registry
    monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig(tmp_path / "user")))
    cluster = ChangingCluster(api, registry, chance, has_idle=False)
    put_workload(api, "CronJob", "idle", ImageBuilder(registry).image("shop/app-0", "idle"))
    idle = api.get("cronjobs", "idle", "shop") or {}
    api.put("cronjobs", idle | {"spec": idle["spec"] | {"suspend": True}})
    cluster.keep_policies("feed", *chance.sample(("label", "object-selector", "namespace-selector", "validation"), 2))
    api.put("advisoryfeeds", advisory_feed(registry))
    (feed_policy,) = (each for each in api.all("clustertrustpolicies") if each["metadata"]["name"] == "feed")
    feed_policy["spec"]["match"] = {"images": [f"{registry.host}/shop/**"]}
    api.put("clustertrustpolicies", feed_policy)
    api.put("deployments", {"metadata": {"name": "sigward", "namespace": NAMESPACE}})
    api.put("validatingwebhookconfigurations", webhook_configuration("validate.sigward.dev"))
    for missing, reason in MISSING.items():
        for kind in chance.choices(("pod", "label", "exception", "tenant"), k=2):
            cluster.changes[kind]()
        verified = [each for each in await reported(registry) if each["state"] == "Verified"]
        take_away(missing, api, registry)
        changes = {"feed_refresh": 0.3, "follow_timeout": PATIENCE, "watch_resume": 1.0 if missing == "watch" else 60.0}
        limits = QUICK.model_copy(update=changes | ({"scanned_pods": 5} if missing == "room" else {}))
        settings = local(
            registry.host,
            limits=limits,
            reverification=ReverificationSettings(delay=0.02, follow=0.02),
            roots=RootSettings(refresh=0, start_wait=0.1),
        )
        async with operating(api, tmp_path, settings) as operator:
            accounts = await final_account(api, operator, reason)
            shown = await failing_status()
        history = "\n".join([*cluster.log, f"missing: {missing}"])

        # The states add up to all workloads.
        expected = Counter(namespace for namespace, _, _ in cluster.workloads(unlisted=missing))
        assert {name: sum(states.values()) for name, states in accounts.items()} == expected, history
        assert (shown["account"]["workloads"], shown["account"]["current"]) == (expected.total(), not reason), history
        assert shown["account"]["states"]["Refused"] == sum(shown["counts"].values()) - shown["counts"]["undecided"], history
        assert shown["exitCode"] != 0 or not reason, history

        # A workload is verified only if it passes with every input, and needs none of the missing ones.
        unaffected = [
            each
            for each in verified
            if missing not in {f"{each['kind'].lower()}s", *(entry["policy"] for entry in each["policies"])}
        ]
        bounds = Counter(each["namespace"] for each in unaffected)
        assert all(states.get("Verified", 0) <= bounds[name] for name, states in accounts.items()), history

        # `report` has the same counts. It needs no watch, and has limits of its own.
        if missing != "room":
            counted = {(name, state): count for name, states in accounts.items() for state, count in states.items()}
            assert counted == Counter((each["namespace"], each["state"]) for each in await reported(registry)), history
        api.faults.clear()
        registry.heal()
        api.delete("configmaps", "sigward-operator-workloads", NAMESPACE)
