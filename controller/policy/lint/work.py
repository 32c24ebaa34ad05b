"""A limit for the work of `lint` in a cluster. Tenants write policies, and comparing their patterns could take hours.

`ClusterLint` runs the rules inside `limited`, and the expensive rules call `spend`. The remaining steps are in a context
variable, so that they need not be passed through every rule.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from controller.base.errors import Code, Undecided

_REMAINING_STEPS: Final = ContextVar[int | None]("lint steps", default=None)


@contextmanager
def limited(steps: int) -> Iterator[None]:
    """Allow this number of steps within the context. A step takes about a microsecond."""
    token = _REMAINING_STEPS.set(steps)
    try:
        yield
    finally:
        _REMAINING_STEPS.reset(token)


def spend(steps: int) -> None:
    """Count work before it is done. Outside of `limited` there is no limit.

    Raises:
        Undecided: With the code `LimitExceeded`, if fewer than `steps` steps are left.
    """
    remaining_steps = _REMAINING_STEPS.get()
    if remaining_steps is None:
        return
    if remaining_steps < steps:
        raise Undecided(Code.LIMIT_EXCEEDED, "not every rule of lint was checked (limits.lintSteps); run sigward lint")
    _REMAINING_STEPS.set(remaining_steps - steps)
