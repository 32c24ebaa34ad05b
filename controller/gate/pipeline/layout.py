"""Read as many of an image's manifests as the requirements of its policies need.

Most images are admitted by the evidence for their digest alone. The manifest, the manifests of an index's platforms and the
evidence for these are read only if a result depends on them, or to explain a refusal.

A `Layout` holds the parts that have been read, and its `Depth` says how far: `DIGEST`, `MANIFEST`, `PLATFORM_MANIFESTS` or
`PLATFORM_EVIDENCE`. `image.py` starts with `Layouts.read_initial`, evaluates the image, and calls `Layouts.read_deeper`
until that returns None. Example: a signature of the digest passes at depth `DIGEST`. A scan that names an unknown digest
needs `PLATFORM_MANIFESTS`, to find out whether it describes a platform of this index.

A *single image* is an image that is not an index. A *document* is an SBOM, a scan or provenance. A `Location` is a place at
which evidence is looked up. A `Caller` is the request, with its registry credentials, namespace and deadline.
"""

from collections.abc import Awaitable, Hashable, Mapping, Sequence
from typing import Final

from cachetools import LRUCache
from msgspec import Struct

from controller.base.errors import Code, Reason, Refused, Undecided
from controller.base.model.document_places import DocumentPlace, StoredAs, UnusedDocument
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.verified import EvidenceVerifier
from controller.base.structs import replace
from controller.gate.decision.findings import Findings, PlatformFindings
from controller.gate.decision.matching import MatchedPolicies
from controller.gate.decision.report import Depth, Outcome, Report, RequirementResult
from controller.gate.pipeline.digests import DigestResolver
from controller.gate.pipeline.fetched import FetchedEvidence, Location, document_locations, find_locations, replace_timeouts
from controller.gate.pipeline.lookups import Caller
from controller.gate.pipeline.resolved import PlatformManifest, Resolved
from controller.gate.pipeline.verification import Verification
from controller.policy.api.field_types import Platforms
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import CompiledAttestation, CompiledSbom, config_rules
from controller.policy.predicates.image_config import ImageConfig

_ASKED_LATE: Final = Reason(Code.BUSY, "no time was left to read the platforms; the next attempt starts with them")
"""Replaces a timeout if Sigward had used much of the request's time before it asked the registry. If that counted as an
outage, a tenant could use up the time with a slow policy, and `onUnavailable: Warn` would admit the image."""

_COMPLETE: Final = Depth.PLATFORM_EVIDENCE
"""The greatest depth. A layout also gets it if nothing is left to read: for a single image, or after an error."""

Configs = Mapping[Digest, ImageConfig | Refused | Undecided]
"""The configurations of an image by the digests of their manifests, or the error for an unreadable configuration."""


