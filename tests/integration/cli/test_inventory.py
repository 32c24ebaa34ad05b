"""Everything that the reader meets is examined, or is counted with a reason."""

import json
import random
import re
from pathlib import Path
from typing import Any

import pytest

from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.cluster import running_pod
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import authority, policy
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

IMAGE = "registry.example.com/shop/web:1"
IDLE: dict[str, dict[str, Any]] = {
    **{kind: {"replicas": 0} for kind in ("Deployment", "StatefulSet", "ReplicaSet")},
    **{kind: {"suspend": True} for kind in ("CronJob", "Job")},
}


def named(kind: str, name: str, namespace: str = "shop") -> dict[str, Any]:
    return workload(kind, pod_spec(IMAGE)) | {"metadata": {"name": name, "namespace": namespace, "uid": f"uid-{name}"}}


def owned_by(deployment: str) -> list[dict[str, Any]]:
    return [{"apiVersion": "apps/v1", "kind": "Deployment", "name": deployment, "uid": deployment, "controller": True}]


async def find(*flags: object) -> CommandResult:
    return await sigward("find", "--image", IMAGE, *flags, "-o", "json")


@pytest.mark.parametrize("seed", range(10))
async def test_every_entry_of_a_folder_is_read_once_or_counted(seed: int, tmp_path: Path) -> None:
    chance, root = random.Random(seed), tmp_path / "root"
    root.mkdir()
    folders, workloads, unknown, skipped = [root], [], [], 0
    kinds = ["workload", "unknown", "folder", "link", "cycle", "hidden", "text"]
    for number, kind in enumerate(["workload", *chance.choices(kinds, k=20)]):
        path = chance.choice(folders) / f"n{number}x"
        text = json.dumps(named(chance.choice([*IDLE, "Pod"]), path.name))
        match kind:
            case "workload":
                path.with_suffix(chance.choice([".yaml", ".YML", ".json"])).write_text(text)
                workloads.append(path.name)
            case "unknown":
                custom = {"apiVersion": "example.com/v1", "kind": path.name.upper(), "metadata": {"name": "a"}}
                path.with_suffix(".yaml").write_text(json.dumps(custom | {"spec": {"image": IMAGE}}))
                unknown.append(path.name.upper())
            case "folder":
                path.mkdir()
                folders.append(path)
            case "link":
                (tmp_path / path.name).mkdir()
                path.symlink_to(tmp_path / path.name)
                folders.append(path)
            case "cycle":
                path.symlink_to(chance.choice(folders))
            case _:
                path.with_name(f".{number}.yaml" if kind == "hidden" else f"{number}.txt").write_text(text)
                skipped += 1
    ran = await find("-f", root)
    assert sorted(row["workload"] for row in ran.document["matches"]) == sorted(workloads)
    assert all(kind in str(ran.document["leftOut"]) for kind in unknown)
    assert sum(map(int, re.findall(r"(\d+) (?:hidden|without)", ran.err))) == skipped


@pytest.mark.parametrize(("name", "target"), [("web.yaml", "gone.yaml"), ("common", "common")])
async def test_an_unreadable_entry_is_an_error(name: str, target: str, tmp_path: Path) -> None:
    (tmp_path / "pod.yaml").write_text(json.dumps(named("Pod", "a")))
    (tmp_path / name).symlink_to(target)
    ran = await find("-f", tmp_path)
    assert (ran.code, f"{name} cannot be read" in ran.out) == (2, True)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(10))
