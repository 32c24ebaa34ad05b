"""Build a `syntax_tree` from the serialized protocol buffer that the CEL library returns for an expression.

The numbers in this module are the field numbers in cel-spec, proto/cel/expr/checked.proto and syntax.proto.
"""

import struct
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from controller.policy.cel.conversions import TYPES
from controller.policy.cel.syntax_tree import CallNode, Entries, Items, Literal, Loop, Name, Node, SelectNode, Unsupported
from controller.policy.cel.values import UInt
from controller.policy.cel.wire_format import WireMessage

_MAX_DEPTH: Final = 256
"""Levels of the tree. The library accepts 32 levels in the text, and a macro adds a few levels to the tree."""

# The fields of the message `Expr`. It has an ID and exactly one other field, which determines the kind of the node.
_ID: Final = 2
_CONST_EXPR: Final = 3
_IDENT_EXPR: Final = 4
_SELECT_EXPR: Final = 5
_CALL_EXPR: Final = 6
_LIST_EXPR: Final = 7
_STRUCT_EXPR: Final = 8
_COMPREHENSION_EXPR: Final = 9

_CONSTANTS: Final[Mapping[int, Callable[[Any], Any]]] = {
    1: lambda _: None,  # null_value
    2: bool,  # bool_value
    3: lambda value: value - 2**64 if value >= 2**63 else value,  # int64_value, in two's complement
    4: UInt,  # uint64_value
    5: lambda value: struct.unpack("<d", value)[0],  # double_value
    6: bytes.decode,  # string_value
    7: bytes,  # bytes_value
}
"""The decoder for each field of the message `Constant`. Exactly one of these fields is set."""


class _Resolution(NamedTuple):
    """The type checker's result for a node: the declared name of a variable or type, or the overloads that fit a call."""

    name: str = ""
    overloads: tuple[str, ...] = ()


def read(serialized: bytes, rename_variable: Callable[[str], str]) -> Node:
    """Return the tree of a `CheckedExpr` in a `google.protobuf.Any`.

    Args:
        serialized: The output of the library.
        rename_variable: Turns the declared name of a variable into its name in the tree.

    Raises:
        Unsupported: It contains a part of CEL that is not supported.
        ValueError: It is another message.
    """
    checked = WireMessage(serialized).message(2)  # Any.value
    resolutions: dict[int, _Resolution] = {}
    for raw_entry in checked.repeated(2):  # CheckedExpr.reference_map
        entry = WireMessage(raw_entry)
        reference = entry.message(2)  # the value of the entry
        overloads = tuple(name.decode() for name in reference.repeated(3))  # Reference.overload_id
        name = rename_variable(reference.text(1))  # Reference.name
        node_id = entry.required(1)  # the key of the entry
        resolutions[node_id] = _Resolution(name, overloads)
    return _TreeReader(resolutions).read_node(checked.required(4), _MAX_DEPTH)  # CheckedExpr.expr


def read_unchecked(serialized: bytes) -> Node:
    """Return the tree of a `ParsedExpr`, as `read` does. Its names are not resolved, so it must not be evaluated."""
    parsed = WireMessage(serialized).message(2)  # Any.value
    return _TreeReader(resolutions={}).read_node(parsed.required(2), _MAX_DEPTH)  # ParsedExpr.expr


class _TreeReader:
    """Reads the nodes of an expression. `resolutions` are by node ID, and are empty if the types were not checked."""

    def __init__(self, resolutions: Mapping[int, _Resolution]) -> None:
        self._resolutions = resolutions

    def read_node(self, raw: bytes, max_depth: int) -> Node:
        """Read an `Expr` with at most `max_depth` levels."""
        if max_depth == 0:
            raise Unsupported("an expression nested so deeply")
        expr = WireMessage(raw)
        resolution = self._resolutions.get(expr.integer(_ID), _Resolution())
        kinds = [number for number in expr.fields if number != _ID]
        if not kinds:
            raise Unsupported("an expression of an unknown kind")
        kind = kinds[0]
        body = expr.message(kind)
        # `image.tag` is parsed as the selection of a field, but the type checker resolves it to a single declared name.
        if kind in {_IDENT_EXPR, _SELECT_EXPR} and resolution.name:
            # Of the types of protobuf messages, only Timestamp and Duration are supported.
            if resolution.name.startswith("google.protobuf.") and resolution.name not in TYPES:
                raise Unsupported("messages")
            return Name(resolution.name)
        if kind == _IDENT_EXPR and not self._resolutions:  # an unchecked tree has only the name as it is written
            return Name(body.text(1))
        return self._read_body(kind, body, resolution.overloads, max_depth - 1)

    def _read_body(self, kind: int, body: WireMessage, overloads: tuple[str, ...], max_depth: int) -> Node:
        """Read any node but a name. `body` is the value of the field `kind` of the `Expr`."""
        if kind == _CONST_EXPR:
            return Literal(_read_constant(body))
        if kind == _SELECT_EXPR:
            operand = self.read_node(body.required(1), max_depth)
            return SelectNode(operand, field=body.text(2), is_presence_test=bool(body.integer(3)))
        if kind == _CALL_EXPR:
            function = body.text(2)
            raw_arguments = (*body.repeated(1), *body.repeated(3))  # target (the object of a method), args
            arguments = tuple(self.read_node(raw, max_depth) for raw in raw_arguments)
            return CallNode(function, arguments, overloads)
        if kind == _LIST_EXPR:
            items = tuple(self.read_node(raw, max_depth) for raw in body.repeated(1))
            return Items(items, optional_positions=frozenset(body.packed_integers(2)))
        if kind == _STRUCT_EXPR:
            return self._read_map(body, max_depth)
        if kind == _COMPREHENSION_EXPR:
            return self._read_loop(body, max_depth)
        raise Unsupported("an expression of an unknown kind")

    def _read_map(self, body: WireMessage, max_depth: int) -> Entries:
        if 1 in body.fields:  # message_name: the literal is a protobuf message, and not a map
            raise Unsupported("messages")
        entries: list[tuple[Node, Node]] = []
        optional_positions: set[int] = set()
        for position, raw_entry in enumerate(body.repeated(2)):
            entry = WireMessage(raw_entry)
            key = self.read_node(entry.required(3), max_depth)
            value = self.read_node(entry.required(4), max_depth)
            entries.append((key, value))
            if entry.integer(5):  # optional_entry
                optional_positions.add(position)
        return Entries(tuple(entries), frozenset(optional_positions))

    def _read_loop(self, body: WireMessage, max_depth: int) -> Loop:
        return Loop(
            item=body.text(1),  # iter_var
            over=self.read_node(body.required(2), max_depth),  # iter_range
            total=body.text(3),  # accu_var
            start=self.read_node(body.required(4), max_depth),  # accu_init
            condition=self.read_node(body.required(5), max_depth),  # loop_condition
            step=self.read_node(body.required(6), max_depth),  # loop_step
            result=self.read_node(body.required(7), max_depth),
            value=body.text(8),  # iter_var2
        )


def _read_constant(body: WireMessage) -> Any:
    (number,) = body.fields
    if number not in _CONSTANTS:
        raise Unsupported("a constant of an unknown kind")
    decode = _CONSTANTS[number]
    return decode(body.required(number))
