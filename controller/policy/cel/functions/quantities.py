"""Quantities such as `500m` and `2Gi` (https://pkg.go.dev/k8s.io/apiserver/pkg/cel/library#Quantity).

They give expressions such as `quantity('2Gi').isGreaterThan(quantity('500M'))`. `OVERLOADS` at the end pairs a signature
in CEL with its implementation, which takes the step budget and then the arguments.

Kubernetes keeps a quantity in a *short form* if it can: an integer of 64 bits times a power of ten, the *scale*. `1.5k` is
15 with scale 2. `isInteger` looks at this form and not at the amount, so this module tracks the scale to give the same
results.
"""

import re
from dataclasses import dataclass, field
from functools import partial
from typing import ClassVar, Final

from controller.policy.cel.budget import OverLimitError, StepBudget
from controller.policy.cel.functions.overload import comparisons, function, method, succeeds
from controller.policy.cel.values import INT_MAX, INT_MIN, EvaluationError, Opaque, checked_int

_QUANTITY: Final = re.compile(
    r"(?P<sign>[+-]?)(?P<whole>[0-9]*+)(?:\.(?P<fraction>[0-9]*+))?"
    r"(?:[eE](?P<exponent>[+-]?[0-9]++)|(?P<suffix>[KMGTPE]i|[numkMGTPE]))?"
)
_DECIMAL_SUFFIXES: Final = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
"""The power of ten for each decimal suffix."""
_BINARY_SUFFIXES: Final = {"Ki": 1, "Mi": 2, "Gi": 3, "Ti": 4, "Pi": 5, "Ei": 6}
"""The power of 1024 for each binary suffix."""
_NANO_SCALE: Final = -9
"""The scale of a billionth, the smallest part of a quantity."""
_NANOS_PER_UNIT: Final = 10**9
_MAX_LENGTH: Final = 128
_MAX_EXPONENT: Final = 128
"""Without this limit, computing the amount of `1e999999999` would not end."""
_PARSE_STEPS: Final = 15
"""The cost of parsing a quantity. The step budget limits the total cost of an expression."""


@dataclass(frozen=True, slots=True, order=True)
class _Quantity(Opaque):
    """An exact amount.

    Attributes:
        nanos: The amount in billionths.
        scale: The scale of the short form; None if Kubernetes would not use this form. Only a quantity with a scale of 0 or
            more is an integer, so `1000m` (scale -3) and `1.5Gi` (None) are not.
    """

    TYPE_NAME: ClassVar[str] = "kubernetes.Quantity"
    nanos: int
    scale: int | None = field(compare=False)


