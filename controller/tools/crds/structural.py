"""Conversion of the models into structural schemas (Kubernetes, "Specifying a structural schema").

pydantic describes a model by a JSON schema with `$ref` and `anyOf`, which the API server does not accept in a
CustomResourceDefinition. `structural` inlines the references, drops the alternative `null`, and adds the `x-kubernetes-*`
keywords.
"""

from collections.abc import Container, Mapping, Sequence
from typing import Any, Final

from pydantic import BaseModel

from controller.policy.api.base import with_limit
from controller.tools.crds.validations import ValidationRule, rules

Schema = dict[str, Any]

_SHARED_KEYWORDS: Final = ("format", "enum", "minimum", "maximum", "minLength", "maxLength", "pattern")
"""Keywords that pydantic's JSON schema and a structural schema share."""
_RENAMED_KEYWORDS: Final = {"ge": "minimum", "le": "maximum"}
"""For a field with a validator, pydantic writes the bounds as `ge` and `le`. These are their names in a JSON schema."""

_LIST_KEYS: Final = ("name", "type", "sha256")
"""Fields that identify the items of a list, if they are required."""
_SET_FIELDS: Final = frozenset({"of"})
"""The names of the list fields that allow no duplicates. `of` lists the authorities of a requirement."""
_ATOMIC_MODELS: Final = frozenset({"LabelSelector", "DataRef"})
"""Objects that server-side apply replaces as a whole, as for selectors and references of Kubernetes itself."""
_FIELDS_WITHOUT_DEFAULT: Final = frozenset({"requireAccess", "allowEmpty"})
"""Fields whose default is left out of the schema, because policies gained them after their first release.

If the schema had the default, the API server would add the field to every stored policy. During an upgrade, a replica of
the older release would then reject these policies for an unknown field (ADR 0041).
"""
_MODEL_WITH_ALL_DEFAULTS: Final = "SignerSpec"
"""The model to which `_FIELDS_WITHOUT_DEFAULT` does not apply.

The resource Signer had these defaults from its first release. A Signer's version is a hash of its stored `spec`,
so a change of the defaults would change the version, and waiting SigningRequests would be refused.
"""


def structural(model: type[BaseModel], *, cluster: bool, strict: bool) -> Schema:
    """Return the schema of a model, without references, with list types and with validation rules.

    Args:
        model: The model. It may contain models, simple values, and lists and maps of them.
        cluster: Whether the resource is cluster-scoped. Some rules differ.
        strict: Whether the API server keeps unknown fields, so that Sigward's webhook refuses them. Otherwise the API server
            drops them, including a restriction with a typing error in its name.
    """
    pydantic_schema = model.model_json_schema(by_alias=True)
    without_default = () if model.__name__ == _MODEL_WITH_ALL_DEFAULTS else _FIELDS_WITHOUT_DEFAULT
    builder = _Builder(pydantic_schema.get("$defs", {}), without_default, cluster=cluster, strict=strict)
    return builder.convert_model(model.__name__, pydantic_schema)


