"""JSON schemas as a flat list of fields, so that two versions can be compared field by field."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

Item = dict[str, Any]
Items = dict[str, Item]

_KEPT: Final = (
    "default",
    "enum",
    "exclusiveMaximum",
    "exclusiveMinimum",
    "format",
    "maximum",
    "maxItems",
    "maxLength",
    "maxProperties",
    "minimum",
    "minItems",
    "minLength",
    "minProperties",
    "pattern",
    "required",
    "uniqueItems",
)
_PYDANTIC: Final = {"ge": "minimum", "le": "maximum"}
"""What pydantic calls the bounds of a field with a validator."""
_KUBERNETES: Final = ("x-kubernetes-int-or-string", "x-kubernetes-list-map-keys", "x-kubernetes-list-type")


def fields(schema: Mapping[str, Any], name: str = "") -> Items:
    """Return the fields of `schema` by path: `spec.authorities[].keys[].pem`; `*` stands for any key of a mapping."""
    found: Items = {}
    for path, item in _walk(schema, schema.get("$defs", {}), name):
        merged = found.setdefault(path, {})
        for key, value in item.items():
            # Alternatives (`anyOf`) of different types constrain different values, so their constraints stand side by side.
            known = merged.get(key)
            merged[key] = [*known, *(one for one in value if one not in known)] if isinstance(known, list) else value
    return found


def _walk(schema: Mapping[str, Any], definitions: Mapping[str, Any], path: str) -> Iterator[tuple[str, Item]]:
    if "$ref" in schema:
        own = {key: value for key, value in schema.items() if key != "$ref"}
        name = schema["$ref"].removeprefix("#/$defs/")
        schema = {**definitions[name], **own}
        definitions = {**definitions, name: {"type": "object"}}  # a definition may contain itself
    yield path, _item(schema)
    for key, value in schema.get("properties", {}).items():
        yield from _walk(value, definitions, f"{path}.{key}" if path else key)
    for key, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(schema.get(key), dict):
            yield from _walk(schema[key], definitions, path + suffix)
    for alternative in (*schema.get("anyOf", ()), *schema.get("oneOf", ())):
        if _has_shape(alternative):
            yield from _walk(alternative, definitions, path)


def _has_shape(alternative: Mapping[str, Any]) -> bool:
    """Whether it describes a value of its own, and not only a condition such as `required`."""
    return not {"type", "$ref", "enum", "const", "anyOf"}.isdisjoint(alternative)


def _item(schema: Mapping[str, Any]) -> Item:
    item = {key: schema[key] for key in (*_KEPT, *_KUBERNETES) if key in schema}
    item |= {name: schema[key] for key, name in _PYDANTIC.items() if key in schema}
    if "const" in schema:
        item["enum"] = [schema["const"]]
    if "type" in schema:
        item["type"] = [schema["type"]] if isinstance(schema["type"], str) else list(schema["type"])
    if schema.get("nullable"):
        item["type"] = [*item["type"], "null"]
    if schema.get("additionalProperties") is True or schema.get("x-kubernetes-preserve-unknown-fields"):
        item["open"] = True
    if "x-kubernetes-validations" in schema:
        item["rules"] = [each["rule"] for each in schema["x-kubernetes-validations"]]
    for key in ("anyOf", "oneOf", "allOf", "not"):
        # A condition on the whole value, such as "one of these two fields".
        parts = schema.get(key, ())
        conditions = [parts] if isinstance(parts, dict) else [part for part in parts if not _has_shape(part)]
        if conditions:
            item[key] = conditions
    return item
