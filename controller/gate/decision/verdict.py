"""Combine the results of all policies into the verdict on an image.

The strictest result decides. The order of the policies never matters.

The pipeline calls one of four functions, depending on how far it got: `decide` with verified evidence, `unresolved` if the
digest or manifest is unknown, `without_evidence` if no lookup was needed, and `invalid` if the name cannot be parsed. All
return a `Report`. Their argument `unmatched` is the setting `unmatchedImages`.

The result of a policy has an *effect* (ignore, audit, warn or deny), which the policy's mode limits. Example: policy A
passes and policy B fails in mode Warn. The verdict is `Warn`. Only `revoked.digests` of a cluster policy denies in every
mode, and despite TrustExceptions.

A policy *fails without evaluation* (`policies.failed`) if it is invalid, or if the workload's namespace could not be read.
"""

import math
from collections.abc import Iterable, Mapping
from typing import Final

from controller.base.errors import Code, Reason, Refused, Undecided
from controller.base.model.reference import Digest, Reference
from controller.base.settings import Unmatched
from controller.base.structs import replace
from controller.gate.decision.exceptions import apply_exceptions
from controller.gate.decision.findings import Findings
from controller.gate.decision.matching import MatchedPolicies
from controller.gate.decision.policy_results import evaluate_policy, evaluate_without_digest, fail_policy
from controller.gate.decision.report import VERDICTS, ContainerImage, Depth, PolicyResult, Report, Verdict
from controller.gate.decision.requirements import ALLOW_UNSIGNED
from controller.gate.decision.revoked_digests import check_revoked, is_treated_as_revoked
from controller.gate.decision.signature_conditions import next_change_by_age
from controller.policy.api.field_types import Mode
from controller.policy.compile.compiled import CompiledPolicy
from controller.policy.compile.effect import Effect

_UNMATCHED_EFFECTS: Final[Mapping[Unmatched, Effect]] = {
    Unmatched.ALLOW: Effect.IGNORE,
    Unmatched.WARN: Effect.WARN,
    Unmatched.DENY: Effect.DENY,
}
_NEVER_CACHED: Final = 0.0
"""The value of `Report.cached_until` for a report that must not be reused."""


def decide(
    image: ContainerImage, reference: Reference, policies: MatchedPolicies, findings: Findings, unmatched: Unmatched
) -> Report:
    """Return the verdict on a digest from its verified evidence (`findings`)."""
    # A signer that a cluster policy revokes is revoked for all policies, even if that policy only warns or is invalid.
    # A namespaced policy revokes signers for other policies only if it is valid and enforces. Otherwise a policy in mode
    # Warn could cause a denial, by revoking a signer that an enforcing policy needs.
    revoked_by_cluster: frozenset[str] = frozenset()
    revoked_by_namespace: frozenset[str] = frozenset()
    for policy in policies.all:
        if policy.is_cluster:
            revoked_by_cluster |= policy.revoked.signers
        elif policy.mode is Mode.ENFORCE and not policy.invalid_reason:
            revoked_by_namespace |= policy.revoked.signers

    results = [
        evaluate_policy(policy, findings, revoked_by_cluster | policy.revoked.signers, revoked_by_namespace)
        for policy in policies.evaluated
    ]
    report = _build_report(image, reference, policies, unmatched, results, findings=findings)
    if report.undecided:
        return replace(report, cached_until=_NEVER_CACHED)
    return replace(report, cached_until=min(findings.expires, next_change_by_age(policies.evaluated, findings)))


def unresolved(
    image: ContainerImage, reference: Reference, policies: MatchedPolicies, error: Refused | Undecided, unmatched: Unmatched
) -> Report:
    """Return the verdict on an image with an unknown digest or manifest.

    If the image does not exist or the registry's answer is invalid, the policies fail. If the registry does not answer, they
    are undecided, and `onUnavailable` applies.
    """
    digests = [reference.digest] if reference.digest else []
    results = []
    for policy in policies.evaluated:
        result = check_revoked(policy, digests)
        if result is None:
            result = evaluate_without_digest(policy, error)
        results.append(result)
    return _build_report(image, reference, policies, unmatched, results, manifest_error=error)


