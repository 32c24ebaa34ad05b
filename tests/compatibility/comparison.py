"""Find the differences between two versions that break a user of the older version.

A later version may add items, accept more and write more. A difference that breaks a user becomes a line of text:
`settings: cache.tagTtl: default: released 60, present 30`.
"""

import json
import re
from collections.abc import Iterator
from typing import Any, Final

from tests.compatibility.schemas import Items

_KEEPS: Final = (
    {"accepts", "enum", "type"}  # of a value
    | {"categories", "shortNames", "subresources"}  # of a resource
    | {"alerts", "conditions", "containers", "keys", "labels", "ports", "webhooks"}  # of an object in the cluster
    | {"buckets", "metrics"}
)
"""Lists and mappings that may grow."""
_DEMANDS: Final = frozenset({"allOf", "anyOf", "excludes", "not", "oneOf", "required", "rules", "uniqueItems"})
"""Demands on the user: they may become fewer."""
_LOWEST: Final = frozenset({"exclusiveMinimum", "minItems", "minLength", "minProperties", "minimum"})
_LARGEST: Final = frozenset({"exclusiveMaximum", "maxItems", "maxLength", "maxProperties", "maximum"})
_OPTIONAL: Final = _LOWEST | _LARGEST | {"enum", "format", "pattern", "type"}
"""Constraints: without one of them every value is accepted."""
_LAST_WORD: Final = re.compile(r"\|[a-z]+(?=\))")


def differences(section: str, released: Items, present: Items, *, written: bool = False) -> Iterator[str]:
    """Yield the differences that break a user of `released`.

    Args:
        section: Name of this part of the interface.
        released: Items of the released version.
        present: Items of this version.
        written: Whether Sigward writes these items and users read them. A later version then still writes each required
            field, and no additional type.
    """
    for name, item in released.items():
        if name not in present:
            yield f"{section}: {name}: released, but absent at present"
            continue
        for key in sorted(item.keys() | present[name].keys()):
            before, after = item.get(key), present[name].get(key)
            if key == "pattern" and not written and _accepts_more_text(item, after):
                continue
            if before != after and not (_may_be_written if written else _may_be_read)(key, before, after):
                yield f"{section}: {name}: {key}: {_both(before, after)}"


def _accepts_more_text(released: dict[str, Any], pattern: str | None) -> bool:
    """Whether the released item took no text at all, or `pattern` has only gained a last alternative in a group."""
    if "string" not in released.get("type", ["string"]):
        return True
    text = pattern or ""
    return any(text[: each.start()] + text[each.end() :] == released.get("pattern") for each in _LAST_WORD.finditer(text))


def _may_be_read(key: str, before: Any, after: Any) -> bool:
    if key in _OPTIONAL and (before is None or after is None):
        return after is None
    if key in _LOWEST:
        return bool(after <= before)
    if key in _LARGEST:
        return bool(after >= before)
    if key in _DEMANDS:
        return _contains(before, after)
    if key in _KEEPS:
        return _contains(after, before)
    return before is None and key == "open"


def _may_be_written(key: str, before: Any, after: Any) -> bool:
    return _contains(before, after) if key == "type" else _contains(after, before)


def _contains(whole: Any, part: Any) -> bool:
    """Whether `whole` has every field of `part`, both lists or both mappings. Different strings never match."""
    if isinstance(whole, str) or isinstance(part, str):
        return False
    if isinstance(part, dict):
        return all((whole or {}).get(key) == value for key, value in part.items())
    return all(each in (whole or ()) for each in part or ())


def _both(before: Any, after: Any) -> str:
    """Return both values as text; of two lists or mappings only the fields that differ."""
    if isinstance(before, list) and isinstance(after, list):
        before, after = [one for one in before if one not in after], [one for one in after if one not in before]
    elif isinstance(before, dict) and isinstance(after, dict):
        before, after = (
            {key: value for key, value in one.items() if key not in other or other[key] != value}
            for one, other in ((before, after), (after, before))
        )
    return f"released {json.dumps(before, ensure_ascii=False)}, present {json.dumps(after, ensure_ascii=False)}"
