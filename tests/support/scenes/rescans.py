"""An image that is scanned again and again, with timestamps. Times are days after `T0`."""

import itertools
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final

from controller.base.model.validity import format_time
from controller.base.settings import Limits
from controller.gate.decision.report import Report
from controller.policy.api.files import Document
from controller.policy.api.predicate_types import OPENVEX, VULN
from controller.policy.compile import compile_policies
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.signer import Signer
from tests.support.advisories import osv_record
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.builders.feeds import loaded_feed
from tests.support.drivers.gates import Clock, RunningGate, authority, codes, local, policy
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.authorities import T0
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import SigningParties, attach
from tests.support.signers.pki import DAY
from tests.support.signers.sigstore import PrivateSigstore

SIGSTORE: Final = PrivateSigstore()
KEY: Final = signing_key("release")
EXPLOITED: Final = "CVE-2026-666"
"""The feed `daily` lists it as exploited."""
WINDOW: Final = {"select": "Any", "maxAge": "14d"}


def day(number: float) -> str:
    """Return a day after `T0` in RFC 3339."""
    return format_time(T0 + number * DAY)


def ignore(identifier: str, until: float) -> list[dict[str, str]]:
    return [{"id": identifier, "until": day(until), "reason": "not reachable"}]


class Rescans:
    """`rule` is the value of `vulnerabilities`. `requirement`, `spec` and `feed` have additional fields."""

    def __init__(self, registry: FaultyRegistry, gate: RunningGate) -> None:
        self.registry, self.gate = registry, gate
        self.images, self.signer = ImageBuilder(registry), Signer(registry)
        self.image = self.images.image("shop/web", "1")
        self.rule: dict[str, Any] = dict(WINDOW)
        self.requirement: dict[str, Any] = {}
        self.spec: dict[str, Any] = {}
        self.feed: dict[str, Any] = {}
        self._numbers = itertools.count(1)

    def attest(self, at: float | None, kind: str, predicate: object, on: Image | None = None) -> None:
        """Attest a document with a log entry of that day, or without one."""
        image = on or self.image
        by = SigningParties(KEY, T0 + (at or 0) * DAY, None if at is None else SIGSTORE.rekor1)
        attach(self.signer, image, by, statement(kind, predicate, image.digest))

    def scan(
        self,
        at: float | None,
        *found: str | dict[str, Any],
        scanner: str = "trivy",
        made: str | None = "",
        on: Image | None = None,
        about: Image | None = None,
    ) -> None:
        """Attest a scan with findings, which are High by default. `made` replaces the time in the report."""
        time = day(at or 0) if made == "" else made
        names = [str(about.pinned)] if about else []
        if scanner == "trivy":
            entries = [scans.trivy_vulnerability(each) if isinstance(each, str) else each for each in found]
            report = scans.trivy(*entries, CreatedAt=time, Metadata={"RepoDigests": names})
        else:
            source = {"type": "image", "target": {"repoDigests": names}}
            matches = (scans.grype_match(str(each)) for each in found)
            report = scans.grype(*matches, source=source, descriptor={"name": "grype", "timestamp": time})
        self.attest(at, VULN, {"scanner": {"result": report}, "run": next(self._numbers)}, on)

    def suppress(self, identifier: str) -> None:
        self.rule["vex"] = {"of": ["release"]}
        excuse = scans.vex_statement(identifier=identifier, products=[{"@id": scans.product(self.image.digest)}])
        self.attest(0, OPENVEX, scans.openvex(excuse, timestamp=day(0)))

    @property
    def documents(self) -> Sequence[Document]:
        trusted = authority("release", KEY, trustRoot="private", transparencyLog="Optional")
        require = [{"name": "cves", "vulnerabilities": self.rule, **self.requirement}]
        written = [Document(policy(authorities=[trusted], require=require, **self.spec)), Document(trust_root_of(SIGSTORE))]
        if "advisories" not in self.rule:
            return written
        record = osv_record("MAL-2026-1", "npm", "worm")
        return [*written, *loaded_feed(record, exploited=[EXPLOITED], built_at=T0, maxAge="365d", **self.feed)]

    async def report(self, at: float) -> Report:
        self.gate.clock.now = T0 + at * DAY
        policies = compile_policies(self.documents, next(self._numbers), self.gate.settings.limits)
        return await self.gate.evaluate(self.image.pinned, policies)

    async def result(self, at: float) -> tuple[str, list[str]]:
        report = await self.report(at)
        return report.verdict.value, codes(report)


@asynccontextmanager
async def rescans(limits: Limits | None = None) -> AsyncIterator[Rescans]:
    async with (
        FaultyRegistry() as registry,
        RunningGate(local(registry.host, limits=limits or Limits()), Clock(T0)) as gate,
    ):
        yield Rescans(registry, gate)
