"""The findings of a report: the reasons that decided its verdict.

A `Report` is a tree of policies, requirements and checks. Messages need a flat list instead: a `Finding` for each distinct
reason, with the policies that share it and the next step for the user. All output formats start from these findings.

A finding is "definite" if another attempt would have the same result, as for a wrong signature. It is not definite if the
result is unknown, as for an unreachable registry. Both can deny an image.

The `Effect` of a failed policy or requirement is what it does to the admission: ignore, audit, warn or deny.
"""

import re
from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct, field

from controller.base.errors import Clue, Code, Reason
from controller.base.model.validity import format_time
from controller.base.structs import replace
from controller.gate.decision.report import Demand, Outcome, PolicyResult, Report, RequirementResult, Verdict
from controller.messages.advice import Step
from controller.messages.command_advice import command_line_step
from controller.messages.copy_advice import for_node_registry, node_registry
from controller.messages.new_image import IMAGE_FAULTS
from controller.messages.requirement_advice import next_step
from controller.messages.situation import Situation
from controller.policy.compile.compiled import TrustException
from controller.policy.compile.effect import Effect

_NO_REASON: Final = Reason(Code.INTERNAL, "denied without a reason")
_UNDECIDED_CODES: Final = frozenset(
    {
        Code.UNREACHABLE,
        Code.UNAUTHORIZED,
        Code.RATE_LIMITED,
        Code.REGISTRY_ERROR,
        Code.DEADLINE,
        Code.ADDRESS_NOT_ALLOWED,
        Code.NAMESPACE_UNKNOWN,
        Code.ROOT_UNAVAILABLE,
        Code.KEY_UNAVAILABLE,
        Code.FEED_UNAVAILABLE,
        Code.FEED_STALE,
        Code.BUSY,
        Code.NOT_RECORDED,
        Code.INTERNAL,
    }
)
"""Reasons for an unknown result. The next attempt may have another result."""
_CODES_WITH_SPECIFIC_ADVICE: Final = frozenset({Code.NOT_INSTALLED, Code.INTERNAL, Code.REVOKED, Code.EXCEPTED})
"""An invalid policy usually gets the advice "correct this policy". With these codes, it keeps the advice of the code."""

_CODES_OF_ANOTHER_INSTANCE: Final = frozenset(
    {Code.LOG_REQUIRED, Code.LOG_UNTRUSTED, Code.CERTIFICATE_UNTRUSTED, Code.TIMESTAMP_UNTRUSTED, Code.TIME_NOT_PROVEN}
)
"""The codes for evidence from another Sigstore instance. Its reason has `advice` if that instance is a known one."""

_LONG_DIGEST: Final = re.compile(r"(?<!key:)(?<!x509:)\b(sha(?:256|512):[0-9a-f]{12})[0-9a-f]{52,}\b")
"""A digest to shorten. After `key:` or `x509:` it identifies a signer, and stays whole so that users can copy it."""