def without_evidence(image: ContainerImage, reference: Reference, policies: MatchedPolicies, unmatched: Unmatched) -> Report:
    """Return the verdict on an image that no policy matches, or only policies that fail without evaluation."""
    return _build_report(image, reference, policies, unmatched, evaluated_results=[])


def invalid(image: ContainerImage, reason: Reason) -> Report:
    """Deny a text that is not an image reference: no node could run it, and no policy could match it."""
    return Report(image, Verdict.DENY, reason=reason)


def _build_report(
    image: ContainerImage,
    reference: Reference,
    policies: MatchedPolicies,
    unmatched: Unmatched,
    evaluated_results: Iterable[PolicyResult],
    *,
    findings: Findings | None = None,
    manifest_error: Refused | Undecided | None = None,
) -> Report:
    """Combine the results of `policies.evaluated` with the results of `policies.failed`.

    A lookup of the image has led either to `findings` or to `manifest_error`. Without a lookup, both are None.
    """
    digest = findings.digest if findings else reference.digest
    results = list(evaluated_results)
    if policies.failed:
        results += _failed_policy_results(policies, digest, findings, manifest_error)

    policies_by_id = {policy.id: policy for policy in policies.all}
    final_results = []
    effect = Effect.IGNORE
    has_revoked_list = False  # whether a cluster policy has `revoked.digests`, whether or not they name this image
    for result in results:
        policy = policies_by_id[result.policy]
        final_result = _add_policy_details(result, policy, policies)
        if policies.exceptions:
            # TrustExceptions turn denials into warnings, but not for an image that might be revoked.
            might_be_revoked = _might_be_revoked(policy, digest, findings, manifest_error)
            final_result = apply_exceptions(final_result, policy, policies.exceptions, might_be_revoked=might_be_revoked)
        final_results.append(final_result)
        effect = max(effect, final_result.effect)
        if final_result.revokes:
            has_revoked_list = True
    final_results.sort(key=lambda result: (result.policy.kind, str(result.policy)))

    unmatched_reason = None
    if not policies.is_covered:  # no cluster policy with requirements is known to match this image
        unmatched_effect = _UNMATCHED_EFFECTS[unmatched]
        unmatched_reason = _unmatched_reason(reference, policies, is_stricter=unmatched_effect > effect)
        effect = max(effect, unmatched_effect)

    # Without the manifest, not all digests of the image were compared with `revoked.digests`. An admission warns about it.
    revocation_check_error = None
    if has_revoked_list and manifest_error is not None:
        revocation_check_error = manifest_error.reason
    return Report(
        image,
        VERDICTS[effect],
        reference,
        digest,
        policies=tuple(final_results),
        reason=unmatched_reason,
        stale=findings.stale if findings else False,
        cached_until=math.inf if findings else _NEVER_CACHED,
        labels=policies.labels,
        revocation_check_error=revocation_check_error,
        tag_kept_by=policies.tag_kept_by,
    )


def _failed_policy_results(
    policies: MatchedPolicies, digest: Digest | None, findings: Findings | None, manifest_error: Refused | Undecided | None
) -> list[PolicyResult]:
    """Return the results of the policies that fail without evaluation. Such a policy still denies its revoked digests."""
    image_digests = [digest] if digest else []
    platform_digests: tuple[Digest, ...] = ()
    if findings:
        image_digests += findings.aliases
        platform_digests = findings.child_digests
    results = []
    for policy, reason in policies.failed:
        result = check_revoked(policy, image_digests, platform_digests)
        if result is None:
            result = fail_policy(policy, reason, manifest_error)
        results.append(result)
    return results


