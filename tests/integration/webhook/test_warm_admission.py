"""A Pod with known images gets its response from the caches, without a task."""

import asyncio
from unittest import mock

from controller.gate.admission.subject import Subject, Workload
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from tests.support.drivers.gates import RunningGate, authority, local, policy, snapshot
from tests.support.signers.keys import signing_key


async def test_known_images_are_pinned_and_evaluated_without_a_task(
    registry: EmbeddedRegistry, images: ImageBuilder, signer: Signer
) -> None:
    key, loop = signing_key(), asyncio.get_running_loop()
    signed, unsigned = images.image("web", "1"), images.image("tool", "1", content=b"tool")
    signer.sign(signed, key)
    policies = snapshot(policy(authorities=[authority("release", key)]))
    subjects = [Subject(str(name), "", Workload("shop")) for name in (signed.reference, "NOT VALID", unsigned.reference)]
    async with RunningGate(local(registry.host)) as running:
        request = (subjects, policies, running.source, loop.time() + 60)
        await running.gate.evaluate(*request)
        with mock.patch.object(loop, "create_task", wraps=loop.create_task) as tasks:
            digests, reports = await running.gate.pin(*request), await running.gate.evaluate(*request)
    assert digests == (signed.digest, None, unsigned.digest)
    assert [report.verdict for report in reports] == [Verdict.ALLOW, Verdict.DENY, Verdict.DENY]
    assert tasks.call_count == 0
