"""Several lookups wait for one request."""

import asyncio

import pytest

from controller.registry.tasks import shared_result


async def test_after_one_waiter_has_left_the_other_gets_the_error_and_nothing_is_logged(
    caplog: pytest.LogCaptureFixture,
) -> None:
    request: asyncio.Future[str] = asyncio.Future()
    leaving, staying = (asyncio.create_task(shared_result(request)) for _ in range(2))
    await asyncio.sleep(0)
    leaving.cancel()
    await asyncio.wait([leaving])
    request.set_exception(ConnectionError())
    with pytest.raises(ConnectionError):
        await staying
    assert leaving.cancelled()
    assert not caplog.records
