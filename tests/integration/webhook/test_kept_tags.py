"""Which Pods keep their tags: mode Audit, `unsafeKeepTag`, and policies that do not match (rule 9)."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.settings import CacheSettings, Limits
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

Document = dict[str, Any]
RELEASE = signing_key("release")
KEEP: Document = {"unsafeKeepTag": {"reason": "the operator compares names"}}
REVOKES: Document = {"revoked": {"digests": ["sha256:" + "0" * 64]}}
TENANT: Document = {"kind": "TrustPolicy", "namespace": "shop"}
AUDIT: Document = {"mode": "Audit"}


@pytest.fixture
def registry(faulty_registry: FaultyRegistry) -> FaultyRegistry:
    return faulty_registry


@pytest.fixture
def signed(images: ImageBuilder, signer: Signer) -> Image:
    image = images.image("shop/web", "1")
    signer.sign(image, RELEASE)
    return image


def policies(*specs: Document) -> dict[str, Document]:
    trusted = [authority("release", RELEASE)]
    return {f"p{at}": policy(f"p{at}", authorities=trusted, **spec) for at, spec in enumerate(specs)}


def serving(folder: Path, image: Image, *specs: Document) -> Webhook:
    settings = local(image.reference.repository.registry, unpinned="Deny", limits=Limits(lame_duck=0))
    return Webhook(folder, policies(*specs), settings)


def matching(**fields: Any) -> Document:
    return {"match": {"images": ["*/**"], **fields}}


def where(expression: str) -> Document:
    return matching(matchConditions=[{"name": "only", "expression": expression}])


ELSEWHERE = matching(namespaceSelector={"matchLabels": {"kubernetes.io/metadata.name": "pay"}})
STAYS: dict[str, list[Document]] = {
    "audit": [AUDIT],
    "audit of a namespace": [AUDIT | TENANT],
    "invalid audit": [AUDIT | {"misspelled": True}],
    "audit that revokes a key": [AUDIT | {"revoked": {"keys": ["sha256:" + "0" * 64]}}],
    "audit beside another namespace": [AUDIT, ELSEWHERE],
    "audit beside other labels": [AUDIT, matching(objectSelector={"matchLabels": {"app": "db"}})],
    "audit beside a false condition": [AUDIT, where("'app' in object.metadata.labels")],
    "kept": [KEEP],
    "kept in mode Warn": [KEEP | {"mode": "Warn"}],
    "kept by both": [KEEP, KEEP | AUDIT | REVOKES],
    "kept beside audits": [KEEP, AUDIT, AUDIT | TENANT],
    "kept beside a false condition": [KEEP, where("object.metadata.name != 'web'"), where("image.tag == '2'")],
}
PINNED: dict[str, list[Document]] = {
    "enforce": [{}],
    "warn": [{"mode": "Warn"}],
    "audit that revokes digests": [AUDIT | REVOKES],
    "audit of a namespace that revokes digests": [AUDIT | TENANT | REVOKES],
    "audit beside enforce": [AUDIT, {}],
    "kept beside enforce": [KEEP, {}],
    "kept beside warn": [KEEP, {"mode": "Warn"}],
    "kept beside revocations": [KEEP, AUDIT | REVOKES],
    "kept beside a namespace's policy": [KEEP, TENANT | {"mode": "Warn"}],
    "kept only in another namespace": [KEEP | ELSEWHERE, {}],
    "kept only by an audit": [KEEP | AUDIT, {}],
    "kept beside a condition that fails": [KEEP, where("object.absent == 1")],
}


@pytest.mark.slow
@pytest.mark.parametrize("case", STAYS)
async def test_the_tag_stays_and_the_pod_is_admitted(tmp_path: Path, signed: Image, case: str) -> None:
    request = review(pod(str(signed.reference)))
    async with serving(tmp_path, signed, *STAYS[case]) as webhook:
        assert (await webhook.mutate(request)).patch == []
        response = await webhook.validate(request)
    assert response.allowed
    assert bool(response.warnings) is case.startswith("kept")


@pytest.mark.slow
@pytest.mark.parametrize("case", PINNED)
async def test_the_pod_is_pinned_and_needs_the_digest(tmp_path: Path, signed: Image, case: str) -> None:
    request = review(pod(str(signed.reference)))
    async with serving(tmp_path, signed, *PINNED[case]) as webhook:
        assert (await webhook.mutate(request)).patch[-1]["value"] == f"{signed.reference}@{signed.digest}"
        response = await webhook.validate(request)
    can_deny = case not in {"warn", "audit of a namespace that revokes digests"}
    assert ("not pinned" in response.message) is can_deny


async def test_audit_changes_no_pod_and_asks_no_registry_to_mutate(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder
) -> None:
    unsigned = images.image("shop/postgres", "17.2")
    async with serving(tmp_path, unsigned, AUDIT) as webhook:
        registry.requests.clear()
        assert (await webhook.mutate(review(pod(str(unsigned.reference))))).patch == []
        assert not registry.requests
        assert (await webhook.validate(review(pod(str(unsigned.reference))))).allowed
        await until(lambda: webhook.audit_lines)
    methods = {each.method for each in registry.requests if each.path.endswith("/manifests/17.2")}
    assert methods == {"HEAD"}, "a GET would use up the pulls that Docker Hub grants to the nodes"


@pytest.mark.slow
@pytest.mark.parametrize("keeps", [{}, KEEP], ids=["pins", "keeps"])
@pytest.mark.parametrize(
    "expression",
    [
        "image.name.contains('@')",
        "object.spec.containers.exists(c, c.image.contains('@'))",
        "request.name != ''",
        "has(object.metadata.name) && object.metadata.name.startsWith('web-')",
        "has(object.metadata.uid)",
        "has(object.status.phase)",
    ],
)
async def test_a_policy_that_matches_only_at_validation_gets_its_digest(
    tmp_path: Path, signed: Image, expression: str, keeps: Document
) -> None:
    unnamed = pod(str(signed.reference)) | {"metadata": {"generateName": "web-"}, "status": {}}
    async with serving(tmp_path, signed, AUDIT, keeps | where(expression)) as webhook:
        assert (await webhook.mutate(review(unnamed, name=""))).patch


@pytest.mark.parametrize("owner", [{}, TENANT], ids=["cluster", "namespace"])
async def test_a_failed_pinning_does_not_avoid_a_policy_beside_a_kept_tag(
    tmp_path: Path, registry: FaultyRegistry, signed: Image, owner: Document
) -> None:
    request = review(pod(str(signed.reference)))
    needs_sbom = owner | where("image.name.contains('@')") | {"require": [{"name": "bill", "sbom": {}, "onMissing": "Deny"}]}
    async with serving(tmp_path, signed, KEEP, needs_sbom) as webhook:
        assert not (await webhook.validate(review(pod(f"{signed.reference}@{signed.digest}")))).allowed
        registry.inject(faults.status(404), Kind.MANIFEST, path="/manifests/1$", times=1)
        assert (await webhook.mutate(request)).patch == []
        assert "not pinned" in (await webhook.validate(request)).message
        assert (await webhook.mutate(request)).patch


@pytest.mark.parametrize(
    ("specs", "pinned"),
    [
        ([AUDIT | where("image.digest != ''")], True),
        ([AUDIT | where("image.name.contains('@')")], True),
        ([AUDIT | where("image.digest != ''"), AUDIT], False),
        ([AUDIT | where("image.tag == '1'")], False),
        ([AUDIT], False),
    ],
)
async def test_audit_pins_only_a_tag_that_would_be_denied_as_unmatched(
    tmp_path: Path, signed: Image, specs: list[Document], *, pinned: bool
) -> None:
    settings = local(signed.reference.repository.registry, unpinned="Deny", unmatched_images="Deny")
    async with Webhook(tmp_path, policies(*specs), settings) as webhook:
        patch = (await webhook.mutate(review(pod(str(signed.reference))))).patch
        assert (await webhook.validate(review(pod(patch[-1]["value"] if patch else str(signed.reference))))).allowed
    assert bool(patch) is pinned


async def test_a_kept_tag_is_verified_anew_for_every_pod(tmp_path: Path, images: ImageBuilder, signed: Image) -> None:
    request = review(pod(str(signed.reference)))
    async with serving(tmp_path, signed, KEEP) as webhook:
        assert (await webhook.validate(review(workload("Deployment", pod_spec(str(signed.reference)))))).warnings == []
        for _ in range(2):
            response = await webhook.validate(request)
            expected = f"Sigward: {signed.reference}: not pinned (unsafeKeepTag of policy p0): the operator compares names"
            assert (response.allowed, response.warnings) == (True, [expected])
        line = webhook.audit_lines[-1]["images"][0]
        assert (line["digest"], line["unpinned"], line["tagKeptBy"]) == (str(signed.digest), True, ["p0"])
        images.image("shop/web", "1", content=b"unsigned")
        response = await webhook.validate(request)
        assert (response.allowed, reasons(webhook, response)) == (False, ["NoEvidence"])


@pytest.mark.parametrize("kind", ["Pod", "Deployment"])
async def test_an_announced_digest_does_not_admit_a_kept_tag(
    tmp_path: Path, registry: FaultyRegistry, images: ImageBuilder, signed: Image, kind: str
) -> None:
    other = images.image("shop/web", "2", content=b"unsigned")
    registry.inject(faults.header("Docker-Content-Digest", str(signed.digest)), Kind.MANIFEST, path="/manifests/2")
    async with serving(tmp_path, signed, KEEP, ELSEWHERE) as webhook:
        elsewhere = workload("Pod", pod_spec(str(other.reference)), namespace="pay")
        assert str(signed.digest) in (await webhook.mutate(review(elsewhere, namespace="pay"))).patch[-1]["value"]
        assert not (await webhook.validate(review(workload(kind, pod_spec(str(other.reference)))))).allowed


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["Pod", "Deployment"])
async def test_the_last_digest_of_a_kept_tag_does_not_count_in_an_outage(
    tmp_path: Path, registry: FaultyRegistry, signed: Image, kind: str
) -> None:
    request = review(workload(kind, pod_spec(str(signed.reference))))
    settings = local(registry.host, cache=CacheSettings(tag_ttl=0, evidence_ttl=0))
    async with Webhook(tmp_path, policies(KEEP), settings) as webhook:
        assert (await webhook.validate(request)).allowed
        registry.inject(faults.status(503))
        assert not (await webhook.validate(request)).allowed
        pinned = await webhook.validate(review(pod(f"{signed.reference}@{signed.digest}")))
    assert pinned.allowed
    assert f"web:1@{str(signed.digest)[:19]}…: evaluated with earlier evidence" in pinned.warnings[0]


async def test_the_policies_at_validation_decide(tmp_path: Path, signed: Image) -> None:
    request = review(pod(str(signed.reference)))
    async with serving(tmp_path, signed, KEEP) as webhook:
        assert (await webhook.mutate(request)).patch == []
        assert (await webhook.validate(request)).allowed
        webhook.write_policy("p0", policies({})["p0"])
        await webhook.app.policies.refresh()
        assert "not pinned" in (await webhook.validate(request)).message


async def test_a_namespace_cannot_turn_pinning_off(tmp_path: Path, signed: Image) -> None:
    async with serving(tmp_path, signed, KEEP | TENANT) as webhook:
        applied = await webhook.apply(review(policies(KEEP | TENANT)["p0"], name="p0"))
        assert "spec.unsafeKeepTag: only a ClusterTrustPolicy" in applied.message
        assert (await webhook.mutate(review(pod(str(signed.reference))))).patch
        assert not (await webhook.validate(review(pod(str(signed.reference))))).allowed


@pytest.mark.parametrize(
    ("specs", "note"),
    [
        ([KEEP], "Pods are not pinned, so a moved tag may run unverified (unsafeKeepTag: the operator compares names)"),
        ([KEEP, {}], "unsafeKeepTag has no effect, because policy p1 pins this image"),
    ],
)
async def test_explain_and_lint_state_the_risk(tmp_path: Path, signed: Image, specs: list[Document], note: str) -> None:
    file, settings = tmp_path / "policies.yaml", tmp_path / "settings.yaml"
    file.write_text(yaml.safe_dump_all(policies(*specs).values()))
    reach = {"insecure": True, "privateAddress": True}
    settings.write_text(yaml.safe_dump({"registries": {signed.reference.repository.registry: reach}}))
    explained = await sigward("explain", signed.reference, "--policy", file, "--config", settings, "-o", "json")
    assert explained.document["images"][0]["policies"][0]["note"] == note
    assert "keeps-tag" in (await sigward("lint", file)).out
