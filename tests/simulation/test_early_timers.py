"""An event loop may fire a timer a little early. The virtual clock stands still while tasks set that timer again."""

import asyncio

from controller.base.model.reference import Reference
from controller.base.settings import Limits
from controller.registry.auth.credentials import Logins
from controller.registry.auth.logins import AcceptedLogins, RepositoryAccess
from tests.simulation import virtual_time


def test_the_wait_for_a_stuck_login_search_ends_if_its_timer_fires_early() -> None:
    async def unfinished_waits() -> int:
        accepted, access = AcceptedLogins(Limits()), RepositoryAccess("shop", Reference.parse("example.com/app").repository)
        search = asyncio.create_task(accepted.try_logins(access, Logins((None,)), lambda _: asyncio.sleep(5), search=True))
        waits = [asyncio.create_task(accepted.wait_for_running_search(access, is_own_delay=False)) for _ in range(2)]
        await asyncio.sleep(2 - 1e-10)  # just before the search counts as stuck
        for _ in range(100):
            await asyncio.sleep(0)
        assert not search.done()
        return sum(not wait.done() for wait in waits)

    assert virtual_time.run(unfinished_waits()) == 0
