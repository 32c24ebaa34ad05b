"""The law of the operator: after any changes, it publishes what a newly started operator would, once its queue is empty.

A seed gives a history of bursts. A burst mostly has one kind of change, because the work for one change can hide that
another was missed. Watches get lost and the operator restarts in between. After each burst, a second operator starts in a
copy of the cluster that lacks all results. SIGWARD_LONG (`make test-long`) runs more and longer histories.
"""

import asyncio
import difflib
import json
import os
import random
import re
import time
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, Final

import msgspec
import pytest

from controller.base.settings import Settings
from controller.base.settings.operator import ReverificationSettings
from controller.operator.process import OperatorProcess
from controller.operator.reverification.failing_workloads import decode
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.drivers.cluster import NAMESPACE, QUICK, operating, webhook_configuration
from tests.support.drivers.gates import local
from tests.support.drivers.webhook_in_cluster import PATIENCE
from tests.support.scenes.changing_cluster import INTERVAL, RESOURCES, WORKLOADS, ChangingCluster
from tests.support.servers.apiserver import ApiServer

pytestmark = pytest.mark.slow

LONG: Final = bool(os.environ.get("SIGWARD_LONG"))
GAUGES: Final = tuple(
    f"sigward_{name}" for name in ("running_images", "failing_workloads", "blocked_workloads", "renamed_workloads")
)
TIMES: Final = frozenset({"lastTransitionTime", "timestamp", "resultID"})
"""The members that depend on when something was published. A `resultID` hashes a message."""
NOW_IN_MESSAGE: Final = re.compile(r"\S+Z(?= \(now)|(?<=found )[\d.]+ ?h")
"""The time of an evaluation, or an age at that time."""


def without_times(value: Any) -> Any:
    if isinstance(value, str):
        return NOW_IN_MESSAGE.sub("", value)
    if isinstance(value, dict):
        return {name: without_times(member) for name, member in value.items() if name not in TIMES}
    return [without_times(item) for item in value] if isinstance(value, list) else value


def published(api: ApiServer, operator: OperatorProcess) -> dict[str, Any]:
    """Return the list of failing workloads, the statuses, the reports and the gauges."""
    stored = api.get("configmaps", "sigward-operator-workloads", NAMESPACE)
    workloads = msgspec.to_builtins(decode(stored)) if stored else {}
    found = {name: without_times(workloads.get(name)) for name in ("complete", "counts", "images", "notices", "basis")}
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
            # An empty queue alone is no sign: a change may still be on its way through a watch.
            deadline = time.monotonic() + PATIENCE
            while True:
                await asyncio.sleep(0.2)
                actual, expected = published(api, operator), published(copy, new)
                if actual == expected and expected["complete"] and not expected.get("pending"):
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
