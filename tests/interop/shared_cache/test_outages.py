"""The shared cache neither hides an outage or a response of the registry, nor causes an outage."""

import asyncio
import socket
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from aiohttp import web

from controller.registry.auth.credentials import Anonymous, DockerConfig
from controller.registry.auth.pull_secret_logins import PullSecret, PullSecrets
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.interop.shared_cache.fleet import KEY, REVIEW_POLICY, REVIEWED, Fleet
from tests.support.drivers.clocks import set_forward, settled, timed_out
from tests.support.drivers.gates import authority, codes, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

_LENIENT_POLICY = policy(authorities=[authority("release", KEY)], onUnavailable="Warn")
LENIENT = snapshot(_LENIENT_POLICY)


def _silence(registry: FaultyRegistry) -> set[str]:
    """Leave requests unanswered, and collect the first parts of their repositories."""
    asked: set[str] = set()

    async def hang(call: faults.Call) -> web.StreamResponse:
        asked.add(call.request.path.split("/")[2])
        return await faults.hang()(call)

    registry.inject(hang, path="/v2/.")
    return asked


async def test_a_silent_registry_is_an_outage(fleet: Fleet) -> None:
    image, member = fleet.signed(), fleet.replica()
    asked = _silence(fleet.registry)
    report = await timed_out(member.report(image.reference, LENIENT), 120, lambda: asked)
    assert (report.verdict, codes(report)) == ("Warn", ["Unreachable"])


async def test_a_request_that_ends_while_it_waits_for_the_cache_is_no_outage(fleet: Fleet) -> None:
    image, member = fleet.unsigned(), fleet.replica()
    fleet.server.call("CLIENT", "PAUSE", 600_000, "WRITE")
    first = asyncio.ensure_future(member.admits(image.pinned, LENIENT))
    await settled()
    hurried = await timed_out(member.report(image.pinned, LENIENT, seconds=5), 5)
    assert (hurried.verdict, codes(hurried)) == ("Deny", ["Busy"])
    fleet.server.call("CLIENT", "UNPAUSE")
    assert not await first


