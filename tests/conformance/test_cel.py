"""The conformance suite of CEL (google/cel-spec, `tests/simple`). docs/reference/expressions.md explains the omissions."""

import json
from typing import Any, Final

import pytest

from controller.base.errors import Invalid
from controller.base.settings import Limits
from controller.policy.cel import StepBudget, compile_expression
from controller.policy.cel.evaluation import Frame
from controller.policy.cel.values import EvaluationError
from tests.conformance.data import folder, needs_data

pytestmark = needs_data("cel")

LIMITS: Final = Limits()
NOT_IN_KUBERNETES: Final = frozenset({"bindings_ext", "block_ext", "encoders_ext", "math_ext"})
INVALID, ERROR = "the policy is invalid", "the evaluation fails"
RESERVED: Final = "as break const continue else for function if import let loop package namespace return var void while"
OMITTED: Final[dict[str, str]] = {
    # The suite runs these without the type checker.
    **dict.fromkeys(["x || true", "f_unknown(17) || true", "true ? 'cows' : 17"], INVALID),
    **dict.fromkeys(["['one'] == [2, 3]", "1.0 == 1", "[1] == [1.0]", "2u != 2"], INVALID),
    **dict.fromkeys(["false && 32", "'horses' && false", "true || 32", "'horses' || true"], INVALID),
    **{f"a.{word}() || true": INVALID for word in RESERVED.split()},
    # Kubernetes has an earlier version of the extension for strings.
    **{f"'{text}'.reverse() == '{text[::-1]}'": INVALID for text in ("", "☺", "Ta©oC\u03b1t")},
    # Kubernetes refuses IPv4-mapped addresses in every notation.
    **{f"ip('::ffff:c0a8:1') == ip('{other}')": ERROR for other in ("192.168.0.1", "192.168.10.1")},
}
"""Expressions that have a value in the suite, and this result both here and in Kubernetes."""


def read_cases() -> list[dict[str, Any]]:
    path = folder("cel") / "cases.jsonl"
    return [json.loads(line) for line in path.read_bytes().splitlines()] if path.exists() else []


CASES: Final = read_cases()


def with_types(value: Any) -> Any:
    """A form of a value that Python can compare: 1, 1u, 1.0 and true differ, and NaN equals itself."""
    if isinstance(value, list):
        return [with_types(item) for item in value]
    if isinstance(value, dict):
        return {with_types(key): with_types(item) for key, item in value.items()}
    return type(value).__name__, repr(value)


def result(text: str, variables: dict[str, Any]) -> Any:
    """Evaluate an expression of any type. The case with the deepest parentheses leaves no room for another pair."""
    untyped = f"dyn{text}" if text.startswith("(" * 32) else f"dyn({text}\n)"
    try:
        expression = compile_expression(untyped, "expression", dict.fromkeys(variables, "dyn"), LIMITS)
        return with_types(expression._evaluate(Frame(variables, StepBudget(LIMITS.expression_steps, LIMITS))))
    except Invalid:
        return INVALID
    except EvaluationError:
        return ERROR


def escaped(text: str) -> str:
    """Write invisible characters as escapes, as a policy must."""
    return "".join(each if each.isprintable() or each in "\n\t" else ascii(each)[1:-1] for each in text)


def passes(case: dict[str, Any]) -> bool:
    text = escaped(case["expression"])
    assert text == case["expression"] or result(case["expression"], {}) == INVALID
    found = result(text, case.get("variables", {}))
    if case["expression"] in OMITTED:
        return bool(found == OMITTED[case["expression"]])
    if found in (INVALID, ERROR):
        return "error" in case
    return "value" in case and found == result(escaped(case["value"]), {})


def test_the_suite_is_complete() -> None:
    assert len(CASES) == 1709
    assert set(OMITTED) <= {case["expression"] for case in CASES}


@pytest.mark.slow
@pytest.mark.parametrize("part", sorted({case["file"] for case in CASES} - NOT_IN_KUBERNETES))
def test_each_case_has_the_value_and_type_of_the_suite(part: str) -> None:
    assert [case for case in CASES if case["file"] == part and not passes(case)] == []


@pytest.mark.parametrize("part", sorted(NOT_IN_KUBERNETES))
def test_an_extension_that_kubernetes_lacks_makes_the_policy_invalid(part: str) -> None:
    assert {result(case["expression"], {}) for case in CASES if case["file"] == part} == {INVALID}
