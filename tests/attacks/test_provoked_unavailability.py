"""`onUnavailable: Warn` applies to unavailable registries only, not to lookups that fail for reasons within Sigward.

Otherwise a tenant would be admitted with a warning by starting too many lookups, by pushing evidence that is slow to verify,
or by running a registry at an address that must not be called.
"""

import asyncio
import socket
import threading

import pytest

from controller.base.concurrency.lookup import begin_shared_lookup
from controller.base.concurrency.requesters import InternalDelay, Requesters
from controller.base.errors import Code, Refused, Undecided
from controller.base.model.attachments import Attachment
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import Verified
from controller.base.settings import Limits, RegistrySettings, Settings
from controller.base.units import KIB
from controller.gate.decision.report import Report, Verdict
from controller.gate.pipeline.checks.verification import Verification
from controller.registry.ping import ping_call
from controller.registry.transport import RegistryTransport
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer
from controller.verify import formats
from tests.support.builders.evidence import IMAGE, signature
from tests.support.drivers.clocks import PATIENT, set_forward, timed_out
from tests.support.drivers.gates import START as NOW
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers import faults
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

LENIENT = snapshot(policy(authorities=[authority("release", signing_key())], onUnavailable="Warn"))
BILL = snapshot(
    policy(
        authorities=[authority("release", signing_key())],
        onUnavailable="Warn",
        require=[{"name": "bill", "attestation": {"predicateType": "spdxjson", "of": ["release"]}}],
    )
)


def attested(registry: EmbeddedRegistry) -> Image:
    """An attestation by an untrusted key, too large to be fetched and parsed without a reservation."""
    image = ImageBuilder(registry).image("shop/web", "1")
    Signer(registry).attest(
        image, signing_key("nobody"), predicate_type="https://spdx.dev/Document", predicate={"text": "x" * 150_000}
    )
    return image


def denied(report: Report, code: Code) -> None:
    assert (report.verdict, report.undecided) == (Verdict.DENY, True)
    assert code in codes(report)


async def test_a_lookup_over_the_limit_is_denied(faulty_registry: FaultyRegistry) -> None:
    builder = ImageBuilder(faulty_registry)
    slow, other = builder.image("shop/slow", "1"), builder.image("shop/web", "1")
    silent = faulty_registry.inject(faults.hang(), path="/shop/slow/")
    async with RunningGate(local(faulty_registry.host, limits=Limits(lookups_in_flight=1, **PATIENT))) as running_gate:
        filling = asyncio.create_task(running_gate.evaluate(slow.reference, LENIENT, within=60))
        await until(lambda: silent.hits)
        denied(await timed_out(running_gate.evaluate(other.reference, LENIENT, within=60), 60), Code.BUSY)
        report = await filling
        assert (report.verdict, codes(report)[0]) == (Verdict.WARN, "Deadline"), (
            "a registry that does not respond is unavailable"
        )


async def test_an_internal_address_is_denied(registry: EmbeddedRegistry, images: ImageBuilder) -> None:
    image = images.image("shop/web", "1")
    async with RunningGate(Settings(registries={registry.host: RegistrySettings(insecure=True)})) as running_gate:
        for number, revoked in enumerate(([], [str(image.digest)])):
            document = policy(
                authorities=[authority("release", signing_key())], onUnavailable="Warn", revoked={"digests": revoked}
            )
            denied(await running_gate.evaluate(image.reference, snapshot(document, number=number)), Code.ADDRESS_NOT_ALLOWED)


class SlowAuthority:
    """An authority that ends its verification only when the test allows it."""

    name = fingerprint = description = "slow"

    def __init__(self) -> None:
        self.begun = threading.Event()
        self.done = threading.Event()

    def verify(self, evidence: Evidence, subject: Digest, now: float) -> tuple[Verified, ...]:
        del evidence, subject, now
        self.begun.set()
        self.done.wait(60)
        raise Refused(Code.WRONG_KEY, "too late")


async def test_evidence_that_is_slow_to_verify_is_busy() -> None:
    verification = Verification(Settings(limits=Limits(large_payload_bytes=1)), lambda: NOW)
    slow = SlowAuthority()
    deadline = asyncio.get_running_loop().time() + 60
    try:
        asking = verification.verify(signature(signing_key()), IMAGE, [slow], deadline)
        answers = await timed_out(asking, 60, slow.begun.is_set)
    finally:
        slow.done.set()
        await verification.close()
    answer = answers["slow"]
    assert not isinstance(answer, tuple)
    assert answer.reason.code is Code.BUSY


