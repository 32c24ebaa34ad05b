"""Compiles the requirement `config`, and the validations that it has in common with `signature` and `attestation`.

A *validation* is a CEL expression that must be true. In `config`, it reads the image's configuration, as in
`config.user != ''`. In `attestation`, it reads a signed statement. `field` is the path in the policy, for error messages.
"""

import difflib
from collections.abc import Iterator, Mapping, Sequence
from typing import TYPE_CHECKING

from controller.base import on_demand
from controller.base.errors import Code, Invalid
from controller.policy.api import requirements
from controller.policy.cel import CompiledExpression, compile_expression, variables
from controller.policy.compile.context import RequirementContext
from controller.policy.compile.requirements import CompiledConfig
from controller.policy.predicates.image_config import ConfigRules
from controller.policy.predicates.validations import CompiledValidation

if TYPE_CHECKING:
    from controller.verify import certificates
else:
    certificates = on_demand.module("controller.verify.certificates")


def compile_config(rule: requirements.ConfigRequirement, context: RequirementContext, field: str) -> CompiledConfig:
    """Compile `config`. Invalid expressions are reported to `context.problems`."""
    validations = compile_validations(rule.validations, f"{field}.validations", variables.CONFIG_VALIDATION, context)
    return CompiledConfig(ConfigRules.of(tuple(validations), is_namespaced=context.is_namespaced))


def compile_validations(
    validations: Sequence[requirements.Validation],
    field: str,
    allowed_variables: Mapping[str, str],
    context: RequirementContext,
) -> Iterator[CompiledValidation]:
    """Compile CEL validations. Invalid expressions are reported to `context.problems`."""
    for index, validation in enumerate(validations):
        expression_field = f"{field}[{index}].expression"
        with context.problems.at(expression_field):  # catches `Invalid`, records it, and goes on with the next one
            expression = compile_expression(validation.expression, expression_field, allowed_variables, context.limits)
            _check_claim_names(expression, expression_field)
            yield CompiledValidation(expression, validation.message or "")


def _check_claim_names(expression: CompiledExpression, field: str) -> None:
    """Refuse a misspelled claim. It would be absent from every certificate, so a rule with `has` could always be true."""
    for name in (path[1] for path in expression.paths if path[0] == "signer.claims" and len(path) > 1):
        if name not in certificates.FULCIO_CLAIMS:
            similar = difflib.get_close_matches(name, certificates.FULCIO_CLAIMS, n=1)
            expected = f"{similar[0]} (did you mean it?)" if similar else "a claim of Fulcio, such as sourceRepositoryURI"
            raise Invalid(
                Code.INVALID_POLICY, "reads an unknown claim", field=field, expected=expected, found=repr(name[:80])
            )
