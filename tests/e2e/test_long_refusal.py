"""`kubectl` shows a refusal of the maximum length up to its last character."""

import pytest

from controller.gate.admission.review import MAX_MESSAGE
from tests.e2e.objects import workload_object
from tests.e2e.shop import Shop
from tests.support.builders.reviews import pod_spec

pytestmark = pytest.mark.e2e


def test_kubectl_shows_the_help_for_a_pod_on_its_own_line(shop: Shop) -> None:
    image = shop.unsigned()
    shop.enforce(shop.corp(message="ask #platform", helpUrl="https://wiki.example/signing"))
    pod = workload_object("Pod", shop.namespace, pod_spec(*[str(image.reference)] * 300), "web")
    shown = shop.cluster.apply(pod, check=False).stderr.partition("denied the request: ")[2].strip()
    assert len(shown) >= MAX_MESSAGE - 1
    assert shown.startswith(f"Sigward refused {image.reference}@{image.digest} (container c0):\n- it has no signature")
    assert shown.endswith("\nHelp: ask #platform <https://wiki.example/signing>")
