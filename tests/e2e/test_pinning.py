"""Pinning on the way through the API server's admission chain (rows 13 and 31)."""

from pathlib import Path
from typing import Any

import pytest

from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.request_log import Kind
from tests.e2e.objects import pod
from tests.e2e.replicas import Installation, Replica
from tests.e2e.scenes.injector import injector
from tests.e2e.shop import Shop
from tests.support.servers import faults

pytestmark = pytest.mark.e2e


def resolutions(shop: Shop, image: Image) -> int:
    """The number of requests to resolve the tag."""
    path = f"/v2/{image.repository.path}/manifests/{image.tag}"
    return len([each for each in shop.registry.requests if each.path == path])


def test_every_image_of_a_pod_is_pinned_to_the_verified_digest(shop: Shop, replica: Replica) -> None:
    image, first, files = shop.signed("shop/pinned"), shop.signed("shop/first"), shop.signed("shop/files")
    shop.enforce()
    shop.registry.requests.clear()
    more: dict[str, Any] = {
        "initContainers": [{"name": "first", "image": str(first.reference)}],
        "volumes": [{"name": "files", "image": {"reference": str(files.reference)}}],
    }
    assert shop.admit("pinned", image, **more) == ""
    spec = shop.cluster.get("-n", shop.namespace, "pod", "pinned")["spec"]
    stored = [spec["containers"][0]["image"], spec["initContainers"][0]["image"], spec["volumes"][0]["image"]["reference"]]
    assert stored == [f"{each.reference}@{each.digest}" for each in (image, first, files)]
    assert [entry["digest"] for entry in replica.audit(shop.namespace)[-1]["images"]] == [
        str(each.digest) for each in (image, first, files)
    ]
    assert [resolutions(shop, each) for each in (image, first, files)] == [1, 1, 1]


def test_a_container_added_by_a_later_webhook_is_pinned(shop: Shop, tmp_path: Path) -> None:
    """`reinvocationPolicy: IfNeeded` makes the API server call Sigward again."""
    image, sidecar = shop.signed("shop/injected"), shop.signed("shop/proxy")
    shop.enforce()
    with injector(shop.cluster, tmp_path, str(sidecar.reference), lambda: None):
        assert shop.admit("injected", image) == ""
    containers = shop.cluster.get("-n", shop.namespace, "pod", "injected")["spec"]["containers"]
    assert [each["image"] for each in containers] == [f"{each.reference}@{each.digest}" for each in (image, sidecar)]


def test_an_unsigned_sidecar_of_a_later_webhook_is_refused(shop: Shop, tmp_path: Path) -> None:
    image, sidecar = shop.signed("shop/injected"), shop.unsigned("shop/proxy-unsigned")
    shop.enforce()
    with injector(shop.cluster, tmp_path, str(sidecar.reference), lambda: None):
        assert f"Sigward refused {sidecar.reference}@" in shop.refuse("injected", image)


def test_a_tag_moved_between_mutation_and_validation_has_no_effect(shop: Shop, tmp_path: Path, replica: Replica) -> None:
    """Row 31: validation verifies the pinned digest and does not resolve the tag again."""
    image, sidecar = shop.signed("shop/moving"), shop.signed("shop/proxy")
    shop.enforce()
    shop.registry.requests.clear()

    def move() -> None:
        ImageBuilder(shop.registry).image("shop/moving", "1", content=b"unsigned")

    with injector(shop.cluster, tmp_path, str(sidecar.reference), move):
        shop.admit("moving", image)
    assert shop.image_of("moving") == f"{image.reference}@{image.digest}"
    assert replica.audit(shop.namespace)[-1]["images"][0]["digest"] == str(image.digest)
    assert resolutions(shop, image) == 1
    assert 'no signature by "release"' in shop.refuse("moved", image), "by its tag it is another image now"


def test_a_wrong_digest_header_does_not_start_the_unsigned_image(shop: Shop) -> None:
    """Row 13 (CVE-2022-47633): the header names the signed image, the body is another."""
    signed = shop.signed("shop/lied")
    shop.enforce()
    other = ImageBuilder(shop.registry).image("shop/lied", "2", content=b"unsigned")
    lie = faults.header("Docker-Content-Digest", str(signed.digest))
    shop.registry.inject(lie, Kind.MANIFEST, path="/shop/lied/manifests/2")
    shop.admit("lied", other)
    assert shop.image_of("lied") == f"{other.reference}@{signed.digest}", "the node accepts only the signed bytes"
    assert 'no signature by "release"' in shop.refuse("named", str(other.pinned))


def test_an_unresolvable_tag_is_refused_by_validation(shop: Shop) -> None:
    shop.enforce()
    message = shop.refuse("nowhere", f"{shop.registry.host}/shop/nowhere:1")
    assert 'admission webhook "validate.sigward.dev"' in message
    assert "not in its registry" in message


def test_an_unpinned_pod_is_refused(shop: Shop, installation: Installation) -> None:
    image = shop.signed("shop/unpinned")
    shop.enforce()
    installation.configure(pins=False)  # as if the call to /mutate was missing or failed
    try:
        done = shop.create("unpinned", image)
    finally:
        installation.configure()
    assert done.returncode != 0
    assert "not pinned: the tag may name another image when it is pulled" in done.stderr


def test_applying_a_manifest_again_keeps_the_pod_pinned(shop: Shop) -> None:
    image = shop.signed("shop/reapplied")
    shop.enforce()
    document = pod("reapplied", shop.namespace, image)
    for _ in range(2):
        assert shop.cluster.apply(document).returncode == 0
        assert shop.image_of("reapplied") == f"{image.reference}@{image.digest}"