class Layout(Struct, frozen=True):
    """The parts of an image that were read for a set of policies.

    Attributes:
        reference: The image's name.
        policies: The policies that match.
        is_volume: Whether the image is mounted, and not started.
        manifest: The digest, and the manifest if it was read.
        depth: How much was read.
        platforms: The platforms of an index.
        error: Why the manifest could not be read.
        is_late: Whether Sigward had used much of the request's time before it read to this depth. `image.py` sets it. A
            timeout is then reported as `Busy`, and not as an outage of the registry.
        configs: The task that fetches the configurations, if a policy has the requirement `config`.
        unused_documents: The documents inside the index (such as BuildKit's SBOM) that no requirement accepts. They are only
            named in a refusal. None until they are looked up.
    """

    reference: Reference
    policies: MatchedPolicies
    is_volume: bool
    manifest: Resolved
    depth: Depth = Depth.DIGEST
    platforms: tuple[PlatformManifest, ...] = ()
    error: Refused | Undecided | None = None
    is_late: bool = False
    configs: Awaitable[Configs] | None = None
    unused_documents: tuple[UnusedDocument, ...] | None = None

    def locations(self, repository: Repository) -> list[Location]:
        """Return the locations of the evidence that this depth needs. `repository` is the image's, after remapping."""
        policies, digest = self.policies.evaluated, self.manifest.digest
        inside_index: list[Location] = []
        if self.manifest.attestation_manifests:  # the children of an index in which BuildKit stores unsigned documents
            inside_index = document_locations(policies, repository, digest, in_index=True)
        if not self.manifest.is_index or self.depth < Depth.PLATFORM_EVIDENCE:
            return _attached_locations(policies, repository, digest) + inside_index

        # The index and every platform may have evidence. For each, look up only what a requirement can use from there.
        index_policies = [_with_index_requirements(policy) for policy in policies]
        platform_policies = [_with_platform_requirements(policy) for policy in policies]
        locations = _attached_locations(index_policies, repository, digest) + inside_index
        for platform in self.platforms:
            if isinstance(platform.manifest, Resolved):
                locations += _attached_locations(platform_policies, repository, platform.manifest.digest)
        return locations

    async def verify(
        self,
        verification: Verification,
        evidence: Mapping[Location, FetchedEvidence],
        authorities: Sequence[EvidenceVerifier],
        origin: Reference,
        caller: Caller,
    ) -> Findings:
        """Verify the evidence of the platforms and of the image itself. `origin` is the image's name after remapping."""
        unused_documents = self.unused_documents or ()
        platforms = []
        for name, manifest, digest in self.platforms:
            if not isinstance(manifest, Resolved):  # the error with which reading the manifest failed
                platforms.append(PlatformFindings(name, self._as_busy_if_late(manifest), digest))
                continue
            findings = await verification.verify_manifest(
                manifest, evidence, authorities, origin, caller, index=self.manifest.digest
            )
            if self.is_late:
                findings = _with_timeouts_as_busy(findings)
            findings = replace(
                findings, unused_documents=(*findings.unused_documents, *unused_documents), config=manifest.config
            )
            platforms.append(PlatformFindings(name, findings, digest))

        findings = await verification.verify_manifest(self.manifest, evidence, authorities, origin, caller)
        return replace(
            findings,
            unused_documents=(*findings.unused_documents, *unused_documents),
            platforms=tuple(platforms),
            config=self.manifest.config,
            is_index=self.manifest.is_index,
            depth=self.depth,
            manifest_error=self._as_busy_if_late(self.error) if self.error else None,
        )

    def _as_busy_if_late(self, error: Refused | Undecided) -> Refused | Undecided:
        """Return the error, but a timeout as `Busy` if Sigward asked too late to blame the registry."""
        is_timeout = isinstance(error, Undecided) and error.reason.code is Code.DEADLINE
        if self.is_late and is_timeout:
            return Undecided(_ASKED_LATE.code, _ASKED_LATE.message)
        return error