def _parse_quantity(budget: StepBudget, text: str) -> _Quantity:
    """Parse a string such as `1.5Gi` or `12e3`. The amount is rounded away from zero to whole billionths."""
    budget.spend(_PARSE_STEPS)
    match = _QUANTITY.fullmatch(text) if text else None
    if match is None:
        raise EvaluationError("text that is not a quantity")
    sign, whole, fraction, exponent, suffix = match.groups("")
    if len(text) > _MAX_LENGTH or abs(int(exponent or 0)) > _MAX_EXPONENT:
        expected = f"a quantity with at most {_MAX_LENGTH} characters, and an exponent of at most {_MAX_EXPONENT}"
        raise OverLimitError(expected, "more")
    # The amount is `digits` times 10 to the power of `scale`: `1.5k` has the digits 15, and the scale 3 - 1 = 2.
    digits = (whole.lstrip("0") or "0") + fraction
    decimal_power = int(exponent) if exponent else _DECIMAL_SUFFIXES.get(suffix, 0)
    scale = decimal_power - len(fraction)
    binary_power = _BINARY_SUFFIXES.get(suffix, 0)
    is_short = _has_short_form(digits, scale, binary_power)
    # Kubernetes reads a string without digits, such as `k`, as zero. It does so only in the short form, so `Ei` is invalid.
    has_digits = bool(whole or fraction)
    if not has_digits and not is_short:
        raise EvaluationError("text that is not a quantity")
    # Compute the amount in billionths with integers only: a positive scale multiplies, and a negative one divides.
    numerator = int(digits) * 1024**binary_power * _NANOS_PER_UNIT * 10 ** max(scale, 0)
    denominator = 10 ** max(-scale, 0)
    nanos = -(-numerator // denominator)  # a division that rounds up
    if binary_power:  # Kubernetes caps an amount with a binary suffix
        nanos = min(nanos, INT_MAX * _NANOS_PER_UNIT)
    if sign == "-":
        nanos = -nanos
    return _Quantity(nanos, scale if is_short else None)


def _has_short_form(digits: str, scale: int, binary_power: int) -> bool:
    """Whether Kubernetes parses a number into the short form. It estimates from the digits whether 64 bits are enough."""
    if binary_power:
        max_digits, min_scale = 14 - 3 * binary_power, 0  # a factor of 1024 adds about three digits
    else:
        max_digits, min_scale = 18, _NANO_SCALE
    return len(digits) <= max_digits and scale >= min_scale


def _add(budget: StepBudget, left: _Quantity, amount: _Quantity | int, *, sign: int) -> _Quantity:
    """Add `amount` to `left` if `sign` is 1, or subtract it if `sign` is -1. The scale follows Kubernetes."""
    budget.spend(left.steps)  # a fixed cost from `Opaque`, the same as for a comparison
    right = _Quantity(amount * _NANOS_PER_UNIT, scale=0) if isinstance(amount, int) else amount
    nanos = left.nanos + sign * right.nanos
    if left.scale is None or right.scale is None:
        return _Quantity(nanos, scale=None)
    if right.nanos == 0:  # an operand that is zero does not affect the scale
        return _Quantity(nanos, left.scale)
    if left.nanos == 0:
        return _Quantity(nanos, right.scale)
    scale = min(left.scale, right.scale)
    stays_short = (
        _fits_short_form(left.nanos, scale) and _fits_short_form(right.nanos, scale) and _fits_short_form(nanos, scale)
    )
    return _Quantity(nanos, scale if stays_short else None)


def _fits_short_form(nanos: int, scale: int) -> bool:
    """Whether an amount, written as an integer with this scale, fits into 64 bits."""
    integer: int = nanos // 10 ** (scale - _NANO_SCALE)
    return INT_MIN <= integer <= INT_MAX


def _as_integer(_: StepBudget, quantity: _Quantity) -> int:
    if quantity.scale is None or quantity.scale < 0:
        raise EvaluationError("a quantity that is not written as an integer")
    return checked_int(quantity.nanos // _NANOS_PER_UNIT)


def _sign(_: StepBudget, quantity: _Quantity) -> int:
    if quantity.nanos == 0:
        return 0
    return 1 if quantity.nanos > 0 else -1


OVERLOADS: Final = (
    function("quantity(string) -> kubernetes.Quantity", _parse_quantity),
    function("isQuantity(string) -> bool", succeeds(_parse_quantity)),
    # Kubernetes implements `sign(q)`, but documents `q.sign()`. Both work here.
    function("sign(kubernetes.Quantity) -> int", _sign),
    method("kubernetes.Quantity.sign() -> int", _sign),
    method("kubernetes.Quantity.isInteger() -> bool", succeeds(_as_integer)),
    method("kubernetes.Quantity.asInteger() -> int", _as_integer),
    method("kubernetes.Quantity.asApproximateFloat() -> double", lambda _, quantity: quantity.nanos / _NANOS_PER_UNIT),
    method("kubernetes.Quantity.add(kubernetes.Quantity) -> kubernetes.Quantity", partial(_add, sign=1)),
    method("kubernetes.Quantity.add(int) -> kubernetes.Quantity", partial(_add, sign=1)),
    method("kubernetes.Quantity.sub(kubernetes.Quantity) -> kubernetes.Quantity", partial(_add, sign=-1)),
    method("kubernetes.Quantity.sub(int) -> kubernetes.Quantity", partial(_add, sign=-1)),
    *comparisons(_Quantity.TYPE_NAME),
)
