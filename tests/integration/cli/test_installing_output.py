"""Generated sequences of Sigward's outputs, installed as their steps say, weaken nothing."""

import random
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.settings import Unmatched
from controller.gate.admission.subject import Workload
from controller.gate.decision.report import Report, Verdict
from controller.tools.demo.images import Image
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.tools.publishers import entries
from tests.support.builders.policies import at
from tests.support.drivers.cluster import CTP
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import RunningGate, authority, local, snapshot
from tests.support.scenes.adoption import PLURALS, RELEASE, Adoption
from tests.support.scenes.publishers import entry, run_of
from tests.support.scenes.suggest import LAYER, PRIVATE
from tests.support.servers.apiserver import ApiServer
from tests.support.signers.keys import signing_key

NEXT = signing_key("next")
WITH_KEY = ("acme/cart", "acme/pay", "acme/pay-api", "acme-pay/api")
PATHS = (*WITH_KEY, "vendor/manager", "vendor/agent")
TEAMS = ("cart", "pay", "tools")
STEPS = 14


@dataclass
class GitOps:
    """A directory that a GitOps tool applies. Of two copies of a name, the one in the last file wins."""

    site: Adoption
    folder: Path

    def files(self) -> dict[Path, list[dict[str, Any]]]:
        return {path: list(yaml.safe_load_all(path.read_text())) for path in sorted(self.folder.iterdir())}

    def sync(self) -> None:
        for documents in self.files().values():
            for each in documents:
                self.site.api.put(PLURALS[each["kind"]], each)

    def edit_first_copy(self, edited: Mapping[str, Any]) -> None:
        for path, documents in self.files().items():
            for each in documents:
                if (each["kind"], each["metadata"]["name"]) == (edited["kind"], edited["metadata"]["name"]):
                    each["spec"] = edited["spec"]
                    path.write_text(yaml.safe_dump_all(documents))
                    return

    async def follow(self, ran: CommandResult) -> None:
        """Add the output as a new file, and do what its step for GitOps says."""
        steps = " ".join(ran.err.split())
        if "kubectl create" not in steps:
            return
        documents = list(yaml.safe_load_all(self.site.text_to_install(ran)))
        path = self.folder / f"{len(self.files()):03}.yaml"
        path.write_text(yaml.safe_dump_all(documents))
        while "`sigward lint DIRECTORY`" in steps and "keep the old copy" in steps:
            twice = re.search(r"(\w+) (\S+) occurs twice", " ".join((await sigward("lint", self.folder)).err.split()))
            if not twice:
                break
            documents = [each for each in documents if (each["kind"], each["metadata"]["name"]) != twice.groups()]
            path.write_text(yaml.safe_dump_all(documents))
        self.sync()


