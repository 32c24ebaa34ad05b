"""The requirement `signature`: `threshold` authorities must have signed, and no signer counts for two of them.

`rule.of` selects the requirement's authorities by their *index* in `policy.authorities`. A *position* is an offset in
`rule.of`, and every list "by authority" has that order.

A *matching* assigns each authority a signer of its own, for as many authorities as possible. It maps position to signer ID.

An authority may have a *role*, and `rule.per_role` demands a number of authorities per role. An `AuthorityResult` is the
result of verifying some evidence under one authority.
"""

import math
from collections.abc import Sequence

from controller.base.errors import Clue, Code, Reason
from controller.base.model.evidence import COSIGN_SIGN_PREDICATE
from controller.base.model.verified import Verified
from controller.gate.decision import reasons
from controller.gate.decision.findings import AuthorityResult, Findings, authority_results, explain_results
from controller.gate.decision.report import Evaluation, Outcome
from controller.gate.decision.revoked_signers import RevokedSigners
from controller.gate.decision.signature_conditions import (
    age_reason,
    check_age,
    check_annotations,
    check_name,
    check_validations,
    describe_conditions,
    is_signature,
    old_enough_from,
)
from controller.gate.decision.statement_selection import has_replaceable_warning
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.requirements import CompiledAuthority, CompiledSignature
from controller.policy.quorum import matched_authorities, roles_met, unify_signers


class _Quorum:
    """Tells whether signatures meet the threshold and the roles of a rule. With `minAge`, that depends on the time."""

    def __init__(
        self, policy: CompiledPolicy, rule: CompiledSignature, signatures_by_authority: Sequence[Sequence[Verified]]
    ) -> None:
        self._policy = policy
        self._rule = rule
        self._signatures_by_authority = signatures_by_authority
        self.signatures = [fact for facts in signatures_by_authority for fact in facts]
        # A signer may have several IDs, such as a key and a certificate for it, or its versions. It must count only once.
        self.canonical_ids = unify_signers([fact.signer for fact in self.signatures], policy.rotating_keys)

    def signers_at(self, time: float) -> list[set[str]]:
        """Return, by authority, the canonical IDs of the signers with a signature that is old enough at this time."""
        signers_by_authority = []
        for facts in self._signatures_by_authority:
            signers = {self.canonical_ids[fact.signer.id] for fact in facts if old_enough_from(fact, self._rule) <= time}
            signers_by_authority.append(signers)
        return signers_by_authority

    def sufficient_matching_at(self, time: float) -> dict[int, str] | None:
        """Return the matching at this time; None if the threshold or a role is not met."""
        signers_by_authority = self.signers_at(time)
        matching = matched_authorities(signers_by_authority)
        if len(matching) < self._rule.threshold:
            return None
        if self._rule.per_role:
            roles = [self._policy.authorities[index].role for index in self._rule.of]
            if not roles_met(signers_by_authority, roles, self._rule.per_role):
                return None
        return matching

    def is_met_at(self, time: float) -> bool:
        """Whether the threshold and the roles are met at this time."""
        return self.sufficient_matching_at(time) is not None


def evaluate_signature(
    policy: CompiledPolicy, rule: CompiledSignature, findings: Findings, revoked: RevokedSigners
) -> Evaluation:
    """Evaluate a requirement for signatures.

    `findings` has the image's evidence with its verification results. Signatures that depend on a `revoked` key or
    certificate do not count. The requirement passes if the fetched signatures suffice. If they do not, it is undecided as
    long as a lookup or a verification has no result.
    """
    all_results: list[AuthorityResult] = []
    any_age_by_authority: list[list[Verified]] = []  # the signatures that meet every condition except `minAge`
    valid_by_authority: list[list[Verified]] = []  # the signatures that meet `minAge`, too
    for authority in rule.wrapped_authorities or [policy.authorities[index] for index in rule.of]:
        results_of_any_age = _results_of_any_age(authority, rule, findings, revoked)
        results = [check_age(result, rule, findings.now) for result in results_of_any_age]
        all_results += results
        any_age_by_authority.append(_signatures_in(results_of_any_age))
        valid_by_authority.append(_signatures_in(results))
    signature_results = [result for result in all_results if _may_be_signature(result)]
    checks = tuple(explain_results(signature_results, is_signature))

    quorum = _Quorum(policy, rule, any_age_by_authority)
    matching = quorum.sufficient_matching_at(findings.now)
    if matching is not None:
        matched_signatures = []  # one signature for every authority in the matching
        for position, signer_id in matching.items():
            best_last = sorted(valid_by_authority[position], key=has_replaceable_warning, reverse=True)
            by_signer = {quorum.canonical_ids[fact.signer.id]: fact for fact in best_last}
            matched_signatures.append(by_signer[signer_id])
        valid_signatures = [fact for facts in valid_by_authority for fact in facts]
        return Evaluation(
            "signature",
            Outcome.PASS,
            reason=None,
            checks=checks,
            facts=tuple(matched_signatures),
            signatures=tuple(valid_signatures),
        )

    expected = _describe_rule(policy, rule) + describe_conditions(rule, findings.reference)
    if reason := reasons.undecided_reason(findings, all_results, expected):
        return Evaluation("signature", Outcome.UNDECIDED, reason, checks)
    # Sigward rejected a response of the registry, for example at a size limit. That response may have held the signature, so
    # the outcome is FAILED and not MISSING.
    if reason := reasons.rejected_lookup_reason(findings, expected):
        return Evaluation("signature", Outcome.FAILED, reason, checks)
    # At time infinity, every signature is old enough.
    if quorum.is_met_at(math.inf):  # only `minAge` is not met
        reason = age_reason(rule, quorum.signatures, quorum.is_met_at, expected)
        return Evaluation("signature", Outcome.FAILED, reason, checks)
    if quorum.signatures:
        reason = _too_few_signers_reason(policy, rule, quorum.signers_at(math.inf), expected)
    else:
        reason = _no_signature_reason(all_results, expected, findings)
    outcome = Outcome.FAILED if signature_results else Outcome.MISSING
    return Evaluation("signature", outcome, reason, checks)


