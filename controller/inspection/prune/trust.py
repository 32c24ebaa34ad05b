"""What the visible policies say about the scans of an image: whose scans they accept, and for how long one matters.

Selectors, conditions and modes are ignored, because any workload may use the image.
"""

from collections.abc import Iterator, Sequence

from msgspec import Struct

from controller.base.model.reference import Reference, Repository
from controller.base.model.verified import EvidenceVerifier
from controller.base.settings import Settings
from controller.gate.decision.revoked_signers import revoked_by
from controller.json_models.prune_models import PolicyObjection
from controller.policy.api.field_types import Select
from controller.policy.api.predicate_types import CYCLONEDX, matches_type
from controller.policy.compile.compiled import CompiledPolicy, Snapshot
from controller.policy.compile.requirements import CompiledAttestation, CompiledVulnerabilities
from controller.policy.predicates.scans.check import TYPES as SCAN_TYPES


class Trust(Struct, frozen=True):
    """The policies that may read the scans of an image.

    Attributes:
        policies: These policies.
        repositories: The image's repository, and the `signatureRepositories` of the policies that match it.
        verifiers: All their distinct authorities.
        for_scans: The fingerprints of the authorities that their requirements for scans name; all, if there are none.
            Those of TrustPolicies count only if no cluster policy requires a scan.
        indispensable: Those of them that a cluster policy names. If one cannot verify, nothing is removed.
        revoked: The IDs of the revoked keys and certificates.
    """

    policies: tuple[CompiledPolicy, ...]
    repositories: tuple[Repository, ...]
    verifiers: tuple[EvidenceVerifier, ...]
    for_scans: frozenset[str]
    indispensable: frozenset[str]
    revoked: frozenset[str]


def find_trust(snapshot: Snapshot, settings: Settings, reference: Reference) -> Trust | None:
    """Return the trust for an image; None if no policy matches it."""
    names = _names(settings, reference)
    matching = [policy for policy in snapshot.policies if any(map(policy.scope.matches, names))]
    if not matching:
        return None
    repositories = dict.fromkeys((reference.repository, *(each for policy in matching for each in policy.repositories)))
    # The same digest may have other names, whose policies read the same repositories.
    policies = [
        policy
        for policy in snapshot.policies
        if any(map(policy.scope.matches, (*names, *repositories))) or repositories.keys() & policy.repositories
    ]
    verifiers = {each.verifier.fingerprint: each.verifier for policy in policies for each in policy.authorities}
    # A scan that only a tenant trusts does not meet a cluster policy.
    for_scans = frozenset(each for policy in matching if policy.is_cluster for each in _scan_authorities(policy))
    for_scans = for_scans or frozenset(each for policy in matching for each in _scan_authorities(policy))
    return Trust(
        tuple(policies),
        tuple(repositories),
        tuple(verifiers.values()),
        for_scans or frozenset(verifiers),
        indispensable=frozenset(each for policy in policies if policy.is_cluster for each in _scan_authorities(policy)),
        revoked=frozenset(revoked_by(policies)),
    )


def _names(settings: Settings, reference: Reference) -> list[Repository]:
    """Return the repository, its origin and its copies under `remap`, which all have the same evidence."""
    origin = settings.origin(reference).repository
    copies = [
        Repository.parse(copy + str(origin).removeprefix(original))
        for copy, original in settings.remap.items()
        if f"{origin}/".startswith(f"{original}/")
    ]
    return [reference.repository, origin, *copies]


def _scan_rules(policy: CompiledPolicy) -> Iterator[tuple[str, CompiledAttestation]]:
    """Yield the requirements that read scans, with their names. CycloneDX documents never go, so they do not matter."""
    types = [each for each in SCAN_TYPES if each != CYCLONEDX]
    for requirement in policy.requirements:
        rule = requirement.rule
        if isinstance(rule, CompiledAttestation) and any(
            matches_type(required, each) for required in rule.predicate_types for each in types
        ):
            yield requirement.name, rule


def _scan_authorities(policy: CompiledPolicy) -> Iterator[str]:
    return (policy.authorities[index].verifier.fingerprint for _, rule in _scan_rules(policy) for index in rule.of)


def find_objections(policies: Sequence[CompiledPolicy], older_than: float, most_findings: int) -> list[PolicyObjection]:
    """Return the policies that could still admit or refuse an image because of a scan that is `older_than` seconds old.

    `most_findings` is the highest number of findings in any such scan.
    """
    objections = []
    for policy in policies:
        if policy.invalid_reason:
            objections.append(PolicyObjection(str(policy.id), "it is invalid, so its requirements are unknown"))
        for name, rule in _scan_rules(policy):
            if why := _why_old_scans_matter(rule, older_than, most_findings):
                objections.append(PolicyObjection(str(policy.id), f'its requirement "{name}" {why}'))
    return objections


def _why_old_scans_matter(rule: CompiledAttestation, older_than: float, most_findings: int) -> str:
    if not isinstance(rule, CompiledVulnerabilities):
        return "reads scans as an `attestation`"
    if rule.select is Select.ALL:
        return "has `select: All`"
    if rule.scan_rule.max_age is None:
        return "has no `maxAge`"
    if rule.scan_rule.max_age > older_than:
        return "has a longer `maxAge`"
    # Such a scan fails because of its findings at any age, and so must be superseded.
    if rule.select is Select.NEWEST and most_findings > rule.scan_rule.max_blocking_findings:
        return "has `select: Newest`, and an old scan is over limits.vulnerabilitiesKept"
    return ""
