"""The content of the notification `RefusalAhead`."""

from collections.abc import Iterable, Sequence
from typing import Any, Final

from controller.base.model.validity import format_time
from controller.base.wording import counted, joined
from controller.messages.deadlines import Announcement, outlook

MAX_NAMED: Final = 20
"""How many deadlines a notification names, each with its workload and image, and how many findings."""


class RefusalAhead:
    """A notification that stands for deadlines of one namespace, owner and cause. It explains the first of them."""

    def __init__(self, deadlines: Sequence[Announcement]) -> None:
        self._deadlines = deadlines
        self.named = deadlines[:MAX_NAMED]
        self.findings = _distinct(name for each in self.named for name in each.findings)[:MAX_NAMED]

    def fields(self, now: float) -> dict[str, Any]:
        """Return the fields of the JSON body."""
        first = self.named[0]
        objects, images = _distinct(each.workload for each in self.named), _distinct(each.image for each in self.named)
        omitted = {
            "workload": len({each.workload for each in self._deadlines}) - len(objects),
            "image": len({each.image for each in self._deadlines}) - len(images),
            "finding": len({name for each in self._deadlines for name in each.findings}) - len(self.findings),
        }
        return {
            "namespace": first.namespace,
            "owner": first.owner,
            "at": format_time(first.at),
            "urgent": first.is_urgent(now),
            "idle": first.is_idle,
            "cause": first.cause,
            "object": first.workload,
            "image": first.image,
            "objects": objects,
            "images": images,
            "findings": self.findings,
            "omittedObjects": omitted["workload"],
            "omittedImages": omitted["image"],
            "omittedFindings": omitted["finding"],
            "message": self._message([counted(count, f"more {noun}") for noun, count in omitted.items() if count]),
        }

    def _message(self, omitted: Sequence[str]) -> str:
        first, *others = self.named
        owner = f" (owner {first.owner})" if first.owner else ""
        sentences = [f"{first.workload}{owner} {outlook(first)}", f"Image: {first.image}", f"Next: {first.next}"]
        if self.findings != list(first.findings[:1]):  # the cause names that one
            sentences.append(f"Findings to resolve: {', '.join(self.findings)}")
        if others:
            affected = (f"{each.workload} ({each.image}, from {format_time(each.at)})" for each in others)
            sentences.append(f"Also affected: {', '.join(affected)}")
        if omitted:
            sentences.append(
                f"Not named here: {joined(omitted)}. `sigward verify --running -n {first.namespace}` lists all "
                "workloads and images, and `sigward explain IMAGE` their findings"
            )
        return ". ".join(sentences)


def _distinct(names: Iterable[str]) -> list[str]:
    return list(dict.fromkeys(names))
