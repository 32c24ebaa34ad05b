"""A pinned Pod that is applied again, and the mirror Pods of nodes (rule 9)."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from controller.gate.admission.mirror_pods import ANNOTATION
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key

Document = dict[str, Any]
OLD = "@sha256:" + "1" * 64
PLACES = ("containers", "initContainers", "ephemeralContainers", "volumes")
NODE = {"username": "system:node:one", "groups": ["system:nodes", "system:authenticated"]}


@pytest.fixture
async def webhook(tmp_path: Path, registry: EmbeddedRegistry) -> AsyncIterator[Webhook]:
    corp = policy(match={"images": [f"{registry.host}/shop/**"]}, authorities=[authority("release", signing_key())])
    async with Webhook(tmp_path, {"corp": corp}, local(registry.host, unpinned="Deny")) as running:
        yield running


def pod_with(place: str, image: str, name: str = "it") -> Document:
    entry = {"name": name, "image": {"reference": image} if place == "volumes" else image}
    return workload("Pod", {**pod_spec("other.invalid/app" + OLD), place: [entry]})


async def stored(webhook: Webhook, new: Document, old: Document) -> list[str]:
    """The names that `/mutate` writes in an update."""
    patch = (await webhook.mutate(review(new, operation="UPDATE", old=old))).patch
    return [step["value"] for step in patch if step["op"] == "replace"]


@pytest.mark.parametrize("place", PLACES)
async def test_an_unchanged_tag_gets_its_digest_back_although_it_has_moved(
    webhook: Webhook, registry: EmbeddedRegistry, images: ImageBuilder, place: str
) -> None:
    moved = str(images.image("shop/web", "1.4", content=b"unsigned").reference)
    old = pod_with(place, moved + OLD)
    registry.requests.clear()
    assert await stored(webhook, pod_with(place, moved), old) == [moved + OLD]
    assert (await webhook.validate(review(old, operation="UPDATE", old=old))).allowed
    assert not registry.requests
    assert not (await webhook.validate(review(pod_with(place, moved), operation="UPDATE", old=old))).allowed


@pytest.mark.parametrize(
    ("old", "new", "restored"),
    [
        ("a.invalid/web", "a.invalid/web", True),
        ("a.invalid/web:latest", "a.invalid/web", True),
        ("docker.io/library/web:1", "web:1", True),
        ("a.invalid/web", "a.invalid/web:latest", False),
        ("a.invalid/web", "a.invalid/web:1", False),
        ("a.invalid/web:1", "a.invalid/web", False),
        ("a.invalid/web:1", "a.invalid/web:2", False),
        ("a.invalid/web:1", "b.invalid/web:1", False),
        ("a.invalid/web:1", "a.invalid/web:1@sha256:" + "2" * 64, False),
        ("a.invalid/web:1", "not an image", False),
    ],
)
async def test_only_the_same_repository_and_tag_count(webhook: Webhook, old: str, new: str, *, restored: bool) -> None:
    """No policy matches these names, so no registry is asked."""
    assert await stored(webhook, pod(new), pod(old + OLD)) == ([old + OLD] if restored else [])


@pytest.mark.parametrize(("place", "name"), [("ephemeralContainers", "debug"), ("initContainers", "it"), ("volumes", "it")])
async def test_the_digest_of_another_container_is_not_used(
    webhook: Webhook, images: ImageBuilder, place: str, name: str
) -> None:
    image = images.image("shop/web", "1")
    old = pod_with("ephemeralContainers", f"{image.reference}{OLD}")
    assert await stored(webhook, pod_with(place, str(image.reference), name), old) == [f"{image.reference}@{image.digest}"]


async def test_a_changed_image_beside_an_unchanged_one_is_pinned(webhook: Webhook, images: ImageBuilder) -> None:
    same, changed = images.image("shop/web", "1"), images.image("shop/db", "2")
    old = pod(f"{same.reference}{OLD}", f"{changed.reference.repository}:1{OLD}")
    new = pod(str(same.reference), str(changed.reference))
    assert await stored(webhook, new, old) == [f"{same.reference}{OLD}", f"{changed.reference}@{changed.digest}"]
    assert OLD not in str((await webhook.mutate(review(new, old=old))).patch), "a new Pod has no earlier digest"


def mirror(image: object, kind: str = "Pod", **spec: Any) -> Document:
    document = workload(kind, pod_spec(str(image), **{"nodeName": "one", **spec}))
    document["metadata"]["annotations"] = {ANNOTATION: "hash"}
    return document


async def test_the_mirror_pod_of_a_node_is_admitted_and_not_pinned(webhook: Webhook, images: ImageBuilder) -> None:
    request = review(mirror(images.image("shop/static", "1").reference), userInfo=NODE)
    assert (await webhook.mutate(request)).patch == []
    assert (await webhook.validate(request)).allowed
    assert (webhook.audit_lines[-1]["mirrorPod"], webhook.audit_lines[-1]["images"]) == (True, [])


async def test_nothing_else_counts_as_a_mirror_pod(webhook: Webhook, images: ImageBuilder) -> None:
    image = str(images.image("shop/static", "1").reference)
    debug = [{"name": "debug", "image": image}]
    earlier = mirror("other.invalid/app")
    requests = {
        "a user": review(mirror(image)),
        "outside the group": review(mirror(image), userInfo={**NODE, "groups": ["system:masters"]}),
        "another node": review(mirror(image, nodeName="two"), userInfo=NODE),
        "no node": review(mirror(image, nodeName=""), userInfo={**NODE, "username": "system:node:"}),
        "no annotation": review(pod(image, nodeName="one"), userInfo=NODE),
        "a template": review(mirror(image, "Job"), userInfo=NODE),
        "an update": review(mirror(image), operation="UPDATE", old=earlier, userInfo=NODE),
        "a subresource": review(mirror(image), subResource="ephemeralcontainers", userInfo=NODE),
        "an ephemeral container": review(mirror("other.invalid/app", ephemeralContainers=debug), userInfo=NODE),
    }
    for case, request in requests.items():
        assert "no signature by" in (await webhook.validate(request)).message, case
        assert (await webhook.mutate(request)).patch or case == "a template", case
