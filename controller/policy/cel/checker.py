"""Parse expressions and check their types with the library of CEL's authors.

`compile_expression` calls `check`, which returns the syntax tree that is later evaluated. The importer of Kyverno policies
calls `parse`.

This module also has a rough tokenizer of its own (`_TOKEN`). It serves to refuse an expression before the library spends
time on it, and to replace two words that the library does not accept (`_respell`). Only the library's tree is ever
evaluated.

A *macro* is CEL's form of a loop, such as `list.all(x, x > 0)`. The library expands it while it parses.
"""

import difflib
import re
import threading
from collections.abc import Iterator, Mapping
from typing import Final

from controller.policy.cel import tree_decoding
from controller.policy.cel.declarations import environment
from controller.policy.cel.syntax_tree import Node, Unsupported
from controller.policy.cel.type_sizes import check_type_sizes

_NAMESPACE_SUBSTITUTE: Final = "namespac_"
"""Replaces `namespace`, a variable in policies and a reserved word in CEL.

Both words have the same length, so that the columns in the library's messages stay correct.
"""
_TOKEN: Final = re.compile(
    r"""
    (?P<text>
        (?:[rR][bB]?|[bB][rR])(?:\"{3}.*?\"{3}|'{3}.*?'{3}|"[^"\n]*"|'[^'\n]*')
        |[bB]?(?:\"{3}(?:\\.|[^\\])*?\"{3}|'{3}(?:\\.|[^\\])*?'{3}|"(?:\\.|[^\\"\n])*"|'(?:\\.|[^\\'\n])*')
    )
    |(?P<comment>//[^\n]*)
    |(?P<quoted>`[^`]*`)
    |(?P<word>[A-Za-z_][A-Za-z0-9_]*)
    |[0-9]+
    |[=!<>]=|&&|\|\|
    |\s+
    |.
    """,
    re.DOTALL | re.VERBOSE,
)
"""A token: a string or bytes literal (`text`; raw or with escapes), a comment, a name, a number or an operator."""
_ERROR: Final = re.compile(r"ERROR: <input>:(-?[0-9]+):(-?[0-9]+): ([^\n]*)")
_UNDECLARED: Final = re.compile(r"undeclared reference to '([^']{1,80})'")
_HAS_ARGUMENT: Final = re.compile(r"(?<![A-Za-z0-9_.])has\(+([A-Za-z0-9_.]+)\)")
"""Finds `image.tag` in `has(image.tag)`."""
_DOUBLING_MACRO: Final = re.compile(r"opt(?:Flat)?Map")
"""Finds the macros `optMap` and `optFlatMap`. The parser copies the `a` in `a.optMap(…)`, so each can double the tree.

They are counted in the plain text, even inside strings. So none is missed if `_TOKEN` and the library disagree on where a
string ends.
"""
_MAX_DOUBLING_MACROS: Final = 4
_MAX_ERRORS: Final = 3
"""The maximum number of the library's errors that a `CheckError` quotes."""
_MAX_ERROR_LENGTH: Final = 200
"""The maximum length of a quoted error, in characters."""
_LOCK: Final = threading.Lock()
"""Policies are compiled in several threads, and the library does not document that it allows this."""


class CheckError(Exception):
    """An expression is not valid. `expected` is a hint for its author, such as the name that was probably meant."""

    def __init__(self, message: str, expected: str = "") -> None:
        self.expected = expected
        super().__init__(message)


def check(text: str, variable_types: Mapping[str, str]) -> Node:
    """Return the syntax tree of a condition.

    Args:
        text: The expression.
        variable_types: The available variables and their types (see `variables.py`).

    Raises:
        CheckError: It is not valid CEL with these variables, or its result cannot be true or false.
        Unsupported: The tree contains a part of CEL that is not supported.
    """
    if _NAMESPACE_SUBSTITUTE in text:  # the author's `namespac_` could not be told from a replaced `namespace`
        raise CheckError(f"the word {_NAMESPACE_SUBSTITUTE}, which is reserved")
    # `has` can test only a field. `image.tag` looks like a field, but is declared as one variable with a dot in its
    # name. So `has(image.tag)` is refused.
    for name in _HAS_ARGUMENT.findall(_blank_out_strings(text)):
        if name in variable_types:
            raise Unsupported(f"has() for the variable {name}")
    _limit_doubling_macros(text)
    declarations = tuple((_respell(name), type_name) for name, type_name in variable_types.items())
    try:
        with _LOCK:
            compiler = environment(declarations)
            respelled_text = _respell(text)
            # The type check cannot be stopped, so first refuse types that would use up all memory (see `type_sizes`).
            # Such types need a macro with a variable, as in `map(x, …)`, so a string without a comma is harmless.
            if "," in text:
                parsed = compiler.compile(respelled_text, disable_check=True)
                check_type_sizes(tree_decoding.read_unchecked(parsed.serialize()))
            checked = compiler.compile(respelled_text)
            result_type = checked.return_type().name()
            serialized = checked.serialize()
    except (RuntimeError, ValueError) as error:
        raise _to_check_error(_restore_namespace(str(error)), variable_types) from None
    if result_type not in {"BOOL", "DYN"}:
        raise CheckError(f"an expression of type {result_type.lower()}", expected="true or false")
    node = tree_decoding.read(serialized, rename_variable=_restore_namespace)
    # `read` turns the substitute back into `namespace` only in declared variables. If it is still in the tree, the
    # author has used `namespace` in another role, such as the loop variable in `list.all(namespace, …)`.
    if _NAMESPACE_SUBSTITUTE in repr(node):
        raise Unsupported("the word namespace at this place")
    return node


