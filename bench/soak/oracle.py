"""The responses that a request may get. They follow from what the soak signed and changed, without any code of Sigward."""

import math
from collections.abc import Container, Sequence
from typing import Final, NamedTuple

GRACE: Final = 2.0
"""Seconds until a changed policy must be in force, and until a registry's fault must have no more effect."""


class Image(NamedTuple):
    """`repository:tag@digest`, and the name of the key that signed it; empty for an unsigned image."""

    name: str
    signer: str


class Oracle:
    """Starts with the trusted signers. All times are seconds of one clock."""

    def __init__(self, *signers: str) -> None:
        self._policies = [(-math.inf, frozenset(signers))]
        self._faults: list[tuple[float, float]] = []
        self._always_trusted = frozenset(signers)

    def trust(self, now: float, *signers: str) -> None:
        self._policies.append((now, frozenset(signers)))
        self._always_trusted &= frozenset(signers)

    def fault(self, start: float, end: float) -> None:
        """Note that the registry fails. Faults do not overlap."""
        self._faults.append((start, end))

    def verdicts(self, images: Sequence[Image], sent: float, answered: float, admitted: Container[Image] = ()) -> set[bool]:
        """Return the correct values of `allowed` for a Pod.

        One version of the policy applies to all images. A fault never excuses an admission. It excuses a denial, unless the
        replica had `admitted` every image before, and none of them has failed since.
        """
        signers, correct = {image.signer for image in images}, set()
        for since, trusted in reversed(self._policies):
            if since <= answered:
                correct.add(signers <= trusted)
            if since <= sent - GRACE:
                break
        if self._has_fault(sent, answered):
            is_bridged = signers <= self._always_trusted and all(image in admitted for image in images)
            return correct if is_bridged else correct | {False}
        return correct

    def may_pin(self, image: Image, pinned: Sequence[str], sent: float, answered: float) -> bool:
        """Return whether `/mutate` may write these names for the tag of an image."""
        return list(pinned) == [image.name] or (not pinned and self._has_fault(sent, answered))

    def _has_fault(self, sent: float, answered: float) -> bool:
        return next((sent <= end + GRACE for start, end in reversed(self._faults) if start <= answered), False)
