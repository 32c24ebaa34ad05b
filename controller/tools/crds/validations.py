"""Validation rules in CEL, with which the API server refuses most invalid policies before they reach Sigward's webhook.

A rule never refuses a resource that Sigward accepts. Sigward's webhook checks what these rules cannot read, such as
`metadata.namespace` and the content of a PEM text. API servers know `reason` and `fieldPath` from 1.28 on, so the chart
omits them for older ones.

An API server estimates the cost of a rule from the maximum sizes in the schema, and refuses a CRD above its cost limit
(k8s.io/apiserver, pkg/apis/cel: StaticEstimatedCostLimit). All rules stay below that limit.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct
from pydantic import BaseModel

from controller.policy.api import feed
from controller.policy.api.authorities import (
    X509,
    Authority,
    ClaimPattern,
    DataRef,
    Key,
    Keyring,
    PemSource,
    Stores,
    ValuePattern,
)
from controller.policy.api.exception import ExceptionMatch, TrustExceptionSpec
from controller.policy.api.feed import FeedAuthority
from controller.policy.api.requirements import Requirement, Signature
from controller.policy.api.resources import LabelExpression, Match, Spec
from controller.policy.api.rules import ATTESTATION_KINDS, AUTHORITY_KINDS, REQUIREMENT_KINDS
from controller.policy.api.trust_root import SOURCES, TrustRootSpec

_INVALID: Final = "FieldValueInvalid"
_MISSING: Final = "FieldValueRequired"
_FORBIDDEN: Final = "FieldValueForbidden"
_DUPLICATE: Final = "FieldValueDuplicate"


class ValidationRule(Struct, frozen=True):
    """An entry of x-kubernetes-validations. If `expression` is false, the API server reports `message` for `field`."""

    expression: str
    message: str
    field: str = ""
    reason: str = _INVALID

    def document(self) -> dict[str, str]:
        """Return the entry as the schema contains it."""
        where = {"fieldPath": self.field} if self.field else {}
        return {"rule": self.expression, "message": self.message, "reason": self.reason, **where}


def rules(model: str, *, cluster: bool) -> Sequence[ValidationRule]:
    """Return the rules for a model, by its name. Some differ in cluster-scoped and namespaced resources."""
    rules_of_scope = _CLUSTER_RULES if cluster else _NAMESPACED_RULES
    return (*_COMMON_RULES.get(model, ()), *rules_of_scope.get(model, ()))


def _one_of(*names: str) -> ValidationRule:
    """Return the rule that exactly one of the fields is set: `[has(self.a), has(self.b)]` must contain one `true`."""
    present = ", ".join(f"has(self.{name})" for name in names)
    return ValidationRule(f"[{present}].exists_one(given, given)", f"exactly one of {', '.join(names)}")


def _star_is_only_entry(name: str) -> ValidationRule:
    expression = f"!('*' in self.{name}) || size(self.{name}) == 1"
    return ValidationRule(expression, "`*` means all, so it must be the only entry", field=f".{name}")


def _is_non_empty(*path: str) -> str:
    """Return an expression for: the list at this path exists and is not empty.

    CEL needs a test for each step: `has(self.a) && has(self.a.b) && size(self.a.b) > 0`.
    """
    paths = _path_prefixes("self", path)
    conditions = [f"has({prefix})" for prefix in paths]
    conditions.append(f"size({paths[-1]}) > 0")
    return " && ".join(conditions)


def _path_prefixes(variable: str, fields: Sequence[str]) -> list[str]:
    """Return the path to every step: `self.a` and `self.a.b` for the variable `self` and the fields `a` and `b`."""
    return [".".join((variable, *fields[:length])) for length in range(1, len(fields) + 1)]


def _each_requirement(condition: str) -> str:
    """Return an expression for: `condition` holds for every entry of `spec.require`, which it calls `item`."""
    return f"!has(self.require) || self.require.all(item, {condition})"


def _known_authorities(kind: str, of_path: str, *, attestations: bool) -> ValidationRule:
    """Return the rule that every name in a requirement's list `of` is an authority of the policy.

    With `attestations`, the authorities must sign attestations, which excludes OpenPGP authorities.

    The rule counts the authorities whose name is in `of`, and compares this with the length of `of`. Neither list has
    duplicates, so equal numbers mean that every name is known. This costs 30 times less than a search for every name.

    `of_path` is the path of `of` within a requirement, such as `signature.of`.
    `kind` names the requirement in the message.
    """
    is_absent = " || ".join(f"!has({prefix})" for prefix in _path_prefixes("item", of_path.split(".")))
    is_listed = f"authority.name in item.{of_path}"
    message_end = ""
    if attestations:
        is_listed += " && !has(authority.openpgp)"
        message_end = ", and not an OpenPGP authority, which cannot sign attestations"
    all_are_known = f"self.authorities.filter(authority, {is_listed}).size() == size(item.{of_path})"
    return ValidationRule(
        _each_requirement(f"{is_absent} || (has(self.authorities) && {all_are_known})"),
        f"every name in `of` of {kind} must be an authority of this policy{message_end}",
        field=".require",
    )


def _only_deny_without_attestation(field: str) -> ValidationRule:
    """Return the rule that `field` of a requirement is `Deny`, unless the requirement is about attestations."""
    is_about_attestations = " || ".join(f"has(self.{kind})" for kind in ATTESTATION_KINDS)
    return ValidationRule(
        f"!has(self.{field}) || self.{field} == 'Deny' || {is_about_attestations}",
        "can only be Deny, except for requirements about attestations; use mode instead",
        field=f".{field}",
        reason=_FORBIDDEN,
    )


_KINDS_WITH_OF: Final = ("signature", *ATTESTATION_KINDS)
"""The kinds of requirement that list their authorities in the field `of`."""
_REVOKES_ANYTHING: Final = " || ".join(f"({_is_non_empty('revoked', name)})" for name in ("digests", "keys", "certificates"))
_ITEM_HAS_OF: Final = " && ".join(f"(!has(item.{kind}) || has(item.{kind}.of))" for kind in _KINDS_WITH_OF)
_SPEC_RULES: Final = (
    ValidationRule(
        f"({_is_non_empty('authorities')}) || has(self.require) || {_REVOKES_ANYTHING}",
        "at least one authority, `require` or `revoked`",
        field=".authorities",
        reason=_MISSING,
    ),
    ValidationRule(
        "has(self.require) || !has(self.authorities) || size(self.authorities) <= 1",
        "`require` can only be left out if the policy has a single authority",
        field=".require",
        reason=_MISSING,
    ),
    ValidationRule(
        # With `namespaceModes`, the strictest mode counts. Sigward's webhook makes that check.
        "has(self.namespaceModes) || "
        + _each_requirement(
            # From strict to lax, the modes are Enforce (the default), Warn and Audit.
            "!has(item.mode) || !has(self.mode) || self.mode == 'Enforce' || item.mode == self.mode || item.mode == 'Audit'"
        ),
        "the mode of a requirement must not be stricter than spec.mode",
        field=".require",
    ),
    ValidationRule(
        f"(has(self.authorities) && size(self.authorities) == 1) || {_each_requirement(_ITEM_HAS_OF)}",
        "`of` can only be left out if the policy has a single authority",
        field=".require",
        reason=_MISSING,
    ),
    _known_authorities("signature", "signature.of", attestations=False),
    *(_known_authorities(kind, f"{kind}.of", attestations=True) for kind in ATTESTATION_KINDS),
    _known_authorities("vex", "vulnerabilities.vex.of", attestations=True),
    ValidationRule(
        # `perRole` maps a role to a number of signatures. The rule compares the number with all authorities of the role.
        # Counting only the authorities in `of` would exceed the cost limit, so Sigward's webhook makes that stricter check.
        _each_requirement(
            "!has(item.signature) || !has(item.signature.perRole) || "
            "item.signature.perRole.all(role, has(self.authorities) && item.signature.perRole[role] <= "
            "self.authorities.filter(authority, has(authority.role) && authority.role == role).size())"
        ),
        "`perRole` requires more authorities of a role than the policy has",
        field=".require",
    ),
)
_ROOT_ONLY_FOR_KEYS_AND_X509: Final = ValidationRule(
    "!has(self.trustRoot) || has(self.keys) || has(self.x509)",
    "exists only for keys and x509; keyless has its own trustRoot",
    field=".trustRoot",
    reason=_FORBIDDEN,
)
_LOG_AND_KEY_RULES: Final = (
    ValidationRule(
        "!has(self.transparencyLog) || self.transparencyLog != 'Required' || has(self.trustRoot) || "
        "!(has(self.keys) || has(self.x509))",
        "can never be met without trustRoot, the trusted root of the log",
        field=".transparencyLog",
    ),
    ValidationRule(
        "!has(self.keys) || self.keys.all(key, !has(key.name) || "
        "self.keys.exists_one(other, has(other.name) && other.name == key.name))",
        "the names of keys must be unique",
        field=".keys",
        reason=_DUPLICATE,
    ),
)

_RULES_BY_MODEL: Final[Mapping[type[BaseModel], Sequence[ValidationRule]]] = {
    Spec: _SPEC_RULES,
    Authority: (
        _one_of(*AUTHORITY_KINDS),
        _ROOT_ONLY_FOR_KEYS_AND_X509,
        ValidationRule(
            "!has(self.transparencyLog) || !has(self.openpgp)",
            "does not exist for openpgp, because no log contains OpenPGP signatures",
            field=".transparencyLog",
            reason=_FORBIDDEN,
        ),
        *_LOG_AND_KEY_RULES,
    ),
    FeedAuthority: (_one_of(*feed.AUTHORITY_KINDS), _ROOT_ONLY_FOR_KEYS_AND_X509, *_LOG_AND_KEY_RULES),
    Key: (
        _one_of("pem", "secretKeyRef", "configMapKeyRef", "kms"),
        ValidationRule(
            "!has(self.notBefore) || !has(self.notAfter) || self.notBefore <= self.notAfter",
            "is before notBefore",
            field=".notAfter",
        ),
    ),
    X509: (
        ValidationRule("has(self.identities) != has(self.signingProfiles)", "exactly one of identities, signingProfiles"),
        ValidationRule(
            "!has(self.signingProfiles) || has(self.stores.signingAuthority)",
            "signingProfiles needs the root certificate of AWS Signer in signingAuthority",
            field=".stores",
            reason=_MISSING,
        ),
    ),
    PemSource: (_one_of("pem", "secretKeyRef", "configMapKeyRef"),),
    Keyring: (_one_of("armored", "secretKeyRef", "configMapKeyRef"),),
    TrustRootSpec: (_one_of(*SOURCES),),
    ValuePattern: (_one_of("exact", "glob", "regex"),),
    ClaimPattern: (_one_of("glob", "regex"),),
    Stores: (
        ValidationRule("has(self.ca) || has(self.signingAuthority)", "ca or signingAuthority is required", reason=_MISSING),
    ),
    Requirement: (
        _one_of(*REQUIREMENT_KINDS),
        _only_deny_without_attestation("onMissing"),
        _only_deny_without_attestation("onFailure"),
        ValidationRule(
            "!has(self.config) || !has(self.platforms)",
            "does not exist for config, which applies to every platform",
            field=".platforms",
            reason=_FORBIDDEN,
        ),
    ),
    Signature: (
        ValidationRule(
            "!has(self.threshold) || self.threshold <= (has(self.of) ? size(self.of) : 1)",
            "can never be met: at most the number of authorities in `of`, or 1 without `of`",
            field=".threshold",
        ),
        ValidationRule(
            "!has(self.perRole) || self.perRole.all(role, self.perRole[role] <= (has(self.of) ? size(self.of) : 1))",
            "can never be met: at most the number of authorities in `of`, or 1 without `of`",
            field=".perRole",
        ),
    ),
    ExceptionMatch: (_star_is_only_entry("namespaces"),),
    TrustExceptionSpec: (_star_is_only_entry("policies"), _star_is_only_entry("requirements")),
    LabelExpression: (
        ValidationRule(
            "(self.operator in ['In', 'NotIn']) == (has(self.values) && size(self.values) > 0)",
            "In and NotIn need at least one value, Exists and DoesNotExist take none",
            field=".values",
        ),
    ),
}
_COMMON_RULES: Final = {model.__name__: model_rules for model, model_rules in _RULES_BY_MODEL.items()}
"""The rules for both scopes, by the name of the model. The next two mappings add the rules of a single scope."""
_CLUSTER_RULES: Final[Mapping[str, Sequence[ValidationRule]]] = {
    DataRef.__name__: (
        ValidationRule(
            # `namespace` is a reserved word in CEL, so Kubernetes escapes the field's name like this.
            "has(self.__namespace__)",
            "namespace is missing; it is required in cluster-scoped resources",
            reason=_MISSING,
        ),
    ),
}
_NAMESPACED_RULES: Final[Mapping[str, Sequence[ValidationRule]]] = {
    Key.__name__: (
        ValidationRule(
            "!has(self.kms)", "only a ClusterTrustPolicy can name a key in a KMS", field=".kms", reason=_FORBIDDEN
        ),
    ),
    X509.__name__: (
        ValidationRule(
            "!has(self.signingProfiles)",
            "only a ClusterTrustPolicy can name signing profiles",
            field=".signingProfiles",
            reason=_FORBIDDEN,
        ),
    ),
    Match.__name__: (
        ValidationRule(
            "!has(self.namespaceSelector)",
            "only a ClusterTrustPolicy can select namespaces",
            field=".namespaceSelector",
            reason=_FORBIDDEN,
        ),
    ),
    Spec.__name__: (
        ValidationRule(
            "!has(self.signatureRepositories) || size(self.signatureRepositories) == 0",
            "only a ClusterTrustPolicy can name additional repositories",
            field=".signatureRepositories",
            reason=_FORBIDDEN,
        ),
        ValidationRule(
            "!has(self.namespaceModes) || size(self.namespaceModes) == 0",
            "only a ClusterTrustPolicy can have modes by namespace",
            field=".namespaceModes",
            reason=_FORBIDDEN,
        ),
        ValidationRule(
            "!has(self.unsafeKeepTag)",
            "only a ClusterTrustPolicy can turn pinning off",
            field=".unsafeKeepTag",
            reason=_FORBIDDEN,
        ),
    ),
}
