"""An image in a running registry with a policy, and the refusal that a user reads."""

import json
import re
import time
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, Final
from unittest.mock import patch

import yaml

from controller.base import settings
from controller.base.errors import Code
from controller.base.structs import replace
from controller.gate.decision.report import Report
from controller.messages.causes import complete_causes, deciding_causes
from controller.messages.kinds import Kind
from controller.messages.step import Step
from controller.messages.steps import steps_for
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.openpgp import Vendor
from controller.tools.demo.signer import Signer, Style
from controller.webhook.response import build_response
from tests.support.builders.reviews import pod_spec, review, workload
from tests.support.drivers.commandline import sigward
from tests.support.drivers.gates import authority, policy
from tests.support.drivers.webhook import Response, Webhook
from tests.support.drivers.webhook_in_cluster import until
from tests.support.servers.apiserver import ApiServer
from tests.support.servers.lookaside import LookasideServer
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers.keys import signing_key
from tests.support.signers.pki import DAY, NOW, Responder

RELEASE: Final = signing_key("release")
OTHER: Final = signing_key("other")


@dataclass(frozen=True, slots=True)
class Result:
    """Whether the image was admitted, the message for people, and the reason codes for programs."""

    admitted: bool
    text: str
    codes: frozenset[str]
    lines: tuple[str, ...] = ()


class Scenario:
    """An unsigned image, and a policy that requires a signature by `RELEASE`. Rows change the attributes."""

    def __init__(
        self, folder: Path, registry: FaultyRegistry, responder: Responder, api: ApiServer, lookaside: LookasideServer
    ) -> None:
        self.folder, self.registry, self.responder, self.api = folder, registry, responder, api
        self.lookaside = lookaside
        self.images, self.signer = ImageBuilder(registry), Signer(registry)
        self.image = self.images.image("shop/web", "1")
        self.name = str(self.image.reference)
        self.now = NOW
        self.kind = "Deployment"
        self.labels: dict[str, str] = {}
        self.request: dict[str, Any] = {}
        self.spec: dict[str, Any] = {"authorities": [authority("release", RELEASE)]}
        self.documents: list[Mapping[str, Any]] = []
        self.reach: dict[str, Any] = {"insecure": True, "privateAddress": True}
        self.limits: dict[str, Any] = {"lameDuck": "0s"}
        self.settings: dict[str, Any] = {
            "registries": {registry.host: self.reach},
            "limits": self.limits,
            "roots": {"refresh": "0s"},
        }
        self.reports = list[Report]()
        self.ask: Callable[[], Awaitable[Result]] = self.ask_webhook

    def sign(self) -> None:
        self.signer.sign(self.image, RELEASE)

    def attest(self, predicate_type: str, predicate: object) -> None:
        self.signer.attest(self.image, RELEASE, predicate_type=predicate_type, predicate=predicate, style=Style.TAG)

    def rebuild(self) -> None:
        """Push another image under the same tag."""
        self.image = self.images.image("shop/web", "1", content=self.image.digest.hex.encode())

    def mirror(self) -> Image:
        """Copy the image without its evidence to another repository, and deploy the copy."""
        stored = self.registry.manifest(self.image.path, self.image.digest)
        assert stored is not None
        self.registry.put_manifest("mirror/web", stored.content, tag="1")
        copy = replace(self.image, repository=self.registry.repository("mirror/web"))
        self.name = str(copy.reference)
        return copy

    def trust_vendor(self) -> Vendor:
        """Trust an OpenPGP key. Its library signs with the real time."""
        vendor = Vendor("vendor")
        self.spec["authorities"] = [{"name": "vendor", "openpgp": {"keyring": {"armored": vendor.keyring}}}]
        self.reach["lookaside"] = [self.lookaside.base]
        self.now = time.time() + DAY
        return vendor

    def require(self, **requirement: Any) -> None:
        self.spec["require"] = [{"name": "rule", **requirement}]

    def write(self, name: str, *documents: object) -> Path:
        path = self.folder / name
        path.write_text(yaml.dump_all(json.loads(json.dumps(documents)), Dumper=yaml.CSafeDumper), encoding="utf-8")
        return path

    def flags(self) -> tuple[object, ...]:
        """The flags that give a command the policies and settings."""
        policies = self.write("policies.yaml", policy(**self.spec), *self.documents)
        return "--policy", policies, "--config", self.write("settings.yaml", self.settings)

    def review(self) -> dict[str, Any]:
        return review(workload(self.kind, pod_spec(self.name), labels=self.labels), **self.request)

    def webhook(self, **options: Any) -> Webhook:
        """A new webhook, so that nothing is cached."""
        files = {str(number): json.dumps(each) for number, each in enumerate([policy(**self.spec), *self.documents])}
        options.setdefault("clock", lambda: self.now)
        return Webhook(Path(mkdtemp(dir=self.folder)), files, settings.parse(self.settings), **options)

    async def ask_webhook(self, timeout: str = "30s") -> Result:  # noqa: ASYNC109 - the API server's parameter
        """Return the response of a new webhook, and keep the reports behind it."""
        with patch("controller.webhook.process.build_response", wraps=build_response) as wording:
            async with self.webhook() as webhook:
                await until(lambda: has_its_feeds(webhook))
                response = await webhook.validate(self.review(), timeout=timeout)
                self.reports = list(wording.call_args.args[0]) if wording.call_args else []
                return result_of(webhook, response)

    @property
    def kinds(self) -> list[Kind]:
        """The kinds of the causes in the last response."""
        return [cause.kind for report in self.reports for cause in complete_causes(report, deciding_causes(report))]

    @property
    def steps(self) -> list[Step]:
        """The steps in the last response."""
        return [step for report in self.reports for step in steps_for(report)]

    def use_explain(self) -> None:
        """Run `explain`, which also has the hints to which nothing points."""

        async def ask() -> Result:
            self.use_command("explain", self.name, *self.flags())
            ask_command, self.ask = self.ask, ask
            return await ask_command()

        self.ask = ask

    def use_command(self, *arguments: object) -> None:
        """Run a command instead of asking the webhook."""

        async def ask() -> Result:
            text, document = await sigward(*arguments), await sigward(*arguments, "-o", "json")
            words = " ".join((text.out + text.err).split())
            return Result(text.code == 0, words if text.code else "", _codes(document.out))

        self.ask = ask