class Layouts:
    """Reads layouts.

    `entries` is the size of the cache of needed depths. With `explains`, manifests that only improve a message are read for
    every result, even for a pass.
    """

    def __init__(self, digests: DigestResolver, entries: int, *, explains: bool) -> None:
        self._digests = digests
        self._explains_all_results = explains
        self._last_needed_depths: LRUCache[Hashable, Depth] = LRUCache(entries)

    async def read_initial(
        self, caller: Caller, reference: Reference, resolved: Resolved, policies: MatchedPolicies, *, is_volume: bool
    ) -> Layout:
        """Return the layout that the policies need in any case, or that they needed for this digest in an earlier request.

        Remembering the depth lets all lookups start together. That matters if the registry does not answer: the first lookup
        then uses up the time, and none is left for a second step.
        """
        layout = Layout(reference, policies, is_volume, resolved)
        # Resolving the tag may already have read the manifest, and all indexes that are nested in it.
        if resolved.is_read and not resolved.lacks_nested:
            # `unsupported` are the children with a digest algorithm that Sigward cannot compute.
            has_platforms = bool(resolved.platforms or resolved.unsupported)
            layout = replace(layout, depth=Depth.MANIFEST if has_platforms else _COMPLETE)
        if evaluates_each_platform(policies) or _combines_index_and_platforms(policies):
            return await self._read_to_depth(caller, layout, Depth.PLATFORM_EVIDENCE)
        minimum_depth = Depth.DIGEST
        if _reads_documents(policies) or reads_configs(policies):
            minimum_depth = Depth.PLATFORM_MANIFESTS
        last_needed_depth = self._last_needed_depths.get(_depth_key(layout), Depth.DIGEST)
        return await self._read_to_depth(caller, layout, max(minimum_depth, last_needed_depth))

    async def read_manifest_for_outage(self, caller: Caller, layout: Layout) -> Layout:
        """Read the manifest while the registry answers, so that it is cached during a later outage.

        This is needed only for documents that name the digest which they describe (`reads_image_digests`). In an index, such
        a document might describe a single platform. Only the manifest tells whether the image is an index.
        """
        for policy in layout.policies.evaluated:
            for requirement in policy.requirements:
                if isinstance(requirement.rule, CompiledAttestation) and requirement.rule.reads_image_digests:
                    return await self._read_to_depth(caller, layout, Depth.MANIFEST)
        return layout

    async def read_deeper(
        self, caller: Caller, layout: Layout, report: Report, *, for_messages: bool = True
    ) -> Layout | None:
        """Return the layout with which to evaluate the image again; None if the report is complete.

        More is read if a result is undecided without it. With `for_messages`, more is also read if that only improves a
        message: to name the platforms, or the documents inside the index.
        """
        depth = needed_depth(report)
        if depth > layout.depth:
            self._last_needed_depths[_depth_key(layout)] = depth
            return await self._read_to_depth(caller, layout, depth)
        if not for_messages or report.undecided:
            return None
        depth = self._depth_for_messages(layout, report)
        if depth > layout.depth:
            return await self._read_to_depth(caller, layout, depth)
        if layout.unused_documents is None and _may_index_hold_missing_document(layout, report):
            return replace(layout, unused_documents=await self._list_documents_in_index(caller, layout))
        return None

    def _depth_for_messages(self, layout: Layout, report: Report) -> Depth:
        """Return the depth at which the messages of the report would be most helpful."""
        depth = Depth.DIGEST
        for policy in report.policies:
            for result in policy.requirements:
                if self._explains_all_results or _is_worth_explaining(result, layout):
                    depth = max(depth, result.coverage.explained_at)
        return depth

    async def _list_documents_in_index(self, caller: Caller, layout: Layout) -> tuple[UnusedDocument, ...]:
        """Return the documents in the first attestation manifest.

        They only explain a refusal. So errors are ignored, and the lookup gets only half of the remaining time.
        """
        repository, index = layout.reference.repository, layout.manifest
        reference = Reference(repository, digest=index.attestation_manifests[0])
        try:
            manifest = await self._digests.manifest(caller.with_time_share(1 / 2), reference)
        except (Refused, Undecided):
            return ()
        return tuple(
            UnusedDocument(DocumentPlace.SIGNED_INDEX, predicate_type, repository, index.digest)
            for predicate_type in manifest.document_types
        )

    async def _read_to_depth(self, caller: Caller, layout: Layout, depth: Depth) -> Layout:
        """Read the manifests that `depth` needs. The caller fetches the evidence of the platforms."""
        if depth <= layout.depth:
            return layout
        try:
            # Reads the manifest and its nested indexes. `revocable=False`: no children are checked for revocation here.
            manifest = await self._digests.with_children(caller, layout.reference, layout.manifest, revocable=False)
        except (Refused, Undecided) as error:
            return replace(layout, depth=_COMPLETE, error=error)
        if not manifest.is_index:
            return replace(layout, manifest=manifest, depth=_COMPLETE)
        platforms = layout.platforms
        if layout.depth < Depth.PLATFORM_MANIFESTS <= depth:
            repository = layout.reference.repository
            platforms = await self._digests.platforms(caller, repository, manifest, is_volume=layout.is_volume)
        return replace(layout, manifest=manifest, depth=depth, platforms=platforms)


def evaluates_each_platform(policies: MatchedPolicies) -> bool:
    """Whether a policy or a requirement has `platforms: Each`."""
    for policy in policies.evaluated:
        if policy.each_platform:
            return True
        for requirement in policy.requirements:
            if requirement.platforms is Platforms.EACH:
                return True
    return False


