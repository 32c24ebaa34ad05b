"""`verify --where-trusted` and `verify --running --without-key`."""

from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from controller.policy.api.predicate_types import CYCLONEDX
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.builders import policies
from tests.support.builders.node_sboms import syft_cyclonedx
from tests.support.builders.reviews import pod_spec, workload
from tests.support.drivers.cluster import CTP, running_pod
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import authority, policy
from tests.support.scenes.feeds import FEEDS, advisory_feed, naming, push_feed
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

OLD, NEW = signing_key("release"), signing_key("next")
CLEAN, DENIED = "express@4.21.2", "event-stream@3.3.6"
SIGNED = {"name": "signed", "signature": {}}
RULES = {"packages": {"deny": [f"pkg:npm/{DENIED}"]}, "select": "All"}
SBOM = {"name": "sbom", "sbom": RULES}
IN_SECRET = {"secretKeyRef": {"namespace": "shop", "name": "keys", "key": "old"}}


@dataclass(frozen=True)
class Site:
    api: ApiServer
    registry: FaultyRegistry
    folder: Path

    def require(self, *requirements: object, keys: tuple[SigningKey, ...] = (NEW, OLD), **spec: Any) -> None:
        self.api.put(CTP, policy(authorities=[authority("ci", *keys)], require=list(requirements), **spec))

    def running(self, name: str, *signers: SigningKey) -> Image:
        image = ImageBuilder(self.registry).image(f"shop/{name}", "1")
        if signers:
            Signer(self.registry).sign(image, *signers)
        self.api.put("pods", running_pod(name, str(image.pinned), ownerReferences=[]))
        return image

    def attest(self, image: Image, key: SigningKey, package: str) -> None:
        Signer(self.registry).attest(image, key, predicate_type=CYCLONEDX, predicate=syft_cyclonedx(package))

    async def verify(self, *arguments: object) -> CommandResult:
        flags = ("--kubeconfig", self.api.kubeconfig(self.folder), "--insecure-registry", self.registry.host)
        return await sigward("verify", *arguments, *flags)

    async def without_old(self, output: str = "json") -> CommandResult:
        return await self.verify("--running", "--without-key", self.folder / "old.pub", "-o", output)


def consequences(ran: CommandResult) -> dict[str, str]:
    return {
        f"{image['object']['name']} {each['name']}": each["consequence"]
        for image in ran.document["images"]
        for each in image["requirements"]
    }


@pytest.fixture
async def site(api: ApiServer, faulty_registry: FaultyRegistry, tmp_path: Path) -> Site:
    api.put("namespaces", {"metadata": {"name": "shop"}})
    api.put("secrets", policies.secret("keys", "shop", old=OLD.public_pem).value)
    (tmp_path / "old.pub").write_text(OLD.public_pem, encoding="utf-8")
    return Site(api, faulty_registry, tmp_path)


async def test_a_key_is_found_in_every_kind_of_resource(site: Site) -> None:
    limits = {"notBefore": "2020-01-01T00:00:00Z", "notAfter": "2021-01-01T00:00:00Z"}
    keys = [{"pem": NEW.public_pem}, {"pem": OLD.public_pem.strip(), **limits}]
    site.api.put(CTP, policy(authorities=[authority("vendor", NEW), {"name": "ci", "keys": keys}]))
    site.api.put("configmaps", policies.config_map("keys", "lab", old=OLD.public_pem).value)
    team = [{"name": "team", "keys": [{"configMapKeyRef": {"name": "keys", "key": "old"}}]}]
    site.api.put("trustpolicies", policy("own", kind="TrustPolicy", namespace="lab", authorities=team))
    site.api.put(FEEDS, advisory_feed(site.registry, OLD))
    site.api.put("signers", {"metadata": {"name": "prod"}, "spec": {"authorities": [{"name": "qa", "keys": [IN_SECRET]}]}})

    ran = await site.verify("--where-trusted", site.folder / "old.pub")
    assert (ran.code, [" ".join(line.split()) for line in ran.lines[-4:]]) == (
        0,
        [
            "ClusterTrustPolicy corp ci spec.authorities[1].keys[1] 2020-01-01T00:00:00Z 2021-01-01T00:00:00Z",
            "TrustPolicy lab/own team ConfigMap lab/keys, entry old - -",
            "AdvisoryFeed daily - spec.authority.keys[0] - -",
            "Signer prod qa Secret shop/keys, entry old - -",
        ],
    )
    assert (await site.verify("--where-trusted", OLD.fingerprint.upper())).out == ran.out


@pytest.mark.parametrize("forbidden", ["", "secrets", CTP, "trustpolicies", FEEDS, "signers"])
async def test_only_a_complete_list_says_that_nothing_has_the_key(site: Site, forbidden: str) -> None:
    site.api.put(CTP, policy(authorities=[{"name": "ci", "keys": [IN_SECRET]}]))
    if forbidden:
        site.api.faults[forbidden] = 403
    ran = await site.verify("--where-trusted", NEW.fingerprint)
    assert (ran.code, "No policy, feed or Signer" in ran.out) == ((3, False) if forbidden else (0, True))


