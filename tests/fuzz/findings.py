"""Runs a target on an input, and records what no parser may do."""

import hashlib
import signal
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Final

from controller.base.errors import STOP_EXCEPTIONS, Invalid, Refused

SECONDS_PER_INPUT: Final = 2.0
"""CPU time, so that a busy machine causes no finding."""


class TooSlow(BaseException):
    """An input took more than its CPU time. It is not an `Exception`, so that no parser catches it."""


class Findings:
    """A directory with an input and a traceback for each kind of failure. The search goes on after a failure."""

    def __init__(self, folder: Path, seconds: float = SECONDS_PER_INPUT) -> None:
        self._folder = folder
        self._seconds = seconds

    def run(self, read: Callable[[bytes], object], data: bytes) -> None:
        signal.signal(signal.SIGPROF, _interrupt)
        try:
            try:
                signal.setitimer(signal.ITIMER_PROF, self._seconds)
                read(data)
            except (Invalid, Refused) as error:
                str(error).encode()  # the message goes into logs and responses
            finally:
                signal.setitimer(signal.ITIMER_PROF, 0)
        except STOP_EXCEPTIONS:
            raise
        except BaseException as error:  # noqa: BLE001 - a panic of native code is a finding, too
            self._record(error, data)

    def _record(self, error: BaseException, data: bytes) -> None:
        # Failures are of the same kind if they have the same class, and come from the same line.
        last = traceback.extract_tb(error.__traceback__)[-1]
        place = hashlib.sha256(f"{last.filename}:{last.lineno}".encode()).hexdigest()[:8]
        path = self._folder / f"{type(error).__name__}-{place}"
        if not path.exists():
            path.write_bytes(data)
            path.with_suffix(".txt").write_text("".join(traceback.format_exception(error)), errors="backslashreplace")


def _interrupt(*_: object) -> None:
    raise TooSlow