def reads_configs(policies: MatchedPolicies) -> bool:
    """Whether a policy has the requirement `config`."""
    return any(config_rules(policy.requirements) for policy in policies.evaluated)


def needed_depth(report: Report) -> Depth:
    """Return the depth without which a result of the report is undecided."""
    depth = Depth.DIGEST
    for policy in report.policies:
        for result in policy.requirements:
            depth = max(depth, result.coverage.needed_depth)
    return depth


def _attached_locations(policies: Sequence[CompiledPolicy], repository: Repository, digest: Digest) -> list[Location]:
    """Return the locations of everything that is attached to a digest."""
    return find_locations(policies, repository, digest) + document_locations(policies, repository, digest, in_index=False)


def _with_index_requirements(policy: CompiledPolicy) -> CompiledPolicy:
    """Keep the requirements that may use the evidence of the index. Only `platforms: Each` does not."""
    requirements = [requirement for requirement in policy.requirements if requirement.platforms is not Platforms.EACH]
    return replace(policy, requirements=tuple(requirements))


def _with_platform_requirements(policy: CompiledPolicy) -> CompiledPolicy:
    """Keep the requirements that may use the evidence of platforms. Only `platforms: Index` does not.

    A requirement for an SBOM is always kept, because the SBOM of an index may refer to the SBOMs of its platforms.
    """
    requirements = [
        requirement
        for requirement in policy.requirements
        if requirement.platforms is not Platforms.INDEX or isinstance(requirement.rule, CompiledSbom)
    ]
    return replace(policy, requirements=tuple(requirements))


def _with_timeouts_as_busy(findings: Findings) -> Findings:
    """Turn the timeouts of all lookups into `Busy`: the registry was asked too late to be blamed for them."""
    in_signature_repositories = {
        repository: replace(evidence, gaps=replace_timeouts(evidence.gaps, _ASKED_LATE))
        for repository, evidence in findings.further_repositories.items()
    }
    documents = {
        source: replace(evidence, gaps=replace_timeouts(evidence.gaps, _ASKED_LATE))
        for source, evidence in findings.documents.items()
    }
    gaps = replace_timeouts(findings.gaps, _ASKED_LATE)
    return replace(findings, gaps=gaps, further_repositories=in_signature_repositories, documents=documents)


def _combines_index_and_platforms(policies: MatchedPolicies) -> bool:
    """Whether a requirement for attestations has `platforms: IndexOrEach`.

    The documents of the index and of its platforms then count together. Any of them may fail the image, so all must be read.
    """
    for policy in policies.evaluated:
        for requirement in policy.requirements:
            if requirement.platforms is Platforms.INDEX_OR_EACH and isinstance(requirement.rule, CompiledAttestation):
                return True
    return False


def _reads_documents(policies: MatchedPolicies) -> bool:
    """Whether a policy accepts documents that are not attestations (`storedAs`), such as BuildKit's SBOM in an index."""
    return any(policy.document_places for policy in policies.evaluated)


def _depth_key(layout: Layout) -> Hashable:
    policy_ids = [policy.id for policy in layout.policies.evaluated]
    return layout.reference.repository, layout.manifest.digest, tuple(policy_ids)


def _is_worth_explaining(result: RequirementResult, layout: Layout) -> bool:
    """Whether to read further manifests only to improve the message of this result.

    A denial is always worth the delay. A warning or an audit result is worth it only if the image is known to be an index.
    """
    if result.effect is Effect.DENY:
        return True
    return layout.manifest.is_index and result.outcome is not Outcome.PASS


def _may_index_hold_missing_document(layout: Layout, report: Report) -> bool:
    """Whether a document is missing that the index may hold, for a requirement that does not look there."""
    if not layout.manifest.attestation_manifests:
        return False
    for policy in report.policies:
        for result in policy.requirements:
            lacks_document = result.outcome is Outcome.MISSING and bool(result.demand.predicate_types)
            if lacks_document and StoredAs.SIGNED_INDEX not in result.demand.stored_as:
                return True
    return False
