"""Base class of all models of the resources."""

from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel


class Part(BaseModel):
    """Part of a resource: names in camelCase, unknown fields are errors, values are immutable."""

    model_config = ConfigDict(
        extra="forbid", frozen=True, alias_generator=to_camel, validate_by_name=False, defer_build=True
    )


def with_limit(description: str, schema: Mapping[str, Any]) -> str:
    """Append a sentence such as "At most 64 entries." to the description of a list or map, for the CRDs and the manual.

    `schema` is the JSON schema of the field. Without a maximum in it, the description is returned unchanged.
    """
    limit = _find_max_entries(schema)
    return f"{description} At most {limit:,} entries." if limit else description


def _find_max_entries(schema: Mapping[str, Any]) -> int | None:
    for alternative in (schema, *schema.get("anyOf", ())):  # an optional field has its type inside `anyOf`
        for keyword in ("maxItems", "maxProperties"):
            if keyword in alternative:
                return int(alternative[keyword])
    return None
