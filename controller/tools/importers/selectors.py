"""Label selectors as lists of `matchExpressions`, which can be joined and negated."""

import re
from typing import Final

from controller.base.errors import Code, Invalid
from controller.tools.importers.source import Node
from controller.tools.importers.translation import Json

_OPPOSITES: Final = {"In": "NotIn", "NotIn": "In", "Exists": "DoesNotExist", "DoesNotExist": "Exists"}
_KEY: Final = r"(?P<key>(?:[a-z0-9](?:[-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9](?:[-\w.]*[A-Za-z0-9])?)"
_VALUE: Final = r"[A-Za-z0-9](?:[-\w.]{0,61}[A-Za-z0-9])?"
_VALUES: Final = rf"\(\s*(?P<values>{_VALUE}(?:\s*,\s*{_VALUE})*)\s*\)"
_FORMS: Final = (
    ("In", rf"{_KEY}\s*==?\s*(?P<values>{_VALUE})"),
    ("NotIn", rf"{_KEY}\s*!=\s*(?P<values>{_VALUE})"),
    ("In", rf"{_KEY}\s+in\s*{_VALUES}"),
    ("NotIn", rf"{_KEY}\s+notin\s*{_VALUES}"),
    ("Exists", _KEY),
    ("DoesNotExist", rf"!\s*{_KEY}"),
)
"""Each operator with a way to write it in `kubectl --selector`: `a=b`, `a!=b`, `a in (b,c)`, `a notin (b,c)`, `a`, `!a`."""


def term(key: str, values: list[str], operator: str = "In") -> Json:
    """Return an item of `matchExpressions`."""
    return {"key": key, "operator": operator, **({"values": values} if values else {})}


def terms(selector: Node) -> list[Json]:
    """Read a label selector. Its `matchLabels` become expressions with `In`."""
    result = [term(key, [value.text()]) for key, value in selector["matchLabels"].fields().items()]
    for item in selector["matchExpressions"]:
        key, values = item["key"].text(), [value.text() for value in item["values"]]
        # The keys of `_OPPOSITES` are the four valid operators.
        operator = item["operator"].required().choice(*_OPPOSITES)
        result.append(term(key, values, operator))
    return result


def parse(text: str, field: str) -> list[Json]:
    """Read a selector as `kubectl --selector` takes it.

    Raises:
        Invalid: A part of it has no known form.
    """
    parts = re.split(r",(?![^(]*\))", text)  # at the commas outside of parentheses
    return [_parse_term(part.strip(), field) for part in parts]


def _parse_term(text: str, field: str) -> Json:
    for operator, form in _FORMS:
        if match := re.fullmatch(form, text, re.ASCII):
            values = match.groupdict().get("values", "")
            return term(match["key"], values.replace(",", " ").split(), operator)
    expected = "KEY=VALUE, KEY!=VALUE, KEY in (A,B), KEY notin (A,B), KEY or !KEY"
    raise Invalid(Code.INVALID_FILE, "is not a label selector", field=field, expected=expected, found=ascii(text[:80]))


def negated(item: Json) -> Json:
    """Return the opposite of an item of `matchExpressions`."""
    return item | {"operator": _OPPOSITES[item["operator"]]}
