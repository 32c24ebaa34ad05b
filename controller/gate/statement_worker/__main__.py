"""The worker process, which parses long in-toto statements for a webhook process (the *replica*).

Its standard input is the socket to the replica. It holds the predicate of one statement at a time. The requests are:

- `ParseRequest`: parse a statement, keep its predicate, and respond with the rest of the statement;
- `ApplyRequest`: call a function, such as a policy's check, with the kept predicate, and respond with the result;
- `DropRequest`: free the predicate. There is no response.

The worker exits when the replica closes the socket, or sends nothing for `_IDLE_SECONDS`.
"""

import gc
import importlib
import pickle
import socket
import sys
from contextlib import suppress
from typing import Any, Final

from controller import __version__
from controller.base.concurrency.heap import keep_freed_memory
from controller.base.structs import replace
from controller.gate.statement_worker.channel import ApplyRequest, Channel, ParseRequest
from controller.verify.formats import statement

_IDLE_SECONDS: Final = 30
_USUAL_MODULES: Final = (
    "controller.policy.predicates.content_check",
    "controller.policy.predicates.described_image",
    "controller.policy.predicates.sbom.check",
)
"""Modules that most requests need. They are imported before the worker reports that it is ready."""
_GC_THRESHOLD: Final = 1_000_000
"""New objects between two garbage collections. Decoded JSON has no cycles, so a collection would free nothing."""


class RequestServer:
    """Handles the requests of `channel.py`."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._predicate: Any = None

    def serve(self) -> None:
        """Send the version as the sign of readiness, and handle requests until the channel raises an error."""
        self._channel.send(pickle.dumps(__version__))
        while True:
            request = pickle.loads(self._channel.receive())  # noqa: S301 - only the replica has the other end
            if isinstance(request, ParseRequest | ApplyRequest):
                self._channel.send(self._pickled_answer(request))
            else:  # a `DropRequest`
                self._predicate = None

    def _pickled_answer(self, request: ParseRequest | ApplyRequest) -> bytes:
        try:
            if isinstance(request, ApplyRequest):
                return pickle.dumps(request.function(self._predicate))
            parsed = statement.parse(request.payload, request.limits)
            self._predicate = parsed.predicate
            return pickle.dumps(replace(parsed, predicate=None))
        except Exception:  # noqa: BLE001 - the replica repeats the step, and handles the error as without a worker
            return pickle.dumps(None)


def main() -> None:
    """Serve the replica."""
    gc.set_threshold(_GC_THRESHOLD)
    for name in _USUAL_MODULES:
        importlib.import_module(name)
    gc.freeze()
    keep_freed_memory()
    with socket.socket(fileno=sys.stdin.fileno()) as end, suppress(OSError, EOFError):
        RequestServer(Channel(end, _IDLE_SECONDS)).serve()


if __name__ == "__main__":
    main()
