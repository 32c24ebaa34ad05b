"""Policy documents, and their verdicts on evidence without a registry. Keys and verifiers are real."""

import base64
import json
import time
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any, Final

from controller.base.errors import Code, Refused, Undecided
from controller.base.model.attachments import Gap
from controller.base.model.evidence import Evidence
from controller.base.model.locations import Location, Place
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.verified import EvidenceVerifier
from controller.base.settings import Limits, Unmatched
from controller.base.structs import replace
from controller.gate.admission.subject import Workload
from controller.gate.decision.findings import (
    Findings,
    PlatformFindings,
    VerificationResult,
    VerifiedEvidence,
    VerifiedPiece,
)
from controller.gate.decision.matching import MatchedPolicies, match_policies
from controller.gate.decision.report import ContainerImage, Report
from controller.gate.decision.signature_conditions import next_change_by_age
from controller.gate.decision.verdict import Decision
from controller.policy.api.files import Document
from controller.policy.compile import compile_policies
from controller.policy.compile.compiled import CompiledPolicy, Snapshot
from controller.policy.compile.requirements import config_rules
from controller.policy.compile.roots import ReadTufRoot
from controller.policy.predicates.image_config import ImageConfig
from tests.support.builders.evidence import IMAGE
from tests.support.signers.keys import signing_key

LIMITS: Final = Limits()
IMAGE_NAME: Final = "registry.example.com/shop/web"
POD: Final = Workload(namespace="shop", kind="Pod", name="web")


def key(pair: str = "release", /, **fields: Any) -> dict[str, Any]:
    """A key of an authority, with the key pair `signing_key(pair)`."""
    return {"pem": signing_key(pair).public_pem, **fields}


def authority_for(name: str = "release", *keys: str, **fields: Any) -> dict[str, Any]:
    """An authority that trusts the key pairs with these names, by default the pair with its own name."""
    return {"name": name, "keys": [key(each) for each in keys or (name,)], **fields}


def spec(*authorities: Mapping[str, Any], **fields: Any) -> dict[str, Any]:
    """A spec that matches the shop's images. By default it has the authority `release`."""
    return {
        "match": {"images": ["registry.example.com/shop/**"]},
        "authorities": list(authorities or (authority_for(),)),
        **fields,
    }


def without(whole: Mapping[str, Any], *names: str) -> dict[str, Any]:
    return {name: value for name, value in whole.items() if name not in names}


