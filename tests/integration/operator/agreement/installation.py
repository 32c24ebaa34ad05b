"""An operator and a replica in the cluster of a situation, with a clock that a test sets forward."""

import json
import tempfile
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import jsonpatch
import pytest

from controller.base.settings import Settings, parse
from controller.operator.process import OperatorProcess
from controller.operator.reverification import idle_workloads, runner
from tests.integration.operator.agreement.cluster import RESTING, Cluster
from tests.integration.operator.agreement.situations import Situation
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.cluster import operating, put_installation
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import START
from tests.support.drivers.webhook import Webhook
from tests.support.drivers.webhook_in_cluster import until, webhook_in_cluster
from tests.support.scenes.notifications import Receiver
from tests.support.scenes.shared_evidence import until_stored


@dataclass
class Installation:
    cluster: Cluster
    operator: OperatorProcess
    webhook: Webhook
    receiver: Receiver
    settings: Settings
    folder: Path
    shifts: list[float]

    async def go_to(self, moment: float) -> None:
        """Set the clock forward by at least an hour, and wait for the round that this starts."""
        sample = self.operator.telemetry.registry.get_sample_value
        await until(lambda: sample("sigward_reverification_pending") == 0)
        self.shifts.append(max(moment - time.time(), 3601))
        now = time.time()
        await until(lambda: (sample("sigward_reverification_timestamp_seconds") or 0) >= now)
        await until(lambda: sample("sigward_reverification_pending") == sample("sigward_shared_evidence_pending") == 0)

    async def refused(self, webhook: Webhook | None = None) -> set[str]:
        """Return the forms whose next Pod the webhook refuses."""
        responses = {form: (await self.cluster.create_pod(webhook or self.webhook, form))[1] for form in self.cluster.forms}
        return {form for form, response in responses.items() if not response.allowed}

    async def refuses_plain_workload(self, namespace: str) -> bool:
        """Whether the webhook refuses a Deployment or a Pod that has only the image of the templates."""
        deployment = workload("Deployment", pod_spec(self.cluster.app), namespace=namespace)
        if not (await self.webhook.validate(review(deployment, namespace=namespace))).allowed:
            return True
        plain = workload("Pod", pod_spec(self.cluster.app), namespace=namespace)
        plain = jsonpatch.apply_patch(plain, (await self.webhook.mutate(review(plain, namespace=namespace))).patch)
        return not (await self.webhook.validate(review(plain, namespace=namespace))).allowed

    async def refused_at(self, moment: float) -> set[str]:
        """Ask a new replica whose clock shows this time."""
        folder = Path(tempfile.mkdtemp(dir=self.folder))
        async with webhook_in_cluster(self.cluster.api, folder, self.settings, clock=lambda: moment) as replica:
            return await self.refused(replica)

    async def command(self, *arguments: object) -> CommandResult:
        return await sigward(*arguments, "--config", self.folder / "settings.json")


@asynccontextmanager
async def installed(
    cluster: Cluster, situation: Situation, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Installation]:
    """Start all workloads, let the situation happen, and run a round."""
    real_time, shifts, api = time.time, [START - time.time()], cluster.api
    monkeypatch.setattr(time, "time", lambda: real_time() + sum(shifts))
    monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig(folder)))
    for module in (runner, idle_workloads):
        monkeypatch.setattr(module, "_TICK", 0.05)
    api.clock = time.time
    put_installation(api)
    cluster.app = cluster.name("app")
    steps = situation(cluster)
    next(steps)
    cluster.apply_policy()
    values: dict[str, Any] = {
        "registries": {cluster.registry.host: {"insecure": True, "privateAddress": True}},
        "limits": {"lameDuck": 0, "leaseRetry": 0.1, "scanPause": 0, "retries": 0, "objectTimeout": 30},
        "reverification": {
            "delay": 0.05,
            "follow": 0.05,
            "history": False,
            "reports": False,
            "excludeNamespaces": ["sigward"],
        },
        **cluster.settings,
    }
    (folder / "settings.json").write_text(json.dumps(values), encoding="utf-8")
    settings = parse(values)
    async with (
        Receiver(folder / "receiver") as receiver,
        webhook_in_cluster(api, folder / "replica", settings, clock=time.time) as webhook,
    ):
        for form in cluster.forms:
            await cluster.start(webhook, form)
        notifying = settings.model_copy(update={"notifications": receiver.settings})
        async with operating(api, folder / "operator", notifying, clock=time.time) as operator:
            await until_stored(operator, rounds=1)
            for form in RESTING.intersection(cluster.forms):
                cluster.rest(form)
            next(steps, None)
            site = Installation(cluster, operator, webhook, receiver, settings, folder, shifts)
            await site.go_to(START)
            yield site
