"""Attack 41: an update adds a container with an image reference that the object already contains, after the tag has moved.

The earlier evaluation proves nothing about the image that the tag names now, so the new container is evaluated.
"""

import copy
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import CacheSettings
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.reviews import KINDS, Document, pod, pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.signers.keys import signing_key

CORP = policy("corp", authorities=[authority("release", signing_key("release"))])


@pytest.fixture
async def webhook(tmp_path: Path, registry: EmbeddedRegistry) -> AsyncIterator[Webhook]:
    settings = local(registry.host, cache=CacheSettings(tag_ttl=0))
    async with Webhook(tmp_path / "app", {"corp": CORP}, settings) as running:
        yield running


def spec_of(document: Document, kind: str) -> dict[str, Any]:
    value: Any = document
    for name in (*KINDS[kind][2], "spec"):
        value = value[name]
    assert isinstance(value, dict)
    return value


def with_debugger(old: Document, image: str) -> Document:
    """The object that `kubectl debug --image IMAGE` sends."""
    new = copy.deepcopy(old)
    new["spec"].setdefault("ephemeralContainers", []).append({"name": "debugger-x7k2p", "image": image})
    return review(new, operation="UPDATE", old=old, subResource="ephemeralcontainers")


async def test_a_debug_container_with_the_image_name_of_a_running_container_is_evaluated(
    webhook: Webhook, images: ImageBuilder, signed: Image
) -> None:
    text = str(signed.reference)
    asked = with_debugger(pod(text), text)
    admitted = await webhook.validate(asked)
    assert (admitted.allowed, reasons(webhook, admitted)) == (True, [])
    images.image("shop/web", "1", content=b"another image, unsigned")
    refused = await webhook.validate(asked)
    assert (refused.allowed, reasons(webhook, refused)) == (False, ["NoEvidence"])
    assert "/spec/ephemeralContainers/0/image" in refused.message


@pytest.mark.parametrize("kind", sorted(set(KINDS) - {"Pod"}))
@pytest.mark.parametrize("place", ["containers", "initContainers", "volumes"])
async def test_a_new_sidecar_in_a_template_is_evaluated(
    webhook: Webhook, images: ImageBuilder, signed: Image, kind: str, place: str
) -> None:
    text = str(signed.reference)
    old = workload(kind, pod_spec(text))
    new = copy.deepcopy(old)
    added = {"name": "more", "image": {"reference": text}} if place == "volumes" else {"name": "more", "image": text}
    spec_of(new, kind).setdefault(place, []).append(added)
    asked = review(new, operation="UPDATE", old=old)
    assert (await webhook.validate(asked)).allowed
    images.image("shop/web", "1", content=b"another image, unsigned")
    refused = await webhook.validate(asked)
    assert (refused.allowed, reasons(webhook, refused)) == (False, ["NoEvidence"])
    assert "/containers/0/image" not in refused.message, "the unchanged container is not evaluated"


async def test_a_moved_tag_does_not_block_unchanged_containers(
    webhook: Webhook, images: ImageBuilder, signed: Image
) -> None:
    old = workload("Deployment", pod_spec(str(signed.reference), str(signed.reference)))
    images.image("shop/web", "1", content=b"another image, unsigned")
    new = copy.deepcopy(old)
    new["metadata"] |= {"labels": {"team": "shop"}, "finalizers": []}
    new["spec"]["replicas"] = 0
    spec_of(new, "Deployment")["containers"].reverse()
    spec_of(new, "Deployment")["containers"][0]["env"] = [{"name": "LEVEL", "value": "debug"}]
    response = await webhook.validate(review(new, operation="UPDATE", old=old))
    assert (response.allowed, reasons(webhook, response)) == (True, [])


async def test_mutation_pins_exactly_what_validation_evaluates(
    webhook: Webhook, images: ImageBuilder, signed: Image
) -> None:
    """The running container keeps its pinned digest; the new container gets the digest that the tag names now."""
    text = str(signed.reference)
    moved = images.image("shop/web", "1", content=b"another image, unsigned")
    for running in (f"{text}@{signed.digest}", text):
        asked = with_debugger(pod(running), text)
        *_, step = patch = (await webhook.mutate(asked)).patch
        assert {each["path"] for each in patch} == {"/spec/ephemeralContainers/0/image"}
        assert step["value"] == f"{text}@{moved.digest}"
        asked["request"]["object"]["spec"]["ephemeralContainers"][0]["image"] = step["value"]
        refused = await webhook.validate(asked)
        assert (refused.allowed, reasons(webhook, refused)) == (False, ["NoEvidence"])
        assert webhook.audit_lines[-1]["images"][0]["digest"] == str(moved.digest)
        assert len(webhook.audit_lines[-1]["images"]) == 1