async def test_every_workload_of_a_cluster_is_read_or_its_kind_is_named(seed: int, api: ApiServer, tmp_path: Path) -> None:
    chance = random.Random(seed)
    api.largest_page = chance.randint(1, 5)
    forbidden = chance.sample(list(IDLE), chance.randrange(3))
    api.faults.update({f"{kind.lower()}s": 403 for kind in forbidden})
    expected = {}
    for number in range(30):
        kind, state = chance.choice(list(IDLE)), chance.choice(["active", "idle", "past"])
        document = named(kind, f"w{number}", f"team-{chance.randrange(8)}")
        if state != "active":
            document["spec"] |= {"paused": True} if (kind, state) == ("Deployment", "past") else IDLE[kind]
        elif kind == "Deployment" and number % 2:  # the others have no ReplicaSet yet
            if kind not in forbidden:
                expected[f"w{number}"] = False
            api.put("deployments", document)
            kind, document = "ReplicaSet", named("ReplicaSet", f"w{number}-1", document["metadata"]["namespace"])
            document["metadata"]["ownerReferences"] = owned_by(f"w{number}")
        if (kind, state) == ("Job", "past"):
            document["status"] = {"conditions": [{"type": "Complete", "status": "True"}]}
        elif (kind, state) == ("ReplicaSet", "past"):
            document["metadata"]["ownerReferences"] = owned_by("web")
        elif kind not in forbidden:
            expected[f"w{number}"] = state != "active"
        api.put(f"{kind.lower()}s", document)
    result = (await find("--kubeconfig", api.kubeconfig(tmp_path))).document
    assert {row["workload"]: row["idle"] for row in result["matches"]} == expected
    assert {kind for kind in IDLE if f" {kind}s " in str(result["gaps"])} == set(forbidden)


async def test_requests_do_not_grow_with_the_cluster_and_lists_need_no_further_rights(
    api: ApiServer, tmp_path: Path
) -> None:
    async def report() -> tuple[int, Any]:
        api.requests.clear()
        document = (await sigward("report", "--kubeconfig", api.kubeconfig(tmp_path), "-o", "json")).document
        return len(api.requests), {key: document[key] for key in ("workloads", "policies", "leftOut")}

    tenant = policy(authorities=[authority("team", signing_key())], match={"images": ["registry.example.com/other"]})
    counts, result = set(), None
    for first in (0, 6):
        for name in (f"team-{number}" for number in range(first, first + 6)):
            replica_set = named("ReplicaSet", "web-1", name)
            replica_set["metadata"]["ownerReferences"] = owned_by("web")
            api.put("replicasets", replica_set)
            api.put("namespaces", {"metadata": {"name": name, "labels": {"team": name}}})
            api.put("pods", running_pod("web", IMAGE, namespace=name))
            api.put("trustpolicies", tenant | {"kind": "TrustPolicy", "metadata": {"name": "own", "namespace": name}})
        count, result = await report()
        counts.add(count)
    assert result
    assert (len(counts), len(result["workloads"]), len(result["policies"])) == (1, 12, 12)
    api.faults["namespaces"] = lambda _, where: None if where.name else 403
    api.faults["trustpolicies"] = lambda _, where: None if where.namespace else 403
    assert (await report())[1] == result


async def test_the_summary_of_a_search_says_where_it_looked(api: ApiServer, tmp_path: Path) -> None:
    api.put("pods", running_pod("web", IMAGE, namespace="shop"))
    (file := tmp_path / "pod.yaml").write_text(json.dumps(named("Pod", "a")))
    scopes: dict[str, tuple[object, ...]] = {
        "all namespaces of cluster ": (),
        "namespace shop of cluster ": ("-n", "shop", "-o", "csv"),
        f"{file} (not ": ("-f", file),
        f"{IMAGE} (not ": (IMAGE,),
    }
    for scope, flags in scopes.items():
        ran = await sigward("find", "--image", IMAGE, "--kubeconfig", api.kubeconfig(tmp_path), *flags)
        assert f"Looked at: {scope}" in ran.out + ran.err


async def test_a_kubeconfig_that_cannot_be_examined_is_not_absent(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / ".kube").symlink_to("x" * 300)  # unlike missing permissions, this also stops root
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    ran = await find()
    assert (ran.code, "config cannot be read" in ran.out) == (2, True)


async def test_a_second_name_without_its_flag_is_an_error_with_files_too(tmp_path: Path) -> None:
    (tmp_path / "pod.yaml").write_text(json.dumps(named("Pod", "a")))
    ran = await sigward("find", "--image", "registry.example.com/shop/api:1", IMAGE, "-f", tmp_path)
    assert (ran.code, f"--image {IMAGE}" in ran.err) == (2, True)
