"""A registry with a history of scans, for `sigward prune`. Times are given in days before `Scanned.now`."""

import json
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from controller.base.model.validity import format_time
from controller.policy.api.predicate_types import VULN
from controller.tools.demo import payloads
from controller.tools.demo.images import Image, ImageBuilder
from controller.tools.demo.media_types import DSSE, SIGSTORE_BUNDLE
from controller.tools.demo.signer import Signer, cosign_tag
from controller.tools.demo.signing_keys import SigningKey
from controller.tools.demo.store import fallback_tag
from tests.support.builders import scans
from tests.support.builders.evidence import statement
from tests.support.drivers.commandline import CommandResult, sigward
from tests.support.drivers.gates import authority, policy
from tests.support.servers.registry import FaultyRegistry
from tests.support.signers import rekor
from tests.support.signers.authorities import SUBJECT, Identity
from tests.support.signers.keyless import github_claims, trust_root_of
from tests.support.signers.keys import signing_key
from tests.support.signers.logged import SigningParties, attach
from tests.support.signers.pki import DAY
from tests.support.signers.sigstore import ENTRY, PrivateSigstore

SIGSTORE: Final = PrivateSigstore()
SCANNER: Final = signing_key("scanner")
RECOMMENDED: Final = {"select": "Any", "maxAge": "14d", "failOn": "High", "onlyFixable": True}
STORAGES: Final = ("tag", "referrers", "fallback")


def timed_authority(name: str, *keys: SigningKey) -> dict[str, Any]:
    """An authority that accepts the log and the timestamps of `SIGSTORE`."""
    return authority(name, *keys, trustRoot="private", transparencyLog="Optional")


def scan_policy(name: str = "scans", rule: Mapping[str, Any] = RECOMMENDED, **spec: Any) -> dict[str, Any]:
    """A policy that requires a scan, by default by `SCANNER`."""
    spec.setdefault("authorities", [timed_authority("scanner", SCANNER)])
    rule = {"of": [each["name"] for each in spec["authorities"]], **rule}
    spec.setdefault("require", [{"name": "recent-scan", "platforms": "IndexOrEach", "vulnerabilities": rule}])
    return policy(name, **spec)


@dataclass
class Scanned:
    """An image whose attestations are stored in one of `STORAGES`. `policies` are those that the command sees."""

    registry: FaultyRegistry
    storage: str = "referrers"
    now: float = field(default_factory=lambda: float(int(time.time())))
    policies: list[dict[str, Any]] = field(default_factory=lambda: [scan_policy()])
    image: Image = field(init=False)

    def __post_init__(self) -> None:
        self.registry.referrers_api = self.storage != "fallback"
        self.image = ImageBuilder(self.registry).image("shop/web", "1")

    def time(self, days_ago: float) -> str:
        return format_time(self.now - days_ago * DAY)

    def report(self, days_ago: float, *found: str, **changes: Any) -> dict[str, Any]:
        """Return a predicate with Trivy's report, whose findings are High."""
        result = scans.trivy(*map(scans.trivy_vulnerability, found), **{"CreatedAt": self.time(days_ago), **changes})
        return {"scanner": {"result": result}}

    def scan(self, days_ago: float, *found: str, on: Image | None = None, key: SigningKey = SCANNER) -> None:
        self.attest(days_ago, self.report(days_ago, *found), on=on, key=key)

    def attest(
        self, days_ago: float | None, predicate: object, kind: str = VULN, on: Image | None = None, key: SigningKey = SCANNER
    ) -> None:
        """Attest a document with a log entry of that day, or without one."""
        image, signed_at = on or self.image, self.now - (days_ago or 0) * DAY
        content = statement(kind, predicate, image.digest)
        by = SigningParties(key, signed_at, None if days_ago is None else SIGSTORE.rekor1)
        if self.storage != "tag":
            attach(Signer(self.registry), image, by, content)
            return
        envelope = payloads.envelope(content, key)
        stored, annotations = payloads.encode(envelope), {}
        if by.log:
            annotations[ENTRY] = by.log.annotation(rekor.dsse(stored, envelope, by.verifier), int(signed_at))
        Signer(self.registry).append(image, "att", DSSE, stored, annotations)

    def listed(self, on: Image | None = None) -> set[str]:
        """Return the digests of the layers of the `.att` tag, and of the listed referrers."""
        image = on or self.image
        found = set()
        if self.registry.referrers_api:
            found = {str(each.digest) for each in self.registry.referrers(image.path, image.digest)}
        for name, member in ((cosign_tag(image.digest, "att"), "layers"), (fallback_tag(image.digest), "manifests")):
            if tag := self.registry.manifest(image.path, name):
                found |= {each["digest"] for each in json.loads(tag.content)[member]}
        return found

    @property
    def writes(self) -> Sequence[str]:
        """The methods of all requests that may have changed the registry."""
        return [each.method for each in self.registry.requests if each.method not in {"GET", "HEAD"}]

    def write_policies(self, folder: Path) -> Path:
        path = folder / "policies.yaml"
        path.write_text("\n---\n".join(map(json.dumps, (*self.policies, trust_root_of(SIGSTORE)))), encoding="utf-8")
        return path

    async def prune(self, folder: Path, *arguments: object, images: Sequence[object] = ()) -> CommandResult:
        """Run the command with the policies in a file of `folder`."""
        place = ("--policy", self.write_policies(folder), "--insecure-registry", self.registry.host)
        return await sigward("prune", *(images or [self.image.reference]), *place, *arguments)


def without_retries(folder: Path, **settings: Any) -> tuple[str, Path]:
    (folder / "settings.json").write_text(json.dumps({"limits": {"retries": 0}, **settings}), encoding="utf-8")
    return "--config", folder / "settings.json"


def scan_keyless(scene: Scanned, day: int, entries: int = 1, **claims: str) -> None:
    """Each run has a key, a commit and a run of its own."""
    time, identity = scene.now - day * DAY, Identity(claims=github_claims(SUBJECT) | claims)
    holder = SIGSTORE.ca.certify(SigningKey.generate(), identity, time=time)
    envelope = payloads.envelope(statement(VULN, scene.report(day), scene.image.digest), holder.key)
    material = SIGSTORE.material(holder, [SIGSTORE.rekor1.entry(rekor.dsse(b"", envelope, holder.pem), int(time))] * entries)
    bundle = {"mediaType": SIGSTORE_BUNDLE, "verificationMaterial": material, **payloads.bundle_envelope(envelope)}
    Signer(scene.registry).refer(scene.image, SIGSTORE_BUNDLE, payloads.encode(bundle), {})
