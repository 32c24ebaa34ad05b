"""Sends one `Refused` notification for all the attempts of a controller to create the same object."""

import hashlib
import time
from collections.abc import Callable, Mapping
from typing import Any, Final

from cachetools import TTLCache

from controller.gate.admission.review import Operation, Review

_QUIET_SECONDS: Final = 600.0
_REMEMBERED: Final = 4096


class RepeatedRefusals:
    """Remembers a hash of each recent refusal of a controller. A full table forgets the oldest."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._sent: TTLCache[bytes, None] = TTLCache(_REMEMBERED, _QUIET_SECONDS, clock)

    def notify_once(self, review: Review, line: Mapping[str, Any], notify: Callable[[str, Mapping[str, Any]], bool]) -> None:
        """Pass the audit line to `notify`, unless it has recently accepted the same refusal of this controller."""
        key = _key(review, line)
        if key not in self._sent and notify("Refused", line) and key:
            self._sent[key] = None


def _key(review: Review, line: Mapping[str, Any]) -> bytes | None:
    """Return what the retries have in common, although each has another name; None unless a controller creates an object."""
    metadata = (review.object or {}).get("metadata")
    owners = metadata.get("ownerReferences") if isinstance(metadata, dict) else None
    if review.operation is not Operation.CREATE or not isinstance(owners, list):
        return None
    controllers = [each for each in owners if isinstance(each, dict) and each.get("controller") is True]
    images = [(each["image"], each["digest"]) for each in line["images"]]
    refusal = review.namespace, review.user, review.kind, controllers, images, line.get("message")
    return hashlib.sha256(ascii(refusal).encode()).digest() if controllers else None
