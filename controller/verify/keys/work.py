"""Limits the work of verifying signatures.

An attacker chooses how many signatures a piece of evidence has, and by which keys. So the work is counted.

The unit is an ECDSA P-256 verification, about a tenth of a millisecond. Code that verifies a signature calls `spend_work`.
A caller that evaluates evidence sets the limit with `limit_work`. Without a limit nothing is counted, for example for keys
that a user tries on the command line.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Refused
from controller.base.units import KIB, MIB


class Effort(Struct):
    """The work for a piece of evidence so far (`spent`), and its `limit`."""

    limit: int
    spent: int = 0

    @property
    def exceeded(self) -> bool:
        """Whether the verification stopped at the limit. The verification may then report a misleading error."""
        return self.spent > self.limit


_current_effort: Final[ContextVar[Effort | None]] = ContextVar("effort", default=None)


@contextmanager
def limit_work(limit: int) -> Iterator[Effort]:
    """Limit and count the work inside the `with` block."""
    effort = Effort(limit)
    token = _current_effort.set(effort)
    try:
        yield effort
    finally:
        _current_effort.reset(token)


def hashing_work(length: int) -> int:
    """Return the work of hashing `length` bytes.

    Hashing 64 KiB takes as long as a verification, so the first 256 KiB cost up to 4 units. Larger payloads are verified in
    threads, where they delay other requests less, and add only 1 unit per MiB. A document of 64 MiB thus costs 68 units.
    The default limit of 4,096 units (`limits.verifications`) then allows trying 30 trusted keys on one signature of it. It
    does not allow that for each of the 16 signatures that a DSSE envelope may have.
    """
    return min(length // (64 * KIB), 4) + length // MIB


def spend_work(cost: int) -> None:
    """Count `cost` before a verification.

    Raises:
        Refused: `LimitExceeded` above the limit. Every later call raises it again, so that nothing more is verified.
    """
    effort = _current_effort.get()
    if effort is None:
        return
    effort.spent += cost
    if effort.exceeded:
        raise Refused(
            Code.LIMIT_EXCEEDED,
            "the evidence needs too many signature verifications (limits.verifications)",
            expected=f"at most {effort.limit}, counted as ECDSA P-256",
        )