def _add_policy_details(result: PolicyResult, policy: CompiledPolicy, policies: MatchedPolicies) -> PolicyResult:
    """Add the notes and the properties of the policy that a report shows."""
    notes = []
    uncertain_reason = _why_match_is_uncertain(policy, policies)
    # A policy is also applied if it is unknown whether it matches. Say so, unless the result's reason says it already.
    if uncertain_reason and uncertain_reason != result.reason:
        notes.append(f"it applies because {uncertain_reason}")
    elif result.note:
        notes.append(result.note)
    if pinning_note := policies.pinning_note(policy):
        notes.append(pinning_note)
    return replace(
        result,
        note="; ".join(notes),
        revokes=policy.is_cluster and bool(policy.revoked.digests),
        help=policy.help,
        is_invalid=policy.invalid_reason is not None,
        reads_object=any(variable.startswith(("object", "request.")) for variable in policy.cel_variables),
    )


def _why_match_is_uncertain(policy: CompiledPolicy, policies: MatchedPolicies) -> Reason | None:
    """Return why it is unknown whether the policy matches; None if it certainly matches."""
    for uncertain_policy, reason in policies.uncertain:
        if uncertain_policy.id == policy.id:
            return reason
    return None


def _might_be_revoked(
    policy: CompiledPolicy, digest: Digest | None, findings: Findings | None, manifest_error: Refused | Undecided | None
) -> bool:
    """Whether the policy revokes digests, and could not compare them with all digests of the image."""
    if not policy.revoked.digests:
        return False
    if digest is None:
        return True
    if manifest_error is not None:
        return is_treated_as_revoked(policy, manifest_error)
    if findings and findings.depth is Depth.PLATFORM_EVIDENCE:  # the platforms of the index were evaluated
        return any(isinstance(platform.findings, Refused | Undecided) for platform in findings.platforms)
    return False


def _unmatched_reason(reference: Reference, policies: MatchedPolicies, *, is_stricter: bool) -> Reason | None:
    """Return the reason to show for an image to which the setting `unmatchedImages` applies.

    The setting applies in two cases: a cluster policy might match the image, but that is uncertain; or no cluster policy
    requires anything of the image. `is_stricter` says that the setting has a stricter effect than all policies.
    """
    for policy, uncertain_reason in policies.uncertain:
        # Only a policy that would replace `unmatchedImages` if it matched is relevant. A namespaced policy never does.
        if not policy.counts_as_match:
            continue
        if not is_stricter:
            return None  # the uncertain policy was applied, and the results of the policies already explain the verdict
        return Reason(
            Code.UNMATCHED, "it is unknown whether a cluster policy matches this image", found=str(uncertain_reason)
        )
    return Reason(Code.UNMATCHED, "no cluster policy requires anything of this image", found=str(reference.repository))


def deny_unpinned(report: Report) -> Report:
    """Deny a Pod that would be admitted with a tag although pinning is on: the node may pull different bytes.

    *Pinning* means that `/mutate` adds the digest to the image's name. Without this denial, an attacker could make `/mutate`
    fail, for example by keeping Sigward busy, and move the tag after `/validate` has verified it (CVE-2022-47633).
    """
    if report.verdict is Verdict.DENY or report.digest is None or not report.unpinned:
        return report
    if report.tag_kept_by:  # the policies allow the tag with `unsafeKeepTag`
        return report
    uses_exception = any(result.exceptions for result in report.policies)
    if uses_exception and not any(_depends_on_digest(result) for result in report.policies):
        return report  # TrustExceptions alone admit the image, so its digest does not matter
    message = "not pinned: the tag may name another image when it is pulled"
    reason = Reason(Code.NOT_PINNED, message, expected="the digest, as /mutate writes it")
    return replace(report, verdict=Verdict.DENY, reason=reason, cached_until=_NEVER_CACHED)


def _depends_on_digest(result: PolicyResult) -> bool:
    """Whether the policy could deny a different digest, although its TrustExceptions apply."""
    if result.revokes:
        return True  # no mode and no exception admits a revoked digest
    if result.mode is not Mode.ENFORCE or result.exception:
        return False  # it cannot deny, because of its mode or of a TrustException for the policy as a whole
    # A requirement can deny unless it has a TrustException of its own, or allows unsigned images.
    return any(not requirement.exception and requirement.kind != ALLOW_UNSIGNED for requirement in result.requirements)
