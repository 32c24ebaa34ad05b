"""The workloads that may be refused, because an image of their next Pod is not known for certain (ADR 0110)."""

from collections.abc import Collection, Sequence
from typing import Final

from msgspec import Struct

from controller.json_models.output_models import LeftOut, PossibleRefusal
from controller.messages.sanitize import clean

KINDS_WITHOUT_DENIAL: Final = frozenset({"StatefulSet", "DaemonSet", "Job"})
"""These kinds quote no denial in their status."""
NAMED_WITHOUT_PODS: Final = 8
_LONGEST_TEXT: Final = 512
_MAX_NOTES: Final = 10
_ADVICE: Final = "check which image the Pod's owner or the injecting webhook names, and replace it there"


class WithoutPods(Struct, frozen=True):
    """The workloads of a namespace for `without_pods_note`: their number, and the first ones as `Kind namespace/name`."""

    count: int
    first: tuple[str, ...]


def possible_refusal(namespace: str, workload: str, owner: str, image: str, why: str) -> PossibleRefusal:
    """Return an entry whose texts are safe to store and to print."""
    return PossibleRefusal(
        namespace, clean(workload, _LONGEST_TEXT), owner, clean(image, _LONGEST_TEXT), clean(why, _LONGEST_TEXT)
    )


def as_notes(entries: Sequence[PossibleRefusal], omitted: int = 0) -> list[LeftOut]:
    """Return notes, which change no exit status. `omitted` counts additional entries."""
    notes = [
        (f"the next Pod of {each.workload} in {each.namespace}, which may be refused for {each.image}: {each.why}", _ADVICE)
        for each in entries[:_MAX_NOTES]
    ]
    if more := len(entries) - len(notes) + omitted:
        notes.append((f"{more} more that may be refused", "see `mayBeRefused` in the JSON output"))
    return [LeftOut("Workloads", message, advice, file="", incomplete=False) for message, advice in notes]


def without_pods_note(titles: Collection[str], count: int = 0) -> list[LeftOut]:
    """Return a note on the workloads of `KINDS_WITHOUT_DENIAL` that want Pods and have none, although no known image fails.

    `count` is their number if `titles` has only the first ones.
    """
    if not titles:
        return []
    named = sorted(titles)[:NAMED_WITHOUT_PODS]
    more = max(count, len(titles)) - len(named)
    message = f"the injected containers of workloads that want Pods and have none: {', '.join(named)}"
    message += f" and {more} more" if more else ""
    return [LeftOut("Workloads", message, "look for the Event FailedCreate", file="", incomplete=False)]
