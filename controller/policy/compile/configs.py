"""Compiles the requirement `config`, and the validations that it has in common with `attestation`.

A *validation* is a CEL expression that must be true. In `config`, it reads the image's configuration, as in
`config.user != ''`. In `attestation`, it reads a signed statement. `field` is the path in the policy, for error messages.
"""

from collections.abc import Iterator, Mapping, Sequence

from controller.policy.api import requirements
from controller.policy.cel import compile_expression, variables
from controller.policy.compile.context import RequirementContext
from controller.policy.compile.requirements import CompiledConfig
from controller.policy.predicates.image_config import ConfigRules
from controller.policy.predicates.validations import CompiledValidation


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
            yield CompiledValidation(expression, validation.message or "")