async def test_a_payload_that_waits_behind_a_longer_one_is_denied(registry: EmbeddedRegistry) -> None:
    """There are enough payload bytes, but an earlier request waits for more. The registry was not contacted."""
    image = attested(registry)
    async with RunningGate(local(registry.host, limits=Limits(**PATIENT))) as running_gate:
        budget = running_gate.gate._readers.evidence.payload_bytes
        everything = await budget.reserve(2**62)
        everything.release()
        with await budget.reserve(everything.count - 500 * KIB):
            long = asyncio.create_task(budget.reserve(1000 * KIB, "registry b.example", Requesters("other")))
            await asyncio.sleep(0)
            for _ in range(2):
                (await budget.reserve(500 * KIB)).release()
            report = await timed_out(running_gate.evaluate(image.reference, BILL, within=60), 60, lambda: budget.queued(""))
            denied(report, Code.BUSY)
            assert "earlier requests are waiting for payload bytes" in str(report.policies[0].requirements[0].reason)
        (await long).release()
        assert (await running_gate.evaluate(image.reference, BILL)).undecided is False


async def test_evidence_that_is_slow_to_parse_is_denied(registry: EmbeddedRegistry, monkeypatch: pytest.MonkeyPatch) -> None:
    """The thread for long envelopes parses this envelope, or an earlier envelope."""
    begun, done = threading.Event(), threading.Event()

    def read(attachment: Attachment, limits: Limits) -> tuple[Evidence, ...]:
        begun.set()
        done.wait(60)
        return formats.read(attachment, limits)

    image = attested(registry)
    monkeypatch.setattr("controller.gate.pipeline.sources.evidence_parser.read", read)
    async with RunningGate(local(registry.host, limits=Limits(large_payload_bytes=1000, **PATIENT))) as running_gate:
        try:
            for _ in range(2):
                denied(await timed_out(running_gate.evaluate(image.reference, BILL, within=60), 60, begun.is_set), Code.BUSY)
        finally:
            done.set()
        assert (await running_gate.evaluate(image.reference, BILL)).undecided is False


@pytest.mark.parametrize(
    ("queued", "left_to_host", "code"), [(10, 101, Code.UNREACHABLE), (530, 71, Code.BUSY)], ids=["read", "lookup"]
)
async def test_a_timeout_after_a_queue_is_an_outage_only_if_the_host_had_its_time(
    faulty_registry: FaultyRegistry, queued: int, left_to_host: int, code: Code
) -> None:
    silent = faulty_registry.inject(faults.hang(), path="/v2/")
    limits = Limits(read_timeout=100, lookup_timeout=600, retries=0)
    transport = RegistryTransport(local(faulty_registry.host, limits=limits))
    (endpoint,) = transport.endpoints.of(faulty_registry.host)
    requesters = Requesters()
    try:
        with begin_shared_lookup(limits.lookup_timeout, requesters):
            with requesters.waiting(InternalDelay("a tenant has filled the queue")):
                set_forward(queued)
            with pytest.raises(Undecided) as raised:
                await timed_out(transport.fetch(ping_call(endpoint, limits)), left_to_host, lambda: silent.hits)
    finally:
        await transport.close()

    assert raised.value.reason.code is code


async def test_a_brief_wait_in_a_queue_does_not_turn_a_connect_timeout_into_busy() -> None:
    # The listener has a full backlog, and so does not complete a connection.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as full, socket.create_connection(full.getsockname()):
        host = f"127.0.0.1:{full.getsockname()[1]}"
        limits = Limits(connect_timeout=0.1, read_timeout=100, lookup_timeout=600, retries=0)
        requesters = Requesters()
        async with RegistryTransport(local(host, limits=limits)) as transport:
            with begin_shared_lookup(limits.lookup_timeout, requesters):
                with requesters.waiting(InternalDelay("a tenant has filled the queue")):
                    await asyncio.sleep(0)
                with pytest.raises(Undecided) as raised:
                    await transport.fetch(ping_call(transport.endpoints.of(host)[0], limits))

    assert raised.value.reason.code is Code.UNREACHABLE
