"""An exception with `match.digests` admits these digests, and no other image can run under it."""

from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits
from controller.tools.demo.images import Image, ImageBuilder
from tests.support.builders.policies import exception
from tests.support.builders.reviews import pod, pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key

Document = dict[str, Any]
EVERY_IMAGE: Document = {"images": ["*/**"], "namespaces": ["shop"]}


@pytest.fixture
def legacy(images: ImageBuilder) -> Image:
    return images.image("shop/legacy", "1")


def excepting(*digests: object) -> Document:
    return dict(exception("narrow", match={**EVERY_IMAGE, "digests": list(map(str, digests))}).value)


def serving(folder: Path, image: Image, *exceptions: Document, spec: Document | None = None, **settings: Any) -> Webhook:
    corp = policy(authorities=[authority("release", signing_key("release"))], **spec or {})
    documents = {"corp": corp, **{each["metadata"]["name"]: each for each in exceptions}}
    return Webhook(folder, documents, local(image.reference.repository.registry, limits=Limits(lame_duck=0), **settings))


async def test_only_the_listed_digest_is_admitted(tmp_path: Path, legacy: Image, images: ImageBuilder) -> None:
    later = images.image("shop/legacy", "2")
    async with serving(tmp_path, legacy, excepting(legacy.digest)) as webhook:
        for image in (legacy, later):
            pinned = (await webhook.mutate(review(pod(str(image.reference))))).patch[-1]["value"]
            for document in (pod(pinned), workload("Deployment", pod_spec(str(image.reference)))):
                assert (await webhook.validate(review(document))).allowed is (image is legacy)
        refusal = await webhook.validate(review(pod(f"{legacy.reference}@{later.digest}")))
        assert "it has no signature" in refusal.message
        elsewhere = workload("Pod", pod_spec(str(legacy.pinned)), namespace="pay")
        assert 'policy corp, requirement "signed"' in (await webhook.validate(review(elsewhere, namespace="pay"))).message


@pytest.mark.slow
@pytest.mark.parametrize("spec", [{}, {"unsafeKeepTag": {"reason": "preloaded"}}], ids=["pins", "keeps"])
@pytest.mark.parametrize("settings", [{"unpinned": "Deny"}, {"unpinned": "Warn"}, {"mutate": False}], ids=str)
async def test_a_pod_that_keeps_its_tag_is_denied(tmp_path: Path, legacy: Image, spec: Document, settings: Document) -> None:
    async with serving(tmp_path, legacy, excepting(legacy.digest), spec=spec, **settings) as webhook:
        assert (await webhook.validate(review(workload("Deployment", pod_spec(str(legacy.reference)))))).allowed
        for _ in ("evaluated", "cached"):
            response = await webhook.validate(review(pod(str(legacy.reference))))
            assert not response.allowed
            assert "not pinned: exception narrow" in response.message
            assert "platform team" not in response.message


async def test_an_exception_for_the_repository_still_admits_the_tag(tmp_path: Path, legacy: Image) -> None:
    wide = dict(exception("wide", match=EVERY_IMAGE).value)
    async with serving(tmp_path, legacy, excepting(legacy.digest), wide, unpinned="Deny") as webhook:
        assert (await webhook.validate(review(pod(str(legacy.reference))))).allowed


async def test_a_tag_without_a_digest_is_not_covered(tmp_path: Path, legacy: Image) -> None:
    missing = f"{legacy.reference.repository}:missing"
    async with serving(tmp_path, legacy, excepting(legacy.digest)) as webhook:
        for document in (pod(missing), workload("Deployment", pod_spec(missing))):
            assert not (await webhook.validate(review(document))).allowed


@pytest.mark.parametrize("lists_index", [True, False])
async def test_an_index_and_its_platform_do_not_cover_each_other(
    tmp_path: Path, images: ImageBuilder, *, lists_index: bool
) -> None:
    index = images.index("shop/legacy", "all")
    listed, other = (index, index.platforms[0]) if lists_index else (index.platforms[0], index)
    async with serving(tmp_path, index, excepting(listed.digest)) as webhook:
        assert (await webhook.validate(review(pod(str(listed.pinned))))).allowed
        assert not (await webhook.validate(review(pod(str(other.pinned))))).allowed


@pytest.mark.parametrize("digests", [[], None, ["legacy:1"]], ids=str)
async def test_a_list_without_digests_admits_nothing(tmp_path: Path, legacy: Image, digests: object) -> None:
    empty = dict(exception(match={**EVERY_IMAGE, "digests": digests}).value)
    async with serving(tmp_path, legacy, empty) as webhook:
        assert not (await webhook.validate(review(pod(str(legacy.pinned))))).allowed


@pytest.mark.slow
async def test_each_of_1024_exceptions_is_in_force(tmp_path: Path, legacy: Image, images: ImageBuilder) -> None:
    # The needed exception expires first, so a lower limit would drop it.
    others = [
        dict(exception(f"other-{number}", ends=7200, match={**EVERY_IMAGE, "digests": [f"sha256:{number:064x}"]}).value)
        for number in range(1023)
    ]
    listed = {"apiVersion": "v1", "kind": "List", "metadata": {"name": "others"}, "items": others}
    async with serving(tmp_path, legacy, excepting(legacy.digest), listed) as app:
        admitted = await app.validate(review(pod(str(legacy.pinned))))
        refused = await app.validate(review(pod(str(images.image("shop/legacy", "2").pinned))))
        assert (admitted.allowed, refused.allowed) == (True, False)
        assert "exception narrow" in " ".join(admitted.warnings)
