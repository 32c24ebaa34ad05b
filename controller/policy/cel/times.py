"""The parts of timestamps and durations (cel-spec, langdef.md, "Date/Time Functions" and "Timezones").

`GETTERS` has the methods for `operations`, such as `now.getHours('Europe/Berlin')`. As CEL defines it, the month and the
days of the month, week and year count from 0, and only `getDate` from 1. Sunday is day 0.
"""

import re
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta, timezone, tzinfo
from functools import cache, partial
from importlib import resources
from typing import Any, Final
from zoneinfo import ZoneInfo

from controller.policy.cel.budget import StepBudget
from controller.policy.cel.values import SECOND, Duration, EvaluationError, Timestamp, undefined

_OFFSET: Final = re.compile(r"([+-]?)([01]?[0-9]|2[0-3]):([0-5][0-9])")
_ZONE_STEPS: Final = 10
_TIMESTAMP_PARTS: Final[Mapping[str, Callable[[datetime], int]]] = {
    "getFullYear": lambda moment: moment.year,
    "getMonth": lambda moment: moment.month - 1,
    "getDate": lambda moment: moment.day,
    "getDayOfMonth": lambda moment: moment.day - 1,
    "getDayOfWeek": lambda moment: moment.isoweekday() % 7,
    "getDayOfYear": lambda moment: moment.timetuple().tm_yday - 1,
    "getHours": lambda moment: moment.hour,
    "getMinutes": lambda moment: moment.minute,
    "getSeconds": lambda moment: moment.second,
    "getMilliseconds": lambda moment: moment.microsecond // 1000,
}
_DURATION_PARTS: Final[Mapping[str, Callable[[int], int]]] = {
    "getHours": lambda nanoseconds: nanoseconds // (3600 * SECOND),
    "getMinutes": lambda nanoseconds: nanoseconds // (60 * SECOND),
    "getSeconds": lambda nanoseconds: nanoseconds // SECOND,
    "getMilliseconds": lambda nanoseconds: nanoseconds % SECOND // 1_000_000,
}
"""Hours, minutes and seconds measure the whole duration (`2h` has 120 minutes). Milliseconds are only the fraction."""


def find_zone(name: str) -> tzinfo | None:
    """Return the time zone for a name of the IANA database or an offset such as `-08:00`; None if there is none.

    The rules come from the package `tzdata` and never from the system, so that the CLI and the webhook agree.
    """
    if not name:
        return UTC
    if offset_match := _OFFSET.fullmatch(name):
        sign, hours, minutes = offset_match.groups()
        offset = timedelta(hours=int(hours), minutes=int(minutes))
        return timezone(-offset if sign == "-" else offset)
    return _load_zone(name) if name in _zone_names() else None


@cache
def _zone_names() -> frozenset[str]:
    return frozenset((resources.files("tzdata") / "zones").read_text(encoding="ascii").split())


@cache
def _load_zone(name: str) -> ZoneInfo:
    with (resources.files("tzdata") / "zoneinfo" / name).open("rb") as file:
        return ZoneInfo.from_file(file, name)


def _to_local_time(time: Timestamp, name: str) -> datetime:
    zone = find_zone(name)
    if zone is None:
        raise EvaluationError("an unknown time zone")
    try:
        return time.moment.astimezone(zone)
    except OverflowError:
        raise EvaluationError("a time outside the years 1 to 9999") from None


def _get_part(function: str, budget: StepBudget, *arguments: Any) -> int:
    """Run the getter `function` on a timestamp, on a timestamp in a time zone, or on a duration."""
    match arguments:
        case [Timestamp() as time]:
            return _TIMESTAMP_PARTS[function](time.moment)
        case [Timestamp() as time, str(zone)]:
            budget.spend(_ZONE_STEPS)
            return _TIMESTAMP_PARTS[function](_to_local_time(time, zone))
        case [Duration(nanoseconds=length)] if function in _DURATION_PARTS:
            # Round towards zero: -90 minutes have -1 hour, where Python's `//` would give -2.
            part = _DURATION_PARTS[function](abs(length))
            return -part if length < 0 else part
        case _:
            raise undefined(function, *arguments)


GETTERS: Final[Mapping[str, Callable[..., int]]] = {function: partial(_get_part, function) for function in _TIMESTAMP_PARTS}
