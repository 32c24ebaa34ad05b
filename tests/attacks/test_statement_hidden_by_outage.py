"""A part of a registry fails, and a failing statement must not count as absent because of it."""

from collections.abc import AsyncIterator

import pytest
from aiohttp import web

from controller.gate.decision.report import Verdict
from controller.tools.demo.authentication import TokenScope
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Style
from tests.support.builders.nightly import ADMITTED, FAILED, SMALL, Nightly, nightly
from tests.support.drivers.clocks import PATIENT, timed_out
from tests.support.drivers.gates import RunningGate, local
from tests.support.servers import faults
from tests.support.servers.authentication import Account, TokenAuthentication
from tests.support.servers.registry import FaultyRegistry

UNKNOWN = (Verdict.DENY, ["RegistryError"])


@pytest.fixture
async def night() -> AsyncIterator[Nightly]:
    """An image that passed an hour ago, with statements in a tag and in a referrer."""
    async with nightly(SMALL.model_copy(update=PATIENT)) as one:
        one.attest()
        one.attest(style=Style.BUNDLE)
        assert await one.result("All") == ADMITTED
        one.running_gate.clock.pass_(3600)
        yield one


@pytest.mark.parametrize(
    ("style", "path"), [(Style.TAG, "/blobs/"), (Style.BUNDLE, "/blobs/"), (Style.BUNDLE, "/manifests/sha256:")]
)
async def test_earlier_evidence_does_not_replace_a_newly_listed_statement(night: Nightly, style: Style, path: str) -> None:
    night.registry.inject(faults.status(503), path=path)
    assert await night.result("All") == ADMITTED
    night.attest(ok=False, style=style)
    assert await night.result("All") == UNKNOWN
    assert await night.result("Any") == ADMITTED


async def test_a_newly_listed_statement_counts_while_its_blob_hangs(night: Nightly) -> None:
    night.attest(ok=False)
    fault = night.registry.inject(faults.hang(), Kind.BLOB)
    verdict, _ = await timed_out(night.result("All"), 60, lambda: fault.hits == 3)
    assert verdict is Verdict.DENY


async def test_a_statement_is_not_forgotten_when_a_partial_outage_becomes_complete(night: Nightly) -> None:
    night.registry.inject(faults.status(503), Kind.REFERRERS)
    night.attest()
    assert await night.result("All") == ADMITTED
    night.attest(ok=False)
    night.running_gate.clock.pass_(3600)
    assert await night.result("All") == FAILED
    night.registry.inject(faults.status(503))
    night.running_gate.clock.pass_(3600)
    assert await night.result("All") == UNKNOWN


async def test_a_statement_counts_in_a_listing_that_the_earlier_answer_has_not_read() -> None:
    async with FaultyRegistry(referrers_api=False) as registry, RunningGate(local(registry.host, limits=SMALL)) as gate:
        night = Nightly(registry, gate)
        # With a web page in place of the referrers API, and without a fallback tag, the referrers have no listing.
        registry.inject(faults.status(200, {"Content-Type": "text/html"}, b"<html></html>"), Kind.REFERRERS)
        night.attest()
        assert await night.result("All") == ADMITTED
        night.attest(ok=False, style=Style.BUNDLE)

        for failing in ("/manifests/sha256:", "/manifests/"):
            gate.clock.pass_(3600)
            registry.inject(faults.status(503), path=failing)
            assert await night.result("All") == UNKNOWN


class Secretive(TokenAuthentication):
    """Respond with 404 to requests without a token if it `hides`, and requires none if it `is_open`."""

    hides = False
    is_open = False

    def challenge(self, request: web.Request, scope: TokenScope) -> str | None:
        if self.hides and "Authorization" not in request.headers:
            raise web.HTTPNotFound
        return None if self.is_open else super().challenge(request, scope)


async def test_a_404_without_the_token_does_not_mean_that_a_statement_is_absent() -> None:
    login = Secretive(Account("", ""), lifetime=4, clock=lambda: 0.0)  # too short for Sigward to keep a token
    async with FaultyRegistry(authentication=login) as registry, RunningGate(local(registry.host, limits=SMALL)) as gate:
        night = Nightly(registry, gate)
        night.attest(ok=False)
        assert await night.result("All") == FAILED
        login.hides = True
        registry.inject(faults.status(503), Kind.TOKEN)
        for _ in range(2):
            gate.clock.pass_(3600)
            assert await night.result("All") == UNKNOWN
        registry.heal()
        assert await night.result("All") == FAILED

        login.hides, login.is_open = False, True
        registry.inject(faults.status(503), Kind.TOKEN)
        gate.clock.pass_(3600)
        assert await night.result("Any") == FAILED, "a registry that stops requiring tokens needs no token service"
