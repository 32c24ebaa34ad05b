"""Fingerprints of compiled rules and authorities, by which the results of verifications are cached.

A fingerprint is derived from every attribute of an object, so that a new attribute cannot be forgotten. These fingerprints
stay in the memory of a process. They are never stored or shown, and may differ between versions of Sigward.
"""

import dataclasses
import hashlib
from collections.abc import Iterable, Mapping
from enum import Enum
from functools import cached_property, lru_cache
from typing import Final

from msgspec import Struct
from pydantic import BaseModel

_NO_ATTRIBUTES: Final = frozenset({"fingerprint", "__dict__", "__weakref__"})


def fingerprint_of(value: object, /, **instead: object) -> str:
    """Return a hash of the class of an object and of all its attributes, to any depth.

    An object that holds something without attributes to read, such as a parsed certificate, has a property
    `fingerprinted_as`. It returns the source from which the whole object was made, such as the certificate's bytes.

    Args:
        value: A record, or another object of Sigward whose attributes are all set.
        instead: Stand-ins for attributes, by name. None leaves out an attribute that cannot change a result.

    Raises:
        TypeError: An attribute has a type that this module cannot read completely.
    """
    return _sha256(_describe_object(value, instead))


def unordered(values: Iterable[object]) -> list[str]:
    """Return a stand-in for values whose order has no meaning."""
    return sorted(map(_describe, values))


class Fingerprinted(Struct, frozen=True, dict=True):
    """The base class of a rule for the content of statements."""

    @cached_property
    def fingerprint(self) -> str:
        """Identifies the rule by all its fields."""
        return fingerprint_of(self)


def _describe(value: object) -> str:
    """Return a string that differs for different values. `repr` alone may leave out fields, or contain an address."""
    if value is None or isinstance(value, str | bytes | int | float | Enum):
        return repr(value)
    if isinstance(value, tuple | list):
        return f"{type(value).__qualname__}({','.join(map(_describe, value))})"
    if isinstance(value, set | frozenset | Mapping):
        members = value.items() if isinstance(value, Mapping) else value
        return f"{{{','.join(unordered(members))}}}"
    if isinstance(value, BaseModel):
        return _settings_fingerprint(value)
    if type(value).__module__ in {"re", "re2"}:
        return f"regex({_describe([getattr(value, name, None) for name in ('pattern', 'flags')])})"
    return _describe_object(value, {})


def _describe_object(value: object, instead: Mapping[str, object]) -> str:
    kind = type(value)
    if hasattr(kind, "fingerprinted_as"):
        attributes = {"fingerprinted_as": getattr(value, "fingerprinted_as")}  # noqa: B009 - mypy cannot see it
    else:
        names = _attribute_names(value)
        if unknown := instead.keys() - names:
            raise TypeError(f"{kind.__qualname__} has no attribute {min(unknown)}")
        attributes = {name: instead[name] if name in instead else getattr(value, name) for name in names}
    fields = ",".join(f"{name}={_describe(attribute)}" for name, attribute in attributes.items())
    return f"{kind.__module__}.{kind.__qualname__}({fields})"


def _attribute_names(value: object) -> list[str]:
    kind = type(value)
    names: Iterable[str]
    if isinstance(value, Struct):
        names = value.__struct_fields__
    elif dataclasses.is_dataclass(value):
        names = [field.name for field in dataclasses.fields(value)]
    elif kind.__module__.startswith("controller."):
        names = [name for base in kind.__mro__ for name in vars(base).get("__slots__", ())]
        names += getattr(value, "__dict__", ())
    else:
        raise TypeError(f"a {kind.__qualname__} has no fingerprint: give the class that holds it `fingerprinted_as`")
    return [name for name in names if name not in _NO_ATTRIBUTES]


@lru_cache(maxsize=8)  # every authority holds the same limits, which have many fields
def _settings_fingerprint(settings: BaseModel) -> str:
    return _sha256(_describe(dict(settings)))


def _sha256(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()