class Finding(Struct, frozen=True):
    """A reason for a verdict.

    Attributes:
        reason: The reason.
        policies: All policies with this reason; empty if it concerns the image itself, such as an invalid name.
        requirement: The name of the requirement; empty if the policy failed as a whole.
        kind: The field of the requirement, such as `signature`.
        is_definite: False if the result is unknown, so that the next attempt may have another result.
        denies: Whether it would deny the image if all modes were Enforce.
        platforms: All platforms of an index with this reason.
        situation: Further facts that the next step depends on.
        node_registry: The image's registry, if its address is that of the node itself, such as `localhost:32000`.
    """

    reason: Reason
    policies: tuple[str, ...] = ()
    requirement: str = ""
    kind: str = ""
    is_definite: bool = True
    denies: bool = False
    platforms: tuple[str, ...] = ()
    situation: Situation = field(default_factory=Situation)
    node_registry: str = ""

    @property
    def next_step(self) -> Step:
        """The next step for a reader of the webhook's answer. It has no hint to which nothing points."""
        step = self._step(next_step, guesses=False)
        return for_node_registry(step, self.reason.cause or self.reason, self.node_registry)

    @property
    def command_line_step(self) -> Step:
        """The next step for a user of the command line."""
        return self._step(command_line_step, guesses=True)

    @property
    def lacks_evidence(self) -> bool:
        """Whether a further signature or attestation may end this finding."""
        return self.is_definite and bool(self.situation.demand.signers) and not self.situation.has_image_fault

    @property
    def revocation(self) -> Reason | None:
        """The underlying reason, if the image or its signer is revoked, or its signature names a revoked key."""
        cause = self.reason.cause or self.reason
        return cause if cause.code in {Code.REVOKED, Code.CERTIFICATE_REVOKED} or cause.has(Clue.NAMES_REVOKED_KEY) else None

    @property
    def is_for_pipeline(self) -> bool:
        """Whether evidence is simply missing, and one command of a trusted signer for the image's digest adds it."""
        reason, situation, platform = self.reason, self.situation, self.situation.platform
        is_missing = reason.has(Clue.SAYS_MISSING) and not reason.cause and not reason.has(Clue.MISPLACED_SBOM)
        is_for_platforms = platform.is_about_one_platform or (platform.needs_document and not platform.is_single_platform)
        has_one_signer = bool(situation.demand.signers) and not situation.demand.needs_quorum
        return is_missing and has_one_signer and not is_for_platforms and bool(self.next_step.command)

    def _step(self, choose_step: Callable[[Reason, str, Demand], Step], *, guesses: bool) -> Step:
        """Return the `advice` of the reason, or else the step that `choose_step` has for its code, adapted to the situation.

        If the reason has an underlying `cause`, the step is about that cause.
        """
        cause = self.reason.cause or self.reason
        if cause.advice:
            step = Step(cause.advice, attests_without_command=cause.has(Clue.ADVICE_ATTESTS))
        else:
            step = choose_step(cause, self.kind, self.situation.demand)
        return self.situation.adapt(step, guesses=guesses)

    @property
    def why(self) -> str:
        """A short text for the reason: what was expected and what was found, with shortened digests."""
        reason = self.reason
        text = str(reason)
        if reason.has(Clue.SAYS_UNDECIDED) and reason.found:  # the expected evidence is not the problem
            text = f"{reason.message}: {reason.found}"
        elif reason.expected and only_names_outcome(reason):
            text = f"expected {reason.expected}; found {reason.found or 'nothing'}"
        elif reason.found and not reason.expected:
            text = f"{reason.message} ({reason.found})"
        return short_digests(text)

    @property
    def policy_and_requirement(self) -> str:
        """The policies and the requirement, for people: `policy corp, signed`. Empty without a policy."""
        if not self.policies:
            return ""
        word = "policy" if len(self.policies) == 1 else "policies"
        names = ", ".join(self.policies)
        on_platforms = f" on {', '.join(self.platforms)}" if self.platforms else ""
        return f"{word} {names}, {self.requirement}{on_platforms}" if self.requirement else f"{word} {names}"


def only_names_outcome(reason: Reason) -> bool:
    """Whether the message only repeats that a requirement did not pass. `expected` and `found` have the details."""
    return reason.has(Clue.SAYS_MISSING) or reason.has(Clue.SAYS_NOT_MET)


def short_digests(text: str) -> str:
    """Shorten every digest in a text to 12 digits."""
    return _LONG_DIGEST.sub(lambda digest: f"{digest[1]}…", text)


def shown_outcome(result: RequirementResult) -> Outcome:
    """Return the outcome to display: "failed" instead of "missing" if evidence exists, but its signer is not trusted.

    For the verdict, an attestation by an untrusted signer still counts as missing. If it counted as failed, any user with
    push access could block an image by adding such an attestation.
    """
    if result.outcome is not Outcome.MISSING:
        return result.outcome
    # The outcome MISSING says "not met" if evidence was found, but the `checks` of its signer failed.
    has_untrusted_evidence = result.reason is not None and result.reason.has(Clue.SAYS_NOT_MET) and bool(result.checks)
    return Outcome.FAILED if has_untrusted_evidence else Outcome.MISSING


def findings(report: Report, effect: Effect) -> tuple[Finding, ...]:
    """Return the findings with exactly this effect, definite findings first.

    Findings with the same reason and requirement are merged into a finding that lists all their policies and platforms.
    """
    merged: dict[tuple[Code, str, str, bool], Finding] = {}
    for finding in _each_finding(report, effect):
        # A finding about the whole image has no platforms, and is not merged with a finding about some platforms.
        key = (finding.reason.code, str(finding.reason), finding.requirement, bool(finding.platforms))
        if key not in merged:
            merged[key] = finding
            continue
        earlier = merged[key]
        merged[key] = replace(
            earlier,
            policies=tuple(dict.fromkeys((*earlier.policies, *finding.policies))),
            platforms=tuple(dict.fromkeys((*earlier.platforms, *finding.platforms))),
            denies=finding.denies or earlier.denies,
        )
    return tuple(sorted(merged.values(), key=lambda finding: not finding.is_definite))


def refusals(report: Report) -> tuple[Finding, ...]:
    """Return why an image is denied. The result is never empty: a denial without a reason is a bug, and must be visible."""
    denying = findings(report, Effect.DENY)
    if denying:
        return denying
    reason = report.reason or _NO_REASON
    return (Finding(reason, is_definite=reason.code not in _UNDECIDED_CODES),)


