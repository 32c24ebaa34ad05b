"""Attack 31: the tag moves between mutation, validation and pull. The pinned digest is evaluated, and it runs."""

from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.signers.keys import signing_key

RELEASE = signing_key("release")
ENFORCED = policy("corp", authorities=[authority("release", RELEASE)])
WARNED = "not pinned: the tag may name another image when it is pulled"


@pytest.fixture
async def webhook(tmp_path: Path, registry: EmbeddedRegistry) -> AsyncIterator[Webhook]:
    async with Webhook(tmp_path / "app", {"corp": ENFORCED}, local(registry.host)) as running:
        yield running


async def pinned(webhook: Webhook, image: Image) -> str:
    *_, step = (await webhook.mutate(review(pod(str(image.reference))))).patch
    assert isinstance(step["value"], str)
    return step["value"]


async def test_validation_evaluates_the_pinned_digest_without_resolving_the_tag(
    webhook: Webhook, registry: EmbeddedRegistry, images: ImageBuilder, signed: Image
) -> None:
    text = await pinned(webhook, signed)
    images.image("shop/web", "1", content=b"unsigned")
    registry.requests.clear()
    response = await webhook.validate(review(pod(text)))
    assert (response.allowed, response.warnings, reasons(webhook, response)) == (True, [], [])
    assert webhook.audit_lines[-1]["images"][0]["digest"] == str(signed.digest)
    assert registry.requests
    assert not [each for each in registry.requests if each.path.endswith(f"/manifests/{signed.reference.tag}")]


async def test_a_pinned_unsigned_image_is_denied_even_if_the_tag_now_names_a_signed_one(
    webhook: Webhook, images: ImageBuilder, signer: Signer
) -> None:
    text = await pinned(webhook, images.image("shop/late", "1"))
    signer.sign(images.image("shop/late", "1", content=b"signed"), RELEASE)
    response = await webhook.validate(review(pod(text)))
    assert (response.allowed, reasons(webhook, response)) == (False, ["NoEvidence"])


async def test_an_unpinned_pod_is_denied_after_a_provoked_pinning_failure(
    tmp_path: Path, registry: EmbeddedRegistry, signed: Image
) -> None:
    """The registry fails for `/mutate`, serves a signed image for `/validate`, and another to the node (CVE-2022-47633)."""
    settings = local(registry.host, unpinned="Deny")
    async with Webhook(tmp_path / "app", {"corp": ENFORCED}, settings) as webhook:
        for _ in range(2):  # the second time from the cache
            response = await webhook.validate(review(pod(str(signed.reference))))
            assert not response.allowed
            assert webhook.audit_lines[-1]["images"][0]["reason"]["code"] == "NotPinned"
            assert "not pinned" in response.message
        assert (await webhook.validate(review(pod(await pinned(webhook, signed))))).allowed
        template = await webhook.validate(review(workload("Deployment", pod_spec(str(signed.reference)))))
        assert (template.allowed, template.warnings) == (True, []), "its Pods are pinned when they are created"
    async with Webhook(tmp_path / "off", {"corp": ENFORCED}, local(registry.host, unpinned="Deny", mutate=False)) as webhook:
        response = await webhook.validate(review(pod(str(signed.reference))))
        assert (response.allowed, response.warnings) == (True, [f"Sigward: {signed.reference}: {WARNED}"]), "pinning is off"


@pytest.mark.parametrize("mutate", [True, False], ids=["pinning did not happen", "pinning is off"])
async def test_an_unpinned_pod_under_an_enforcing_policy_gets_a_warning(
    tmp_path: Path, registry: EmbeddedRegistry, signed: Image, *, mutate: bool
) -> None:
    async with Webhook(tmp_path / "app", {"corp": ENFORCED}, local(registry.host, mutate=mutate)) as webhook:
        for _ in range(2):  # the second time from the cache
            response = await webhook.validate(review(pod(str(signed.reference))))
            assert (response.allowed, response.warnings) == (True, [f"Sigward: {signed.reference}: {WARNED}"])
            assert webhook.audit_lines[-1]["images"][0]["unpinned"] is True
        template = await webhook.validate(review(workload("Deployment", pod_spec(str(signed.reference)))))
        assert (template.allowed, template.warnings) == (True, []), "its Pods are pinned when they are created"


async def test_pinning_resolves_only_images_that_a_policy_matches(
    tmp_path: Path, registry: EmbeddedRegistry, images: ImageBuilder, signed: Image
) -> None:
    """A dry run of a single Pod with many slow registries would otherwise use up all lookups."""
    other = images.image("elsewhere/web", "1")
    about = policy("corp", authorities=[authority("release", RELEASE)], match={"images": ["*/shop/**"]})
    async with Webhook(tmp_path / "app", {"corp": about}, local(registry.host)) as webhook:
        registry.requests.clear()
        response = await webhook.mutate(review(pod(str(other.reference), str(signed.reference))))
    pinned_images = {step["path"]: step["value"] for step in response.patch if step["path"].endswith("/image")}
    assert pinned_images == {"/spec/containers/1/image": f"{signed.reference}@{signed.digest}"}
    assert registry.requests
    assert not [each for each in registry.requests if "/elsewhere/" in each.path]
