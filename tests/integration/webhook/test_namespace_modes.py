"""In a namespace of `namespaceModes`, a policy acts exactly as if that were its `mode`."""

from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from controller.base.settings import Limits
from controller.policy.api.field_types import Mode
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key

Document = dict[str, Any]
RELEASE = signing_key("release")


def serving(folder: Path, image: Image, **spec: Any) -> Webhook:
    folder.mkdir()
    limits = Limits(lame_duck=0, audit_wait=5)
    settings = local(image.reference.repository.registry, unpinned="Deny", limits=limits)
    return Webhook(folder, {"corp": policy(authorities=[authority("release", RELEASE)], **spec)}, settings)


async def answers(webhook: Webhook, names: list[str], namespace: str) -> list[object]:
    results: list[object] = []
    for name in names:
        request = review(workload("Pod", pod_spec(name), namespace=namespace), namespace=namespace)
        response = await webhook.validate(request)
        results += [(await webhook.mutate(request)).patch, response.allowed, response.message, response.warnings]
    return results


@pytest.mark.slow
@pytest.mark.parametrize("spec", [{}, {"misspelled": True}], ids=["valid", "invalid"])
@pytest.mark.parametrize(("mode", "in_dev"), list(permutations([mode.value for mode in Mode], 2)))
async def test_each_namespace_gets_the_answers_of_its_mode(
    tmp_path: Path, images: ImageBuilder, signer: Signer, mode: str, in_dev: str, spec: Document
) -> None:
    """Both namespaces name the same images, so a cached report of the first must not serve the second."""
    signed, unsigned = images.image("shop/web", "1"), images.image("shop/web", "2")
    signer.sign(signed, RELEASE)
    names = [str(name) for image in (signed, unsigned) for name in (image.reference, image.pinned)]
    modes = [{"namespaces": ["dev"], "mode": in_dev}]
    async with serving(tmp_path / "both", signed, mode=mode, namespaceModes=modes, **spec) as webhook:
        found = {namespace: await answers(webhook, names, namespace) for namespace in ("dev", "shop")}
    is_admitted_in_dev = found["dev"][-3]  # the response for the unsigned digest
    assert is_admitted_in_dev is (in_dev != "Enforce")
    for namespace, its_mode in (("dev", in_dev), ("shop", mode)):
        async with serving(tmp_path / namespace, signed, mode=its_mode, **spec) as webhook:
            assert found[namespace] == await answers(webhook, names, namespace)
