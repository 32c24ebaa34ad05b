"""`text.format(values)` (cel-spec, doc/extensions/strings.md).

`'%s has %.1f'.format(['app', 9.75])` gives `app has 9.8`. A *clause* is `%`, an optional precision, and a letter, the
*verb*. The result is built from *pieces*. The `StepBudget` limits the work of an expression, counted in *steps*, and the
length of its strings. It is checked after every piece, so that a huge result is refused before it exists.
"""

import math
import re
from collections.abc import Iterator
from decimal import Decimal
from typing import Any, Final

from controller.policy.cel.budget import CHARACTERS_PER_STEP, StepBudget
from controller.policy.cel.containers import entries
from controller.policy.cel.conversions import to_bytes, to_double, to_string
from controller.policy.cel.functions.lists import sort_by
from controller.policy.cel.functions.overload import method
from controller.policy.cel.values import EvaluationError, TypeValue, UInt, check_known, is_number, undefined

_PIECE: Final = re.compile(r"[^%]+|%%|%(?:\.(?P<precision>[0-9]{1,3}))?(?P<verb>.?)", re.DOTALL)
"""Plain text, `%%` for a percent sign, or a clause. Only a clause has the group `verb`."""
_PIECE_STEPS: Final = 6  # the cost of every piece, in addition to the cost of its length
_DEFAULT_PRECISION: Final = 6
_DIGITS_PER_STEP: Final = 4  # formatting a number costs an additional step for this many digits
_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")


def _format(budget: StepBudget, template: str, values: list[Any]) -> str:
    pieces, length = [], 0
    for piece in _template_pieces(budget, template, values):
        length += len(piece)
        budget.spend(_PIECE_STEPS + len(piece) // CHARACTERS_PER_STEP)
        budget.check_text(length)
        pieces.append(piece)
    return "".join(pieces)


def _template_pieces(budget: StepBudget, template: str, values: list[Any]) -> Iterator[str]:
    """Yield the result piece by piece. Every clause takes the next value."""
    unused_values = values[::-1]  # reversed, so that `pop` returns the next one
    for match in _PIECE.finditer(template):
        verb = match["verb"]
        if verb is None:
            yield "%" if match.group() == "%%" else match.group()
        elif not unused_values:
            raise EvaluationError("a format with more clauses than values")
        elif verb == "s":
            yield from _value_pieces(budget, unused_values.pop())
        else:
            precision = int(match["precision"] or _DEFAULT_PRECISION)
            digits = _format_number(budget, verb, precision, unused_values.pop())
            budget.spend(len(digits) // _DIGITS_PER_STEP)
            yield digits


def _format_number(budget: StepBudget, verb: str, precision: int, value: Any) -> str:
    """Format a value for any verb but `s`. `x` and `X` also write a string or bytes in hex."""
    if verb == "d" and is_number(value):
        return _format_scalar(budget, value)
    # `%e` and `%f` also accept the strings in `_NOT_FINITE`, because JSON has no numbers for them.
    if verb in {"e", "f"} and (is_number(value) or value in _NOT_FINITE):
        number = to_double(budget, value)
        return f"{number:.{precision}{verb}}" if math.isfinite(number) else _format_scalar(budget, number)
    if verb in {"b", "o", "x", "X"} and type(value) in {int, UInt}:
        return format(value, verb)
    if verb == "b" and isinstance(value, bool):
        return format(value, verb)
    if verb in {"x", "X"} and isinstance(value, str | bytes):
        budget.check_text(2 * len(value))
        digits = to_bytes(budget, value).hex()
        return digits.upper() if verb == "X" else digits
    raise undefined("this clause of format", value)


def _value_pieces(budget: StepBudget, value: Any, depth: int = 0) -> Iterator[str]:
    """Yield the pieces of a value for `%s`: a list as `[1, 2]`, and a map as `{a: 1, b: 2}` with sorted keys."""
    # A piece of a nested value passes through one generator for each enclosing list or map, so depth costs steps.
    budget.spend(depth)
    if isinstance(value, list):
        yield "["
        for position, item in enumerate(value):
            yield ", " if position else ""
            yield from _value_pieces(budget, item, depth + 1)
        yield "]"
    elif isinstance(value, dict):
        budget.spend_on_items(len(value))
        pairs = [(_format_scalar(budget, key), item) for key, item in entries(value)]
        yield "{"
        sorted_pairs = sort_by(budget, pairs, keys=[key for key, _ in pairs])
        for position, (key, item) in enumerate(sorted_pairs):
            yield f", {key}: " if position else f"{key}: "
            yield from _value_pieces(budget, check_known(item), depth + 1)
        yield "}"
    else:
        yield _format_scalar(budget, value)


def _format_scalar(budget: StepBudget, value: Any) -> str:
    """Return the text of a value that is neither a list nor a map. A double has no exponent."""
    match value:
        case None:
            return "null"
        case TypeValue():
            return value.name
        case float():
            return f"{Decimal(repr(value)).normalize():f}"
        case _:
            return to_string(budget, value)


OVERLOADS: Final = (method("string.format(list<dyn>) -> string", _format),)
