"""The messages between a replica and its worker process, and the socket that carries them.

The worker parses long in-toto statements, such as SBOMs, for a replica of the webhook. The parsed predicate stays in the
worker, which holds one at a time. So the replica sends a `ParseRequest`, then an `ApplyRequest` for every check of the
predicate, and finally a `DropRequest`.

Messages are pickled. That is safe because both ends are the same program, and the socket has no address.
"""

import socket
import struct
from collections.abc import Callable
from typing import Any, Final

from msgspec import Struct

from controller.base.settings import Limits

_LENGTH_BYTES: Final = 8


class ParseRequest(Struct, frozen=True):
    """Parse a statement, and keep its predicate. The response is the `Statement` without predicate, or None for an error."""

    payload: bytes
    limits: Limits


class ApplyRequest(Struct, frozen=True):
    """Call a function with the kept predicate. The response is its result, or None for an error."""

    function: Callable[[Any], object]


class DropRequest(Struct, frozen=True):
    """Drop the kept predicate. There is no response."""


class Channel:
    """An end of the socket. Sending and receiving raise `OSError` or `EOFError` if the peer is gone or takes too long."""

    def __init__(self, end: socket.socket, timeout_seconds: int) -> None:
        # With the kernel's timeouts, a long payload is sent in one system call. `settimeout` would send it in pieces, and
        # the thread would wait for the interpreter's lock after every piece.
        timeval = struct.pack("ll", timeout_seconds, 0)
        end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDTIMEO, timeval)
        end.setsockopt(socket.SOL_SOCKET, socket.SO_RCVTIMEO, timeval)
        self._socket = end

    def fileno(self) -> int:
        """Return the file descriptor, for `select`."""
        return self._socket.fileno()

    def send(self, pickled: bytes) -> None:
        """Send the length of a message, and the message."""
        self._socket.sendall(len(pickled).to_bytes(_LENGTH_BYTES))
        self._socket.sendall(pickled)

    def receive(self) -> bytes:
        """Wait for the next message, and return it still pickled."""
        return self._receive_exactly(int.from_bytes(self._receive_exactly(_LENGTH_BYTES)))

    def close(self) -> None:
        """Close the socket."""
        self._socket.close()

    def _receive_exactly(self, length: int) -> bytes:
        received = b""
        while len(received) < length:
            piece = self._socket.recv(length - len(received), socket.MSG_WAITALL)
            if not piece:
                raise EOFError
            received += piece
        return received
