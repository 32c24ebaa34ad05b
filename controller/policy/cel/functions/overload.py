"""An overload: the signature of a function for certain types, and its implementation.

The modules of this package build their tables with `function` and `method`. For example,
`method("string.charAt(int) -> string", run)` has the name `charAt` and the parameter types `("string", "int")`.
CEL's `'abc'.charAt(1)` calls `run(budget, "abc", 1)`.

The *budget* limits the work of an evaluation, counted in *steps*; spending too many raises `OverLimitError`. The *library*
is the third-party CEL library. It only parses expressions and checks their types, and Sigward evaluates them.
"""

from collections.abc import Callable
from typing import Any

from msgspec import Struct

from controller.policy.cel.budget import CHARACTERS_PER_STEP, StepBudget
from controller.policy.cel.values import EvaluationError, checked_int


class Overload(Struct, frozen=True):
    """A function for certain types of arguments.

    Attributes:
        name: The name in the syntax tree.
        signature: In the notation of the CEL library, such as `list<~T>.indexOf(~T)`. `~T` stands for any type.
        result: The type of the result. Empty if an extension of the library declares the overload.
        parameter_types: The types of the arguments without the types of their items: `list` for `list<string>`.
        run: The implementation, which takes the budget and the arguments. `call` spends the steps to read the arguments
            once. `run` must spend the steps for all additional work, and for a result that can be larger than the arguments.
    """

    name: str
    signature: str
    result: str
    parameter_types: tuple[str, ...]
    run: Callable[..., Any]

    @property
    def is_declared_by_library(self) -> bool:
        """Whether the type checker knows this overload already. Its declaration here then has no `-> type`."""
        return not self.result

    def accepts(self, argument_types: tuple[str, ...]) -> bool:
        """Whether it is defined for values of these types. A parameter of type `dyn` or `~T` takes any value."""
        if argument_types == self.parameter_types:
            return True
        return all(
            declared in {actual, "dyn", "~T"} for declared, actual in zip(self.parameter_types, argument_types, strict=True)
        )

    def call(self, budget: StepBudget, arguments: tuple[Any, ...]) -> Any:
        """Spend the steps to read the arguments, and return the result."""
        for parameter_type, argument in zip(self.parameter_types, arguments, strict=True):
            if parameter_type == "string":
                budget.spend(len(argument) // CHARACTERS_PER_STEP)
            elif parameter_type == "list":
                budget.spend_on_items(len(argument))
            elif parameter_type == "int":
                checked_int(argument)  # raises for a number from JSON that needs more than 64 bits
        return self.run(budget, *arguments)


def function(declaration: str, run: Callable[..., Any]) -> Overload:
    """Return the overload for a declaration such as `ip.isCanonical(string) -> bool`."""
    signature, _, result = declaration.partition(" -> ")
    name, _, parameters = signature.removesuffix(")").partition("(")
    parameter_types = tuple(_outer_type(parameter) for parameter in parameters.split(",") if parameter)
    return Overload(name, signature, result, parameter_types, run)


def method(declaration: str, run: Callable[..., Any]) -> Overload:
    """Return the overload for a declaration such as `string.charAt(int) -> string`. The object is the first argument."""
    parsed = function(declaration, run)
    object_type, _, name = parsed.name.rpartition(".")
    parameter_types = (_outer_type(object_type), *parsed.parameter_types)
    return Overload(name, parsed.signature, parsed.result, parameter_types, run)


def _outer_type(type_name: str) -> str:
    """Return `list` for `list<string>`."""
    return type_name.partition("<")[0]


def succeeds(parse: Callable[..., Any]) -> Callable[..., bool]:
    """Return a function that tests whether `parse` accepts its arguments, such as `isSemver` for `semver`.

    An `OverLimitError` is not caught, because it says nothing about the arguments.
    """

    def test(*arguments: Any) -> bool:
        try:
            parse(*arguments)
        except EvaluationError:
            return False
        return True

    return test


def comparisons(type_name: str) -> tuple[Overload, ...]:
    """Return `compareTo`, `isLessThan` and `isGreaterThan` for an ordered type of Kubernetes, such as a quantity."""

    def compare(budget: StepBudget, left: Any, right: Any) -> int:
        """Return -1, 0 or 1 if `left` is less than, equal to or greater than `right`."""
        budget.spend(left.steps)  # each value knows the cost of comparing it
        if left < right:
            return -1
        return 1 if left > right else 0

    return (
        method(f"{type_name}.compareTo({type_name}) -> int", compare),
        method(f"{type_name}.isLessThan({type_name}) -> bool", lambda budget, left, right: compare(budget, left, right) < 0),
        method(
            f"{type_name}.isGreaterThan({type_name}) -> bool", lambda budget, left, right: compare(budget, left, right) > 0
        ),
    )