class _Builder:
    """Converts the JSON schemas that pydantic writes."""

    __slots__ = ("_cluster", "_definitions", "_strict", "_without_default")

    def __init__(
        self, definitions: Mapping[str, Schema], without_default: Container[str], *, cluster: bool, strict: bool
    ) -> None:
        self._without_default = without_default
        self._definitions = definitions
        self._cluster = cluster
        self._strict = strict

    def convert_model(self, name: str, pydantic_schema: Schema) -> Schema:
        """Convert the schema of a model."""
        result: Schema = {"description": pydantic_schema["description"], "type": "object"}
        if "required" in pydantic_schema:
            result["required"] = pydantic_schema["required"]
        result["properties"] = {
            field: self._convert_field(field, schema) for field, schema in pydantic_schema["properties"].items()
        }
        if self._strict:
            result["x-kubernetes-preserve-unknown-fields"] = True
        if name in _ATOMIC_MODELS:
            result["x-kubernetes-map-type"] = "atomic"
        return _with_rules(result, rules(name, cluster=self._cluster))

    def _convert_field(self, field: str, pydantic_schema: Schema) -> Schema:
        """Convert the schema of a field, with its description and its default."""
        non_null_schema = _without_null(field, pydantic_schema)
        converted = self._convert_type(field, non_null_schema)
        result: Schema = {}
        # The description of the field takes precedence over the description of its type.
        for source in (pydantic_schema, non_null_schema, converted):
            if "description" in source:
                result["description"] = with_limit(source["description"], non_null_schema)
                break
        result.update({keyword: value for keyword, value in converted.items() if keyword != "description"})
        if pydantic_schema.get("nullable"):
            result["nullable"] = True
        default = pydantic_schema.get("default")
        if default not in (None, [], {}) and field not in self._without_default:
            result["default"] = default
        return result

    def _convert_type(self, field: str, schema: Schema) -> Schema:
        """Convert the type of a field. A reference such as `#/$defs/Key` is replaced by its definition."""
        if "$ref" not in schema:
            return self._convert_non_model(field, schema)
        name = schema["$ref"].rpartition("/")[2]
        definition = self._definitions[name]
        if "properties" in definition:
            return self.convert_model(name, definition)
        return self._convert_non_model(field, definition)  # such as an enum

    def _convert_non_model(self, field: str, schema: Schema) -> Schema:
        """Convert the schema of a list, a map or a simple value."""
        match schema.get("type"):
            case "array":
                return self._convert_list(field, schema)
            case "object":
                return self._convert_map(field, schema)
            case "string" | "boolean" | "integer":
                return _convert_simple_value(schema)
            case _:
                raise TypeError(f"{field} has no structural schema: {schema}")

    def _convert_list(self, field: str, schema: Schema) -> Schema:
        """Convert the schema of a list. Its list type tells server-side apply how to merge it."""
        items = self._convert_field(field, schema["items"])
        bounds: Schema = {key: schema[key] for key in ("minItems", "maxItems") if key in schema}
        result = {"type": "array", **bounds, "items": items}
        for list_key in _LIST_KEYS:
            if list_key in items.get("required", ()):
                return {**result, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [list_key]}
        return {**result, "x-kubernetes-list-type": "set" if field in _SET_FIELDS else "atomic"}

    def _convert_map(self, field: str, schema: Schema) -> Schema:
        key_schema = dict(schema.get("propertyNames", {}))
        values = schema.get("additionalProperties")
        if values is None:  # if the keys have a pattern, pydantic writes {"patternProperties": {PATTERN: VALUES}}
            [key_pattern] = schema["patternProperties"]
            key_schema["pattern"] = key_pattern
            values = schema["patternProperties"][key_pattern]
        value_schema = self._convert_field(field, values)
        # Without `nullable`, the API server would silently drop an entry such as the annotation `env: null`, and with it a
        # restriction. With it, the entry reaches Sigward's webhook.
        if self._strict:
            value_schema["nullable"] = True
        result = {"type": "object", "maxProperties": schema["maxProperties"], "additionalProperties": value_schema}
        return _with_rules(result, _key_rules(key_schema["maxLength"], key_schema.get("pattern", "")))


def _convert_simple_value(schema: Schema) -> Schema:
    """Convert the schema of a string, a boolean or an integer."""
    result: Schema = {}
    if "description" in schema:
        result["description"] = schema["description"]
    result["type"] = schema["type"]
    for keyword in _SHARED_KEYWORDS:
        if keyword in schema:
            result[keyword] = schema[keyword]
    for pydantic_keyword, keyword in _RENAMED_KEYWORDS.items():
        if pydantic_keyword in schema:
            result[keyword] = schema[pydantic_keyword]
    if "enum" in schema:  # API server 1.28 estimates the cost of CEL rules only from maxLength, not from enum
        result["maxLength"] = max(map(len, schema["enum"]))
    return result


def _key_rules(max_length: int, pattern: str) -> list[ValidationRule]:
    """Check the keys of a map by rules, because a structural schema cannot."""
    key_rules = [ValidationRule(f"self.all(key, key.size() <= {max_length})", f"keys have at most {max_length} characters")]
    if pattern:
        key_rules.append(ValidationRule(f"self.all(key, key.matches(r'{pattern}'))", f"keys match {pattern}"))
    return key_rules


def _without_null(field: str, schema: Schema) -> Schema:
    """Return the schema without null. The models treat null as absent, and the API server drops an undeclared null."""
    alternatives: list[Schema] = [part for part in schema.get("anyOf", [schema]) if part.get("type") != "null"]
    if len(alternatives) != 1:
        raise TypeError(f"{field} has no structural schema: {schema}")
    return alternatives[0]


def _with_rules(result: Schema, validation_rules: Sequence[ValidationRule]) -> Schema:
    if not validation_rules:
        return result
    return {**result, "x-kubernetes-validations": [rule.document() for rule in validation_rules]}
