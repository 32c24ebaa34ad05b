"""Functions for optional values (https://pkg.go.dev/github.com/google/cel-go/cel#OptionalTypes).

An optional value is present or absent. `OVERLOADS` pairs a signature in CEL with its implementation, which takes the step
budget and then the arguments. A signature without `-> type` is already declared by the CEL library.
"""

from typing import Any, Final

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.containers import check_optional
from controller.policy.cel.functions.overload import function, method
from controller.policy.cel.values import ABSENT, Duration, EvaluationError, OptionalValue, Timestamp

_ZERO_TIMES: Final = (Duration(0), Timestamp.parse("0001-01-01T00:00:00Z"))


def _of_non_zero(_: StepBudget, value: Any) -> OptionalValue:
    """Return an absent value for the zero of any type: null, false, 0, an empty text, list or map, or a zero time."""
    if not value or value in _ZERO_TIMES:
        return ABSENT
    return OptionalValue(value)


def _value(_: StepBudget, optional: OptionalValue) -> Any:
    if not optional.is_present:
        raise EvaluationError("an optional without a value")
    return optional.value


def _unwrap(_: StepBudget, items: list[Any]) -> list[Any]:
    """Return the values of the optionals that are present."""
    return [item.value for item in items if check_optional("unwrap", item).is_present]


OVERLOADS: Final = (
    function("optional.of(dyn)", lambda _, value: OptionalValue(value)),
    function("optional.ofNonZeroValue(dyn)", _of_non_zero),
    function("optional.none()", lambda _: ABSENT),
    function("optional.unwrap(list<optional_type<~T>>) -> list<~T>", _unwrap),
    method("list<optional_type<~T>>.unwrapOpt() -> list<~T>", _unwrap),
    method("optional_type.hasValue()", lambda _, optional: optional.is_present),
    method("optional_type.value()", _value),
    method("list.first()", lambda _, items: OptionalValue(items[0]) if items else ABSENT),
    method("list.last()", lambda _, items: OptionalValue(items[-1]) if items else ABSENT),
)
