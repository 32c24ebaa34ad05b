"""Read a record in the OSV format (https://ossf.github.io/osv-schema/). Members that a feed does not use are not checked."""

import re
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any, Final, NamedTuple

from msgspec import Struct

from controller.base.errors import Code, Invalid
from controller.base.parsing import text_files
from controller.base.parsing.strict_json import json_type
from controller.policy.advisories import ecosystems
from controller.policy.advisories.affected_versions import EVERY_VERSION, MAX_VERSION_LENGTH, Event, Interval, intervals_of
from controller.policy.advisories.entries import Entry, key_of
from controller.policy.advisories.file_format import IDENTIFIER, MAX_KEY_BYTES

MAX_RECORD_BYTES: Final = 32 << 20
MAX_ALIASES: Final = 1000
_MAX_NAME_LENGTH: Final = 512
_MAX_EVENTS: Final = 10_000
_IDENTIFIER: Final = re.compile(IDENTIFIER)
_RANGE: Final = re.compile(r"^[<>=^~]|\*")
_EVENT_NAMES: Final = ("introduced", "fixed", "last_affected", "limit")


class Omission(StrEnum):
    """The reason why a record, or a package in it, is not in the feed."""

    WITHDRAWN = "withdrawn"
    SUPERSEDED = "superseded"
    UNSUPPORTED_ECOSYSTEM = "unsupportedEcosystem"
    ONLY_COMMITS = "onlyCommits"
    NO_VERSIONS = "noVersions"
    NO_PACKAGE = "noPackage"


class LeftOut(NamedTuple):
    """An omission, with the ecosystem if that is not supported."""

    reason: Omission
    ecosystem: str = ""


class Record(Struct, frozen=True, gc=False):
    """The content of a record that a feed uses.

    Attributes:
        id: The identifier.
        modified: The time of the last change, in seconds since 1970.
        withdrawn: The time from which the record does not count; None if it is not withdrawn.
        aliases: Other identifiers of the same vulnerability.
        entries: The affected packages with their keys. The entries have no aliases yet.
        omissions: The reasons why the other packages are left out.
    """

    id: str
    modified: float
    withdrawn: float | None
    aliases: tuple[str, ...]
    entries: tuple[tuple[bytes, Entry], ...]
    omissions: tuple[LeftOut, ...]


def read_record(raw: bytes) -> Record:
    """Read a record from its JSON text.

    Raises:
        Invalid: `InvalidFile` or `LimitExceeded`.
    """
    return record_of(text_files.read_json(raw, "the record", MAX_RECORD_BYTES))


def record_of(document: Any) -> Record:
    """Read a decoded record.

    Raises:
        Invalid: `InvalidFile`, with the member at fault.
    """
    if not isinstance(document, dict):
        raise Invalid(Code.INVALID_FILE, "not an OSV record", expected="a JSON object", found=json_type(document))
    schema = document.get("schema_version")
    if schema is not None and _text(schema, "schema_version").partition(".")[0] != "1":
        raise _wrong("schema_version", "version 1.x of the OSV schema", schema)
    identifier = _identifier(document.get("id"), "id")
    modified = _time(document.get("modified"), "modified")
    withdrawn = None if document.get("withdrawn") is None else _time(document["withdrawn"], "withdrawn")
    aliases = [_identifier(alias, field) for field, alias in _items(document.get("aliases"), "aliases", MAX_ALIASES)]
    entries, omissions = [], []
    for field, affected in _items(document.get("affected"), "affected"):
        result = _read_affected(identifier, _object(affected, field), field)
        if isinstance(result, LeftOut):
            omissions.append(result)
        else:
            entries.append(result)
    return Record(identifier, modified, withdrawn, tuple(aliases), tuple(entries), tuple(dict.fromkeys(omissions)))