@pytest.mark.parametrize("mode", ["Enforce", "Audit"])
async def test_new_signatures_do_not_hide_that_the_sbom_rules_would_stop_applying(site: Site, mode: str) -> None:
    site.require(SIGNED, SBOM, mode=mode)
    images = {CLEAN: site.running("good", OLD, NEW), DENIED: site.running("bad", OLD, NEW)}
    site.running("unsigned")
    for package, image in images.items():
        site.attest(image, OLD, package)
    ran = await site.without_old()
    assert (ran.code, consequences(ran)) == (1, {"good sbom": "NotApplied", "bad sbom": "NotApplied"})
    assert "corp, sbom: would stop applying" in (await site.without_old("text")).out

    for package, image in images.items():
        site.attest(image, NEW, package)
    assert (await site.without_old()).code == 0


async def test_images_without_a_policy_do_not_change_the_answer(site: Site) -> None:
    site.require(SIGNED, match={"images": [f"{site.registry.host}/shop/web"]})
    site.running("web", OLD, NEW)
    other = site.running("other", OLD)
    for name, image in (("tagged", other.reference), ("absent", f"{other.repository}:absent")):
        site.api.put("pods", running_pod(name, str(image), ownerReferences=[]))
    ran = await site.without_old("text")
    assert ran.code == 0, ran.out


@pytest.mark.parametrize(("unchecked", "code"), [("shop", 0), ("kube-system", 1)])
async def test_a_namespace_that_only_the_operator_skips_is_compared(site: Site, unchecked: str, code: int) -> None:
    site.require(SIGNED)
    site.running("web", OLD)
    elsewhere = running_pod("lab", str(site.running("signed-again", OLD, NEW).pinned), ownerReferences=[])
    elsewhere["metadata"]["namespace"] = "lab"
    site.api.put("namespaces", {"metadata": {"name": "lab"}})
    site.api.put("pods", elsewhere)
    by_name = {"key": "kubernetes.io/metadata.name", "operator": "NotIn", "values": [unchecked]}
    webhook = {
        "name": "validate.sigward.dev",
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
        "namespaceSelector": {"matchExpressions": [by_name]},
    }
    site.api.put("validatingwebhookconfigurations", {"metadata": {"name": "sigward"}, "webhooks": [webhook]})
    config = site.folder / "settings.yaml"
    config.write_text("reverification: {excludeNamespaces: [shop]}")
    ran = await site.verify("--running", "--without-key", OLD.fingerprint, "--config", config)
    assert ran.code == code, ran.out + ran.err


async def test_the_advice_for_custom_kinds_brings_their_images_into_the_comparison(site: Site) -> None:
    site.require(SIGNED)
    site.running("web", OLD, NEW)
    config = site.folder / "settings.yaml"
    config.write_text("imagePaths: [{group: example.com, kind: Task, template: /spec/template}]")
    command = ("--running", "--without-key", OLD.fingerprint, "--config", config, "-o", "json")
    (omission,) = (each for each in (await site.verify(*command)).document["leftOut"] if each["what"] == "Templates")
    assert "Deployment with --replicas 0" in omission["next"]

    image = ImageBuilder(site.registry).image("shop/task", "1")
    Signer(site.registry).sign(image, OLD)
    idle = workload("Deployment", pod_spec(str(image.reference))) | {"metadata": {"name": "task", "namespace": "shop"}}
    idle["spec"]["replicas"] = 0
    site.api.put("deployments", idle)
    assert consequences(await site.verify(*command)) == {"task signed": "Refused"}


async def test_the_summary_counts_workloads_that_only_get_a_warning(site: Site) -> None:
    site.require(SIGNED, SBOM)
    site.running("bare", NEW)
    site.attest(site.running("good", NEW), NEW, CLEAN)
    ran = await site.verify("--running")
    assert (ran.code, "1 workload is admitted only with a warning" in ran.lines) == (0, True)


@pytest.mark.slow
@pytest.mark.parametrize("on_missing", ["Deny", "Warn", "Ignore"])
@pytest.mark.parametrize("select", ["Any", "All"])
async def test_exactly_the_requirements_are_listed_that_a_real_removal_changes(
    site: Site, on_missing: str, select: str
) -> None:
    async def results() -> dict[str, object]:
        return {
            f"{each['object']['name']} {requirement['name']}": (requirement["outcome"], requirement["enforced"])
            for each in (await site.verify("--running", "-o", "json")).document["workloads"]
            for requirement in each["images"][0]["policies"][0]["requirements"]
        }

    packages = ("", CLEAN, DENIED)
    for number, (signers, by_old, by_new) in enumerate(product([(), (OLD,), (OLD, NEW)], packages, packages)):
        image = site.running(f"app-{number}", *signers)
        for key, package in ((OLD, by_old), (NEW, by_new)):
            if package:
                site.attest(image, key, package)
    sbom = {"name": "sbom", "onMissing": on_missing, "sbom": RULES | {"select": select}}
    site.require(SIGNED, sbom)
    before, predicted = await results(), consequences(await site.without_old())
    site.require(SIGNED, sbom, keys=(NEW,))
    after = await results()
    assert set(predicted) == {name for name in before if before[name] != after[name]} != set()


