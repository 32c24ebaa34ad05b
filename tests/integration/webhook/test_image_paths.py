"""Custom kinds with templates in lists, several templates and bare image fields, in the webhook and in `verify -f`."""

from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from controller.base import settings
from controller.base.errors import Invalid
from controller.gate.admission.pods import ImageTable
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod_spec, review
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook import Webhook
from tests.support.scenes.chart import settings as chart_settings
from tests.support.signers.keys import signing_key

Document = dict[str, Any]
RELEASE = signing_key("release")
TRUSTED = [authority("release", RELEASE)]
RAY = {"group": "ray.io", "kind": "RayCluster"}
PATHS = [
    {**RAY, "template": "/spec/head/template"},
    {**RAY, "template": "/spec/workers/*/template", "optional": True},
    {**RAY, "image": "/spec/autoscaler/image", "optional": True},
    {**RAY, "image": "/spec/tools/*", "optional": True},
]


def group(image: str, **labels: str) -> Document:
    return {"template": {"metadata": {"labels": labels}, "spec": pod_spec(image)}}


def ray(head: str, **spec: Any) -> Document:
    metadata = {"name": "web", "namespace": "shop"}
    return {"apiVersion": "ray.io/v1", "kind": "RayCluster", "metadata": metadata, "spec": {"head": group(head), **spec}}


@pytest.fixture
def good(images: ImageBuilder, signer: Signer) -> str:
    image = images.image("shop/signed", "1")
    signer.sign(image, RELEASE)
    return str(image.reference)


@pytest.fixture
def bad(images: ImageBuilder) -> str:
    return str(images.image("shop/unsigned", "1", content=b"unsigned").reference)


@pytest.fixture
def config(registry: EmbeddedRegistry) -> Document:
    return {"registries": {registry.host: {"insecure": True, "privateAddress": True}}, "imagePaths": PATHS}


@pytest.fixture
async def webhook(tmp_path: Path, config: Document) -> AsyncIterator[Webhook]:
    async with Webhook(tmp_path / "app", {"corp": policy(authorities=TRUSTED)}, settings.parse(config)) as running:
        yield running


async def verify(webhook: Webhook, config: Document, document: Document) -> tuple[int, str]:
    manifest, file = webhook.folder / "ray.yaml", webhook.folder / "settings.yaml"
    manifest.write_text(yaml.safe_dump(document))
    file.write_text(yaml.safe_dump(config))
    ran = await sigward("verify", "-f", manifest, "--policy", webhook.policies, "--config", file)
    return ran.code, ran.out + ran.err


async def test_an_unsigned_image_is_refused_at_every_path(webhook: Webhook, config: Document, good: str, bad: str) -> None:
    documents = {
        "/spec/head/template/spec/containers/0/image": ray(bad, workers=[group(good)]),
        "/spec/workers/2/template/spec/containers/0/image": ray(good, workers=[group(good), {}, group(bad)]),
        "/spec/autoscaler/image": ray(good, autoscaler={"image": bad}),
        "/spec/tools/1": ray(good, tools=[good, bad]),
    }
    for pointer, document in documents.items():
        assert not (await webhook.validate(review(document))).allowed
        assert [each["pointer"] for each in webhook.audit_lines[-1]["images"] if each["verdict"] == "Deny"] == [pointer]
        code, text = await verify(webhook, config, document)
        assert (code, pointer in text) == (1, True)


@pytest.mark.slow
@pytest.mark.parametrize("spec", [{}, {"workers": []}, {"workers": None}, {"workers": [{}]}, {"autoscaler": {"image": ""}}])
async def test_a_missing_optional_member_is_absent(webhook: Webhook, config: Document, good: str, spec: Document) -> None:
    assert (await webhook.validate(review(ray(good, **spec)))).allowed
    assert (await verify(webhook, config, ray(good, **spec)))[0] == 0