def _results_of_any_age(
    authority: CompiledAuthority, rule: CompiledSignature, findings: Findings, revoked: RevokedSigners
) -> list[AuthorityResult]:
    """Return the results of an authority after every condition except `minAge`."""
    results = authority_results(findings, authority, revoked)
    return [check_name(check_annotations(check_validations(result), rule), rule, findings.reference) for result in results]


def _signatures_in(results: Sequence[AuthorityResult]) -> list[Verified]:
    return [fact for result in results for fact in result.facts if is_signature(fact)]


def _may_be_signature(result: AuthorityResult) -> bool:
    """Whether the evidence is a verified signature, or unverified evidence that does not claim to be an attestation."""
    for fact in result.facts:
        if is_signature(fact):
            return True
    return not result.facts and reasons.stated_type(result) in {None, COSIGN_SIGN_PREDICATE}


def _describe_rule(policy: CompiledPolicy, rule: CompiledSignature) -> str:
    if rule.threshold == 1 and not rule.per_role:
        return f"a signature by {reasons.describe_authorities(policy, rule.of)}"
    authorities = ", ".join(policy.authorities[index].verifier.name for index in rule.of)
    roles = "".join(f", {number} as {role}" for role, number in rule.per_role.items())
    return f"signatures by {rule.threshold} of {authorities}{roles}, each by another signer"


def _too_few_signers_reason(
    policy: CompiledPolicy, rule: CompiledSignature, signers: Sequence[set[str]], expected: str
) -> Reason:
    """Say which authorities have signed and which are missing. `signers` has the signers' IDs by authority."""
    matching = matched_authorities(signers)
    names = [policy.authorities[index].verifier.name for index in rule.of]
    signed = [names[position] for position in sorted(matching)]
    present = ", ".join(signed)
    shortfall = rule.threshold - len(matching)
    if shortfall <= 0:  # the threshold is met, so a role must be missing
        missing = _describe_missing_roles(policy, rule, signers)
        return Reason(Code.ROLE_NOT_MET, "a role has not signed", expected, found=f"{present}; {missing}").listing(signed)
    absent = []
    for position, name in enumerate(names):
        if position not in matching and not policy.authorities[rule.of[position]].is_requester:
            absent.append(f"{name} (by a signer that counts already)" if signers[position] else name)
    quantity = ""  # "missing a, b" if all absent authorities must sign; otherwise "missing one of a, b"
    if shortfall < len(absent):
        quantity = "one of " if shortfall == 1 else f"{shortfall} of "
    missing = f"missing {quantity}{reasons.shorten(absent)}"
    return Reason(Code.THRESHOLD_NOT_MET, "not enough signers", expected, found=f"{present}; {missing}").listing(signed)


def _describe_missing_roles(policy: CompiledPolicy, rule: CompiledSignature, signers: Sequence[set[str]]) -> str:
    """Say which roles are missing signatures, and which authorities could sign for them."""
    missing = []
    for role, required_count in rule.per_role.items():
        names_in_role, signers_in_role = [], []
        for position, index in enumerate(rule.of):
            authority = policy.authorities[index]
            if authority.role == role and not authority.is_requester:
                names_in_role.append(authority.verifier.name)
                signers_in_role.append(signers[position])
        matching = matched_authorities(signers_in_role)
        if len(matching) < required_count:
            absent = [name for offset, name in enumerate(names_in_role) if offset not in matching]
            missing.append(f"{required_count - len(matching)} as {role} ({reasons.shorten(absent)})")
    return f"missing {', '.join(missing)}" if missing else "one signer cannot count for two roles"


def _no_signature_reason(results: Sequence[AuthorityResult], expected: str, findings: Findings) -> Reason:
    """Describe the existing evidence: signatures that do not count, or only attestations."""
    rejected = [result for result in results if not result.facts and _may_be_signature(result)]
    reason = reasons.no_valid_evidence_reason(rejected, findings, expected)
    # No result has an accepted signature at this point, so every fact is an attestation.
    attestations = sorted({fact.predicate_type for result in results for fact in result.facts})
    if reason.code is Code.NO_EVIDENCE and attestations:
        found = f"no signature, only attestations of type {reasons.shorten(attestations)}"
        return reasons.summary(Clue.SAYS_NOT_MET, Code.WRONG_PREDICATE_TYPE, expected, found)
    return reason
