"""Laws for generated clusters and manifests: the commands agree with each other, with the operator and with the webhook.

Taking away access never turns a bad result into `Verified` or "nothing found". The generator knows which image each Pod
runs and would get, so it also knows the right results.
"""

import json
import random
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, Final

import pytest
import yaml

from controller.base.settings import CacheSettings
from controller.base.settings.operator import ReverificationSettings
from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo import predicates
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.cluster import NAMESPACE, QUICK, operating, put_installation, replica, running_pod
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import local, policy
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.failing_workloads import CTP, TRUSTED
from tests.support.scenes.find import CLEAN, LOG4J, OLD_LOG4J
from tests.support.servers import faults
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

pytestmark = pytest.mark.slow

RELEASE: Final = signing_key("release")
SEEDS: Final = range(3)
KINDS: Final = ("Pod", "StatefulSet", "DaemonSet", "CronJob")
IMAGE_IDS: Final = ("pinned", "own name", "second name", "second name, deleted", "unknown configuration")
"""How a Pod names its image, and what its node reports. With the last two, the running image cannot be identified."""
RIGHTS: Final = (
    *("statefulsets", "daemonsets", "cronjobs", "replicasets", "namespaces", "trustexceptions", "trustpolicies"),
    *("configmaps", "validatingwebhookconfigurations", "deployments"),
)


@dataclass(frozen=True)
class Build:
    """An image. It always has a trusted SBOM."""

    image: Image
    is_signed: bool
    has_package: bool


@dataclass(frozen=True)
class Generated:
    """A workload. `running` is None without a Pod, and `next` is None without a template."""

    name: str
    kind: str
    tag: str
    image_id: str
    running: Build | None
    next: Build | None

    @property
    def builds(self) -> list[Build]:
        return [build for build in (self.running, self.next) if build]

    @property
    def is_identified(self) -> bool:
        return self.running is None or self.image_id in IMAGE_IDS[:3]