def warning_findings(report: Report) -> tuple[Finding, ...]:
    """Return the findings that cause a warning."""
    from_policies = findings(report, Effect.WARN)
    # If no policy has caused the warning, its reason is about the image itself, for example that no policy matches it.
    if report.verdict is Verdict.WARN and report.reason and not from_policies:
        return (Finding(report.reason),)
    return from_policies


def findings_with_steps(report: Report) -> list[Finding]:
    """Return the findings whose steps the user should follow, in order; none for an image without a denial or a warning.

    A fault of the image itself, such as a denied package, comes first, because it needs a new build. If the image has
    evidence from another Sigstore instance, missing evidence gets no step: if that instance is private, signing as the
    policy asks would publish the signer's identity.
    """
    if report.verdict not in {Verdict.DENY, Verdict.WARN}:
        return []
    causes = refusals(report) if report.verdict is Verdict.DENY else warning_findings(report)
    of_other_instance = (each.reason.cause for each in causes if each.reason.code in _CODES_OF_ANOTHER_INSTANCE)
    if any(cause and cause.advice for cause in of_other_instance):
        causes = tuple(each for each in causes if each.reason.code is not Code.NO_EVIDENCE)
    return sorted(causes, key=lambda finding: finding.reason.code not in IMAGE_FAULTS)


def leading_finding(report: Report) -> Finding | None:
    """Return the first of `findings_with_steps`, for an output that has room for a single step."""
    return next(iter(findings_with_steps(report)), None)


def pinned_name(report: Report) -> str:
    """Return the image as commands name it: by its digest, or as the placeholder IMAGE if the digest is unknown.

    A copy (setting `remap`) is named by its origin, because new evidence belongs there.
    """
    if report.places and not report.undecided:
        return f"{report.places.origin}@{report.digest}"
    return f"{report.reference.repository}@{report.digest}" if report.reference and report.digest else "IMAGE"


def has_definite_refusal(report: Report) -> bool:
    """Return whether a denied image would be denied again, because at least one finding is definite."""
    return any(finding.is_definite for finding in refusals(report))


def _each_finding(report: Report, effect: Effect) -> Iterator[Finding]:
    """Yield a finding for each policy that failed as a whole, and for each requirement, if it has this effect."""
    for policy in report.policies:
        if policy.reason and policy.effect is effect:
            yield replace(_policy_finding(policy, policy.reason), node_registry=node_registry(report))
        for requirement in policy.requirements:
            if requirement.effect is effect:
                yield _requirement_finding(report, policy, requirement)


def _policy_finding(policy: PolicyResult, reason: Reason) -> Finding:
    if policy.exception:
        reason = exception_reason(policy.exception, reason)
    # For an invalid policy, the usual step would mislead. That of LimitExceeded, for example, tells the user to change the
    # image's evidence, although it is the policy that exceeds a limit.
    if policy.is_invalid and reason.code not in _CODES_WITH_SPECIFIC_ADVICE:
        namespace = policy.policy.namespace
        owner = f"an administrator of namespace {namespace}" if namespace else "the platform team"
        reason = replace(reason, advice=f"ask {owner} to correct this policy")
    return Finding(
        reason,
        policies=(str(policy.policy),),
        is_definite=policy.outcome is not Outcome.UNDECIDED,
        denies=policy.enforced is Effect.DENY,
    )


def _requirement_finding(report: Report, policy: PolicyResult, requirement: RequirementResult) -> Finding:
    reason = requirement.reason or Reason(_NO_REASON.code, requirement.note or _NO_REASON.message)
    if requirement.exception:
        reason = exception_reason(requirement.exception, reason)
    return Finding(
        reason,
        policies=(str(policy.policy),),
        requirement=requirement.name,
        kind=requirement.kind,
        is_definite=requirement.outcome is not Outcome.UNDECIDED,
        denies=requirement.enforced is Effect.DENY,
        platforms=(requirement.platform,) if requirement.platform else (),
        situation=Situation.of(report, requirement),
        node_registry=node_registry(report),
    )


def exception_reason(exception: TrustException, denial: Reason) -> Reason:
    """Return the reason for an admission by exception: its owner, its reason and its expiry. `found` has the `denial`."""
    owner = f" of {exception.owner}" if exception.owner else ""
    ticket = f" ({exception.ticket})" if exception.ticket else ""
    message = f"admitted by exception {exception.name}{owner}{ticket} until {format_expiry(exception)}: {exception.reason}"
    return Reason(Code.EXCEPTED, message, found=f"otherwise denied: {denial}")


def format_expiry(exception: TrustException) -> str:
    """Return when an exception expires, in RFC 3339."""
    return format_time(exception.until)