async def test_a_silent_name_server_of_the_cache_does_not_delay_logins(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    released = threading.Event()

    def silent(*_: Any, **__: Any) -> None:
        released.wait()
        raise socket.gaierror

    private = FaultyRegistry(authentication=TokenAuthentication(Account("shop", "right")))
    fleet.registry = await fleet.stack.enter_async_context(private)
    member = fleet.replica(host="localhost", timeout="50ms", retryAfter="1h")
    raw = b'{"auths": {"%s": {"username": "shop", "password": "right"}}}' % private.host.encode()
    member.source = member.engine.source_with(PullSecrets([PullSecret("a", DockerConfig.parse(raw, "a"))], Anonymous(), 1))
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    monkeypatch.setattr(socket, "getaddrinfo", silent)
    try:
        async with asyncio.timeout(60):
            assert not await member.admits(fleet.unsigned().pinned, LENIENT)
            assert await member.admits(fleet.signed().pinned)
    finally:
        released.set()


@pytest.mark.parametrize(("age", "admitted"), [(10, False), (30, True)])
async def test_a_shared_failure_hides_an_outage_only_for_the_refusal_ttl(fleet: Fleet, age: int, *, admitted: bool) -> None:
    image = fleet.unsigned()
    assert not await fleet.replica().admits(image.pinned, LENIENT)
    Signer(fleet.registry).sign(image, KEY)
    fleet.clock.pass_(age)
    fleet.registry.inject(faults.status(503))
    assert await fleet.replica().admits(image.pinned, LENIENT) is admitted


async def test_a_policy_that_uses_up_the_time_causes_no_outage(fleet: Fleet) -> None:
    fleet.limits |= dict.fromkeys(("lookupTimeout", "connectTimeout", "readTimeout"), "1h")
    image, member = fleet.unsigned(), fleet.replica()
    further = [f"{fleet.registry.host}/slow/signatures"]
    both = snapshot(
        _LENIENT_POLICY,
        policy("slow", authorities=[authority("release", KEY)], mode="Audit", signatureRepositories=further),
    )
    assert not await fleet.replica().admits(image.pinned, LENIENT)
    fleet.clock.pass_(30)
    asked = _silence(fleet.registry)
    admitted = asyncio.ensure_future(member.admits(image.pinned, both))
    await timed_out(asyncio.sleep(0), 0, lambda: member.counted("lookups") == {"hit": 1, "miss": 1} and "slow" in asked)
    set_forward(450)
    assert not await timed_out(admitted, 150, lambda: "shop" in asked)


@pytest.mark.parametrize("is_signed", [True, False])
async def test_a_signature_in_an_incomplete_answer_counts(fleet: Fleet, *, is_signed: bool) -> None:
    image = fleet.unsigned()
    assert not await fleet.replica().admits(image.pinned)
    Signer(fleet.registry).sign(image, KEY if is_signed else signing_key("other"))
    fleet.registry.inject(faults.status(503), Kind.REFERRERS)
    assert await fleet.replica().admits(image.pinned) is is_signed


@pytest.mark.parametrize("failing", [Kind.REFERRERS, Kind.BLOB])
async def test_a_failing_statement_in_an_incomplete_answer_counts(fleet: Fleet, failing: Kind) -> None:
    image = fleet.signed()
    # This policy fails, so the replica asks the registry for the attestations that another replica has shared.
    trial = {**REVIEW_POLICY["spec"], "authorities": [authority("release", signing_key("other"))], "mode": "Audit"}
    both = snapshot(REVIEW_POLICY, policy("trial", **trial))
    fleet.review(image, good=True)
    assert await fleet.replica().admits(image.pinned, both)
    fleet.review(image, good=False)
    fleet.registry.inject(faults.status(503), failing)
    assert not await fleet.replica().admits(image.pinned, both)


async def test_an_incomplete_answer_hides_no_shared_statement(fleet: Fleet) -> None:
    image = fleet.signed()
    fleet.review(image, good=False)
    fleet.review(image, good=True, style=Style.BUNDLE)
    assert not await fleet.replica().admits(image.pinned, REVIEWED)
    fleet.clock.pass_(30)
    fleet.registry.inject(faults.status(503), path=r"\.att$")
    lenient = snapshot(policy(**REVIEW_POLICY["spec"], onUnavailable="Warn"))
    assert not await fleet.replica().admits(image.pinned, lenient)


@pytest.mark.parametrize("case", ["slow lookup", "many lookups"])
async def test_a_repeated_entry_cannot_replace_a_newer_answer(fleet: Fleet, case: str) -> None:
    fleet.cache["entries"] = 2
    image, member = fleet.signed(), fleet.replica()
    fleet.review(image, good=True)
    old: dict[bytes, bytes] = {}

    async def share_and_fail() -> None:
        fleet.server.call("FLUSHALL")  # ends the lease
        fleet.clock.pass_(2)
        assert await fleet.replica().admits(image.pinned, REVIEWED)
        old.update(fleet.server.entries())
        fleet.server.call("FLUSHALL")
        fleet.review(image, good=False)
        fleet.clock.pass_(2)

    async def overtaken(call: faults.Call) -> web.StreamResponse:
        await share_and_fail()
        return await call.proceed()

    if case == "slow lookup":
        fleet.registry.inject(overtaken, path=r"\.att$", times=1)
    else:
        await share_and_fail()
    assert not await member.admits(image.pinned, REVIEWED)
    for number in range(4 if case == "many lookups" else 0):
        assert not await member.admits(f"{image.repository}:missing{number}")
    ((name, entry),) = old.items()
    fleet.server.call("SET", name, entry)
    fleet.clock.pass_(30)
    assert not await member.admits(image.pinned, REVIEWED)
