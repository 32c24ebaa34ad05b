"""The lint rule for all CEL expressions of a policy. `finding.RULES` explains it."""

from collections.abc import Iterator, Mapping

from controller.base.settings import Limits
from controller.policy.api.resources import Spec
from controller.policy.cel import compile_expression, variables
from controller.policy.lint.finding import MAX_FOUND_LENGTH, LintedPolicy, LintFinding


def check(policy: LintedPolicy, limits: Limits) -> Iterator[LintFinding]:
    """Report constants that can never be converted."""
    for field, text, variable_types in _expressions(policy.spec):
        # The policy is compiled, so the expression comes from a cache.
        for constant in compile_expression(text, field, variable_types, limits).failing_constants:
            found = f"{constant.call[:MAX_FOUND_LENGTH]} instead of {constant.correction[:MAX_FOUND_LENGTH]}"
            yield policy.finding("constant-never-converts", field, found)


def _expressions(spec: Spec) -> Iterator[tuple[str, str, Mapping[str, str]]]:
    """Yield the field, the text and the variables of every expression."""
    for index, condition in enumerate(spec.match.match_conditions):
        yield f"spec.match.matchConditions[{index}].expression", condition.expression, variables.CONDITION
    for index, requirement in enumerate(spec.require or ()):
        for name, rule, variable_types in (
            ("signature", requirement.signature, variables.SIGNATURE_VALIDATION),
            ("attestation", requirement.attestation, variables.VALIDATION),
            ("config", requirement.config, variables.CONFIG_VALIDATION),
        ):
            for number, validation in enumerate((rule.validations or ()) if rule else ()):
                yield f"spec.require[{index}].{name}.validations[{number}].expression", validation.expression, variable_types
