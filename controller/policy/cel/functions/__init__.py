"""The functions that Kubernetes adds to CEL (https://kubernetes.io/docs/reference/using-api/cel/).

Every module has a table of *overloads*: a signature for certain argument types, such as `string.indexOf(string) -> int`,
with its implementation. `declarations` gives the signatures to the type checker, and `evaluation` calls `find`.
"""

from collections.abc import Callable, Collection
from typing import Any, Final

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.functions import (
    addresses,
    formatting,
    lists,
    named_formats,
    optionals,
    quantities,
    strings,
    urls,
    versions,
)
from controller.policy.cel.functions.overload import Overload
from controller.policy.cel.values import type_name, undefined

OVERLOADS: Final[tuple[Overload, ...]] = tuple(
    overload
    for module in (addresses, formatting, lists, named_formats, optionals, quantities, strings, urls, versions)
    for overload in module.OVERLOADS
)
_CALL_STEPS: Final = 5
"""The steps to select an overload and call it."""


def find(name: str, argument_count: int, preferred_signatures: Collection[str]) -> Callable[..., Any] | None:
    """Return the function with this name and number of arguments, or None. It takes the budget and the arguments.

    At every call, the types of the values select the overload. `preferred_signatures` were chosen by the type checker, and
    are tried first. That matters for an empty list: its value does not tell whether `sum()` is the int 0 or the double 0.0.
    """
    candidates = [
        overload for overload in OVERLOADS if overload.name == name and len(overload.parameter_types) == argument_count
    ]
    if not candidates:
        return None
    preferred = [overload for overload in candidates if overload.signature in preferred_signatures]
    remaining = [overload for overload in candidates if overload.signature not in preferred_signatures]
    overloads = preferred + remaining

    def call(budget: StepBudget, *arguments: Any) -> Any:
        budget.spend(_CALL_STEPS)
        argument_types = tuple(map(type_name, arguments))
        for overload in overloads:
            if overload.accepts(argument_types):
                return overload.call(budget, arguments)
        raise undefined(name, *arguments)

    return call
