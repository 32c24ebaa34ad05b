"""For any list of the operator, the text of `status` says what its JSON says."""

import random
import re
import time
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from controller.base.model.validity import format_time
from controller.operator.reverification import failing_workloads
from controller.operator.reverification.failing_workloads import LEFT_OUT, PENDING, WorkloadList
from controller.report.status_models import FailingImage, LeftOutObjects, MissingInput, WorkloadState
from tests.support.drivers.cluster import NAMESPACE, put_installation
from tests.support.drivers.commandline import on_terminal, sigward
from tests.support.servers.apiserver import ApiServer

COLUMNS = 80
NAMESPACES = ("shop", "payments-reconciliation-staging")
STATES: tuple[WorkloadState, ...] = ("CannotStart", "CannotRestart", "WouldBeRefused", "Undecided")


def generated_list(chance: random.Random) -> WorkloadList:
    def some(*items: Any) -> tuple[Any, ...]:
        return tuple(item for item in items if chance.random() < 0.25)

    images = []
    accounts = {name: Counter(some("Verified", "Warned", "Exempt", "NotCovered", PENDING, LEFT_OUT)) for name in NAMESPACES}
    for number, state in enumerate(some(*STATES)):
        namespace, image = chance.choice(NAMESPACES), f"registry.example.com/{'team/' * number * 6}web@sha256:{'5b' * 32}"
        images.append(FailingImage(namespace, f"Deployment/web-{number}", image, state, "", "NoEvidence", "found none"))
        accounts[namespace]["Undecided" if state == "Undecided" else "Refused"] += 1
    left_out = some(LeftOutObjects("shop", "over limits.scannedPods", 2, "pods/web-1"))
    return WorkloadList(
        complete=not left_out and chance.random() < 0.8,
        counts=failing_workloads.count_by_namespace(images),
        images=images,
        notices=some("no policy matches the Pods of Deployment shop/web"),
        written_at=time.time(),
        accounts={name: dict(account) for name, account in accounts.items()},
        left_out=left_out,
        missing_inputs=some(
            MissingInput("Feed", "daily", "the feed daily is not loaded", ["shop"]),
            MissingInput("Watch", "Pod", "the watch of Pods keeps failing", []),
        ),
    )


def words(text: str) -> str:
    return " ".join(text.replace("│", " ").split())


@pytest.mark.parametrize("seed", range(24))
async def test_the_text_says_what_the_json_says(
    api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    chance = random.Random(seed)
    monkeypatch.setenv("KUBECONFIG", str(api.kubeconfig(tmp_path)))
    put_installation(api)
    api.put("namespaces", {"metadata": {"name": "shop"}})
    now = format_time(time.time() - 5)
    lease = {"holderIdentity": "operator_0", "acquireTime": now, "renewTime": now, "leaseDurationSeconds": 3600}
    api.put("leases", {"metadata": {"name": "sigward-operator", "namespace": NAMESPACE}, "spec": lease})
    settings = {"config.yaml": f"reverification: {{excludeNamespaces: {chance.choice([[], ['batch'], ['shop']])}}}"}
    api.put("configmaps", {"metadata": {"name": "sigward", "namespace": NAMESPACE}, "data": settings})
    stored = failing_workloads.encode(generated_list(chance), limit=chance.choice([1, 10]))
    api.put("configmaps", {"metadata": {"name": "sigward-operator-workloads", "namespace": NAMESPACE}, "binaryData": stored})

    for flags in ((), ("--failing",), ("--failing", "shop")):
        document = (await sigward("status", *flags, "-o", "json")).document
        shown = await on_terminal(COLUMNS, "status", *flags)
        text, account, unknown = words(shown.out), document["account"], document["unknown"]
        expected = [part for entry in document["leftOut"] for part in (entry["message"], entry["next"])]
        expected += [unknown] if flags else [*unknown, *document["warnings"]]
        assert "no operator" not in text
        assert [part for part in expected if part not in text] == []
        assert [line for line in shown.lines if len(line) > COLUMNS and "`" not in line] == []
        assert ("not listed" in text) == bool(document.get("omitted"))
        assert ("cannot restart" in text) == bool(account["refused"]["cannotRestart"])
        assert ("would be refused" in text) == bool(account["refused"]["wouldBeRefused"])
        is_clear = account["current"] and not any(account["refused"].values())
        assert ("no failing workload" in text or "no problem found" in text) == is_clear
        if not flags:
            numbers = re.findall(r"^[├└]─ . (\d+) ", shown.out.split("\n\n")[1], re.MULTILINE)
            assert sum(map(int, numbers)) == account["workloads"]
            assert is_clear or "\n→ " in shown.out, "a finding has a next step"
