"""Lint rules for three fields of a requirement: `signature.minAge`, `signature.signedName` and `config`.

`minAge` demands that a signature is old enough, and `signedName` that it names the image's repository. `config` has CEL
expressions about the image's configuration, such as its user. `finding.RULES` explains the rule names.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from controller.base.errors import Refused
from controller.base.settings import Limits
from controller.policy.api.authorities import Authority
from controller.policy.api.requirements import Signature
from controller.policy.cel import CompiledExpression, StepBudget
from controller.policy.compile.requirements import CompiledConfig
from controller.policy.lint import work
from controller.policy.lint.finding import MAX_FOUND_LENGTH, LintedPolicy, LintFinding
from controller.policy.lint.requirements import requires_evidence
from controller.verify.authorities.x509_options import VerifyTimestamp

_ROOT_USERS: Final = ("", "root", "0", "0:0", "root:root")
"""Values of `User` with which a container runs as root."""
_NON_ROOT_USERS: Final = ("65532", "65532:65532", "1000", "nonroot", "app")
"""Typical users other than root."""
_STEPS_PER_TRIAL: Final = 1000
"""The budget of CEL evaluation steps for trying one expression on one user."""


def check(policy: LintedPolicy, limits: Limits) -> Iterator[LintFinding]:
    """Check the conditions on signatures, and the requirements about the image's configuration."""
    for index, requirement in enumerate(policy.spec.require or ()):
        if requirement.signature:
            yield from _check_min_age(policy, requirement.signature, f"spec.require[{index}].signature.minAge")
            yield from _check_signed_name(policy, requirement.signature, f"spec.require[{index}].signature.signedName")
    yield from _check_config_without_signer(policy)
    yield from _check_root_user(policy, limits)


def _accepted_authorities(policy: LintedPolicy, signature: Signature) -> list[Authority]:
    """Return the authorities that the requirement lists in `of`, or all authorities if `of` is absent."""
    return [authority for authority in policy.spec.authorities if signature.of is None or authority.name in signature.of]


def _check_min_age(policy: LintedPolicy, signature: Signature, field: str) -> Iterator[LintFinding]:
    """Report `minAge` if the threshold or a role needs an authority that cannot prove a signing time."""
    if signature.min_age is None:
        return
    authorities = _accepted_authorities(policy, signature)
    authorities_with_time = [authority for authority in authorities if _proves_signing_time(authority)]
    count_by_role = Counter(authority.role for authority in authorities_with_time)
    lacks_role = any(count_by_role[role] < required_count for role, required_count in signature.per_role.items())
    if len(authorities_with_time) < signature.threshold or lacks_role:
        names = ", ".join(authority.name for authority in authorities if not _proves_signing_time(authority))
        yield policy.finding("min-age-never-proved", field, names[:MAX_FOUND_LENGTH])


def _proves_signing_time(authority: Authority) -> bool:
    """Whether a transparency log, a timestamp or a signing authority can prove when this authority has signed."""
    if authority.keyless or authority.trust_root:
        return True
    if authority.x509 is None:
        return False
    stores = authority.x509.stores
    # With `AfterCertExpiry`, a timestamp is verified only once the certificate has expired, so until then it proves
    # nothing.
    reads_timestamps = bool(stores.tsa) and authority.x509.verify_timestamp is not VerifyTimestamp.AFTER_CERT_EXPIRY
    return reads_timestamps or bool(stores.signing_authority)


def _check_signed_name(policy: LintedPolicy, signature: Signature, field: str) -> Iterator[LintFinding]:
    """Report `signedName` if the usual tools of an authority leave the image's name out of the signature.

    That is so for notation and, by default, for cosign 3. Only an OpenPGP signature always contains the name.
    """
    names = [authority.name for authority in _accepted_authorities(policy, signature) if not authority.openpgp]
    if signature.signed_name is not None and names:
        yield policy.finding("name-often-unsigned", field, ", ".join(names)[:MAX_FOUND_LENGTH])


def _check_config_without_signer(policy: LintedPolicy) -> Iterator[LintFinding]:
    """Report a cluster policy that has `config`, but requires no signer and no digest.

    Any user with push access can write a configuration that passes. And because a policy matches these images, the setting
    `unmatchedImages` does not deny them.
    """
    requirements = policy.spec.require or ()
    if not policy.compiled.is_cluster:
        return
    if any(requirement.digests for requirement in requirements):
        return
    compiled = policy.compiled.strictest.requirements
    for index, requirement in enumerate(requirements):
        if requirement.config and not any(requires_evidence(other, compiled[index].ceiling) for other in compiled):
            yield policy.finding("config-without-signature", f"spec.require[{index}].config")
            return


def _check_root_user(policy: LintedPolicy, limits: Limits) -> Iterator[LintFinding]:
    """Report expressions that are meant to forbid root, but miss a spelling of it.

    `config.user != 'root'` still accepts `0` and the empty text. The expressions are tried on examples. They are taken to
    forbid root if they reject some of `_ROOT_USERS` and accept an ordinary user. The finding names the first
    expression.
    """
    expressions_by_field = _find_user_expressions(policy)
    expressions = list(expressions_by_field.values())
    accepted_root_users = [user for user in _ROOT_USERS if _accepts(expressions, user, limits)]
    if len(accepted_root_users) in {0, len(_ROOT_USERS)}:
        return  # root is forbidden in all spellings, or is not meant to be forbidden
    if any(_accepts(expressions, user, limits) for user in _NON_ROOT_USERS):
        first_field = next(iter(expressions_by_field))
        yield policy.finding("root-user-passes", first_field, ", ".join(map(repr, accepted_root_users)))


def _find_user_expressions(policy: LintedPolicy) -> dict[str, CompiledExpression]:
    """Return the expressions that read only `config.user`, by their paths in the policy."""
    expressions: dict[str, CompiledExpression] = {}
    for index, requirement in enumerate(policy.compiled.requirements):
        config = requirement.rule
        if not isinstance(config, CompiledConfig):
            continue
        for number, validation in enumerate(config.rules.validations):
            if validation.expression.variables == {"config.user"}:
                expressions[f"spec.require[{index}].config.validations[{number}].expression"] = validation.expression
    return expressions


def _accepts(expressions: Sequence[CompiledExpression], user: str, limits: Limits) -> bool:
    """Whether all expressions are true for an image with this user. An error is treated as false."""
    # Tenants write policies, so linting in a cluster has a limit of work. Count these trials against it.
    work.spend(_STEPS_PER_TRIAL * len(expressions))
    try:
        return all(
            expression.evaluate({"config.user": user}, StepBudget(_STEPS_PER_TRIAL, limits)) for expression in expressions
        )
    except Refused:
        return False
