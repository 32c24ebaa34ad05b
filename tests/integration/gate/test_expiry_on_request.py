"""After `Gate.expire`, evidence in memory does not count, however young it is."""

import pytest

from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.signers.keys import signing_key


@pytest.mark.parametrize("expires_all", [True, False])
async def test_a_new_signature_is_seen_at_once(registry: EmbeddedRegistry, *, expires_all: bool) -> None:
    image, key = ImageBuilder(registry).image("shop/web", "1"), signing_key("release")
    policies = snapshot(policy(authorities=[authority("release", key)]))
    async with RunningGate(local(registry.host)) as running:
        await running.evaluate(image.reference, policies)
        Signer(registry).sign(image, key)
        running.clock.pass_(1)
        assert codes(await running.evaluate(image.reference, policies)) == ["NoEvidence"]

        running.gate.expire(None if expires_all else image.reference.repository)
        assert (await running.evaluate(image.reference, policies)).verdict is Verdict.ALLOW
