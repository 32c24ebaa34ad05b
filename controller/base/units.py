"""Units of settings: sizes as in Kubernetes, and durations as in Go, with days."""

import re
from datetime import timedelta
from typing import Annotated, Any, Final

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, StringConstraints, ValidationInfo, field_validator
from pydantic.alias_generators import to_camel

_UNIT_SECONDS: Final = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "ms": 1e-3, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}
_DURATION_PART: Final = re.compile(r"(?P<number>[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?P<unit>ns|us|µs|ms|s|m|h|d)")
"""A number and its unit. `1h30m` has the two parts `1h` and `30m`."""
KIB: Final = 1024
MIB: Final = 1024 * 1024
_SIZE_UNITS: Final = {"k": 10**3, "M": 10**6, "G": 10**9, "Ki": KIB, "Mi": MIB, "Gi": KIB * MIB}
SIZE_PATTERN: Final = f"^([1-9][0-9]{{0,11}})({'|'.join(_SIZE_UNITS)})$"
"""A size with a unit, such as `128Mi`."""


def duration(value: object) -> object:
    """Return a duration (`1h30m`, `250ms`, `30d`, `0`) in seconds. A number is returned unchanged.

    Raises:
        ValueError: The text is not a duration.
    """
    if isinstance(value, timedelta):
        return value.total_seconds()
    if not isinstance(value, str):
        return value
    rest = value.strip()
    if not rest:
        raise ValueError("expected a duration such as 30s, 10m or 720h, found nothing")
    if rest == "0":
        return 0.0
    seconds = 0.0
    while rest:
        part = _DURATION_PART.match(rest)
        if part is None:
            raise ValueError(f"expected a duration such as 30s, 10m or 720h, found {value[:40]!r}")
        seconds += float(part["number"]) * _UNIT_SECONDS[part["unit"]]
        rest = rest[part.end() :]
    return seconds


def size(value: object) -> object:
    """Return a size with a unit (`128Mi`, `500k`) in bytes. A number, even as text, is left to pydantic.

    Raises:
        ValueError: The text is not a size.
    """
    if not isinstance(value, str) or value.strip().isdecimal():
        return value
    parts = re.fullmatch(SIZE_PATTERN, value)
    if parts is None:
        raise ValueError(f"expected bytes, or a whole number with a unit such as 512Ki or 128Mi, found {value[:40]!r}")
    number, unit = parts.groups()
    return int(number) * _SIZE_UNITS[unit]


def is_size(name: str) -> bool:
    """Whether the setting with this name (`review_bytes`, `reviewBytesInFlight`) is a size."""
    return "bytes" in name.lower()


Seconds = Annotated[float, BeforeValidator(duration), Field(ge=0, le=10 * 365 * 86400)]


HelpText = Annotated[str, StringConstraints(min_length=1, max_length=200, pattern=r"^[^\x00-\x1f\x7f-\x9f]*$")]
"""Text for refusals: one line without control characters. It fits into a warning of the API server."""
HelpUrl = Annotated[str, StringConstraints(min_length=1, max_length=200, pattern=r"^https?://[!-;=?-~]+$")]
"""A link for refusals: printable ASCII without spaces and angle brackets."""


class SettingsPart(BaseModel):
    """A mapping of the settings file. Its keys are camelCase, and an unknown key is an error."""

    model_config = ConfigDict(extra="forbid", frozen=True, alias_generator=to_camel, validate_by_name=True, defer_build=True)

    @field_validator("*", mode="before")
    @classmethod
    def _read_sizes_and_empty_sections(cls, value: Any, info: ValidationInfo) -> Any:
        """Convert a size to bytes, and replace null with the default if the field is a section or empty by default.

        YAML reads a section that has only comments as null, and its author means the defaults. For other fields, null is
        passed on, so that pydantic rejects it unless the field is optional. If a forgotten value of `unmatchedImages:` fell
        back to its default, it would silently allow images.
        """
        name = info.field_name or ""
        if value is not None:
            return size(value) if is_size(name) else value
        default = cls.model_fields[name].get_default(call_default_factory=True)
        is_section = isinstance(default, SettingsPart)
        is_empty_by_default = default in ({}, ())
        return default if is_section or is_empty_by_default else None
