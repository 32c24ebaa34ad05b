"""The log of a process and the audit log, both as lines of JSON."""

import json
import logging
import time
from collections.abc import Callable, Mapping
from contextvars import ContextVar
from typing import Any, Final, TextIO

import msgspec

from controller.base.json_text import escape_controls
from controller.base.model.validity import format_time

REQUEST_UID: Final[ContextVar[str]] = ContextVar("request_uid", default="")
"""The uid of the current admission request. Log lines contain it."""


class JsonFormatter(logging.Formatter):
    """Formats a record as a JSON object. The fields of `extra={"fields": {...}}` are added to it."""

    def format(self, record: logging.LogRecord) -> str:
        """Return `record` as a single line."""
        line: dict[str, Any] = {
            "time": format_time(record.created, "milliseconds"),
            "level": record.levelname,
            "logger": record.name,
            "message": record.getMessage(),
        }
        uid = REQUEST_UID.get()
        if uid:
            line["uid"] = uid
        fields = getattr(record, "fields", None)
        if isinstance(fields, Mapping):
            line.update(fields)
        if record.exc_info:
            line["traceback"] = self.formatException(record.exc_info)
        return escape_controls(json.dumps(line, default=str, ensure_ascii=False))


def log_to(stream: TextIO, level: int = logging.INFO) -> None:
    """Write all log records of this process to `stream` as JSON lines."""
    handler = logging.StreamHandler(stream)
    handler.setFormatter(JsonFormatter())
    root = logging.getLogger()
    root.handlers[:] = [handler]
    root.setLevel(level)


class AuditLog:
    """Writes a JSON line for every decision. It does not use the logging module, which is too slow for every admission.

    Args:
        stream: Receives the lines.
        clock: Returns POSIX seconds.
    """

    def __init__(self, stream: TextIO, clock: Callable[[], float] = time.time) -> None:
        self._stream = stream
        self._clock = clock
        self._encoder = msgspec.json.Encoder()

    def write(self, record: Mapping[str, Any]) -> None:
        """Write `record` after the time and the name of the logger."""
        line = {"time": format_time(self._clock(), "milliseconds"), "logger": "sigward.audit", **record}
        self._stream.write(escape_controls(self._encoder.encode(line).decode()) + "\n")
        self._stream.flush()
