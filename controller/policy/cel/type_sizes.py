"""Refuses expressions whose types would make the CEL library's type checker use up all memory.

`checker.check` calls `check_type_sizes` before the type checker, which cannot be stopped once it runs. A short expression
can double a type again and again, in two ways:

- The type of `{x: x}` is twice as large as that of `x`, and `[1].map(x, {x: x}).map(x, {x: x})…` repeats this. So the
  *leaves* of a type are limited: `int` and `list<int>` have 1 leaf, `map<int, map<int, int>>` has 3.
- The items of `[]` and `{}` have an *open* type: it is not known yet, and the checker infers it from their uses. In
  `[].all(x, [].all(y, x == {y: y}))`, the comparison makes the type of x twice as large as that of y. So the uses of
  variables with an open type are limited, too.

A *macro* is CEL's form of a loop, such as `list.map(x, x + 1)`. The parser expands it to a `Loop`, and turns an operator
into a call: `a + b` calls the function `_+_`.
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from controller.policy.cel.syntax_tree import (
    CallNode,
    Entries,
    Items,
    Literal,
    Loop,
    Name,
    Node,
    SelectNode,
    Unsupported,
    children,
)

_MAX_LEAVES: Final = 40
"""The most leaves of one type.

Maps that are merely nested never reach it: each level adds one leaf, and the parser accepts fewer than 40 levels.
"""
_MAX_OPEN_USES: Final = 12
"""Uses of variables with an open type in one expression."""
_CONDITIONAL: Final = "_?_:_"  # condition ? a : b
_PLUS: Final = "_+_"  # a + b
_INDEX: Final = "_[_]"  # a[b]
_OPTIONAL_INDEX: Final = "_[?_]"  # a[?b]
_OPTIONAL_FIELD: Final = "_?._"  # a.?b
_MAP_INSERT: Final = "cel.@mapInsert"  # the step of the macro `transformMap`, with the arguments total, key and value
_MACRO_TOTAL: Final = "@result"  # the hidden variable in which a macro collects its result
_UNWRAPPING_FUNCTIONS: Final = frozenset({"value", "orValue"})
"""Functions that return the content of an optional value."""
_OPEN_RESULT_FUNCTIONS: Final = (
    _UNWRAPPING_FUNCTIONS
    | {"none", "or", _OPTIONAL_INDEX, "unwrap", "unwrapOpt", _MAP_INSERT}
    | {"first", "last", "distinct", "reverse", "slice"}
)
"""Functions with a result that is always taken to be open.

