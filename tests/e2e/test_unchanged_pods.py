"""Pods that Sigward must leave as they are, through the API server's admission chain and the chart's match conditions."""

import json
from typing import Any

import pytest
import yaml

from controller.gate.admission.mirror_pods import ANNOTATION
from controller.tools.demo.images import ImageBuilder
from tests.e2e.objects import pod
from tests.e2e.shop import Shop

pytestmark = pytest.mark.e2e
AS_NODE = ("--as=system:node:one", "--as-group=system:nodes", "--as-group=system:masters")


def with_spec(shop: Shop, **fields: Any) -> dict[str, Any]:
    document = shop.corp()
    return {**document, "spec": {**document["spec"], **fields}}


@pytest.mark.parametrize("flags", [(), ("--server-side",)], ids=["client-side", "server-side"])
def test_a_pod_is_applied_again_after_its_tags_have_moved(shop: Shop, flags: tuple[str, ...]) -> None:
    names = [f"shop/again{len(flags)}-{part}" for part in ("web", "init", "files", "debug")]
    web, init, files, debug = map(shop.signed, names)
    shop.enforce()
    more: dict[str, Any] = {
        "initContainers": [{"name": "init", "image": str(init.reference)}],
        "volumes": [{"name": "files", "image": {"reference": str(files.reference)}}],
    }
    document = pod("again", shop.namespace, web, **more)

    def write() -> Any:
        debugged = json.dumps({"spec": {"ephemeralContainers": [{"name": "debug", "image": str(debug.reference)}]}})
        applied = shop.kubectl("apply", *flags, "-f", "-", stdin=yaml.safe_dump(document))
        patched = shop.kubectl("patch", "pod", "again", "--subresource=ephemeralcontainers", "-p", debugged)
        assert (applied.returncode, patched.returncode) == (0, 0), applied.stderr + patched.stderr
        return shop.cluster.get("-n", shop.namespace, "pod", "again")

    before = write()
    assert json.dumps(before["spec"]).count("@sha256:") == len(names)
    for name in names:
        ImageBuilder(shop.registry).image(name, "1", content=b"unsigned")
    document["metadata"]["labels"]["new"] = "label"
    after = write()
    assert (after["spec"], after["metadata"]["labels"]["new"]) == (before["spec"], "label")


def test_a_kept_tag_is_stored_and_verified(shop: Shop) -> None:
    image = shop.signed("shop/kept")
    shop.enforce(with_spec(shop, unsafeKeepTag={"reason": "preloaded"}))
    shop.settles(image, admitted=True, saying="unsafeKeepTag")
    assert "preloaded" in shop.admit("kept", image)
    assert shop.image_of("kept") == str(image.reference)


def test_audit_stores_the_pod_as_it_was_written(shop: Shop) -> None:
    image = shop.unsigned("shop/audited")
    shop.enforce()
    shop.cluster.apply(with_spec(shop, mode="Audit"))
    shop.settles(image, admitted=True)
    shop.admit("audited", image)
    assert shop.image_of("audited") == str(image.reference)


def test_a_mirror_pod_is_visible_and_cannot_become_a_pod_that_runs(shop: Shop) -> None:
    image, debug = shop.unsigned("shop/static"), shop.signed("shop/debug")
    shop.enforce()
    document = pod("static", shop.namespace, image, nodeName="one")
    document["metadata"]["annotations"] = {ANNOTATION: "hash"}
    assert "no signature by" in shop.cluster.create(document).stderr
    created = shop.cluster.create(document, *AS_NODE)
    assert created.returncode == 0, created.stderr
    assert shop.image_of("static") == str(image.reference)

    unmarked = json.dumps({"metadata": {"annotations": {ANNOTATION: None}}})
    for flags in ((), ("--subresource=status",)):
        assert "mirror pod annotation" in shop.kubectl("patch", "pod", "static", "-p", unmarked, *flags).stderr
    debugged = json.dumps({"spec": {"ephemeralContainers": [{"name": "debug", "image": str(debug.reference)}]}})
    for subresource, patch in (("ephemeralcontainers", debugged), ("ephemeralcontainers", unmarked), ("resize", unmarked)):
        shop.kubectl("patch", "pod", "static", f"--subresource={subresource}", "-p", patch)
    stored = shop.cluster.get("-n", shop.namespace, "pod", "static")
    assert (ANNOTATION in stored["metadata"]["annotations"], stored["spec"].get("ephemeralContainers")) == (True, None)