def policy_document(spec: Any, name: str = "corp", *, namespace: str = "", origin: str = "") -> Document:
    """A policy document. With a namespace it is a TrustPolicy."""
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    kind = "TrustPolicy" if namespace else "ClusterTrustPolicy"
    return Document({"apiVersion": "sigward.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec}, origin)


def trust_root(name: str, document: Mapping[str, Any]) -> Document:
    """A TrustRoot with this trusted root."""
    metadata, spec = {"name": name}, {"inline": json.dumps(document)}
    return Document({"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustRoot", "metadata": metadata, "spec": spec})


def config_map(name: str, namespace: str = "sec", **data: str) -> Document:
    """A ConfigMap with these strings."""
    metadata = {"name": name, "namespace": namespace}
    return Document({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})


def secret(name: str, namespace: str = "sec", **data: str) -> Document:
    """A Secret with these strings."""
    metadata = {"name": name, "namespace": namespace}
    encoded = {key: base64.b64encode(text.encode()).decode() for key, text in data.items()}
    return Document({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": encoded})


def exception(name: str = "outage", *, made: float = -60.0, ends: float = 3600.0, **fields: Any) -> Document:
    """A TrustException for the shop's images and all policies. `made` and `ends` are seconds from now."""
    match = {"images": ["registry.example.com/shop/**"], "namespaces": ["shop"]}
    spec = {"match": match, "policies": ["*"], "requirements": ["*"], "expiresAt": at(ends), "reason": "registry is down"}
    metadata = {"name": name, "creationTimestamp": at(made)}
    value = {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustException", "metadata": metadata, "spec": spec | fields}
    return Document(value)


def at(seconds: float) -> str:
    """The time in `seconds` from now, in RFC 3339."""
    return datetime.fromtimestamp(time.time() + seconds, UTC).isoformat(timespec="seconds").replace("+00:00", "Z")


def namespace(name: str = "shop", **labels: str) -> Document:
    return Document({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})


def snapshot_of(*documents: Document, limits: Limits = LIMITS, mirrored: ReadTufRoot | None = None) -> Snapshot:
    return compile_policies(documents, 1, limits, read_tuf_root=mirrored)


def piece(evidence: Evidence, policies: Sequence[CompiledPolicy], digest: Digest = IMAGE) -> VerifiedPiece:
    """The evidence with the verification result of every authority of the policies."""
    verifiers = [verifier for each in policies for verifier in each.verifiers]
    return VerifiedPiece(evidence, {verifier.fingerprint: _answer(verifier, evidence, digest) for verifier in verifiers})


_answers: dict[tuple[str, str, Digest], VerificationResult] = {}


def _answer(verifier: EvidenceVerifier, evidence: Evidence, digest: Digest) -> VerificationResult:
    """Verify once and cache the result, because property tests repeat the same verification."""
    key = (verifier.fingerprint, evidence.id, digest)
    if key not in _answers:
        try:
            _answers[key] = verifier.verify(evidence, digest, time.time())
        except (Refused, Undecided) as error:
            _answers[key] = error
    return _answers[key]


def applied(current: Snapshot, image: str = IMAGE_NAME, workload: Workload = POD) -> MatchedPolicies:
    return match_policies(current, workload, Reference.parse(image), time.time())


def verdict(
    documents: Document | Sequence[Document] | Snapshot,
    *evidence: Evidence,
    image: str = IMAGE_NAME,
    workload: Workload = POD,
    digest: Digest = IMAGE,
    children: Sequence[Digest] = (),
    gaps: Sequence[Gap] = (),
    unreadable: Sequence[Gap] = (),
    platforms: Sequence[PlatformFindings] = (),
    further: Mapping[Repository, Sequence[Evidence]] | None = None,
    unmatched: Unmatched = Unmatched.DENY,
    config: ImageConfig | None = None,
) -> Report:
    """The verdict of the policies on an image with exactly this evidence and configuration."""
    given = [documents] if isinstance(documents, Document) else documents
    current = given if isinstance(given, Snapshot) else snapshot_of(*given)
    policies = applied(current, image, workload)
    pieces = tuple(piece(each, policies.evaluated, digest) for each in evidence)
    reference = Reference.parse(image)
    found = (pieces, tuple(gaps), tuple(unreadable))
    others = {
        Location(repository, digest, reference.repository, Place.SIGNATURE_TAG): VerifiedEvidence(
            tuple(piece(each, policies.evaluated, digest) for each in held)
        )
        for repository, held in (further or {}).items()
    }
    findings = Findings(digest, tuple(children), *found, reference=reference, platforms=tuple(platforms), evidence=others)
    all_rules = [rules for each in policies.evaluated for rules in config_rules(each.requirements)]
    results = {rules.fingerprint: rules.evaluate(config, digest, time.time(), LIMITS) for rules in all_rules if config}
    findings = replace(findings, now=time.time(), config_results=results)
    return decide(ContainerImage(image, "/spec/containers/0/image", "web"), reference, policies, findings, unmatched)


def decide(
    image: ContainerImage, reference: Reference, policies: MatchedPolicies, findings: Findings, unmatched: Unmatched
) -> Report:
    """The verdict if all policies see the same findings."""
    decision = Decision(image, reference, policies, unmatched)
    report = decision.report([decision.of_policy(policy, findings) for policy in policies.all], findings.digest)
    expires = min(findings.expires, next_change_by_age(policies.evaluated, findings))
    return report if report.undecided else replace(report, cached_until=expires)


def reason_codes(report: Report) -> set[Code]:
    """Every reason code of the report."""
    reasons = [report.reason, *(policy.reason for policy in report.policies)]
    reasons += [result.reason for policy in report.policies for result in policy.requirements]
    return {reason.code for reason in reasons if reason}


MADE, ENDS = "2027-01-15T08:00:00Z", "2027-01-15T10:00:00Z"
NOON = 1_800_000_000.0  # 2027-01-15T08:00:00Z
HOUR = 3600.0


def outage_exception(name: str = "outage", /, **fields: Any) -> dict[str, Any]:
    match = {"images": ["*/shop/**"], "namespaces": ["shop"]}
    whole = {"match": match, "policies": ["corp"], "requirements": ["*"], "expiresAt": ENDS, "reason": "we must ship"}
    metadata = {"name": name, "creationTimestamp": MADE}
    return {"apiVersion": "sigward.dev/v1alpha1", "kind": "TrustException", "metadata": metadata, "spec": whole | fields}
