"""Compiles keyless authorities: signers that a Sigstore certificate identifies by OIDC issuer and subject.

`compile/policy.py` calls `compile_keyless`. In all functions, `field` is the path of the part in the policy.
`with problems.at(field)` catches an `Invalid` and records it there, so that an author sees all errors at once.
"""

from collections.abc import Sequence

from controller.base.errors import Reason
from controller.base.parsing.field_errors import Problems
from controller.policy.api.authorities import Authority, ClaimPattern, Identity, Keyless, ValuePattern
from controller.policy.compile.context import AuthorityContext, compile_without_root
from controller.policy.compile.requirements import CompiledAuthority, SignerKind
from controller.verify.authorities.identity import IdentityPattern, Kind, TrustedIdentity
from controller.verify.authorities.keyless import KeylessAuthority


def compile_keyless(
    authority: Authority, keyless: Keyless, field: str, context: AuthorityContext
) -> CompiledAuthority | None:
    """Compile a keyless authority. `keyless` is `authority.keyless`.

    If the trusted root is unavailable, the policy stays valid, and only the result of this authority is unknown. Return None
    if the policy is wrong. `context.problems` then contains the reason.
    """
    identities = _compile_identities(keyless.identities, f"{field}.identities", context.problems)
    if len(identities) < len(keyless.identities):  # at least one was invalid
        return None
    root = context.roots.find(keyless.trust_root)
    if isinstance(root, Reason):
        return compile_without_root(authority, keyless.trust_root, root)
    verifier = KeylessAuthority(
        authority.name,
        root,
        identities,
        log_required=authority.log_required,
        revoked=context.revoked_keys,
        limits=context.limits,
    )
    # A signature causes a warning if it is accepted by a pattern for every subject (`insecureAnySubject`).
    may_warn = any(identity.matches_any_subject for identity in identities)
    issuers = (identity.issuer.exact or identity.issuer.glob or "" for identity in keyless.identities)
    is_github = any(issuer.startswith("https://token.actions.") for issuer in issuers)
    return CompiledAuthority(
        verifier,
        role=authority.role or "",
        may_warn=may_warn,
        signer_kind=SignerKind.IDENTITY,
        is_github_workflow=is_github,
        identities=tuple(identity.subject.text for identity in identities),
    )


def _compile_identities(
    written_identities: Sequence[Identity], field: str, problems: Problems
) -> tuple[TrustedIdentity, ...]:
    """Compile the identities. Invalid identities are missing in the result, and `problems` contains the reason."""
    identities: list[TrustedIdentity] = []
    for index, identity in enumerate(written_identities):
        identity_field = f"{field}[{index}]"
        issuer = _compile_pattern(identity.issuer, f"{identity_field}.issuer", problems)
        subject = _compile_pattern(identity.subject, f"{identity_field}.subject", problems)
        written_patterns = identity.claim_patterns or ()
        claim_patterns = _compile_claim_patterns(written_patterns, f"{identity_field}.claimPatterns", problems)
        if issuer and subject and len(claim_patterns) == len(written_patterns):
            with problems.at(identity_field):
                identities.append(
                    TrustedIdentity(
                        issuer,
                        subject,
                        dict(identity.claims),
                        claim_patterns,
                        insecure_any_subject=identity.insecure_any_subject,
                    )
                )
    return tuple(identities)


def _compile_claim_patterns(
    written_patterns: Sequence[ClaimPattern], field: str, problems: Problems
) -> tuple[tuple[str, IdentityPattern], ...]:
    """Return pairs of claim and pattern. Invalid patterns are missing in the result, and `problems` contains the reason."""
    return tuple(
        (written.name, pattern)
        for index, written in enumerate(written_patterns)
        if (pattern := _compile_pattern(written, f"{field}[{index}]", problems))
    )


def _compile_pattern(value: ValuePattern | ClaimPattern, field: str, problems: Problems) -> IdentityPattern | None:
    """Compile `exact`, `glob` or `regex`. Return None if the pattern is invalid, or if not exactly one is set."""
    exact = value.exact if isinstance(value, ValuePattern) else None
    fields: tuple[tuple[Kind, str | None], ...] = (("exact", exact), ("glob", value.glob), ("regex", value.regex))
    set_fields = [(kind, text) for kind, text in fields if text is not None]
    if len(set_fields) != 1:  # the validation of the policy has already reported this
        return None
    kind, text = set_fields[0]
    pattern = None
    with problems.at(f"{field}.{kind}"):
        pattern = IdentityPattern(kind, text)
    return pattern  # noqa: RET504 - still None after an `Invalid`