def parse(text: str) -> Node:
    """Return the tree of another tool's expression. Its names are not resolved, so it must not be evaluated.

    Raises:
        CheckError: It is not valid CEL.
        Unsupported: It contains a part of CEL that is not supported.
    """
    _limit_doubling_macros(text)
    try:
        with _LOCK:
            serialized = environment(()).compile(text, disable_check=True).serialize()
    except (RuntimeError, ValueError) as error:
        raise _to_check_error(str(error), {}) from None
    return tree_decoding.read_unchecked(serialized)


def count_tokens(text: str) -> int:
    """Return the number of names, numbers, strings and operators. The time that `check` needs grows with it.

    The number is doubled for every `optMap` and `optFlatMap`, because these macros can double the tree.
    """
    doublings = min(len(_DOUBLING_MACRO.findall(text)), _MAX_DOUBLING_MACROS)
    factor: int = 2**doublings
    return sum(1 for _ in _tokens(text)) * factor


def _limit_doubling_macros(text: str) -> None:
    if len(_DOUBLING_MACRO.findall(text)) > _MAX_DOUBLING_MACROS:
        raise Unsupported(f"optMap and optFlatMap more than {_MAX_DOUBLING_MACROS} times")


def _tokens(text: str) -> Iterator[re.Match[str]]:
    """Return the tokens without white space and comments."""
    return (token for token in _TOKEN.finditer(text) if not token.group().isspace() and token.group("comment") is None)


def _respell(text: str) -> str:
    """Replace the words that the library knows by another name. Strings, names of fields and all columns stay the same.

    - `namespace.labels` becomes `namespac_.labels`.
    - `m.exists_one(k, v, …)` becomes `m.existsOne (k, v, …)`: the library has the form with two variables only by this name.
    """
    tokens = list(_tokens(text))
    words = [token.group() for token in tokens]
    characters = list(text)
    for index, token in enumerate(tokens):
        if words[index] == "namespace" and not _is_field_name(words, index):
            characters[token.start() : token.end()] = _NAMESPACE_SUBSTITUTE
        elif words[index] == "exists_one" and _has_two_variables(words, index):
            characters[token.start() : token.end()] = "existsOne "
    return "".join(characters)


def _is_field_name(words: list[str], index: int) -> bool:
    """Whether the word at `index` selects a field, as in `a.word` or `a.?word`."""
    match words[max(0, index - 2) : index]:
        case [*_, "."] | [".", "?"]:
            return True
        case _:
            return False


def _has_two_variables(words: list[str], index: int) -> bool:
    """Whether the macro at `index` goes on with two variables, as in `exists_one(k, v, …)`."""
    match words[index + 1 : index + 6]:
        case ["(", _, ",", _, ","]:
            return True
        case _:
            return False


def _restore_namespace(text: str) -> str:
    return text.replace(_NAMESPACE_SUBSTITUTE, "namespace")


def _blank_out_strings(text: str) -> str:
    """Return an expression without white space and comments. All strings in it are empty."""
    return "".join("''" if token.group("text") else token.group() for token in _tokens(text))


def _to_check_error(text: str, variable_types: Mapping[str, str]) -> CheckError:
    """Shorten the errors of the library, and add a declared name that resembles a misspelled name."""
    errors = [f"at {line}:{column} {message}" for line, column, message in _ERROR.findall(text)]
    shortened_errors = [error.replace(" (in container '')", "")[:_MAX_ERROR_LENGTH] for error in errors[:_MAX_ERRORS]]
    similar_names: list[str] = []
    for name in _UNDECLARED.findall(text):
        similar_names += difflib.get_close_matches(name, variable_types, n=1, cutoff=0.6)
    message = "; ".join(shortened_errors) or text[:_MAX_ERROR_LENGTH]
    if not similar_names:
        return CheckError(message)
    return CheckError(message, expected=f"{similar_names[0]} (did you mean it?)")
