"""A webhook rewrites the images of Pods to a mirror, so that the policies for their original names do not match."""

import itertools
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base.model.reference import Reference
from controller.base.settings import Settings
from controller.gate.admission.subject import Workload
from controller.gate.decision.matching import match_policies
from controller.gate.decision.report import Verdict
from controller.messages.steps import in_words, steps_for
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.policies import exception, policy_document, snapshot_of, spec
from tests.support.builders.reviews import pod, review
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
SHOP = Workload("shop", {}, "Pod")


def settings(registry: EmbeddedRegistry, **changes: Any) -> Settings:
    remap = {f"{registry.host}/cache": registry.host}
    return local(registry.host, **{"remap": remap, "match_original_names": True, **changes})


def corp(registry: EmbeddedRegistry, *, match: dict[str, Any] | None = None, **fields: Any) -> dict[str, Any]:
    match = {"images": [f"{registry.host}/shop/**"], **(match or {})}
    return policy(match=match, authorities=[authority("release", RELEASE)], **fields)


def copied(registry: EmbeddedRegistry, tag: str, *, signed: bool) -> Image:
    """Push an image and its copy, and return the copy."""
    original = ImageBuilder(registry).image("shop/web", tag, content=tag.encode())
    if signed:
        Signer(registry).sign(original, RELEASE)
    return ImageBuilder(registry).image("cache/shop/web", tag, content=tag.encode())


@pytest.fixture
async def webhook(tmp_path: Path, registry: EmbeddedRegistry) -> AsyncIterator[Webhook]:
    conditions = [{"name": "web", "expression": f"image.repository == '{registry.host}/shop/web'"}]
    document = corp(registry, match={"matchConditions": conditions})
    async with Webhook(tmp_path, {"corp": document}, settings(registry, unpinned="Deny")) as running:
        yield running


@pytest.mark.parametrize("matches_originals", [False, True])
async def test_unsigned_and_revoked_copies_are_denied(registry: EmbeddedRegistry, *, matches_originals: bool) -> None:
    good, revoked = copied(registry, "good", signed=True), copied(registry, "revoked", signed=True)
    images = [good.reference, revoked.reference, copied(registry, "unsigned", signed=False).reference]
    policies = snapshot(corp(registry, revoked={"digests": [str(revoked.digest)]}))
    async with RunningGate(settings(registry, match_original_names=matches_originals)) as gate:
        results = [(report.verdict, codes(report)) for report in await gate.evaluate_all(images, policies)]
    if matches_originals:
        assert results == [(Verdict.ALLOW, []), (Verdict.DENY, ["Revoked"]), (Verdict.DENY, ["NoEvidence"])]
    else:
        assert results == [(Verdict.ALLOW, ["Unmatched"])] * 3


async def test_the_refusal_of_an_unmatched_copy_prints_the_setting(registry: EmbeddedRegistry) -> None:
    images = [copied(registry, "1", signed=True).reference, f"{registry.host}/cache/other/web:1"]
    async with RunningGate(settings(registry, match_original_names=False, unmatched_images="Deny")) as gate:
        reports = await gate.evaluate_all(images, snapshot(corp(registry)))
    assert ["`matchOriginalNames: true`" in in_words(steps_for(report)) for report in reports] == [True, False]


async def test_a_copy_is_pinned_for_a_condition_on_its_original_name(webhook: Webhook, registry: EmbeddedRegistry) -> None:
    copy = copied(registry, "1", signed=True)
    pinned = f"{copy.reference}@{copy.digest}"
    assert (await webhook.mutate(review(pod(str(copy.reference))))).patch[-1]["value"] == pinned
    assert (await webhook.validate(review(pod(pinned)))).allowed
    assert "not pinned" in (await webhook.validate(review(pod(str(copy.reference))))).message


async def test_applying_the_original_name_again_keeps_the_digest(webhook: Webhook, registry: EmbeddedRegistry) -> None:
    moved = copied(registry, "1", signed=True)
    running = f"{moved.reference}@sha256:{'1' * 64}"
    update = review(pod(f"{registry.host}/shop/web:1"), operation="UPDATE", old=pod(running))
    assert (await webhook.mutate(update)).patch[-1]["value"] == running
    other = review(pod(f"{registry.host}/other/web:1"), operation="UPDATE", old=pod(running))
    assert not (await webhook.mutate(other)).patch


async def test_tree_and_find_trust_the_signers_of_the_original_name(registry: EmbeddedRegistry, tmp_path: Path) -> None:
    copy = str(copied(registry, "1", signed=True).reference)
    config, policies, images = (tmp_path / name for name in ("settings.yaml", "policy.yaml", "images.txt"))
    policies.write_text(yaml.safe_dump(corp(registry)), encoding="utf-8")
    images.write_text(copy, encoding="utf-8")
    for is_on in (False, True):
        values = {"remap": settings(registry).remap, "matchOriginalNames": is_on}
        config.write_text(yaml.safe_dump({"registries": {registry.host: {"insecure": True}}, **values}), encoding="utf-8")
        tree = await sigward("tree", copy, "--policy", policies, "--config", config)
        found = await sigward("find", "--signer", "release", "-f", images, "--policy", policies, "--config", config)
        assert ("release" in tree.out, "Found in 1 of 1" in found.out) == (is_on, is_on), tree.out + found.out + found.err


COPY, ORIGINAL = Reference.parse("mirror.example/shop/web:1"), Reference.parse("origin.example/shop/web:1")
BOTH_NAMES = Settings(remap={"mirror.example": "origin.example"}, match_original_names=True)


def test_a_copy_gets_the_policies_of_each_name() -> None:
    """The law: matching both names gives the union of matching each name alone, and certainty wins over uncertainty."""
    patterns = ["mirror.example/**", "origin.example/**", "*/shop/web", "other.example/**"]
    expressions = [
        "true",
        "image.registry == 'mirror.example'",
        "image.name.startsWith('origin.example/')",
        "image.registry == 'mirror.example' && image.digest != ''",  # unknown for the copy, false for the original
        "image.registry == 'origin.example' || image.digest != ''",  # unknown for the copy, true for the original
    ]
    for images, excluded, expression, namespace in itertools.product(patterns, patterns, expressions, ["", "shop"]):
        match = {
            "images": [images],
            "excludeImages": [excluded],
            "matchConditions": [{"name": "c", "expression": expression}],
        }
        current = snapshot_of(policy_document(spec(match=match), namespace=namespace))
        alone = [match_policies(current, SHOP, name) for name in (COPY, ORIGINAL)]
        both = match_policies(current, SHOP, COPY, second_name=BOTH_NAMES.second_name)
        assert len(both.all) == max(len(each.all) for each in alone), match
        assert both.is_covered == any(each.is_covered for each in alone), match


@pytest.mark.parametrize(("host", "applies"), [("mirror.example", True), ("origin.example", True), ("other.example", False)])
def test_an_exception_matches_either_name(host: str, *, applies: bool) -> None:
    document = exception(match={"images": [f"{host}/shop/**"], "namespaces": ["shop"]})
    current = snapshot_of(policy_document(spec(match={"images": ["origin.example/**"]})), document)
    now = current.exceptions[0].since
    assert match_policies(current, SHOP, COPY, now, BOTH_NAMES.second_name).exceptions.any_in_force is applies
