"""The requirements of a cluster that read the scans of an image."""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from controller.base.model.document_places import StoredAs
from controller.base.model.reference import Reference, Repository
from controller.base.model.verified import EvidenceVerifier
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.decision.copies import evidence_places
from controller.gate.decision.platform_task import Task
from controller.gate.decision.revoked_signers import revoked_by
from controller.policy.api.predicate_types import CYCLONEDX, matches_type
from controller.policy.compile.compiled import CompiledPolicy, Snapshot
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import (
    CompiledAttestation,
    CompiledAuthority,
    CompiledRequirement,
    CompiledVulnerabilities,
)
from controller.policy.predicates.scans.check import TYPES as SCAN_TYPES


class ClusterPolicies(Struct, frozen=True):
    """The settings and policies of a cluster. `name` is its context; empty for files, and in a Pod."""

    name: str
    settings: Settings
    snapshot: Snapshot


class ScanRequirement(Struct, frozen=True, eq=False):
    """A requirement that reads the scans of an image, in the strictest mode of its policy.

    Attributes:
        cluster: The name of its cluster.
        rule: Its rule.
        task: Evaluates it on attestations, without feeds and OpenVEX, which only concern findings.
        origin: The image's name after `remap`.
        repositories: Where it looks for evidence.
        is_secondary: Whether it is a tenant's, and a cluster policy requires scans, too.
    """

    cluster: str
    rule: CompiledAttestation
    task: Task
    origin: Reference
    repositories: frozenset[Repository]
    is_secondary: bool

    def __str__(self) -> str:
        return f'requirement "{self.task.requirement.name}" of policy {self.task.policy.id}'

    @property
    def is_enforced(self) -> bool:
        """Whether it can refuse an image."""
        return Effect.DENY in {self.task.requirement.on_missing, self.task.requirement.on_failure}

    @property
    def can_fail_job(self) -> bool:
        """Whether its problems are errors instead of warnings."""
        return self.is_enforced and not self.is_secondary

    @property
    def accepts_attestations(self) -> bool:
        """Whether a scan may be stored as the job stores it."""
        return StoredAs.ATTESTATION in self.rule.stored_as

    @property
    def verifiers(self) -> Iterator[tuple[CompiledAuthority, EvidenceVerifier]]:
        """Its authorities, each with the verifier that also checks the content."""
        plain = [self.task.policy.authorities[index] for index in self.rule.of]
        return zip(plain, (each.verifier for each in self.rule.wrapped_authorities or plain), strict=True)


def scan_rules(policy: CompiledPolicy) -> Iterator[tuple[CompiledRequirement, CompiledAttestation]]:
    """Yield the requirements that read scans, with their rules. CycloneDX documents never go, so they do not matter."""
    types = [each for each in SCAN_TYPES if each != CYCLONEDX]
    for requirement in policy.requirements:
        rule = requirement.rule
        if isinstance(rule, CompiledAttestation) and any(
            matches_type(required, each) for required in rule.predicate_types for each in types
        ):
            yield requirement, rule


def find_requirements(
    cluster: ClusterPolicies, matching: Sequence[CompiledPolicy], image: Reference
) -> Iterator[ScanRequirement]:
    """Yield the requirements for scans in the policies that match an image."""
    origin = cluster.settings.origin(image)
    places = evidence_places(image, origin, cluster.settings)
    cluster_policies = [policy for policy in matching if policy.is_cluster]
    cluster_requires_scans = any(any(scan_rules(policy)) for policy in cluster_policies)
    for policy in (each.strictest for each in matching):
        for requirement, rule in scan_rules(policy):
            plain_rule = replace(rule, feeds=(), stored_as=frozenset({StoredAs.ATTESTATION}))
            if isinstance(plain_rule, CompiledVulnerabilities):
                plain_rule = replace(plain_rule, vex=(), vex_verifiers=())
            yield ScanRequirement(
                cluster.name,
                rule,
                Task(policy, replace(requirement, rule=plain_rule), revoked_by([policy, *cluster_policies]), {}),
                origin,
                frozenset({origin.repository, *(places.searched if places else ()), *policy.repositories}),
                is_secondary=cluster_requires_scans and not policy.is_cluster,
            )