@pytest.mark.parametrize(
    ("spec", "error"),
    [
        ({"workers": {"gpu": {}}}, "/spec/workers: must be an array"),
        ({"workers": [[{}]]}, "/spec/workers/0: must be an object; to follow a list, add *"),
        ({"workers": [{"template": []}]}, "/spec/workers/0/template: must be an object"),
        ({"autoscaler": [{"image": "x"}]}, "/spec/autoscaler: must be an object; to follow a list, add *"),
        ({"autoscaler": "on"}, "/spec/autoscaler: must be an object"),
        ({"autoscaler": {"image": {"tag": "1"}}}, "/spec/autoscaler/image: must name an image"),
    ],
)
async def test_another_type_on_the_way_is_an_error(
    webhook: Webhook, config: Document, good: str, spec: Document, error: str
) -> None:
    document = ray(good)
    document["spec"] |= spec
    assert error in (await webhook.validate(review(document))).message
    code, text = await verify(webhook, config, document)
    assert (code, error in " ".join(text.split())) == (2, True)
    assert (await webhook.validate(review(document, operation="UPDATE", old=document))).allowed, "finalizers can be removed"


async def test_a_missing_member_of_a_required_path_is_an_error(webhook: Webhook, good: str) -> None:
    document = ray(good) | {"spec": {"workers": [group(good)]}}
    assert "/spec/head: must be an object" in (await webhook.validate(review(document))).message


async def test_an_update_is_evaluated_for_what_it_adds(webhook: Webhook, good: str, bad: str) -> None:
    old = ray(good, workers=[group(good), group(bad)])

    async def admits(new: Document) -> bool:
        return (await webhook.validate(review(new, operation="UPDATE", old=old))).allowed

    assert await admits(ray(good, workers=[group(bad)]))
    assert await admits(ray(good, workers=[group(good), group(bad), group(good)]))
    assert not await admits(ray(good, workers=[group(good), group(bad)], autoscaler={"image": bad}))
    assert not await admits(ray(bad, workers=[group(good)])), "it moved to another kind of template"
    assert not await admits(ray(good, workers=[group(bad), group(bad)]))
    assert [each["pointer"] for each in webhook.audit_lines[-1]["images"]] == [
        "/spec/workers/0/template/spec/containers/0/image"
    ]


async def test_each_template_is_matched_by_its_own_labels(tmp_path: Path, config: Document, good: str, bad: str) -> None:
    match = {"images": ["*/**"], "objectSelector": {"matchLabels": {"role": "worker"}}}
    documents = {
        "audit": policy("audit", mode="Audit", authorities=TRUSTED),
        "corp": policy(match=match, authorities=TRUSTED),
    }
    async with Webhook(tmp_path, documents, settings.parse(config | {"limits": {"auditWait": "0s"}})) as webhook:
        assert (await webhook.validate(review(ray(bad, workers=[group(good, role="worker")])))).allowed
        assert not (await webhook.validate(review(ray(good, workers=[group(bad, role="worker")])))).allowed


async def test_the_limit_counts_the_images_of_all_templates(webhook: Webhook, good: str) -> None:
    workers = [group(good)] * webhook.settings.limits.images_per_object
    assert "limits.imagesPerObject" in (await webhook.validate(review(ray(good, workers=workers)))).message


@pytest.mark.parametrize(
    ("paths", "error"),
    [
        ([RAY], "exactly one of template and image"),
        ([{**RAY, "template": "/a", "image": "/b"}], "exactly one of template and image"),
        ([{**RAY, "image": "spec.image"}], r"imagePaths\[0\].image: not a JSON pointer"),
        ([{**RAY, "image": "/a"}, {**RAY, "template": "/a"}], "listed twice"),
    ],
)
def test_wrong_settings_are_rejected(paths: list[Document], error: str) -> None:
    with pytest.raises(Invalid, match=error):
        ImageTable(settings.parse({"imagePaths": paths}).image_paths, settings.Limits())


def test_the_chart_passes_all_paths_of_a_kind_to_the_replicas() -> None:
    sent = [{"apiGroups": ["ray.io"], "apiVersions": ["*"], "resources": ["rayclusters"]}]
    assert chart_settings({"webhook": {"customKinds": sent}, "settings": {"imagePaths": PATHS}})["imagePaths"] == PATHS
