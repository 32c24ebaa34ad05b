"""The digest in the response to HEAD is trusted only for Pods that get pinned to it (rule 7)."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.model.reference import Digest
from controller.base.settings import Limits
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.pinning import ADMITTED, pod_verdict
from tests.support.drivers.webhook import Webhook, reasons
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

KEY = signing_key("release")
HEADER = "Docker-Content-Digest"


@pytest.fixture
def image(faulty_registry: FaultyRegistry) -> Image:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    Signer(faulty_registry).sign(image, KEY)
    return image


def serving(folder: Path, registry: FaultyRegistry, *, mutate: bool = True, **spec: Any) -> Webhook:
    settings = local(registry.host, mutate=mutate, limits=Limits(lame_duck=0, retries=0))
    return Webhook(folder, {"corp": policy(authorities=[authority("release", KEY)], **spec)}, settings)


def deployment(image: Image) -> dict[str, Any]:
    return review(workload("Deployment", pod_spec(str(image.reference))))


def methods(registry: FaultyRegistry) -> list[str]:
    return [each.method for each in registry.requests.of(Kind.MANIFEST) if "sha256-" not in each.path]


async def test_a_deployment_and_its_pod_need_one_head(tmp_path: Path, faulty_registry: FaultyRegistry, image: Image) -> None:
    async with serving(tmp_path, faulty_registry) as webhook:
        assert (await webhook.validate(deployment(image))).allowed
        assert await pod_verdict(webhook, image.reference) == ADMITTED
    assert methods(faulty_registry) == ["HEAD"]


async def test_without_pinning_the_manifest_is_hashed(tmp_path: Path, faulty_registry: FaultyRegistry, image: Image) -> None:
    async with serving(tmp_path, faulty_registry, mutate=False) as webhook:
        assert (await webhook.validate(deployment(image))).allowed
    assert methods(faulty_registry) == ["GET"]


_USELESS = {
    "no digest": faults.header(HEADER, None),
    "invalid digest": faults.header(HEADER, "sha256:00"),
    "other algorithm": faults.header(HEADER, str(Digest.of(b"", "sha512"))),
    "not an image": faults.header("Content-Type", "text/html"),
    "forbidden": faults.status(403),
    "not implemented": faults.status(501),
}


@pytest.mark.parametrize("answer", _USELESS)
async def test_get_follows_a_useless_head(
    tmp_path: Path, faulty_registry: FaultyRegistry, image: Image, answer: str
) -> None:
    faulty_registry.inject(_USELESS[answer], methods=["HEAD"])
    async with serving(tmp_path, faulty_registry) as webhook:
        patch = (await webhook.mutate(review(pod(str(image.reference))))).patch
    assert patch[-1]["value"] == f"{image.reference}@{image.digest}"
    assert methods(faulty_registry) == ["HEAD", "GET"]


async def test_a_false_header_does_not_admit_a_pod_that_keeps_its_tag(
    tmp_path: Path, faulty_registry: FaultyRegistry, image: Image
) -> None:
    unsigned = ImageBuilder(faulty_registry).image("shop/web", "2", content=b"unsigned")
    faulty_registry.inject(faults.header(HEADER, str(image.digest)), methods=["HEAD"])
    by_tag = review(pod(str(unsigned.reference)))
    async with serving(tmp_path, faulty_registry) as webhook:
        assert (await webhook.mutate(by_tag)).patch[-1]["value"].endswith(str(image.digest))
        assert (await webhook.validate(deployment(unsigned))).allowed, "its Pods run the signed digest"
        response = await webhook.validate(by_tag)
        assert (response.allowed, reasons(webhook, response)) == (False, ["NoEvidence"])


@pytest.mark.parametrize(("algorithm", "get_fails"), [("sha512", False), ("sha256", True)])
async def test_an_announced_digest_can_be_revoked(
    tmp_path: Path, faulty_registry: FaultyRegistry, image: Image, algorithm: str, *, get_fails: bool
) -> None:
    stored = faulty_registry.manifest(image.path, image.digest)
    assert stored
    if get_fails:
        faulty_registry.inject(faults.status(429), methods=["GET"])
    revoked = {"digests": [str(Digest.of(stored.content, algorithm))]}
    async with serving(tmp_path, faulty_registry, revoked=revoked, onUnavailable="Warn") as webhook:
        response = await webhook.validate(deployment(image))
        assert (response.allowed, reasons(webhook, response)) == (False, ["Revoked"])
        assert await pod_verdict(webhook, image.reference) == (False, ["Revoked"])


@pytest.mark.parametrize("platforms", ["Index", "Each"])
async def test_the_index_is_read_if_a_policy_needs_it(
    tmp_path: Path, faulty_registry: FaultyRegistry, platforms: str
) -> None:
    index = ImageBuilder(faulty_registry).index("shop/web", "1")
    Signer(faulty_registry).sign(index, KEY)
    async with serving(tmp_path, faulty_registry, platforms=platforms) as webhook:
        assert (await webhook.validate(deployment(index))).allowed == (platforms == "Index")
    assert ("GET" in methods(faulty_registry)) == (platforms == "Each")
