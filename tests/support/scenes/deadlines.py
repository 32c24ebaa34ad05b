"""An image whose evidence, keys and exceptions run out at known times."""

from dataclasses import dataclass, field
from typing import Any, Final

from controller.base.settings import Limits
from controller.gate.admission.subject import Workload
from controller.gate.decision.report import DeadlineCause, Report, Verdict
from controller.policy.api.files import Document
from controller.policy.api.predicate_types import VULN
from controller.policy.compile import compile_policies
from controller.tools.demo.images import Image
from controller.tools.demo.registry import EmbeddedRegistry
from controller.tools.demo.signer import Signer, Style
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.drivers.gates import START, Clock, RunningGate, authority, local, policy
from tests.support.signers.keyless import trust_root_of
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import SigningParties, attach
from tests.support.signers.sigstore import PrivateSigstore, written

HOUR: Final = 3600.0
DAY: Final = 24 * HOUR
RELEASE, OTHER, SCANNER = signing_key("release"), signing_key("other"), signing_key("scanner")
PRIVATE: Final = PrivateSigstore("private")
WINDOW: Final = {"select": "Any", "maxAge": "14d", "failOn": "High"}


@dataclass
class World:
    """An image with its evidence and policies. `ends` has every time at which something of it runs out."""

    registry: EmbeddedRegistry
    image: Image
    documents: list[Document] = field(default_factory=lambda: [Document(trust_root_of(PRIVATE))])
    ends: set[float] = field(default_factory=set)
    limits: Limits = field(default_factory=Limits)

    def end(self, days: float) -> str:
        self.ends.add(START + days * DAY)
        return written(START + days * DAY)

    def attest(self, kind: str, predicate: Any, days_ago: float, image: Image | None = None) -> None:
        image, time = image or self.image, START - days_ago * DAY
        parties = SigningParties(SCANNER, time, clock=PRIVATE.tsa)
        attach(Signer(self.registry), image, parties, statement(kind, predicate, image.digest))
        self.ends.update(time + days * DAY for days in (2, 6, 14))  # the values of maxAge

    def scan(self, days_ago: float, *findings: str, image: Image | None = None, about: Image | None = None) -> None:
        """Attest a scan. Its findings were published a day before the start."""
        time = written(START - days_ago * DAY)
        found = [scans.trivy_vulnerability(name, PublishedDate=written(START - DAY)) for name in findings]
        named = {"Metadata": {"RepoDigests": [str(about.pinned)]}} if about else {}
        report = scans.predicate(scans.trivy(*found, CreatedAt=time, **named), scanStartedOn=time, scanFinishedOn=time)
        self.attest(VULN, report, days_ago, image)

    def empty_scan(self, days_ago: float, image: Image | None = None) -> None:
        """Attest what cosign makes of a plain report with `--type vuln`."""
        self.attest(VULN, scans.predicate(None, scanFinishedOn=written(START - days_ago * DAY)), days_ago, image)

    def require(self, kind: str, rule: dict[str, Any], mode: str = "Enforce", **fields: Any) -> None:
        scanner = authority("scanner", SCANNER, trustRoot="private", transparencyLog="Optional")
        requirement = {"name": kind, "platforms": "IndexOrEach", "onMissing": "Deny", kind: rule, **fields}
        self.documents.append(Document(policy(kind, mode=mode, authorities=[scanner], require=[requirement])))

    def require_signature(self, *days_left: float | None) -> None:
        """Sign with one or two keys, each of which expires after so many days."""
        keys = []
        for key, days in zip((RELEASE, OTHER), days_left, strict=False):
            keys.append({"pem": key.public_pem, **({} if days is None else {"notAfter": self.end(days)})})
            Signer(self.registry).sign(self.image, key, style=Style.BUNDLE if key is RELEASE else Style.TAG)
        self.documents.append(Document(policy("signed", authorities=[{"name": "release", "keys": keys}])))

    def except_until(self, days: float, policy_name: str = "*") -> None:
        match = {"images": [str(self.image.repository)], "namespaces": ["shop"]}
        spec = {"match": match, "policies": [policy_name], "requirements": ["*"], "reason": "rebuild pending"}
        metadata = {"name": f"until-{days:g}", "creationTimestamp": written(START - HOUR)}
        head = {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustException", "metadata": metadata}
        self.documents.append(Document({**head, "spec": {**spec, "expiresAt": self.end(days)}}))

    async def report(self, time: float = START, *, forecasts: bool = True) -> Report:
        """Evaluate the image in a new process."""
        settings = local(self.registry.host, limits=self.limits)
        async with RunningGate(settings, Clock(time), forecasts=forecasts) as gate:
            policies = compile_policies(self.documents, 1, settings.limits)
            assert not [each.invalid_reason for each in policies.policies if each.invalid_reason]
            return await gate.evaluate(self.image.reference, policies, workload=Workload("shop"))

    async def deadline(self, time: float = START) -> tuple[DeadlineCause, float] | None:
        """Return the cause of the deadline of the admitted image, and its distance from the start in days."""
        report = await self.report(time)
        assert report.verdict is not Verdict.DENY
        assert report.forecast.is_known
        deadline = report.forecast.deadline
        return (deadline.cause, (deadline.at - START) / DAY) if deadline else None


def ignoring(world: World, days: float, name: str = "CVE-2026-1") -> dict[str, Any]:
    return {"ignore": [{"id": name, "until": world.end(days), "reason": "not reachable"}]}
