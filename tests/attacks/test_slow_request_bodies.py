"""Slowloris: a client announces reviews and does not send them. Complete requests must still get a response."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, Final

import pytest

from controller.base.settings import Limits, Settings
from tests.support.builders.reviews import pod, review
from tests.support.drivers.webhook import Webhook

IDLE = 20
CHUNKED = b"Transfer-Encoding: chunked"
_LONG: Final[dict[str, Any]] = {"review_body_timeout": 3600.0, "request_timeout_longest": 3600.0}
LONGEST = b"Content-Length: %d" % Limits().review_bytes


@asynccontextmanager
async def webhook_with_idle_requests(folder: Path, header: bytes, **limits: Any) -> AsyncIterator[Webhook]:
    """A webhook with `IDLE` open POST requests that never send their bodies."""
    webhook = Webhook(folder / "app", {}, Settings(limits=Limits(lame_duck=0, drain=5, **_LONG, **limits)))
    async with webhook:
        writers = []
        for _ in range(IDLE):
            _, writer = await asyncio.open_connection("127.0.0.1", webhook.app.port, ssl=webhook.client)
            writer.write(b"POST /validate?timeout=3600s HTTP/1.1\r\nHost: x\r\n" + header + b"\r\n\r\n")
            writers.append(writer)
        while webhook.app.telemetry.registry.get_sample_value("sigward_admissions_in_flight") != IDLE:  # noqa: ASYNC110
            await asyncio.sleep(0.01)  # a gauge has no event to wait for
        yield webhook
        for writer in writers:
            writer.close()


@pytest.mark.parametrize("header", [CHUNKED, LONGEST], ids=["chunked", "announced"])
@pytest.mark.parametrize("limits", [{}, {"requests_in_flight": 2}], ids=["bytes", "requests"])
async def test_a_complete_review_is_answered_meanwhile(tmp_path: Path, header: bytes, limits: dict[str, int]) -> None:
    async with webhook_with_idle_requests(tmp_path, header, **limits) as webhook:
        same = pod("r.example.com/x:1")
        response = await webhook.validate(review(same, operation="UPDATE", old=same))
        assert response.allowed, response.message


async def test_a_request_body_has_its_own_deadline(tmp_path: Path) -> None:
    webhook = Webhook(tmp_path / "app", {}, Settings(limits=Limits(lame_duck=0, drain=5, review_body_timeout=0.2)))
    async with webhook:
        reader, writer = await asyncio.open_connection("127.0.0.1", webhook.app.port, ssl=webhook.client)
        writer.write(b"POST /validate?timeout=30s HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n{")
        text = await asyncio.wait_for(reader.read(), 60)
        assert b" 400 " in text
        assert b"the review did not arrive in time" in text
        writer.close()
