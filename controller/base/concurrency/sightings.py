"""Which response of a registry is the newest, if requests for the same thing overlap (law 2).

Neither their starts nor their ends tell that: a response may be slow, and a request may be repeated after an error. So a
response is *certain* only if no different response has arrived since it was requested. All times are POSIX seconds.
"""

from collections.abc import Hashable

from msgspec import Struct


class Sighting(Struct, frozen=True, gc=False):
    """The response that has arrived last.

    Attributes:
        content: Identifies what it says.
        time: When it arrived.
        other_time: When a different response last arrived; 0 if never.
        is_certain: Whether it is known to be newer than all different responses.
    """

    content: Hashable
    time: float
    other_time: float = 0.0
    is_certain: bool = True


def next_sighting(last: Sighting | None, content: Hashable, asked_at: float, now: float) -> Sighting:
    """Return the sighting of a response that was requested at `asked_at`, and has just arrived."""
    if last is None or last.time > now:  # from the future: the clock was set back
        return Sighting(content, now)
    if content != last.content:
        return Sighting(content, now, last.time, is_certain=asked_at >= last.time)
    return Sighting(content, now, last.other_time, is_certain=last.is_certain or asked_at >= last.other_time)
