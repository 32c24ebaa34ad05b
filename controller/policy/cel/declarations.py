"""Declare variables and functions to the type checker of the CEL library.

The library only parses and checks expressions; Sigward evaluates them itself. So the library needs just the signatures of
the functions that Kubernetes adds to CEL. `checker` calls `environment` to get a compiler that knows them. An *overload* is
the signature of a function for certain types, such as `string.indexOf(string)`. The library names an operator by its symbol,
with `_` for an operand: `_<_`.
"""

import json
from collections.abc import Iterator
from functools import lru_cache
from itertools import product
from typing import Any, Final

from controller.policy.cel.conversions import ADDRESS_TYPES
from controller.policy.cel.functions import OVERLOADS

_EXTENSIONS: Final = ("optional", "lists", "sets", "two-var-comprehensions")
"""The library's extensions that are turned on.

Its extension for strings is left out. It declares `indexOf`, and the library cannot add overloads to a function that it
declares, so Kubernetes' `indexOf` for lists would be missing. `functions/strings.py` declares the string functions instead.
"""
_COMPARISONS: Final = ("_<_", "_<=_", "_>_", "_>=_")
_REDECLARED_FUNCTIONS: Final = ("string", *_COMPARISONS)
"""Standard functions to which Kubernetes adds overloads.

The library cannot add to a standard function. So these are excluded from it, and `_signatures` declares all their overloads.
"""
_NUMBERS: Final = ("int", "uint", "double")
_OTHER_SCALARS: Final = ("bool", "string", "bytes", "timestamp", "duration")
_VARIABLE_TYPES: Final = {"map": "map<string,string>", "list": "list<string>", "subjects": "list<map<string,dyn>>"}
"""The library's notation for the short type names in `variables.py`. The other names are the same in both."""


@lru_cache(maxsize=4)
def environment(variable_types: tuple[tuple[str, str], ...]) -> Any:
    """Return the library's compiler for these pairs of variable name and type (see `variables.py`)."""
    from cel_expr_python import cel  # noqa: PLC0415 - the library needs much memory, and many policies have no expression

    functions: dict[str, list[dict[str, str]]] = {}
    for name, signature, result in _signatures():
        overload = {"id": signature, "signature": _escape(name, signature), "return": result}
        functions.setdefault(name, []).append(overload)
    variables = {name: _VARIABLE_TYPES.get(type_name, type_name) for name, type_name in variable_types}
    # The library does not know `net.IP` and `net.CIDR`. As variables, they can be used in `type(x) == net.IP`.
    variables |= {name: f"type<{name}>" for name in ADDRESS_TYPES}
    config = {
        "stdlib": {"exclude_functions": [{"name": name} for name in _REDECLARED_FUNCTIONS]},
        "extensions": [{"name": name, "version": "latest"} for name in _EXTENSIONS],
        "variables": [{"name": name, "type": type_name} for name, type_name in variables.items()],
        "functions": [{"name": name, "overloads": overloads} for name, overloads in functions.items()],
    }
    return cel.NewEnv(config=cel.NewEnvConfigFromYaml(json.dumps(config)))


def _signatures() -> Iterator[tuple[str, str, str]]:
    """Return name, signature and result type of every overload that the library does not declare itself."""
    # Numbers of different types can be compared (`1 < 1.5`); other values only with their own type.
    operand_types = [*product(_NUMBERS, repeat=2), *((type_name, type_name) for type_name in _OTHER_SCALARS)]
    for name, (left, right) in product(_COMPARISONS, operand_types):
        yield name, f"{name}({left},{right})", "bool"
    for type_name in (*_NUMBERS, *_OTHER_SCALARS, *ADDRESS_TYPES):
        yield "string", f"string({type_name})", "string"
    # These are not in `OVERLOADS`, because `patterns.py` builds an implementation for each regular expression.
    yield "find", "string.find(string)", "string"
    yield "findAll", "string.findAll(string)", "list<string>"
    yield "findAll", "string.findAll(string,int)", "list<string>"
    for overload in OVERLOADS:
        if not overload.is_declared_by_library:
            yield overload.name, overload.signature, overload.result


def _escape(name: str, signature: str) -> str:
    r"""Escape the characters of a function's name that have a meaning in a signature: `_<_(int,int)` gives `_\<_(…)`."""
    escaped = "".join(f"\\{character}" if character in ".<>" else character for character in name)
    return signature.replace(f"{name}(", f"{escaped}(")
