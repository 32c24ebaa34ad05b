"""A replica has asked only the usual place of signatures. Then another policy needs the second place, which is down."""

from typing import Any

import pytest

from controller.base.settings import Limits
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.drivers.gates import RunningGate, authority, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

RELEASE, NEXT = signing_key("release"), signing_key("next")
ENFORCING = policy(authorities=[authority("release", RELEASE)])


@pytest.mark.parametrize("uses_hints", [False, True])
@pytest.mark.parametrize("fields", [{}, {"newSigners": "Warn"}], ids=["may end early", "needs both places"])
async def test_an_audit_policy_does_not_take_a_fresh_signature_from_an_enforcing_one(
    faulty_registry: FaultyRegistry, fields: dict[str, Any], *, uses_hints: bool
) -> None:
    first, image = (ImageBuilder(faulty_registry).image("shop/web", tag, content=tag.encode()) for tag in "12")
    audit = policy("trial", authorities=[authority("next", NEXT)], mode="Audit", **fields)
    async with RunningGate(local(faulty_registry.host, limits=Limits(retries=0)), uses_hints=uses_hints) as gate:
        for each in (first, image):
            Signer(faulty_registry).sign(each, RELEASE)
            assert (await gate.evaluate(each.pinned, snapshot(ENFORCING))).passed
        faulty_registry.inject(faults.status(503))
        assert (await gate.evaluate(image.pinned, snapshot(ENFORCING, audit))).verdict is not Verdict.DENY

        gate.clock.pass_(365 * 86400)  # too old for an outage, too
        assert (await gate.evaluate(image.pinned, snapshot(ENFORCING, audit))).verdict is Verdict.DENY
