"""Evidence in another repository than the image: `spec.signatureRepositories`."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from controller.base.model.reference import Repository
from controller.base.settings import Limits
from controller.gate.decision.report import Outcome, Report, Verdict
from controller.registry.client import RegistryClient
from controller.registry.http.calls import Credential
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.clocks import PATIENT, timed_out
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers import faults
from tests.support.servers.authentication import Account, BasicAuthentication
from tests.support.servers.registry import FaultyRegistry, sign_elsewhere
from tests.support.signers.keys import signing_key

RELEASE, OTHER = signing_key("release"), signing_key("other")
ALICE = Account("alice", "wonderland")


@pytest.fixture
async def gate(registry: EmbeddedRegistry, faulty_registry: FaultyRegistry) -> AsyncIterator[RunningGate]:
    async with RunningGate(local(registry.host, faulty_registry.host, limits=Limits(**PATIENT))) as running:
        yield running


@pytest.fixture
def image(images: ImageBuilder) -> Image:
    return images.image("shop/web", "1", content=b"web")


def signed(name: str = "corp", *places: str, **fields: Any) -> dict[str, Any]:
    more: dict[str, Any] = {"signatureRepositories": list(places)} if places else {}
    return policy(name, authorities=[authority("release", RELEASE)], **more, **fields)


def outcomes(report: Report) -> dict[str, Outcome]:
    return {str(result.policy): result.outcome for result in report.policies}


@pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE, Style.MESSAGE])
async def test_a_signature_in_another_repository_counts_only_for_policies_that_name_it(
    gate: RunningGate, faulty_registry: FaultyRegistry, image: Image, style: Style
) -> None:
    place = sign_elsewhere(faulty_registry, image, RELEASE, style)
    report = await gate.evaluate(image.reference, snapshot(signed()))
    assert (report.verdict, codes(report)) == (Verdict.DENY, ["NoEvidence"])
    assert len(faulty_registry.requests) == 0
    assert (await gate.evaluate(image.reference, snapshot(signed("corp", place), number=2))).verdict is Verdict.ALLOW
    # the evidence is accepted only for the policy that names the repository
    both = await gate.evaluate(image.reference, snapshot(signed("far", place), signed("near"), number=3))
    assert outcomes(both) == {"far": Outcome.PASS, "near": Outcome.MISSING}


async def test_evidence_of_another_repository_is_cached(
    gate: RunningGate, registry: EmbeddedRegistry, faulty_registry: FaultyRegistry, image: Image
) -> None:
    policies = snapshot(signed("corp", sign_elsewhere(faulty_registry, image, RELEASE)))
    await gate.evaluate(image.pinned, policies)
    registry.requests.clear()
    faulty_registry.requests.clear()
    gate.clock.pass_(599)
    assert (await gate.evaluate(image.pinned, policies)).verdict is Verdict.ALLOW
    assert (len(registry.requests), len(faulty_registry.requests)) == (0, 0)
    gate.clock.pass_(2)
    await gate.evaluate(image.pinned, policies)
    assert len(faulty_registry.requests) > 0


async def test_an_empty_signature_repository_does_not_change_the_verdict(
    gate: RunningGate, signer: Signer, faulty_registry: FaultyRegistry, image: Image
) -> None:
    signer.sign(image, RELEASE)
    report = await gate.evaluate(image.reference, snapshot(signed("corp", f"{faulty_registry.host}/none")))
    assert report.verdict is Verdict.ALLOW
    unsigned = snapshot(
        policy("corp", authorities=[authority("o", OTHER)], signatureRepositories=[f"{faulty_registry.host}/x"])
    )
    assert codes(await gate.evaluate(image.reference, unsigned)) == ["WrongKey"]


@pytest.mark.parametrize("fault", [faults.status(503), faults.hang()])
async def test_a_failing_signature_repository_is_undecided_only_for_policies_that_name_it(
    registry: EmbeddedRegistry, signer: Signer, faulty_registry: FaultyRegistry, image: Image, fault: faults.Behavior
) -> None:
    signer.sign(image, RELEASE)
    injected = faulty_registry.inject(fault)
    far = policy("far", authorities=[authority("o", OTHER)], signatureRepositories=[f"{faulty_registry.host}/sigs"])
    async with RunningGate(local(registry.host, faulty_registry.host, limits=Limits(retries=0, **PATIENT))) as gate:
        # Lookups in repositories that policies name may use three quarters of the time.
        asking = gate.evaluate(image.reference, snapshot(far, signed("near")), within=400)
        report = await timed_out(asking, 300, lambda: injected.hits)
    assert outcomes(report) == {"far": Outcome.UNDECIDED, "near": Outcome.PASS}
    assert (report.verdict, report.undecided) == (Verdict.DENY, True)


async def test_a_verified_image_stays_verified_while_the_other_registry_is_unavailable(
    gate: RunningGate, faulty_registry: FaultyRegistry, image: Image
) -> None:
    policies = snapshot(signed("corp", sign_elsewhere(faulty_registry, image, RELEASE)))
    assert (await gate.evaluate(image.pinned, policies)).verdict is Verdict.ALLOW
    faulty_registry.inject(faults.status(503))
    gate.clock.pass_(601)
    report = await gate.evaluate(image.pinned, policies)
    assert (report.verdict, report.stale) == (Verdict.ALLOW, True)


class SingleRegistryLogin:
    """A credential for a single registry."""

    scope = "test"

    def __init__(self, host: str) -> None:
        self._host = host

    async def find(self, repository: Repository) -> Credential | None:
        return Credential(ALICE.name, ALICE.password) if repository.registry == self._host else None

    def note(self, repository: Repository) -> str:  # noqa: ARG002 - the protocol's
        return ""


async def test_a_credential_of_the_other_registry_is_sent_only_there(registry: EmbeddedRegistry, image: Image) -> None:
    async with (
        EmbeddedRegistry(authentication=BasicAuthentication(ALICE)) as closed,
        RunningGate(local(registry.host, closed.host)) as gate,
    ):
        policies = snapshot(signed("corp", sign_elsewhere(closed, image, RELEASE)))
        assert (await gate.evaluate(image.pinned, policies)).verdict is Verdict.DENY
        gate.source = RegistryClient(gate.transport, SingleRegistryLogin(closed.host))
        assert (await gate.evaluate(image.pinned, policies)).verdict is Verdict.ALLOW
        assert any("Authorization" in request.headers for request in closed.requests)
        assert not any("Authorization" in request.headers for request in registry.requests)