For example, `first()` returns the type of a list's items. For an argument of type `dyn`, that type is unknown.
"""
_TYPE_PRESERVING_FUNCTIONS: Final = frozenset(
    {_PLUS, _INDEX, _OPTIONAL_FIELD, "of", "ofNonZeroValue", "flatten", "sort", "@sortByAssociatedKeys"}
)
"""Functions that take the type of their result from their arguments. The result is open only if an argument is."""


class _TypeEstimate(NamedTuple):
    """The estimate of a type. The default stands for a known simple type, such as `int`."""

    leaves: int = 1
    is_open: bool = False


def check_type_sizes(node: Node) -> None:
    """Raise `Unsupported` if a part of a parsed expression can have a very large type."""
    _TypeEstimator().estimate(node, loop_variables={})


class _TypeEstimator:
    """Walks through an expression, and counts its uses of variables with an open type."""

    def __init__(self) -> None:
        self._open_uses = 0

    def estimate(self, node: Node, loop_variables: Mapping[str, _TypeEstimate]) -> _TypeEstimate:
        """Return the type of a node. `loop_variables` are the variables of macros around it."""
        if isinstance(node, Loop):
            return self._estimate_macro(node, loop_variables)
        if isinstance(node, Name):
            return self._estimate_variable(node.name, loop_variables)
        return _node_type(node, [self.estimate(child, loop_variables) for child in children(node)])

    def _estimate_macro(self, loop: Loop, loop_variables: Mapping[str, _TypeEstimate]) -> _TypeEstimate:
        """Return the type of a macro's result. The parts of the `Loop` for `numbers.map(n, n * 2)` are these.

        total = []                    # `total` is the name of this variable, and `start` its first value
        for n in numbers:             # `item` is the name n, and `over` is the list
            total = total + [n * 2]   # `step`
        return total                  # `result`
        """
        item_type = self.estimate(loop.over, loop_variables)  # an item has at most as many leaves as its list or map
        start_type = self.estimate(loop.start, loop_variables)
        if loop.is_binding:  # it only gives `start` a name, and never runs its step
            total_type = start_type
        else:
            # `value` is the name of the second variable, as v in `labels.all(k, v, …)`.
            step_variables = {**loop_variables, loop.item: item_type, loop.value: item_type, loop.total: start_type}
            total_type = self.estimate(loop.step, step_variables)
        return self.estimate(loop.result, {**loop_variables, loop.total: total_type})

    def _estimate_variable(self, name: str, loop_variables: Mapping[str, _TypeEstimate]) -> _TypeEstimate:
        """Return the type of a variable, and count this use if the type is open."""
        variable_type = loop_variables.get(name, _TypeEstimate())
        is_hidden = name.startswith("@")  # only the parser writes such a name, so an author cannot multiply its uses
        if variable_type.is_open and not is_hidden:
            self._open_uses += 1
        if self._open_uses > _MAX_OPEN_USES:
            raise Unsupported(f"more than {_MAX_OPEN_USES} uses of items with an inferred type (write dyn(LIST).all(…))")
        return variable_type


def _node_type(node: Node, child_types: Sequence[_TypeEstimate]) -> _TypeEstimate:
    """Return the type of a node from the types of its children."""
    if isinstance(node, CallNode):
        return _call_type(node, child_types)
    if isinstance(node, Literal):
        # The type of null is open, because the checker accepts null for an optional of any type.
        return _TypeEstimate(is_open=node.value is None)
    if isinstance(node, Items):  # a list literal
        literal_type = _shared_type(child_types)
    elif isinstance(node, Entries):  # a map literal, whose children are key, value, key, value, …
        key_types, value_types = child_types[::2], child_types[1::2]
        literal_type = _map_type(_shared_type(key_types), _shared_type(value_types))
    else:
        return _shared_type(child_types)
    has_optional_items = bool(node.optional_positions)  # `[?x]` unwraps x, so its type can be open like that of `x.value()`
    return _TypeEstimate(literal_type.leaves, is_open=literal_type.is_open or has_optional_items)


def _call_type(node: CallNode, argument_types: Sequence[_TypeEstimate]) -> _TypeEstimate:
    """Return the type of a call. The object of a method is its first argument."""
    function, arguments = node.function, node.arguments
    first_argument = arguments[0] if arguments else None
    if function == _MAP_INSERT and len(arguments) == 3:  # noqa: PLR2004 - total, key and value
        _, key_type, value_type = argument_types
        return _map_type(key_type, value_type)
    if function == _CONDITIONAL:
        branch_types = argument_types[1:]
        return _shared_type(branch_types)
    if function == _PLUS and first_argument == Name(_MACRO_TOTAL):
        # `map` and `filter` append with `@result + [item]`. Their total starts as `[]`, and gets its type from the item.
        appended_types = argument_types[1:]
        return _shared_type(appended_types)
    if function in _UNWRAPPING_FUNCTIONS and first_argument is not None and _is_optional_field(first_argument):
        # Exempt the common `object.?spec.orValue({})` from the rule below. A field has a known type, at least `dyn`.
        return _shared_type(argument_types)
    if function in _OPEN_RESULT_FUNCTIONS or function in _TYPE_PRESERVING_FUNCTIONS:
        is_open = function in _OPEN_RESULT_FUNCTIONS or any(argument_type.is_open for argument_type in argument_types)
        return _TypeEstimate(_shared_type(argument_types).leaves, is_open)
    return _TypeEstimate()


def _shared_type(types: Sequence[_TypeEstimate]) -> _TypeEstimate:
    """Return the type that alternatives share, such as the items of a list.

    An alternative with a known type fixes the shared type. So the result is open only if all alternatives are open, or
    if there are none, as in `[]`.
    """
    leaves = max((alternative.leaves for alternative in types), default=1)
    return _TypeEstimate(leaves, is_open=all(alternative.is_open for alternative in types))


def _map_type(key: _TypeEstimate, value: _TypeEstimate) -> _TypeEstimate:
    """Return the type of a map with these keys and values. Raise `Unsupported` if it is too large."""
    if key.leaves + value.leaves > _MAX_LEAVES:
        raise Unsupported("so many maps within maps")
    return _TypeEstimate(key.leaves + value.leaves, is_open=key.is_open or value.is_open)


def _is_optional_field(node: Node) -> bool:
    """Whether the node is `a.?b`, or a field below it such as `a.?b.c`."""
    if isinstance(node, SelectNode):
        return _is_optional_field(node.operand)
    return isinstance(node, CallNode) and node.function == _OPTIONAL_FIELD
