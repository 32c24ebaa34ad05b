"""Remember where publishers store their signatures, so that a lookup needs fewer requests (ADR 0056).

A signature is stored in one of two *places*: under the tag `sha256-….sig`, or among the referrers of the digest. Most
publishers use only a single place. A *hint* names the place to ask first.

A hint never changes a verdict. The second place is skipped only if the image passes, and no additional signature could
change that (`is_pass_final`). An image that does not pass is evaluated again with both places.
"""

from collections.abc import Hashable, Iterable, Mapping
from typing import Final

from cachetools import LRUCache

from controller.base.model.attachments import EvidenceKind
from controller.base.model.locations import PLACES, Location, Place
from controller.base.model.reference import Repository
from controller.gate.decision.report import Report
from controller.gate.pipeline.memory.pieces import FetchedEvidence
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.effect import Effect
from controller.policy.compile.requirements import CompiledAllowUnsigned, CompiledConfig, CompiledDigests, CompiledSignature

SIGNATURE_PLACES: Final = PLACES[EvidenceKind.SIGNATURES]


class PlaceHints:
    """Remembers where the last passing signatures of each repository and registry were found.

    The stored value is None if they were found in both places. A repository without a stored value uses that of its
    registry.
    """

    def __init__(self, entries: int) -> None:
        self._by_repository: LRUCache[Hashable, Place | None] = LRUCache(entries)
        self._by_registry: LRUCache[str, Place | None] = LRUCache(entries)

    def first_place(self, repository: Repository) -> Place | None:
        """Return the place to ask first; None if both places must be asked at once."""
        if repository in self._by_repository:
            return self._by_repository[repository]
        return self._by_registry.get(repository.registry)

    def learn(self, report: Report, evidence: Mapping[Location, FetchedEvidence]) -> None:
        """Remember the places of the signatures with which an image has passed."""
        passing_origins = _passing_origins(report)
        places: dict[Repository, Place | None] = {}
        for location, fetched in evidence.items():
            place, repository = location.place, location.repository
            if place in SIGNATURE_PLACES and any(str(piece.origin) in passing_origins for piece in fetched.pieces):
                places[repository] = Place(place) if places.get(repository, place) is place else None
        for repository, only_place in places.items():
            self._by_repository[repository] = self._by_registry[repository.registry] = only_place


def _passing_origins(report: Report) -> set[str]:
    """Return the signatures that have passed. A report names a signature by its origin in the registry, and not by ID."""
    origins = set()
    for policy in report.policies:
        for result in policy.requirements:
            for check in result.checks:
                if check.signer and check.reason is None:
                    origins.add(check.evidence)
    return origins


def is_pass_final(policies: Iterable[CompiledPolicy]) -> bool:
    """Whether an image that passes these policies gets the same verdict with any additional evidence."""
    for policy in policies:
        # This policy warns about or denies signers outside its `knownSigners`, and an additional signature may be by one.
        if policy.new_signers >= Effect.WARN:
            return False
        for requirement in policy.requirements:
            rule = requirement.rule
            if isinstance(rule, CompiledSignature):
                if not _is_signature_final(policy, rule):
                    return False
            elif not isinstance(rule, CompiledDigests | CompiledConfig | CompiledAllowUnsigned):
                # All remaining rules need attestations. An additional attestation can be newer, describe another platform,
                # or withdraw a VEX statement.
                return False
    return True


def _is_signature_final(policy: CompiledPolicy, rule: CompiledSignature) -> bool:
    """Whether a passed requirement for signatures stays a pass, without a warning, with any additional signatures."""
    authorities = [policy.authorities[index] for index in rule.of]
    # Such an authority may accept a signature with a warning. An additional signature could then turn the pass into a
    # warning.
    if any(authority.may_warn for authority in authorities):
        return False
    # If several signers are needed, an additional signature can lower their count: its certificate may show that two signers
    # have the same key, and then they count as one. That cannot happen if the signers are identified by their keys anyway.
    needs_one_signer = rule.threshold == 1 and not rule.per_role
    return needs_one_signer or all(authority.signers_are_keys for authority in authorities)
