"""Fetch, verify and evaluate in further rounds, if an image has more evidence than the first round reads (ADR 0026).

Example: an image is scanned every night, and has 300 attestations. The registry lists each as an *entry*: a referrer, or
a layer of a cosign tag. The first round fetches only the newest entries. Every further round fetches and verifies some of
the *unread* entries, until none of them can change a result.

A *piece* is a single signature or attestation in an entry. `Findings` has the pieces that were read so far, and *gaps*,
which record failed lookups and unread entries. A *location* is a repository in which evidence for a digest is searched: the
image's own, or a *signature repository* that a policy names. A location with a `document_place` is searched for *documents*
instead: unsigned SBOMs or scans inside a signed index or manifest.

A limit or the deadline may end the rounds early. The verdict is still safe: a requirement does not pass while an unread
entry could make it fail.
"""

import math
from collections.abc import Callable, Container, Iterator, Mapping, Sequence

from msgspec import Struct

from controller.base.errors import Code
from controller.base.model.reference import Digest
from controller.base.settings import Settings
from controller.base.structs import replace
from controller.gate.decision.findings import Findings, RepositoryEvidence, VerifiedPiece
from controller.gate.decision.report import Outcome, Report, RequirementResult
from controller.gate.pipeline.evidence import EvidenceStore
from controller.gate.pipeline.fetched import Location
from controller.gate.pipeline.lookups import Caller, SharedCache
from controller.gate.pipeline.older_entries import OlderEntries
from controller.gate.pipeline.verification import Verification
from controller.policy.api.field_types import Select
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.requirements import CompiledAttestation, CompiledSignature, CompiledVulnerabilities, Rule
from controller.registry.rounds import next_round


class PendingVerdict(Struct, frozen=True):
    """The evaluation of an image that may need older evidence.

    Attributes:
        caller: The request.
        policies: The policies that are evaluated.
        locations: The locations with unread entries.
        decide: Returns the verdict on the findings so far.
    """

    caller: Caller
    policies: Sequence[CompiledPolicy]
    locations: Sequence[Location]
    decide: Callable[[Findings], Report]


class _RoundsResult(Struct, frozen=True):
    """The verdict after the last round, its findings, and when the pieces from the cache were fetched, by piece ID."""

    report: Report
    findings: Findings
    fetched_at: dict[str, float]

    def expired_ids(self, ttl: float, now: float) -> set[str]:
        """Return the IDs of the pieces that were fetched at least `ttl` seconds ago."""
        return {piece_id for piece_id, since in self.fetched_at.items() if since + ttl <= now}