@dataclass
class History:
    """Each repository has a release, an unsigned image, and one by the key that only an edit trusts."""

    site: Adoption
    random: random.Random
    git: GitOps | None = None
    images: dict[tuple[str, str], Image] = field(default_factory=dict)
    running: dict[str, str] = field(default_factory=dict)
    suggested: set[str] = field(default_factory=set)

    def push_images(self) -> None:
        registry = self.site.registry
        for path in PATHS:
            self.images |= {(path, tag): self.site.push(path, tag) for tag in ("release", "unsigned", "next")}
            Signer(registry).sign(self.images[path, "next"], NEXT)
            if path in WITH_KEY:
                Signer(registry).sign(self.images[path, "release"], RELEASE)
            else:
                LAYER(registry, self.images[path, "release"], PRIVATE, PRIVATE.holder(run_of()))

    async def reports(self) -> Sequence[Report]:
        settings = local(self.site.registry.host, unmatched_images=Unmatched(self.site.unmatched))
        stored = [each | {"metadata": each["metadata"] | {"creationTimestamp": at(0)}} for each in self.site.objects()]
        async with RunningGate(settings) as gate:
            names = [image.pinned for image in self.images.values()]
            return await gate.evaluate_all(names, snapshot(*stored), workload=Workload(namespace="cart"))

    # What people do by hand

    def deploy(self) -> None:
        path = self.random.choice(PATHS)
        team = self.running.setdefault(path, self.random.choice(TEAMS))
        self.site.deploy(team, self.images[path, "release"].pinned, name=f"app-{PATHS.index(path)}")

    def retire(self) -> None:
        if len(self.running) > 1:
            path = self.random.choice(sorted(self.running))
            self.site.api.delete("pods", f"app-{PATHS.index(path)}", self.running.pop(path))

    def edit(self) -> None:
        for document in self.site.api.all(CTP):
            spec = document["spec"]
            spec["mode"] = "Enforce"
            if self.random.random() < 0.5 and spec["authorities"][-1]["name"] != "next":
                spec["authorities"].append(authority("next", NEXT))
                spec["require"][0]["signature"]["of"].append("next")
            if self.git:
                self.git.edit_first_copy(document)
                self.git.sync()
                assert (self.site.api.get(CTP, document["metadata"]["name"]) or {})["spec"] == spec, "a copy hides the edit"
            else:
                self.site.api.put(CTP, document)

    # Sigward's outputs

    async def follow(self, ran: CommandResult) -> None:
        if self.git:
            await self.git.follow(ran)
        else:
            self.site.follow(ran)

    async def suggest(self) -> None:
        team = self.random.choice([*sorted(set(self.running.values())), ""])
        ran = await self.site.suggest(*(("-n", team) if team else ()))
        assert ran.code == 0, ran.err
        before = self._names()
        if not team and not self.git and self.site.unmatched != "Deny" and self.random.random() < 0.5:
            self._replace_file_in_git(ran.out)
        else:
            await self.follow(ran)
        self.suggested |= self._names() - before

    def _names(self) -> set[str]:
        return {each["metadata"]["name"] for each in self.site.objects()}

    def _replace_file_in_git(self, text: str) -> None:
        """No step advises this, but it must be safe: a GitOps tool applies the new file, and prunes the rest of the old."""
        for each in self.site.objects():
            if each["metadata"]["name"] in self.suggested:
                self.site.api.delete(PLURALS[each["kind"]], each["metadata"]["name"])
        for each in yaml.safe_load_all(text):
            self.site.api.put(PLURALS[each["kind"]], each)

    async def print_policy(self) -> None:
        image = self.images[self.random.choice(WITH_KEY), "release"]
        ran = await sigward("verify", image.reference, "--key", self.site.key, "--print-policy")
        await self.follow(ran)
        assert any(str(image.repository) in each["spec"]["match"]["images"] for each in self.site.api.all(CTP))

    async def publishers(self) -> None:
        await self.follow(await sigward("publishers", "acme"))

    async def import_policy(self) -> None:
        images = [{"glob": f"{self.images[self.random.choice(WITH_KEY), 'release'].repository}**"}]
        spec = {"images": images, "authorities": [{"key": {"data": RELEASE.public_pem}}], "mode": "warn"}
        original = {"apiVersion": "policy.sigstore.dev/v1beta1", "kind": "ClusterImagePolicy", "metadata": {"name": "old"}}
        metadata = {"name": "config-policy-controller", "namespace": "cosign-system"}
        settings = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"no-match-policy": "allow"}}
        file = self.site.write("old.yaml", yaml.safe_dump_all([original | {"spec": spec}, settings]))
        await self.follow(await sigward("import", file))

    async def print_exception(self) -> None:
        image = self.images[self.random.choice(PATHS), "unsigned"]
        flags = ("--print-exception", "--reason", "urgent", "--owner", "cart", "--duration", "1h")
        for each in yaml.safe_load_all((await self.site.run("verify", image.pinned, "-n", "cart", *flags)).out):
            self.site.api.put(PLURALS[each["kind"]], each)


def check(before: Report, after: Report, history: History, output: str) -> None:
    image = before.container_image.image
    if before.verdict is Verdict.DENY and after.verdict is not Verdict.DENY:
        excepted = [each["spec"]["match"]["digests"] for each in history.site.api.all("trustexceptions")]
        assert [str(after.digest)] in excepted or (not before.policies and after.passed), f"{image} is admitted"
    modes = [{(result.policy, result.mode) for result in report.policies} for report in (before, after)]
    assert modes[0] <= modes[1], f"{image} has lost a policy"
    was_suggested = any(result.policy.name in history.suggested for result in before.policies)
    if output == "suggest" and was_suggested:
        assert (after.verdict, after.enforced) == (before.verdict, before.enforced), f"{image} has another verdict"


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "tool"), [(seed, "kubectl" if seed < 6 else "git") for seed in range(9)])
async def test_no_output_weakens_the_cluster(
    api: ApiServer, registry: EmbeddedRegistry, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int, tool: str
) -> None:
    site = Adoption(api, registry, tmp_path, unmatched=("Allow", "Deny")[seed % 2])
    publisher = entry(registry.host, images=[f"{registry.host}/acme/pay"], keys=[RELEASE.public_pem])
    monkeypatch.setattr(entries, "BUILT_IN_LIST", site.write("publishers.yaml", yaml.safe_dump([publisher])))
    history = History(site, random.Random(seed))
    if tool == "git":
        history.git = GitOps(site, tmp_path / "policies")
        history.git.folder.mkdir()
    history.push_images()
    history.deploy()
    for _ in range(STEPS):
        history.random.choice([history.deploy, history.deploy, history.retire, history.edit])()
        others = [history.print_policy, history.publishers, history.import_policy, history.print_exception]
        output = history.random.choice([history.suggest] * 6 + others)
        reports, installed = await history.reports(), site.objects()
        await output()
        assert [each for each in installed if each not in site.objects()] == [], output.__name__
        for before, after in zip(reports, await history.reports(), strict=True):
            check(before, after, history, output.__name__)
    assert history.suggested
