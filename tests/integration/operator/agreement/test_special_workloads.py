"""Workloads and requests that the enumerated forms do not have."""

import json
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from pathlib import Path

import pytest

from tests.integration.operator.agreement.cluster import Cluster
from tests.integration.operator.agreement.comparison import Comparison
from tests.integration.operator.agreement.installation import Installation, installed
from tests.integration.operator.agreement.situations import SITUATIONS
from tests.support.drivers.gates import START
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry

pytestmark = pytest.mark.slow

Install = Callable[..., AbstractAsyncContextManager[Installation]]


@pytest.fixture
def install(api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Install:
    return lambda form, situation, **more: installed(
        Cluster(api, faulty_registry, (form,), **more), SITUATIONS[situation], tmp_path, monkeypatch
    )


async def expect_deadlines(site: Installation, *forms: str) -> None:
    await site.go_to(START)
    comparison = Comparison(site, "", set(), set(forms))
    await comparison.check_status()
    await comparison.check_commands()


async def test_a_pod_below_the_partition_keeps_its_deadline(install: Install, api: ApiServer) -> None:
    async with install("statefulset", "aging app") as site:
        site.cluster.app = str(site.cluster.push("new").reference)
        for partition, forms in ((1, ["statefulset"]), (0, [])):
            changed = site.cluster.objects("statefulset")[0]
            changed["spec"]["updateStrategy"] = {"rollingUpdate": {"partition": partition}}
            changed["status"]["updateRevision"] = "2"
            api.put("statefulsets", changed)
            await expect_deadlines(site, *forms)


async def test_a_job_of_a_custom_resource_hides_no_deadline_and_is_forgotten(install: Install, api: ApiServer) -> None:
    paths = [{"group": "example.com", "kind": "Database", "template": "/spec/template"}]
    async with install("custom", "aging app", settings={"imagePaths": paths}) as site:
        site.cluster.replaced["job"] = str(site.cluster.push("backup").reference)
        job, pod = site.cluster.objects("job")
        owners = site.cluster.objects("custom")[-1]["metadata"]["ownerReferences"]
        job["metadata"] |= {"namespace": "custom", "ownerReferences": owners}
        pod["metadata"] |= {"namespace": "custom", "name": "backup"}
        pod["spec"]["containers"].append({"name": "proxy", "image": str(site.cluster.push("proxy", is_signed=False).pinned)})
        api.put("jobs", job)
        api.put("pods", pod)
        await site.go_to(START)
        api.delete("pods", "backup", "custom")
        api.delete("jobs", "web", "custom")
        api.put("jobs", job)
        await expect_deadlines(site, "custom")


async def test_a_deleted_workload_takes_its_sidecar_along(install: Install, api: ApiServer) -> None:
    async with install("statefulset", "good sidecar") as site:
        site.cluster.spec["revoked"] = {"digests": [api.all("pods")[-1]["spec"]["containers"][1]["image"].partition("@")[2]]}
        site.cluster.apply_policy()
        await site.go_to(START)
        await site.cluster.lose_pod(site.webhook, "statefulset")
        await site.go_to(START)
        await Comparison(site, "", {"statefulset"}, set()).check_status()
        done = await site.command("verify", "--running")
        assert "want Pods and have none: StatefulSet statefulset/web" in " ".join((done.out + done.err).split())

        api.delete("statefulsets", "web", "statefulset")
        api.put("statefulsets", site.cluster.objects("statefulset", present=0)[0])
        await expect_deadlines(site)


@pytest.mark.parametrize(
    ("expression", "verdict"), [("request.operation == 'CREATE'", "Deny"), ("image.name.contains('shop')", "Allow")]
)
async def test_a_manifest_must_pass_as_an_update_and_keeps_its_names(
    install: Install, expression: str, verdict: str
) -> None:
    match = {"matchConditions": [{"name": "only", "expression": expression}]}
    async with install("deployment", "good app", match=match, settings={"unmatchedImages": "Deny"}) as site:
        deployment, _, pod = site.cluster.objects("deployment")
        (site.folder / "web.yaml").write_text(f"{json.dumps(deployment)}\n---\n{json.dumps(pod)}", encoding="utf-8")
        images = (await site.command("verify", "-f", site.folder / "web.yaml", "-o", "json")).document["images"]
    assert [(each["image"], each["verdict"]) for each in images] == [
        (site.cluster.app, verdict),
        (site.cluster.app, "Allow"),
    ]


async def test_commands_say_why_their_result_is_not_that_of_the_next_pod(install: Install) -> None:
    async with install("deployment", "debug container, running", settings={"mutate": False}) as site:
        assert "an ephemeral container runs this image" in " ".join((await site.command("verify", "--running")).out.split())
        site.cluster.except_digest(image := site.cluster.push("app", is_signed=False), START + 86400)
        flags = ("--print-exception", "--reason", "rebuilds are under way", "--owner", "platform", "--duration", "1h")
        assert (
            f"hold only with @{image.digest}"
            in (await site.command("verify", image.reference, "-n", "deployment", *flags)).err
        )
        site.cluster.except_digest(good := site.cluster.push("app"), START + 86400)
        assert "no exception is needed" in (await site.command("verify", good.reference, "-n", "deployment", *flags)).err