class OlderEvidence:
    """Decides which unread entries a verdict needs. `OlderEntries` fetches, verifies and caches them."""

    def __init__(
        self,
        settings: Settings,
        clock: Callable[[], float],
        store: EvidenceStore,
        verification: Verification,
        shared: SharedCache | None = None,
    ) -> None:
        self._settings = settings
        self._clock = clock
        self._entries = OlderEntries(settings, clock, store, verification, shared)

    async def decide(self, pending: PendingVerdict, findings: Findings) -> Report:
        """Return the verdict, after reading until no unread entry can change it, or until a limit is reached.

        A registry may still list an entry whose content was deleted, so only fetching it shows that it exists. A piece
        that was fetched more than `cache.evidenceTtl` ago is *expired*, and is fetched again if an outcome depends on it.
        Usually no outcome does, so hundreds of old scans are taken from the cache.
        """
        ttl, now = self._settings.cache.evidence_ttl, self._clock()

        # 1. Accept expired pieces from the cache, up to the age `cache.maxStale`. `findings.stale` means that the registry
        # is unavailable: then nothing can be fetched, so any age will do.
        max_age = math.inf if findings.stale else max(ttl, self._settings.cache.max_stale)
        result = await self._run_rounds(pending, findings, max_age)
        expired_ids = result.expired_ids(ttl, now)

        if not findings.stale:
            # 2. If the results rest on expired pieces, fetch just these again.
            refetch_ids = expired_ids & _deciding_ids(result.report)
            if refetch_ids:
                result = await self._run_rounds(pending, findings, max_age, refetch_ids)
                expired_ids = result.expired_ids(ttl, now)
            # 3. If the remaining expired pieces could still change an outcome, accept none of them from the cache.
            if expired_ids and _depends_on_pieces(result, expired_ids, pending):
                result = await self._run_rounds(pending, findings, max_age=ttl)
                expired_ids = result.expired_ids(ttl, now)

        # The report may be reused until the next cached piece expires. The pieces in `expired_ids` do not shorten that
        # time: no outcome depends on them, or the registry is unavailable.
        cached_until = result.report.cached_until
        for piece_id, since in result.fetched_at.items():
            if piece_id not in expired_ids:
                cached_until = min(cached_until, since + ttl)
        return replace(result.report, cached_until=cached_until)

    async def _run_rounds(
        self, pending: PendingVerdict, findings: Findings, max_age: float, refetch_ids: Container[str] = ()
    ) -> _RoundsResult:
        """Evaluate and read in turn, until no location has both needed entries and rounds left.

        For every location, the cached entries are tried first, if they are at most `max_age` seconds old. The pieces in
        `refetch_ids` are not taken from the cache.
        """
        limits = self._settings.limits
        caller = pending.caller.with_time_share(limits.further_share)  # only this fraction of the remaining time
        authorities = [authority for policy in pending.policies for authority in policy.verifiers]
        rounds_left = dict.fromkeys(pending.locations, limits.evidence_rounds - 1)  # the first round is already done
        looked_up_in_cache: set[Location] = set()
        fetched_at: dict[str, float] = {}
        while True:
            report = pending.decide(findings)
            findings_by_digest = _findings_by_digest(findings)
            needed_locations = _needed_locations(pending, findings_by_digest, report)
            location = _choose_location([location for location in needed_locations if rounds_left[location]])
            if location is None:
                return _RoundsResult(report, findings, fetched_at)

            manifest_findings = findings_by_digest[location.digest]  # of the image itself, or of a platform
            evidence = _evidence_at(manifest_findings, location)
            if location not in looked_up_in_cache:
                looked_up_in_cache.add(location)
                evidence, times = await self._entries.add_cached(
                    caller, location, evidence, authorities, max_age, refetch_ids
                )
                fetched_at |= times
            else:
                evidence, may_continue = await self._entries.add_next_round(caller, location, evidence, authorities)
                rounds_left[location] = rounds_left[location] - 1 if may_continue else 0
            manifest_findings = _with_evidence(manifest_findings, location, evidence)
            findings = _with_manifest_findings(findings, manifest_findings)

    async def close(self) -> None:
        """Cancel all lookups."""
        await self._entries.close()


def _findings_by_digest(findings: Findings) -> dict[Digest, Findings]:
    """Return the findings of the image and of its readable platforms."""
    by_digest = {findings.digest: findings}
    for platform in findings.platforms:
        if isinstance(platform.findings, Findings):
            by_digest[platform.findings.digest] = platform.findings
    return by_digest


def _needed_locations(
    pending: PendingVerdict, findings_by_digest: Mapping[Digest, Findings], report: Report
) -> Iterator[Location]:
    """Yield the locations with unread entries that may change a result."""
    results_by_policy = {result.policy: result.requirements for result in report.policies}
    for policy in pending.policies:
        rules = {requirement.name: requirement.rule for requirement in policy.requirements}
        for result in results_by_policy[policy.id]:
            if not _may_change(rules[result.name], result):
                continue
            for location in pending.locations:
                manifest_findings = findings_by_digest[location.digest]
                # `source_digests` are the digests (of the image or its platforms) that the result depends on.
                if not _uses_location(policy, location) or manifest_findings.digest not in result.coverage.source_digests:
                    continue
                if next_round(_evidence_at(manifest_findings, location).gaps):  # non-empty if entries are unread
                    yield location


def _may_change(rule: Rule, result: RequirementResult) -> bool:
    """Whether further evidence may change the result of a requirement."""
    # A pass is final, because a requirement does not pass while an unread statement could fail it. And only the rules for
    # signatures and attestations use entries.
    if result.outcome is Outcome.PASS or not isinstance(rule, CompiledSignature | CompiledAttestation):
        return False
    # An unread entry may hold the missing signature, or the statement that `select: Any` or `Newest` would choose.
    if isinstance(rule, CompiledSignature) or rule.select is not Select.ALL:
        return True
    if (
        isinstance(rule, CompiledVulnerabilities) and rule.vex
    ):  # an unread OpenVEX statement may suppress the vulnerabilities
        return True
    # `select: All` requires every statement to pass, so a single failing statement is final. `LIMIT_EXCEEDED` can merely
    # mean that entries are unread, so it does not count as a failing statement.
    has_failing_statement = (
        result.outcome is Outcome.FAILED and result.reason is not None and result.reason.code is not Code.LIMIT_EXCEEDED
    )
    return not has_failing_statement


