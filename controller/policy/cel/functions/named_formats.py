"""Named formats such as `format.dns1123Label()` (https://pkg.go.dev/k8s.io/apiserver/pkg/cel/library#Format).

`format.dns1123Label().validate(text)` is an optional value: absent for a valid text, and otherwise a list of messages. The
formats follow Kubernetes even in its oddities, so that an expression has the same result in both.
"""

import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date
from typing import ClassVar, Final

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.functions.overload import Overload, function, method
from controller.policy.cel.functions.urls import is_url
from controller.policy.cel.values import ABSENT, Opaque, OptionalValue

_Test = Callable[[StepBudget, str], bool]
_DNS_LABEL: Final = r"[a-z0-9][a-z0-9-]*+(?<!-)"
"""A DNS label of any length. `*+` never backtracks, and `(?<!-)` forbids a dash at the end."""
_LABEL_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}+(?<![_.-])"
"""The name or value of a Kubernetes label: at most 63 characters, with a letter or digit at both ends."""
_VALIDATE_STEPS: Final = 8


@dataclass(frozen=True, slots=True)
class _Format(Opaque):
    """A format. `expected` describes a valid text, for the message."""

    TYPE_NAME: ClassVar[str] = "kubernetes.NamedFormat"
    test: _Test
    expected: str


def _pattern_test(pattern: str, max_length: float = math.inf) -> _Test:
    """Return a test for strings that match `pattern` as a whole, and have at most `max_length` characters."""
    compiled = re.compile(pattern)
    return lambda _, text: len(text) <= max_length and compiled.fullmatch(text) is not None


_is_subdomain: Final = _pattern_test(rf"{_DNS_LABEL}(?:\.{_DNS_LABEL})*", max_length=253)
_is_label_name: Final = _pattern_test(_LABEL_NAME)
_looks_like_date: Final = _pattern_test(r"[0-9]{4}-[0-9]{2}-[0-9]{2}")
# The unescaped `.` before the fraction matches any character, as in Kubernetes.
_is_time: Final = _pattern_test(r"(?:[01][0-9]|2[0-3])(?::[0-5][0-9]){2}(?:.[0-9]++)?(?:z|[+-][0-9]{2}:[0-9]{2})")
_is_base64: Final = _pattern_test(r"[A-Za-z0-9+/]++={0,2}")


def _is_qualified_name(budget: StepBudget, text: str) -> bool:
    prefix, slash, name = text.rpartition("/")
    return _is_label_name(budget, name) and (not slash or _is_subdomain(budget, prefix))


def _is_date(budget: StepBudget, text: str) -> bool:
    if not _looks_like_date(budget, text):
        return False
    year, month, day = map(int, text.split("-"))
    try:
        # Kubernetes accepts the year 0, and Python does not. 2000 stands in for it, because both are leap years.
        date(year or 2000, month, day)
    except ValueError:
        return False
    return True


def _is_datetime(budget: StepBudget, text: str) -> bool:
    # As in Kubernetes, anything after a second `t` is ignored.
    day, _, after_day = text.lower().partition("t")
    time, _, _ = after_day.partition("t")
    return _is_date(budget, day) and _is_time(budget, time)


def _prefix_format(full_format: _Format) -> _Format:
    """Return the format for the beginning of a name (`generateName`), which may end with a dash.

    Kubernetes replaces a final dash and the character before it with a letter, and tests the result: `web-` is tested as
    `wea`.
    """

    def test(budget: StepBudget, text: str) -> bool:
        if not text.isascii():
            return False
        if len(text) > 1 and text.endswith("-"):
            text = text[:-2] + "a"
        return full_format.test(budget, text)

    return _Format(test, f"the start of {full_format.expected}")


_DNS_NAMES: Final = {
    "dns1123Label": _Format(_pattern_test(_DNS_LABEL, max_length=63), "a lowercase DNS label of RFC 1123"),
    "dns1123Subdomain": _Format(_is_subdomain, "a lowercase DNS name of RFC 1123"),
    "dns1035Label": _Format(_pattern_test(rf"(?=[a-z]){_DNS_LABEL}", max_length=63), "a lowercase DNS label of RFC 1035"),
}
_FORMATS: Final = {
    **_DNS_NAMES,
    **{f"{name}Prefix": _prefix_format(full_format) for name, full_format in _DNS_NAMES.items()},
    "qualifiedName": _Format(_is_qualified_name, "the name of a label, with or without a prefix"),
    "labelValue": _Format(_pattern_test(f"(?:{_LABEL_NAME})?"), "the value of a label"),
    "uri": _Format(is_url, "an absolute URL or an absolute path"),
    "uuid": _Format(_pattern_test(r"[0-9A-Fa-f]{8}(?:-?[0-9A-Fa-f]{4}){3}-?[0-9A-Fa-f]{12}"), "a UUID"),
    "byte": _Format(lambda budget, text: len(text) % 4 == 0 and _is_base64(budget, text), "base64"),
    "date": _Format(_is_date, "a date of RFC 3339"),
    "datetime": _Format(_is_datetime, "a time of RFC 3339"),
}


def _find_format(_: StepBudget, name: str) -> OptionalValue:
    return OptionalValue(_FORMATS[name]) if name in _FORMATS else ABSENT


def _validate(budget: StepBudget, named_format: _Format, text: str) -> OptionalValue:
    """Return a list with a message, or no value for a valid text."""
    budget.spend(_VALIDATE_STEPS)
    return ABSENT if named_format.test(budget, text) else OptionalValue([f"expected {named_format.expected}"])


def _format_constructor(name: str) -> Overload:
    """Return the CEL function that gives the format with this name, such as `format.uuid()`."""
    return function(f"format.{name}() -> kubernetes.NamedFormat", lambda _: _FORMATS[name])


OVERLOADS: Final = (
    *(_format_constructor(name) for name in _FORMATS),
    function("format.named(string) -> optional_type<kubernetes.NamedFormat>", _find_format),
    method("kubernetes.NamedFormat.validate(string) -> optional_type<list<string>>", _validate),
)
