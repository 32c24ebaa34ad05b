"""What the operator and the commands say about the images that a mesh injects."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import Any

import pytest

from tests.integration.operator.agreement.cluster import DATE, Cluster
from tests.integration.operator.agreement.comparison import Comparison
from tests.integration.operator.agreement.installation import Installation, installed
from tests.integration.operator.agreement.situations import Situation
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import START
from tests.support.drivers.webhook_in_cluster import PATIENCE, until
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.slow

CVE = "CVE-2026-1"
INJECTED, ASK = (
    "the image is injected by another webhook",
    "ask the platform team for a passing image, and restart the workload",
)
NOTE = "want Pods and have none"
Install = Callable[[str, Situation], AbstractAsyncContextManager[Installation]]


@pytest.fixture
def install(api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Install:
    return lambda form, situation: installed(Cluster(api, faulty_registry, (form,)), situation, tmp_path, monkeypatch)


def replace_image(cluster: Cluster, image: str) -> None:
    cluster.pod_patch = [{"op": "replace", "path": "/spec/containers/0/image", "value": image}]


def sidecar(cluster: Cluster, *findings: str) -> Iterator[None]:
    cluster.push("app")
    cluster.sidecar = str(cluster.push("proxy", *findings).reference)
    yield


def gateway(cluster: Cluster, *findings: str) -> Iterator[None]:
    cluster.app = "auto"
    replace_image(cluster, str(cluster.push("proxy", *findings).reference))
    yield


def renamed_app(cluster: Cluster, *findings: str) -> Iterator[None]:
    cluster.push("app")
    replace_image(cluster, str(cluster.push("mirror", *findings).reference))
    yield


def app_beside_sidecar(cluster: Cluster, *findings: str) -> Iterator[None]:
    cluster.push("app", *findings)
    cluster.sidecar = str(cluster.push("proxy").reference)
    yield


async def failing(condition: Callable[[dict[str, Any]], object]) -> dict[str, Any]:
    """Return the result of `status --failing` once it meets the condition."""
    async with asyncio.timeout(PATIENCE):
        while not condition(document := (await sigward("status", "--failing", "-o", "json")).document):  # noqa: ASYNC110 - polls a command
            await asyncio.sleep(0.1)
    return dict(document)


def words(text: str) -> str:
    return " ".join(text.replace("│", " ").split())


@pytest.mark.parametrize(
    ("form", "situation", "is_injected"),
    [
        ("deployment", sidecar, True),
        ("daemonset", sidecar, True),
        ("deployment", gateway, True),
        ("deployment", renamed_app, False),
        ("deployment", app_beside_sidecar, False),
    ],
)
async def test_only_an_injected_image_is_not_to_be_rebuilt(
    install: Install, form: str, situation: Callable[..., Iterator[None]], *, is_injected: bool
) -> None:
    def check(text: str, *, has_step: bool = True) -> None:
        assert ("injected" in text) == is_injected, text
        if has_step:
            assert (ASK in text) == is_injected, text
            assert ("deploy a build" in text or "your pipeline again" in text) != is_injected, text

    async with install(form, lambda cluster: situation(cluster, CVE)) as site:
        # The deadline, in `status`, the notification and the report. The advice to ignore the finding stays.
        (group,) = (await failing(lambda document: document.get("deadlines")))["deadlines"]
        check(group["next"])
        assert "`ignore` entry" in group["next"]
        await until(lambda: site.receiver.documents)
        check(site.receiver.documents[0]["message"])
        (group,) = (await site.command("report", "-o", "json")).document["deadlines"]
        check(group["next"])

        # After the deadline, the workload still runs the image.
        await site.go_to(DATE + 5)
        (image,) = (await failing(lambda document: document.get("images")))["images"]
        check(image["reason"], has_step=False)
        await until(lambda: "would be refused today" in site.receiver.documents[-1]["message"])
        check(site.receiver.documents[-1]["message"])
        check(words((await site.command("verify", "--running")).out), has_step=False)
        (workload,) = (await site.command("report", "-o", "json")).document["workloads"]
        (problem,) = (problem for each in workload["images"] if each["state"] == "Refused" for problem in each["problems"])
        check(f"{problem['why']} {problem['next']}")


async def test_a_container_of_an_older_revision_is_not_called_injected(install: Install) -> None:
    async with install("statefulset", lambda cluster: app_beside_sidecar(cluster, CVE)) as site:
        changed = site.cluster.objects("statefulset")[0]
        changed["spec"]["template"]["spec"]["containers"] = [{"name": "renamed", "image": site.cluster.sidecar}]
        changed["status"]["updateRevision"] = "2"
        site.cluster.api.put("statefulsets", changed)
        await site.go_to(DATE + 5)
        done = await site.command("verify", "--running")
        assert CVE in done.out
        assert INJECTED not in words(done.out)


async def test_a_refused_gateway_is_listed_with_its_image_until_it_starts(install: Install) -> None:
    async with install("deployment", gateway) as site:
        # The mesh is upgraded to an unsigned proxy, and the gateway loses its Pod.
        good, proxy = site.cluster.pod_patch, site.cluster.push("new-proxy", is_signed=False)
        replace_image(site.cluster, str(proxy.reference))
        await site.cluster.lose_pod(site.webhook, "deployment")
        name = f"{proxy.reference}@{proxy.digest}"

        document = await failing(lambda document: document.get("complete") and document["images"])
        (image,) = document["images"]
        assert (image["workload"], image["image"], image["state"]) == ("Deployment/web", name, "CannotStart")
        assert "no signature" in image["reason"]
        assert INJECTED in image["reason"]
        await failing(lambda document: document["account"]["workloads"] == document["account"]["states"]["Refused"] == 1)
        await until(lambda: any(each.get("image") == name for each in site.receiver.documents))
        await Comparison(site, "", {"deployment"}, set()).check_commands()
        done = await site.command("verify", "--running", "-n", "deployment")
        assert done.code == 1
        assert "new-proxy" in done.out

        # The mesh is rolled back.
        site.cluster.pod_patch = good
        await site.cluster.start(site.webhook, "deployment")
        replica_set = site.cluster.objects("deployment")[1]
        site.cluster.api.put("replicasets", replica_set)
        await site.go_to(START)
        await Comparison(site, "", set(), set()).check_status()
        assert (await site.command("verify", "--running")).code == 0


async def test_a_refused_gateway_whose_image_name_is_shortened_does_not_pass(install: Install) -> None:
    async with install("deployment", gateway) as site:
        replace_image(site.cluster, str(site.cluster.push("long" * 30, is_signed=False).reference))
        await site.cluster.lose_pod(site.webhook, "deployment")
        done = await site.command("verify", "--running")
        assert (done.code, "whose name is not known" in words(done.out)) == (3, True)


@pytest.mark.parametrize(("form", "situation"), [("statefulset", sidecar), ("job", sidecar), ("daemonset", gateway)])
async def test_status_has_the_note_of_the_commands_on_a_workload_without_pods(
    install: Install, form: str, situation: Situation
) -> None:
    def notes(document: dict[str, Any]) -> list[dict[str, Any]]:
        return [each for each in document.get("leftOut") or () if NOTE in each["message"]]

    async with install(form, situation) as site:
        site.cluster.replaced["bare"] = str(site.cluster.push("other").reference)
        await site.cluster.start(site.webhook, "bare")  # so that there is always something to verify
        before = await failing(lambda document: document.get("complete"))
        assert not notes(before)

        # The new proxy is refused, but nothing tells Sigward its name.
        site.cluster.sidecar = str(site.cluster.push("new-proxy", is_signed=False).reference)
        await site.cluster.lose_pod(site.webhook, form)
        after = await failing(lambda document: document["complete"] and notes(document))
        assert notes(after) == notes((await site.command("verify", "--running", "-o", "json")).document)
        assert (after["exitCode"], after["counts"]) == (0, before["counts"])
        for flags in ((), ("--failing",), ("--failing", form)):
            assert f" {form}/web" in words((await sigward("status", *flags)).out).partition(NOTE)[2]
        assert NOTE not in words((await sigward("status", "--failing", "sigward")).out)

        site.cluster.sidecar = ""
        await site.cluster.start(site.webhook, form)
        await failing(lambda document: not notes(document))
