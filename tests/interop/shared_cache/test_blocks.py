"""The responses in the shared cache never override a block that a replica has seen."""

import pytest

from tests.interop.shared_cache.fleet import Fleet
from tests.support.drivers.gates import codes
from tests.support.scenes.blocked_images import block, fail

pytestmark = pytest.mark.interop


async def test_an_earlier_entry_does_not_lift_a_block(fleet: Fleet) -> None:
    fleet.limits["retries"] = 0
    image, first, second = fleet.signed(), fleet.replica(), fleet.replica()
    assert await first.admits(image.reference, kind="Deployment")  # shares the digest that the registry announces
    block(fleet.registry, image)
    assert codes(await second.report(image.reference)) == ["BlockedByRegistry"]  # a Pod needs the manifest itself
    assert codes(await second.report(image.reference, kind="Deployment")) == ["BlockedByRegistry"]
    fail(fleet.registry)
    assert codes(await second.report(image.reference, kind="Deployment")) == ["BlockedByRegistry"]
    assert not await fleet.replica().admits(image.reference, kind="Deployment"), "the entry was removed"