@pytest.mark.parametrize(
    ("mode", "is_excepted", "consequence"),
    [
        ("Enforce", False, "StillRefused"),
        ("Enforce", True, "Refused"),
        ("Audit", False, "Refused"),
        ("Audit", True, "Refused"),
    ],
)
async def test_no_mode_or_exception_makes_an_image_fit_for_signing(
    site: Site, mode: str, consequence: str, *, is_excepted: bool
) -> None:
    site.require(SIGNED, SBOM, mode=mode)
    site.running("good", OLD)
    bad = site.running("bad", OLD)
    site.attest(bad, NEW, DENIED)
    if is_excepted:
        match = {"images": [str(bad.repository)], "namespaces": ["shop"]}
        site.api.put("trustexceptions", policies.exception(match=match, requirements=["sbom"]).value)
    ran = await site.without_old()
    assert consequences(ran) == {"bad signed": consequence, "good signed": "Refused"}
    assert [image["passesToday"] for image in ran.document["images"]] == [False, True]


async def test_an_idle_workload_and_the_sboms_of_platforms_count(site: Site) -> None:
    site.require(SBOM | {"platforms": "Each"}, keys=(OLD,))
    index = ImageBuilder(site.registry).index("shop/night", "1")
    for platform in index.platforms:
        site.attest(platform, OLD, CLEAN)
    idle = workload("StatefulSet", pod_spec(str(index.reference))) | {"metadata": {"name": "night", "namespace": "shop"}}
    idle["spec"]["replicas"] = 0
    site.api.put("statefulsets", idle)
    ran = await site.without_old()
    (image,) = ran.document["images"]
    references = {reference for each in image["requirements"] for reference in each["references"]}
    assert (ran.code, image["idle"]) == (1, True), ran.document["leftOut"]
    assert references >= {f"{index.repository}@{platform.digest}" for platform in index.platforms}


@pytest.mark.parametrize(
    ("on_stale", "expected"),
    [
        ("", {}),
        ("Warn", {"bad sbom": "NotApplied", "good sbom": "Tolerated"}),
        ("Deny", {"bad sbom": "NotApplied", "good sbom": "Refused"}),
    ],
)
async def test_a_feed_that_only_the_key_has_signed_is_listed(site: Site, on_stale: str, expected: dict[str, str]) -> None:
    site.require({"name": "sbom", "sbom": {"advisories": ["daily"]} if on_stale else {}}, keys=(NEW,))
    site.api.put(FEEDS, advisory_feed(site.registry, OLD, NEW, onStale=on_stale or "Warn"))
    site.attest(site.running("good"), NEW, CLEAN)
    site.attest(site.running("bad"), NEW, DENIED)
    assert (await site.without_old()).code == 3, "the feed cannot be fetched"
    feed = push_feed(site.registry, naming("event-stream"), OLD)
    ran = await site.without_old()
    assert (ran.code, ran.document["discardedFeeds"], consequences(ran)) == (1, ["daily"], expected)
    Signer(site.registry).sign(feed, NEW)
    assert (await site.without_old()).code == 0


@pytest.mark.parametrize("fault", ["secrets", FEEDS, "deployments", "registry", "policy"])
async def test_anything_undecided_gives_status_3(site: Site, fault: str) -> None:
    site.api.put(CTP, policy(authorities=[{"name": "ci", "keys": [IN_SECRET]}], onUnavailable="Warn"))
    site.running("web", OLD)
    if fault == "registry":
        await site.registry.stop()
    elif fault == "policy":
        site.api.put(CTP, policy("invalid", mode="Audit", authorities=[{"name": "ci", "keys": [{"pem": "no key"}]}]))
    else:
        site.api.faults[fault] = 403
    ran = await site.without_old("text")
    assert (ran.code, ran.lines[-1].endswith("incomplete")) == (3, True), ran.out + ran.err


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (("--running", "--without-key", "ab" * 32), "lists this key"),
        (("--running", "--without-key", ""), "names no key"),
        (("--running", "--without-key", OLD.fingerprint, "--without-key", NEW.fingerprint), "more than once"),
        (("--running", "--without-key", OLD.fingerprint, "--policy", "p.yaml"), "--policy: does not work"),
        (("--without-key", OLD.fingerprint), "only with --running"),
        (("--where-trusted", "SHA256:7804ca81a0e3…"), "64 digits"),
        (("--where-trusted", "hashivault://release"), "cosign public-key"),
        (("--where-trusted", OLD.fingerprint, "-n", "shop"), "--namespace: does not work"),
        (("--where-trusted", OLD.fingerprint, "-o", "html"), "text or json"),
    ],
    ids=["unlisted", "empty", "twice", "policy", "not running", "short", "kms", "namespace", "html"],
)
async def test_wrong_input_gets_no_answer(site: Site, arguments: tuple[str, ...], problem: str) -> None:
    site.require(SIGNED)
    site.running("web", OLD)
    ran = await site.verify(*arguments)
    assert (ran.code, ran.out, problem in ran.err) == (2, "", True), ran.err
