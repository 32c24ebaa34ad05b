"""Remembers the results of functions whose arguments come from documents, and so can have any size.

Nothing is dropped for its size while a document is read: each of its packages may refer to the same long license text.
"""

from collections.abc import Callable
from functools import lru_cache, wraps
from typing import Any, Final, TypeVar, cast

from controller.base.sizes import deep_size
from controller.base.units import MIB

_Function = TypeVar("_Function", bound=Callable[..., Any])

_MAX_BYTES: Final = 4 * MIB


class _Memos:
    def __init__(self) -> None:
        self._clear_functions: list[Callable[[], None]] = []
        self._added_bytes = 0

    def remember(self, entries: int) -> Callable[[_Function], _Function]:
        """Return a decorator like `lru_cache`, for a function with positional arguments."""

        def decorate(function: _Function) -> _Function:
            @lru_cache(entries)
            @wraps(function)
            def remembering(*arguments: object) -> object:
                size = deep_size(arguments)
                self._added_bytes += size
                return function(*arguments)

            self._clear_functions.append(remembering.cache_clear)
            return cast("_Function", remembering)

        return decorate

    def trim(self) -> None:
        """Forget everything if too much was added. Call it after each document."""
        if self._added_bytes > _MAX_BYTES:
            self._added_bytes = 0
            for clear in self._clear_functions:
                clear()


MEMOS: Final = _Memos()