def _uses_location(policy: CompiledPolicy, location: Location) -> bool:
    """Whether a policy accepts evidence from a location."""
    if location.is_signature_repository and location.repository not in policy.repositories:
        return False
    return location.document_place is None or location.document_place in policy.document_places


def _choose_location(locations: Sequence[Location]) -> Location | None:
    """Prefer the image's repository: a signature repository must not delay the policies that do not name it."""
    for location in locations:
        if not location.is_signature_repository:
            return location
    return locations[0] if locations else None


def _evidence_at(findings: Findings, location: Location) -> RepositoryEvidence:
    """Return the part of the findings that came from a location."""
    if source := location.document_source:
        return findings.documents[source]
    if location.is_signature_repository:
        return findings.further_repositories[location.repository]
    return RepositoryEvidence(findings.pieces, findings.gaps, findings.unreadable)


def _with_evidence(findings: Findings, location: Location, evidence: RepositoryEvidence) -> Findings:
    """Replace the part of the findings that came from a location."""
    if source := location.document_source:
        return replace(findings, documents={**findings.documents, source: evidence})
    if location.is_signature_repository:
        return replace(findings, further_repositories={**findings.further_repositories, location.repository: evidence})
    return replace(findings, pieces=evidence.pieces, gaps=evidence.gaps, unreadable=evidence.unreadable)


def _with_manifest_findings(findings: Findings, replacement: Findings) -> Findings:
    """Replace the findings of the image itself, or of the platform with the same digest as `replacement`."""
    if replacement.digest == findings.digest:
        return replacement
    platforms = list(findings.platforms)
    for position, platform in enumerate(platforms):
        if isinstance(platform.findings, Findings) and platform.findings.digest == replacement.digest:
            platforms[position] = replace(platform, findings=replacement)
    return replace(findings, platforms=tuple(platforms))


def _deciding_ids(report: Report) -> set[str]:
    """Return the IDs of the pieces on which the results of a report rest."""
    piece_ids: set[str] = set()
    for policy in report.policies:
        for result in policy.requirements:
            piece_ids.update(result.deciding_evidence.evidence)
    return piece_ids


def _depends_on_pieces(result: _RoundsResult, piece_ids: set[str], pending: PendingVerdict) -> bool:
    """Whether the deletion of some of these pieces may change an outcome."""
    if piece_ids & _deciding_ids(result.report):
        return True
    report_after_deletion = pending.decide(_without_pieces(result.findings, piece_ids))
    return _outcomes(result.report) != _outcomes(report_after_deletion)


def _without_pieces(findings: Findings, piece_ids: Container[str]) -> Findings:
    """Remove the pieces with these IDs from all repositories and platforms."""

    def remaining(pieces: Sequence[VerifiedPiece]) -> tuple[VerifiedPiece, ...]:
        return tuple(piece for piece in pieces if piece.evidence.id not in piece_ids)

    in_signature_repositories = {
        repository: replace(evidence, pieces=remaining(evidence.pieces))
        for repository, evidence in findings.further_repositories.items()
    }
    documents = {
        source: replace(evidence, pieces=remaining(evidence.pieces)) for source, evidence in findings.documents.items()
    }
    platforms = []
    for platform in findings.platforms:
        if isinstance(platform.findings, Findings):
            platforms.append(replace(platform, findings=_without_pieces(platform.findings, piece_ids)))
        else:
            platforms.append(platform)
    return replace(
        findings,
        pieces=remaining(findings.pieces),
        further_repositories=in_signature_repositories,
        documents=documents,
        platforms=tuple(platforms),
    )


def _outcomes(report: Report) -> list[Outcome]:
    return [requirement.outcome for policy in report.policies for requirement in policy.requirements]
