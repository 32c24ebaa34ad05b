"""Functions for lists: Kubernetes' list library, and the extensions for lists and sets of cel-go.

`OVERLOADS` at the end pairs a signature in CEL with its implementation, which takes the step budget and then the arguments.
The caller, `Overload.call`, has spent the steps to read the lists once, so the functions spend steps only for additional
work. In a signature, `~T` stands for any type. A signature without `-> type` is already declared by the CEL library.
"""

import math
from collections.abc import Callable
from functools import partial
from itertools import pairwise
from typing import Any, Final

from controller.policy.cel.budget import CHARACTERS_PER_STEP, StepBudget
from controller.policy.cel.containers import contained
from controller.policy.cel.functions.overload import function, method
from controller.policy.cel.operations import ORDERED, add
from controller.policy.cel.values import Duration, EvaluationError, UInt, equal, is_number, undefined

_ZEROS: Final = {"int": 0, "uint": UInt(0), "double": 0.0, "duration": Duration(0)}
"""The sum of an empty list, for each type that can be summed."""
_ORDERED_TYPES: Final = (*_ZEROS, "bool", "timestamp", "string", "bytes")


def _check_comparable(budget: StepBudget, name: str, items: list[Any], passes: int = 1) -> None:
    """Raise unless the items are comparable, and spend the steps to compare every item `passes` times.

    Kubernetes skips an item that it cannot compare. Then `[1, '9.8'].max() < 7` would be true, so here it is an error.
    `name` is the calling function, for this error.
    """
    for item in items:
        text_steps = len(item) // CHARACTERS_PER_STEP if isinstance(item, (str, bytes)) else 0
        budget.spend(passes * (1 + text_steps))
        has_same_ordered_type = type(item) is type(items[0]) and isinstance(item, ORDERED)
        is_comparable = has_same_ordered_type or (is_number(item) and is_number(items[0]))
        if not is_comparable:
            raise undefined(name, items[0], item)
        if isinstance(item, float) and math.isnan(item):
            raise EvaluationError(f"{name} of a list with NaN")


def _extreme(choose: Callable[[list[Any]], Any], budget: StepBudget, items: list[Any]) -> Any:
    """Return the smallest or largest item. `choose` is Python's `min` or `max`."""
    if not items:
        raise EvaluationError(f"{choose.__name__} of an empty list")
    _check_comparable(budget, choose.__name__, items)
    return choose(items)


def _is_sorted(budget: StepBudget, items: list[Any]) -> bool:
    _check_comparable(budget, "isSorted", items)
    return all(earlier <= later for earlier, later in pairwise(items))


def sort_by(budget: StepBudget, items: list[Any], keys: list[Any]) -> list[Any]:
    """Return the items in the order of their keys. Items with equal keys keep their order."""
    _check_comparable(budget, "sort", keys, passes=len(keys).bit_length())  # sorting compares each key about log2(n) times
    sorted_positions = sorted(range(len(items)), key=keys.__getitem__)
    return [items[position] for position in sorted_positions]


def _sum(zero: Any, budget: StepBudget, items: list[Any]) -> Any:
    if not items:
        return zero
    if not (is_number(items[0]) or isinstance(items[0], Duration)):
        raise undefined("sum", items[0])
    budget.spend(3 * len(items))  # each addition costs about three steps
    total = items[0]
    for item in items[1:]:
        total = add(budget, total, item)
    return total


def _index_of(budget: StepBudget, items: list[Any], wanted: Any) -> int:
    for position, item in enumerate(items):
        if equal(item, wanted, budget):
            return position
    return -1


def _last_index_of(budget: StepBudget, items: list[Any], wanted: Any) -> int:
    for position in reversed(range(len(items))):
        if equal(items[position], wanted, budget):
            return position
    return -1


def _includes(budget: StepBudget, value: Any, wanted: Any) -> bool:
    """Whether `value` is a list that contains `wanted`, or a single value that equals it."""
    return contained(budget, wanted, value if isinstance(value, list) else [value])


