"""A tenant slows a replica down, so that a registry seems not to answer and `onUnavailable: Warn` admits an unsigned image.

tests/simulation checks the same for earlier evidence, silent hosts and all kinds of policies.
"""

import asyncio
import time
from pathlib import Path

import pytest

from controller.base.settings import Limits
from controller.tools.demo.images import ImageBuilder
from tests.support.builders.reviews import pod, review
from tests.support.drivers.gates import authority, local, policy
from tests.support.drivers.webhook import Webhook
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

LENIENT = policy(authorities=[authority("release", signing_key())], onUnavailable="Warn")


@pytest.mark.slow
@pytest.mark.parametrize(("request_time", "read_timeout"), [("3s", 60.0), ("30s", 1.0)], ids=["deadline", "read timeout"])
async def test_a_timeout_while_the_replica_stands_still_is_busy(
    faulty_registry: FaultyRegistry, tmp_path: Path, request_time: str, read_timeout: float
) -> None:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    settings = local(faulty_registry.host, limits=Limits(lame_duck=0, read_timeout=read_timeout))
    held = faulty_registry.inject(faults.hang(), path="/shop/web/")
    async with Webhook(tmp_path, {"corp": LENIENT}, settings) as webhook:
        asking = asyncio.create_task(webhook.validate(review(pod(str(image.pinned))), timeout=request_time))
        await until(lambda: held.hits or asking.done())
        time.sleep(1.5)  # noqa: ASYNC251 - the replica gets no processor time
        answer = await asking

    assert not answer.allowed
    assert "short of processor time" in answer.message
    assert "try again" in answer.message