def _read_affected(identifier: str, affected: dict[str, Any], field: str) -> tuple[bytes, Entry] | LeftOut:
    """Return the key and the entry for an item of `affected`, or the reason why it is left out."""
    ranges = [(place, _object(item, place)) for place, item in _items(affected.get("ranges"), f"{field}.ranges")]
    has_commits = any(item.get("type") == "GIT" for _, item in ranges)
    if affected.get("package") is None:
        return LeftOut(Omission.ONLY_COMMITS if has_commits else Omission.NO_PACKAGE)
    package = _object(affected["package"], f"{field}.package")
    ecosystem = _text(package.get("ecosystem"), f"{field}.package.ecosystem")
    kind = ecosystems.kind_of(ecosystem)
    if not kind:
        return LeftOut(Omission.UNSUPPORTED_ECOSYSTEM, ecosystem.partition(":")[0])
    name = ecosystems.purl_name(kind, _text(package.get("name"), f"{field}.package.name", _MAX_NAME_LENGTH))
    if name.startswith(("pkg:", "pkg/")):  # it would match nothing
        raise _wrong(f"{field}.package.name", "the name, without the rest of a package URL", package["name"])
    key = key_of(kind, name)
    if len(key) > MAX_KEY_BYTES or (kind == "maven" and "/" not in name.strip("/")):
        raise _wrong(f"{field}.package.name", "GROUP:ARTIFACT" if kind == "maven" else "a shorter name", name)

    listed = [_exact_version(version, place) for place, version in _items(affected.get("versions"), f"{field}.versions")]
    intervals = [interval for place, item in ranges for interval in _read_range(kind, item, place)]
    if EVERY_VERSION in intervals:
        intervals, listed = [EVERY_VERSION], []
    if not intervals and not listed:
        return LeftOut(Omission.ONLY_COMMITS if has_commits else Omission.NO_VERSIONS)
    spelling = ecosystems.spelling(kind, name)
    return key, Entry(identifier, tuple(dict.fromkeys(intervals)), tuple(dict.fromkeys(listed)), (), spelling)


def _read_range(kind: str, item: dict[str, Any], field: str) -> list[Interval]:
    range_type = item.get("type")
    if range_type == "GIT":
        return []
    if range_type not in ("SEMVER", "ECOSYSTEM"):
        raise _wrong(f"{field}.type", "SEMVER, ECOSYSTEM or GIT", range_type)
    events = []
    for place, event in _items(item.get("events"), f"{field}.events", _MAX_EVENTS):
        # A misspelled `fixed` must not be skipped: the range would have no end.
        names = list(_object(event, place))
        if len(names) != 1 or names[0] not in _EVENT_NAMES:
            raise _wrong(place, f"exactly one of {', '.join(_EVENT_NAMES)}", ", ".join(names))
        events.append(Event(names[0], _text(event[names[0]], f"{place}.{names[0]}")))
    if not any(event.name == "introduced" for event in events):
        raise Invalid(Code.INVALID_FILE, "the event `introduced` is missing", field=f"{field}.events")
    return intervals_of(kind, events, is_semantic=range_type == "SEMVER")


def _items(value: Any, field: str, limit: int = MAX_RECORD_BYTES) -> list[tuple[str, Any]]:
    """Return the items of an optional list, each with its field."""
    if value is None:
        return []
    if not isinstance(value, list):
        raise _wrong(field, "a list", value)
    if len(value) > limit:
        raise Invalid(Code.INVALID_FILE, "too long", field=field, expected=f"at most {limit} items", found=str(len(value)))
    return [(f"{field}[{position}]", item) for position, item in enumerate(value)]


def _object(value: Any, field: str) -> dict[str, Any]:
    if not isinstance(value, dict):
        raise _wrong(field, "an object", value)
    return value


def _text(value: Any, field: str, limit: int = MAX_VERSION_LENGTH) -> str:
    text = value.strip() if isinstance(value, str) else ""
    if not 0 < len(text) <= limit or not text.isprintable():
        raise _wrong(field, f"a string of 1 to {limit} printable characters", value)
    return text


def _exact_version(value: Any, field: str) -> str:
    version = _text(value, field)
    if _RANGE.search(version):  # it would match nothing
        raise _wrong(field, "an exact version; a range belongs in `ranges`", value)
    return version


def _identifier(value: Any, field: str) -> str:
    if not isinstance(value, str) or not _IDENTIFIER.fullmatch(value.strip()):
        raise _wrong(field, "an identifier such as MAL-2026-1234", value)
    return value.strip()


def _time(value: Any, field: str) -> float:
    try:
        moment = datetime.fromisoformat(value.upper())
        return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()
    except (AttributeError, ValueError, OverflowError):
        raise _wrong(field, "a time such as 2026-01-31T12:00:00Z", value) from None


def _wrong(field: str, expected: str, value: Any) -> Invalid:
    if value is None:
        return Invalid(Code.INVALID_FILE, "missing", field=field, expected=expected)
    found = repr(value[:80]) if isinstance(value, str) else json_type(value)
    return Invalid(Code.INVALID_FILE, "wrong value", field=field, expected=expected, found=found)
