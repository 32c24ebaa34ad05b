"""Earlier results are used while a registry is unavailable, so an attacker makes the registry seem unavailable.

A registry is unavailable only if it was contacted and gave no response. If a namespace has used up its share of lookups, the
registry was not contacted. A response that the registry did give applies even if another response is missing.
"""

from collections.abc import AsyncIterator

import pytest

from controller.base.errors import Code
from controller.base.settings import Limits
from controller.gate.admission.subject import Workload
from controller.gate.decision.report import Report, Verdict
from controller.policy.compile.compiled import Snapshot
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer
from tests.support.drivers.clocks import PATIENT, timed_out
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

_TYPE = "https://example.com/verdict/v1"
_GOOD = {"expression": "predicate.good == true"}
_ALL = {"predicateType": _TYPE, "of": ["release"], "select": "All", "validations": [_GOOD]}
RELEASE = signing_key()
SIGNED = snapshot(policy(authorities=[authority("release", RELEASE)]))
NEEDS_GOOD = snapshot(policy(authorities=[authority("release", RELEASE)], require=[{"name": "good", "attestation": _ALL}]))
TENANT = Workload("tenant")
LATER = 20 * 3600


def _result(report: Report) -> tuple[Verdict, list[str], bool]:
    return report.verdict, codes(report), report.stale


def _attest(registry: EmbeddedRegistry, image: Image, *, good: bool) -> None:
    Signer(registry).attest(image, RELEASE, predicate_type=_TYPE, predicate={"good": good})


@pytest.fixture
async def running_gate(faulty_registry: FaultyRegistry, registry: EmbeddedRegistry) -> AsyncIterator[RunningGate]:
    limits = Limits(lookups_in_flight=16, retries=0, **PATIENT)
    async with RunningGate(local(faulty_registry.host, registry.host, limits=limits, mutate=True)) as running:
        yield running


async def _evaluate_after_share_is_used_up(
    running_gate: RunningGate, silent: FaultyRegistry, image: object, policies: Snapshot
) -> Report:
    """The report of an image after the namespace has used up its share of lookups at a silent registry."""
    fault = silent.inject(faults.hang())
    several = [*(f"{silent.host}/x:{number}" for number in range(12)), image]
    *_, report = await timed_out(running_gate.evaluate_all(several, policies, workload=TENANT), 60, lambda: fault.hits == 4)
    return report


async def test_a_used_up_share_of_lookups_does_not_hide_a_newer_failing_statement(
    running_gate: RunningGate, faulty_registry: FaultyRegistry, registry: EmbeddedRegistry
) -> None:
    image = ImageBuilder(registry).image("shop/web", "1")
    _attest(registry, image, good=True)
    assert _result(await running_gate.evaluate(image.pinned, NEEDS_GOOD, workload=TENANT)) == (Verdict.ALLOW, [], False)
    _attest(registry, image, good=False)
    running_gate.clock.pass_(LATER)
    report = await _evaluate_after_share_is_used_up(running_gate, faulty_registry, image.pinned, NEEDS_GOOD)
    assert _result(report) == (Verdict.DENY, [Code.BUSY], False)
    report = await timed_out(running_gate.evaluate(image.pinned, NEEDS_GOOD, workload=TENANT), 60)
    assert _result(report) == (Verdict.DENY, [Code.BUSY], False)
    assert _result(await running_gate.evaluate(image.pinned, NEEDS_GOOD)) == (Verdict.DENY, [Code.VALIDATION_FAILED], False)


async def test_a_used_up_share_of_lookups_does_not_keep_the_earlier_digest_of_a_tag(
    running_gate: RunningGate, faulty_registry: FaultyRegistry, registry: EmbeddedRegistry
) -> None:
    image = ImageBuilder(registry).image("shop/web", "1")
    Signer(registry).sign(image, RELEASE)
    assert _result(await running_gate.evaluate(image.reference, SIGNED, workload=TENANT)) == (Verdict.ALLOW, [], False)
    running_gate.clock.pass_(LATER)
    report = await _evaluate_after_share_is_used_up(running_gate, faulty_registry, image.reference, SIGNED)
    assert _result(report) == (Verdict.DENY, [Code.BUSY], False)


async def test_the_answers_of_a_partly_unavailable_registry_count(
    running_gate: RunningGate, faulty_registry: FaultyRegistry
) -> None:
    image = ImageBuilder(faulty_registry).image("shop/web", "1")
    _attest(faulty_registry, image, good=True)
    assert _result(await running_gate.evaluate(image.pinned, NEEDS_GOOD)) == (Verdict.ALLOW, [], False)
    running_gate.clock.pass_(LATER)
    faulty_registry.inject(faults.status(503), Kind.REFERRERS)
    assert _result(await running_gate.evaluate(image.pinned, NEEDS_GOOD)) == (Verdict.ALLOW, [], True), (
        "there is no newer statement"
    )
    _attest(faulty_registry, image, good=False)
    running_gate.clock.pass_(LATER)
    report = await running_gate.evaluate(image.pinned, NEEDS_GOOD)
    assert (report.verdict, report.stale) == (Verdict.DENY, False)
