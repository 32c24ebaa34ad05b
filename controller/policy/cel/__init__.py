"""CEL expressions in policies. They are checked when a policy is applied, and their evaluation is limited (ADR 0015).

`expression` is the module to read first. `checker` parses an expression with the library of CEL's authors, `tree_decoding`
turns the library's result into a `syntax_tree`, and `evaluation` evaluates the tree with the operators in `operations` and
the package `functions`.
"""

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.expression import CompiledExpression, compile_expression, count_tokens
from controller.policy.cel.values import UNKNOWN, Timestamp

__all__ = ["UNKNOWN", "CompiledExpression", "StepBudget", "Timestamp", "compile_expression", "count_tokens"]