@dataclass
class World:
    api: ApiServer
    registry: FaultyRegistry
    folder: Path
    choices: random.Random
    workloads: list[Generated] = field(default_factory=list)

    def build(self, name: str, content: str) -> Build:
        """Push an image, and move the tag `1` to it."""
        image = ImageBuilder(self.registry).image(f"prod/{name}", "1", content=f"{name} {content}".encode())
        build = Build(image, is_signed=self.choices.random() < 0.65, has_package=self.choices.random() < 0.3)
        if build.is_signed:
            Signer(self.registry).sign(image, RELEASE)
        sbom = predicates.cyclonedx(image, datetime.now(UTC), [LOG4J if build.has_package else CLEAN])
        Signer(self.registry).attest(image, RELEASE, predicate_type=CYCLONEDX, predicate=sbom)
        return build

    def add(self, name: str, kind: str, image_id: str) -> None:
        running = latest = self.build(name, "old")
        if self.choices.random() < 0.6:
            latest = self.build(name, "new")
        tag = str(running.image.reference)
        owners = []
        if kind != "Pod":
            document = self.manifest(name, kind, tag)
            status = {"replicas": 1, "desiredNumberScheduled": 1, "currentNumberScheduled": 1}
            self.api.put(f"{kind.lower()}s", {**document, "status": status})
            owners = [{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": f"uid-{name}", "controller": True}]
        if kind != "CronJob":
            digest = running.image.digest
            reported = {
                "second name": f"{self.registry.host}/dev/{name}@{digest}",
                "second name, deleted": f"{self.registry.host}/dev/{name}@sha256:{'d' * 64}",
                "unknown configuration": f"sha256:{'c' * 64}",
            }.get(image_id, str(running.image.pinned))
            started = running_pod(name, f"{tag}@{digest}" if image_id == "pinned" else tag, ownerReferences=owners)
            started["status"]["containerStatuses"] = [{"name": "c0", "imageID": reported}]
            self.api.put("pods", started)
        self.workloads.append(
            Generated(name, kind, tag, image_id, None if kind == "CronJob" else running, None if kind == "Pod" else latest)
        )

    @staticmethod
    def manifest(name: str, kind: str, image: str) -> dict[str, Any]:
        return workload(kind, pod_spec(image)) | {"metadata": {"name": name, "namespace": "shop", "uid": f"uid-{name}"}}

    def write(self, name: str, *documents: object) -> Path:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(yaml.safe_dump_all(documents), encoding="utf-8")
        return self.folder / name

    async def run(self, *arguments: object) -> CommandResult:
        flags = ("--kubeconfig", self.api.kubeconfig(self.folder), "--insecure-registry", self.registry.host)
        return await sigward(*arguments, *flags, "-o", "json")

    async def report(self, *arguments: object) -> dict[str, str]:
        """Return the states by workload; none if the command gives up."""
        document = (await self.run("report", *arguments)).document
        return {each["name"]: each["state"] for each in document.get("workloads", ())}

    def bad(self) -> set[str]:
        """The workloads that must never be verified."""
        return {each.name for each in self.workloads if not each.is_identified or not all(b.is_signed for b in each.builds)}

    @contextmanager
    def without_access(self) -> Iterator[str]:
        """Take away some rights, and make a part of the registry unreadable."""
        rights = self.choices.sample(RIGHTS, self.choices.randint(1, 3))
        self.api.faults |= dict.fromkeys(rights, 403)
        part = self.choices.choice(["nothing", "/blobs/", "/referrers/", "/manifests/sha256:", ".att", "/manifests/1"])
        status = self.choices.choice([401, 403])
        self.registry.inject(faults.status(status), path=part)
        yield f"without {rights}, and with {status} for {part}"
        self.api.faults.clear()
        self.registry.heal()


@pytest.fixture(params=SEEDS)
async def world(request: pytest.FixtureRequest, api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path) -> World:
    world = World(api, faulty_registry, tmp_path, random.Random(request.param))
    put_installation(api)
    api.delete("pods", "sigward-1", NAMESPACE)
    settings = {"config.yaml": "{limits: {retries: 0}}"}
    api.put("configmaps", {"metadata": {"name": "sigward", "namespace": NAMESPACE}, "data": settings})
    api.put("namespaces", {"metadata": {"name": "shop", "labels": {"stage": "live"}}})
    match = {"images": [f"{faulty_registry.host}/prod/**"], "namespaceSelector": {"matchLabels": {"stage": "live"}}}
    api.put(CTP, policy(match=match, authorities=TRUSTED))
    for number, image_id in enumerate(IMAGE_IDS * 2):
        world.add(f"w{number}", world.choices.choice(KINDS), image_id)
    return world


async def test_the_commands_agree_with_the_generator_and_each_other(world: World) -> None:
    report = (await world.run("report")).document
    states = {each["name"]: each["state"] for each in report["workloads"]}
    assert {name for name, state in states.items() if state != "Verified"} == world.bad()
    assert len(states) == len(world.workloads)

    impact = (await world.run("verify", "--running")).document
    results = {each["object"]["name"]: each["result"].replace("Pass", "Verified") for each in impact["workloads"]}
    assert results == states
    assert (impact["leftOut"], impact["mayBeRefused"]) == (report["leftOut"], report["mayBeRefused"])
    assert len(report["leftOut"]) == len(report["mayBeRefused"])
    assert {each["workload"] for each in report["mayBeRefused"]} <= {f"Pod/{each.name}" for each in world.workloads}

    identified = [each for each in world.workloads if each.is_identified]
    search = (await world.run("find", *OLD_LOG4J, "--cache-size", "0")).document
    found, unknown = ({row["workload"] for row in search[rows]} for rows in ("matches", "unknown"))
    assert unknown == {each.name for each in world.workloads} - {each.name for each in identified}
    assert found - unknown == {each.name for each in identified if any(build.has_package for build in each.builds)}

    key = world.folder / "release.pub"
    key.write_text(RELEASE.public_pem, encoding="utf-8")
    surveyed = (await world.run("suggest", "--key", key)).document["images"]
    for each in identified:
        digests = {str(build.image.digest) for build in each.builds}
        (row,) = (row for row in report["workloads"] if row["name"] == each.name)
        assert sorted(image["digest"] for image in row["images"]) == sorted(digests)
        assert {image["digest"] for image in surveyed if f"{each.kind} shop/{each.name}" in image["workloads"]} == digests


async def test_the_report_agrees_with_the_operator_and_the_webhook(world: World) -> None:
    states = await world.report()
    reverification = ReverificationSettings(delay=0.1, follow=0.1)
    settings = local(world.registry.host, limits=QUICK, reverification=reverification, cache=CacheSettings(tag_ttl=0))
    async with operating(world.api, world.folder, settings):
        await until(lambda: "images" in (world.api.get(CTP, "corp") or {}).get("status", {}))
        failing: dict[str, Any] = {}
        while not failing.get("complete"):
            ran = await sigward("status", "--failing", "--kubeconfig", world.api.kubeconfig(world.folder), "-o", "json")
            failing = json.loads(ran.out)
    listed = [(image["workload"].partition("/")[2], image["state"]) for image in failing["images"]]
    assert {name for name, _ in listed} == {name for name, state in states.items() if state != "Verified"}
    assert {name for name, state in listed if state != "Undecided"} == {
        n for n, state in states.items() if state == "Refused"
    }

    async with replica(world.api, world.folder, settings) as webhook:
        await until(lambda: not webhook.app.not_ready())
        for each in world.workloads:
            if each.next:
                response = await webhook.validate(review(pod(f"{each.tag}@{each.next.image.digest}")))
                assert response.allowed == each.next.is_signed
                assert response.allowed or states[each.name] == "Refused"


async def test_less_access_gives_no_all_clear(world: World) -> None:
    with_package = {each.name for each in world.workloads if any(build.has_package for build in each.builds)}
    for _ in range(3):
        with world.without_access() as access:
            verified = {name for name, state in (await world.report()).items() if state == "Verified"}
            assert not verified & world.bad(), access
            impact = (await world.run("verify", "--running")).document
            passed = {each["object"]["name"] for each in impact.get("workloads", ()) if each["result"] == "Pass"}
            assert (passed & world.bad(), impact["exitCode"] != 0) == (set(), True), access
            search = (await world.run("find", *OLD_LOG4J, "--cache-size", "0")).document
            assert search["exitCode"] != 0, access
            if search["kind"] == "SearchResult" and not search["gaps"]:
                assert with_package <= {row["workload"] for row in (*search["matches"], *search["unknown"])}, access


async def test_manifests_with_parts_out_of_reach_give_no_all_clear(world: World) -> None:
    """A policy moves into a subdirectory, or a workload gets a kind that Sigward does not know."""
    templates = [each for each in world.workloads if each.next]
    unsigned = {each.name for each in templates if each.next and not each.next.is_signed}
    objects = [world.manifest(each.name, each.kind, each.tag) for each in templates]
    images = {"images": [f"{world.registry.host}/prod/**"]}
    lax = policy("lax", match=images, authorities=TRUSTED, require=[{"name": "bill", "sbom": {}}])
    world.write("policies/lax.yaml", lax)
    strict = world.write("policies/strict.yaml", policy("strict", match=images, authorities=TRUSTED))
    flags = ("-f", world.write("all.yaml", *objects), "--policy", world.folder / "policies")

    async def verified() -> set[str]:
        by_report = {name for name, state in (await world.report(*flags)).items() if state == "Verified"}
        results = (await world.run("verify", *flags)).document["images"]
        assert {image["object"]["name"] for image in results if image["result"] == "Pass"} == by_report
        return by_report

    assert await verified() == {each.name for each in templates} - unsigned

    hidden = world.choices.sample(objects, len(objects) // 2)
    custom = [each | {"apiVersion": "example.com/v1"} if each in hidden else each for each in objects]
    world.write("all.yaml", *custom)
    assert not await verified() & unsigned
    for command in (("verify",), ("report",), ("find", "--package", "absent", "--cache-size", "0")):
        document = (await world.run(*command, *flags)).document
        assert all(each["what"] == "CustomWorkload" for each in document["leftOut"])
        assert sum(int(each["message"].split()[1]) for each in document["leftOut"]) == len(hidden)  # "skipped 2 …"
        assert command[0] != "find" or document["exitCode"] == 3

    world.write("all.yaml", *objects)
    (strict.parent / "team").mkdir()
    strict.rename(strict.parent / "team" / strict.name)
    assert await verified() == set()
    assert (await world.run("find", "--package", "absent", "--cache-size", "0", *flags)).code == 3