def has_its_feeds(webhook: Webhook) -> bool:
    """A replica fetches feeds in the background."""
    snapshot = webhook.app.policies.current
    return snapshot is None or all(feed.loaded for feed in snapshot.feeds.values())


def result_of(webhook: Webhook, response: Response) -> Result:
    """Read a response as a single line, with the reason codes of its audit line and audit annotations."""
    text = " ".join(line.strip() for line in response.message.splitlines() or response.warnings)
    lines = (*response.message.splitlines(), *(f"Warning: {warning}" for warning in response.warnings))
    return Result(response.allowed, text, _codes(webhook.audit.getvalue() + response.text), lines)


def _codes(document: str) -> frozenset[str]:
    return frozenset(re.findall(r'"code": ?"(\w+)"', document))


Steps = Callable[[Scenario], Iterator[None]]
"""Creates the cause before its `yield`, and follows the advice after it."""


@dataclass(frozen=True, slots=True)
class AdviceRow:
    """`says` are parts of a command's output. `reported` is the code in the audit log, if the cause is only a detail."""

    code: Code
    says: tuple[str, ...]
    steps: Steps
    reported: Code
    warns: bool


@dataclass
class Table:
    """The rows of a module."""

    rows: list[AdviceRow] = field(default_factory=list)

    def row(self, code: Code, *says: str, reported: Code | None = None, warns: bool = False) -> Callable[[Steps], None]:
        return lambda steps: self.rows.append(AdviceRow(code, says, steps, reported or code, warns))
