"""The trusted roots of a running process: kept, refreshed once for concurrent callers, and dropped after `maxStale`."""

import asyncio

import pytest

from controller.base.errors import Undecided
from controller.base.settings import RootSettings
from controller.gate.root_refresh.keeper import RootKeeper
from controller.verify import roots
from controller.verify.roots.trusted_root import TrustedRoot
from tests.support.builders.evidence import LIMITS
from tests.support.drivers.clocks import FakeClock, set_forward, settled
from tests.support.drivers.webhook_in_cluster import until
from tests.support.scenes.root_keeper import PLACE, fake_mirror, shipped, unavailable
from tests.support.signers.sigstore import PrivateSigstore

ROOT = PrivateSigstore().root()


class Clock:
    def __init__(self) -> None:
        self.now = 1000.0

    def __call__(self) -> float:
        return self.now


def keeper(
    *known: TrustedRoot, clock: Clock | None = None, changes: list[int] | None = None, **settings: object
) -> RootKeeper:
    counted = changes if changes is not None else []
    return RootKeeper(
        known,
        [PLACE],
        RootSettings.model_validate({"refresh": 1, **settings}),
        LIMITS,
        changed=lambda: counted.append(1),
        clock=clock or Clock(),
    )


async def test_a_root_without_a_mirror_never_becomes_stale() -> None:
    clock = Clock()
    kept = keeper(roots.builtin("github"), clock=clock, max_stale=10.0)
    clock.now += 1e9
    assert kept.current("github").name == "github"
    with pytest.raises(Undecided) as caught:
        kept.current("another")
    assert caught.value.source == "trusted root another"


async def test_no_mirror_is_contacted_if_refresh_is_off(monkeypatch: pytest.MonkeyPatch) -> None:
    """The tests cannot open sockets. The code of the mirror is not called either."""
    refreshed = fake_mirror(monkeypatch, unavailable())
    kept = keeper(ROOT, refresh=0)
    await kept.run()
    assert (refreshed, kept.current("private")) == ([], ROOT)
    without_mirrors = RootKeeper([ROOT], [], RootSettings(), LIMITS)
    await without_mirrors.run()
    assert without_mirrors.current("private") == ROOT


async def test_concurrent_callers_share_one_refresh(monkeypatch: pytest.MonkeyPatch) -> None:
    refreshed, changes = fake_mirror(monkeypatch, shipped("github")), list[int]()
    kept = keeper(changes=changes)
    answers = await asyncio.gather(*(kept.refresh() for _ in range(20)))
    assert refreshed == ["private"]
    assert len(set(answers)) == 1
    await kept.refresh()
    assert (refreshed, changes) == (["private", "private"], [1]), "the second refresh changed nothing"
    await kept.close()


async def test_a_failed_refresh_keeps_the_root_until_max_stale(monkeypatch: pytest.MonkeyPatch) -> None:
    fake_mirror(monkeypatch, shipped("github"), unavailable(), shipped("public-good"))
    clock, changes = Clock(), list[int]()
    kept = keeper(clock=clock, changes=changes, max_stale=100.0)
    await kept.refresh()
    clock.now += 100
    (failed,) = await kept.refresh()
    assert failed.failure is not None
    assert kept.current("private").logs == ()
    clock.now += 1
    with pytest.raises(Undecided) as caught:
        kept.current("private")
    assert (caught.value.reason.expected, caught.value.reason.found) == ("at most 100 s", "101 s")
    await kept.refresh()
    assert len(kept.current("private").logs) == 2
    assert (kept.failures(), len(changes)) == ({}, 2)
    await kept.close()


async def test_the_keeper_refreshes_periodically_and_sooner_after_a_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    enough = asyncio.Event()
    fake_mirror(monkeypatch, unavailable(), shipped("github"), enough=enough)
    kept = keeper(refresh=0.2)
    task = asyncio.create_task(kept.run())
    async with asyncio.timeout(60):
        await enough.wait()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert kept.current("private").authorities
    await kept.close()


async def test_a_canceled_caller_does_not_stop_the_refresh(monkeypatch: pytest.MonkeyPatch) -> None:
    fake_mirror(monkeypatch, shipped("github"))
    kept = keeper()
    caller = asyncio.create_task(kept.refresh())
    await asyncio.sleep(0)
    caller.cancel()
    with pytest.raises(asyncio.CancelledError):
        await caller
    await kept.close()
    assert kept.current("private").authorities


@pytest.mark.parametrize("error", [-1e6, 1e6])
async def test_the_correction_of_the_clock_starts_a_refresh(monkeypatch: pytest.MonkeyPatch, error: float) -> None:
    refreshed, clock = fake_mirror(monkeypatch, shipped("github")), Clock()
    clock.now += error
    kept = keeper(clock=clock, refresh=21600, max_stale=86400.0)
    task = asyncio.create_task(kept.run())
    await until(lambda: kept.was_fetched("private"))
    await settled()
    clock.now -= error
    set_forward(31)
    await until(lambda: kept.age("private") == 0)
    assert (len(refreshed), kept.current("private").name) == (2, "private")
    task.cancel()
    await kept.close()


async def test_a_root_from_the_future_still_becomes_stale(monkeypatch: pytest.MonkeyPatch) -> None:
    fake_mirror(monkeypatch, shipped("github"), unavailable())
    clock, monotonic = Clock(), FakeClock(monkeypatch)
    kept = keeper(clock=clock, max_stale=100.0)
    clock.now += 1e6
    await kept.refresh()
    clock.now -= 1e6
    await kept.refresh()
    assert kept.current("private").authorities
    clock.now += 101
    await monotonic.wait(101)
    with pytest.raises(Undecided):
        kept.current("private")
    await kept.close()


async def test_a_clock_that_was_behind_makes_no_root_stale(monkeypatch: pytest.MonkeyPatch) -> None:
    fake_mirror(monkeypatch, shipped("github"), unavailable())
    clock = Clock()
    kept = keeper(clock=clock, max_stale=86400.0)
    await kept.refresh()
    clock.now -= 2 * 86400
    await kept.refresh()
    clock.now += 2 * 86400
    assert kept.current("private").authorities
    await kept.close()
