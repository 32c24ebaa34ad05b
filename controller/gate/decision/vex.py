"""OpenVEX: statements that suppress findings of vulnerability scans.

Example: a scan reports CVE-2024-1234, and a trusted signer has attested that the image is `not_affected` by it. The finding
is removed, and the scan passes unless another one remains. `statements.py` calls `VexStatements.apply` for each scan.

The `content` of a fact has the vulnerabilities of a scan, or the statements of an OpenVEX document. Its `problem` says why
it fails. The type `Findings` is not about vulnerabilities: it holds all verified evidence of the image.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from controller.base import on_demand
from controller.base.model.evidence import Claim
from controller.base.model.verified import Verified
from controller.base.structs import replace
from controller.gate.decision import reasons
from controller.gate.decision.findings import AuthorityResult, Findings, authority_results, explain_results
from controller.gate.decision.report import Check, DecidingEvidence
from controller.policy.api.predicate_types import OPENVEX, matches_type
from controller.policy.compile.requirements import CompiledVulnerabilities

if TYPE_CHECKING:
    from controller.policy.predicates.scans import check as vulnerabilities
    from controller.policy.predicates.scans import vex_explanation, vex_matching
else:
    vex_explanation = on_demand.module("controller.policy.predicates.scans.vex_explanation")
    vex_matching = on_demand.module("controller.policy.predicates.scans.vex_matching")
    vulnerabilities = on_demand.module("controller.policy.predicates.scans.check")

_EVERY_STATEMENT: Final = "every statement"


class VexStatements:
    """The OpenVEX statements for an image, by the authorities that the requirement trusts for them.

    A statement can cancel an earlier suppression, for example by saying `affected`. So suppressions count only if all
    statements are known. If a document is damaged or exceeds a limit, `apply` suppresses nothing. If a statement may be
    missing only for the moment, as in an outage, `apply` works as usual, and `is_incomplete` is set.

    Attributes:
        results: The results of these authorities for all evidence.
        is_incomplete: Whether a lookup or a verification had no result, so that a statement may be missing. The caller must
            then ignore the scans that pass only by suppressions.
    """

    def __init__(self, rule: CompiledVulnerabilities, findings: Findings, revoked: frozenset[str]) -> None:
        self._expected = rule.expected
        self._grace = rule.grace
        self.results: list[AuthorityResult] = [
            result for authority in rule.vex_verifiers for result in authority_results(findings, authority, revoked)
        ]
        self._facts = [fact for result in self.results for fact in result.facts if _is_vex(fact)]
        self._unreadable_facts = [fact for fact in self._facts if fact.problem]
        self.is_incomplete = reasons.undecided_reason(findings, self.results, expected=_EVERY_STATEMENT) is not None

        # A damaged document or a limit hides statements for good, so no statement may suppress anything.
        if self._unreadable_facts:
            self._unreadable_reason = self._unreadable_facts[0].problem
        else:
            self._unreadable_reason = reasons.too_much_evidence_reason(findings, expected=_EVERY_STATEMENT)
        repository = findings.reference.repository if findings.reference else None
        self._statements_with_evidence = [
            (statement.for_repository(repository, match_by_name=rule.vex_match_by_name), fact.evidence)
            for fact in self._facts
            if not fact.problem
            for statement in fact.content
        ]
        statements = []
        if self._unreadable_reason is None:
            statements = [statement for statement, _ in self._statements_with_evidence]

        # A statement may name this image by the digest of its manifest or configuration, or by that of its index if the
        # index's evidence counts for it. `siblings` are the digests of the index's other platforms.
        index_hash = {findings.index.hex} if findings.index and findings.includes_index else set()
        image_hashes = findings.image_hashes | {findings.digest.hex} | index_hash
        self._vex = vex_matching.TrustedVex(statements, image_hashes, frozenset(findings.siblings))

    @property
    def checks(self) -> tuple[Check, ...]:
        """The checks of all evidence that claims to be OpenVEX, or claims no type."""
        vex_results = []
        for result in self.results:
            stated_type = reasons.stated_type(result)
            if stated_type is None or matches_type(stated_type, OPENVEX):
                vex_results.append(result)
        return tuple(explain_results(vex_results, _is_vex))

    def deciding_evidence(self, scans: Sequence[Verified]) -> DecidingEvidence:
        """Return the OpenVEX documents on which the result of these scans depends, for the caches.

        If a document is unreadable, nothing is suppressed, and the result depends on this document alone.
        `needs_all_statements` says that a further document could turn a pass into a failure, by cancelling a suppression.
        """
        # The `content` of a scan is its findings. OpenVEX matters only for a scan that has findings and no other problem.
        if not any(scan.content and scan.problem is None for scan in scans):
            return DecidingEvidence()
        if self._unreadable_facts:
            return DecidingEvidence(frozenset({self._unreadable_facts[0].evidence}), needs_all_statements=True)
        statements = [statement for statement, _ in self._statements_with_evidence]
        evidence_by_statement = {id(statement): evidence for statement, evidence in self._statements_with_evidence}
        evidence_ids = [evidence_by_statement[id(statement)] for statement in vex_matching.deciding_statements(statements)]
        return DecidingEvidence(frozenset(evidence_ids), needs_all_statements=bool(self._facts))

    def apply(self, scan: Verified) -> Verified:
        """Return the scan without suppressed findings. It fails if a finding remains, and warns of one in its grace."""
        if self._grace and (in_grace := [finding for finding in scan.in_grace if not self._vex.suppresses(finding)]):
            scan = replace(scan, warnings=(vulnerabilities.grace_warning(in_grace, self._grace), *scan.warnings))
        if scan.problem is not None or not scan.content:
            return scan
        remaining = tuple(finding for finding in scan.content if not self._vex.suppresses(finding))
        if remaining:
            reason = vulnerabilities.vulnerable_reason(remaining, self._expected)
            if self._unreadable_reason and self.results:  # `results` is empty if the rule has no authority for OpenVEX
                message = f"{reason.message} (OpenVEX cannot be read: {self._unreadable_reason.message})"
                reason = replace(reason, message=message)
            return replace(scan, problem=vex_explanation.add_explanation(reason, remaining, self._vex))
        # The pass is based on the statements, so their warnings are shown, too.
        warnings = dict.fromkeys(warning for fact in (scan, *self._facts) for warning in fact.warnings)
        return replace(scan, warnings=tuple(warnings))


def _is_vex(fact: Verified) -> bool:
    return fact.claim is Claim.ATTESTATION and matches_type(fact.predicate_type, OPENVEX)