def _slice(_: StepBudget, items: list[Any], start: int, end: int) -> list[Any]:
    if not 0 <= start <= end <= len(items):
        raise EvaluationError("an index outside the list")
    return items[start:end]


def _flatten(budget: StepBudget, items: list[Any], depth: int = 1) -> list[Any]:
    """Remove `depth` levels of inner lists: `[1, [2, [3]]]` becomes `[1, 2, [3]]` for depth 1."""
    if depth < 0:
        raise EvaluationError("flatten with a negative depth")
    while depth and any(isinstance(item, list) for item in items):
        parts = [item if isinstance(item, list) else [item] for item in items]
        budget.spend(3)  # a fixed cost for each level, even if it has few items
        budget.spend_on_items(sum(map(len, parts)))
        items = [item for part in parts for item in part]
        depth -= 1
    return items


def _range(budget: StepBudget, count: int) -> list[int]:
    if count < 0:
        raise EvaluationError("a range of negative size")
    budget.spend_on_items(count)
    return list(range(count))


class _CelSet:
    """A set by CEL's equality. Strings are hashed, so that long lists of names need no pairwise comparison."""

    def __init__(self, budget: StepBudget, items: list[Any]) -> None:
        self._budget = budget
        self._strings: set[str] = set()
        self._non_strings: list[Any] = []
        for item in items:
            self.add(item)

    def add(self, item: Any) -> None:
        if isinstance(item, str):
            self._budget.spend(len(item) // CHARACTERS_PER_STEP)
            self._strings.add(item)
        else:
            self._non_strings.append(item)

    def has(self, item: Any) -> bool:
        if isinstance(item, str):
            self._budget.spend(len(item) // CHARACTERS_PER_STEP)
            return item in self._strings
        self._budget.spend(1)
        return contained(self._budget, item, self._non_strings)


def _distinct(budget: StepBudget, items: list[Any]) -> list[Any]:
    seen, result = _CelSet(budget, []), []
    for item in items:
        if not seen.has(item):
            seen.add(item)
            result.append(item)
    return result


def _contains(budget: StepBudget, items: list[Any], wanted: list[Any]) -> bool:
    members = _CelSet(budget, items)
    return all(map(members.has, wanted))


def _intersects(budget: StepBudget, left: list[Any], right: list[Any]) -> bool:
    members = _CelSet(budget, left)
    return any(map(members.has, right))


def _equivalent(budget: StepBudget, left: list[Any], right: list[Any]) -> bool:
    return _contains(budget, left, right) and _contains(budget, right, left)


OVERLOADS: Final = (
    *(method(f"list<{item_type}>.min() -> {item_type}", partial(_extreme, min)) for item_type in _ORDERED_TYPES),
    *(method(f"list<{item_type}>.max() -> {item_type}", partial(_extreme, max)) for item_type in _ORDERED_TYPES),
    *(method(f"list<{item_type}>.isSorted() -> bool", _is_sorted) for item_type in _ORDERED_TYPES),
    *(method(f"list<{item_type}>.sum() -> {item_type}", partial(_sum, zero)) for item_type, zero in _ZEROS.items()),
    method("list<~T>.indexOf(~T) -> int", _index_of),
    method("list<~T>.lastIndexOf(~T) -> int", _last_index_of),
    method("dyn.includes(dyn) -> bool", _includes),
    method("list.slice(int,int)", _slice),
    method("list.flatten()", _flatten),
    method("list.flatten(int)", _flatten),
    method("list.distinct()", _distinct),
    method("list.reverse()", lambda _, items: items[::-1]),
    method("list.sort()", lambda budget, items: sort_by(budget, items, keys=items)),
    method("list.@sortByAssociatedKeys(list)", sort_by),  # the parser expands the macro `sortBy` to this call
    function("lists.range(int)", _range),
    function("sets.contains(list,list)", _contains),
    function("sets.equivalent(list,list)", _equivalent),
    function("sets.intersects(list,list)", _intersects),
)
