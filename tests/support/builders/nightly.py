"""An image that collects attestations, and a gate that reads four entries per round."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from itertools import count, islice
from typing import Any, Final

import pytest

from controller.base.settings import Limits
from controller.gate.decision.report import Verdict
from controller.tools.demo.images import ImageBuilder
from controller.tools.demo.request_log import Kind
from controller.tools.demo.signer import Signer, Style
from tests.support.drivers.gates import RunningGate, authority, codes, local, policy, snapshot
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key

Result = tuple[Verdict, list[str]]

TYPE: Final = "https://acme.example/review/v1"
SMALL: Final = Limits(signatures_per_image=4, attestations_per_image=4, referrers_per_image=4, retries=0)
STYLES: Final = pytest.mark.parametrize("style", [Style.TAG, Style.BUNDLE])
ADMITTED: Final[Result] = (Verdict.ALLOW, [])
FAILED: Final[Result] = (Verdict.DENY, ["ValidationFailed"])


def review_requirement(select: str) -> dict[str, Any]:
    """The requirement for the statements of `Nightly.attest`."""
    rule = {"predicateType": TYPE, "select": select, "validations": [{"expression": "predicate.ok"}]}
    return {"name": "review", "attestation": rule}


class Nightly:
    """A registry with an image, and a gate that keeps its caches between evaluations."""

    def __init__(self, registry: FaultyRegistry, running_gate: RunningGate) -> None:
        self.registry = registry
        self.running_gate = running_gate
        self.signer = Signer(registry)
        self.image = ImageBuilder(registry).image("shop/web", "1.4")
        self._numbers = count()

    def attest(
        self, times: int = 1, *, ok: bool = True, style: Style = Style.TAG, by: str = "release", kind: str = TYPE
    ) -> None:
        """Add statements that differ from all earlier statements."""
        for number in islice(self._numbers, times):
            predicate = {"ok": ok, "night": number}
            self.signer.attest(self.image, signing_key(by), predicate_type=kind, predicate=predicate, style=style)

    async def result(self, select: str = "Any", **spec: Any) -> Result:
        """Evaluate the image, and return the verdict and the reason codes."""
        spec = {"authorities": [authority("release", signing_key())], "require": [review_requirement(select)], **spec}
        self.registry.requests.clear()
        report = await self.running_gate.evaluate(self.image.reference, snapshot(policy(**spec)))
        return report.verdict, codes(report)

    @property
    def blobs(self) -> int:
        """The number of blobs that the last evaluation requested."""
        return len(self.registry.requests.of(Kind.BLOB))


@asynccontextmanager
async def nightly(limits: Limits = SMALL) -> AsyncIterator[Nightly]:
    """Run the registry and the gate."""
    async with FaultyRegistry() as registry, RunningGate(local(registry.host, limits=limits)) as running_gate:
        yield Nightly(registry, running_gate)
