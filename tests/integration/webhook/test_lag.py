"""A replica that lags leaves more time for its responses."""

import asyncio
import time
from pathlib import Path
from typing import Any

import pytest

from controller.gate.pipeline.outage import OutageGate
from tests.support.builders.reviews import body, pod, review
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook import Webhook
from tests.support.signers.keys import signing_key


async def test_the_time_in_which_a_request_lay_unread_shortens_its_deadline(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    seconds_left: list[float] = []
    evaluate = OutageGate.evaluate

    async def noting_the_deadline(*arguments: Any) -> Any:
        seconds_left.append(arguments[-1] - asyncio.get_running_loop().time())
        return await evaluate(*arguments)

    monkeypatch.setattr(OutageGate, "evaluate", noting_the_deadline)
    corp = policy(match={"images": ["registry.example.com/**"]}, authorities=[authority("release", signing_key())])
    content = body(review(pod("other.example.com/web:1")))
    head = f"POST /validate?timeout=10s HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(content)}\r\n\r\n"
    async with Webhook(tmp_path, {"corp": corp}) as webhook:
        reader, writer = await asyncio.open_connection("127.0.0.1", webhook.app.port, ssl=webhook.client)
        for unread_seconds in (0, 1):
            writer.write(head.encode() + content)
            time.sleep(unread_seconds)  # noqa: ASYNC251 - the replica gets no CPU time
            await reader.readuntil(b'"response"')
        writer.transport.abort()

    assert seconds_left[1] < 10 - 2, "a second has passed already, and the response may be delayed as long"
