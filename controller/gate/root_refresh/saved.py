"""Trusted roots on disk: after a restart, the controller uses the root that it fetched last.

Only the controller writes this directory. Every root in it was verified before it was written. The directory also contains
the TUF metadata seen so far, so that a mirror cannot return to an older version.

The directory holds the root in two files, which are usually equal: `TARGET`, written by the TUF library, and `_LAST_GOOD`,
written by `save_last_good`.
"""

import logging
import os
from pathlib import Path
from typing import Final

from msgspec import Struct

from controller.base.errors import Invalid
from controller.base.settings import Limits
from controller.verify.roots.trusted_root import TrustedRoot
from controller.verify.roots.trusted_root_json import parse

TARGET: Final = "trusted_root.json"
"""The file that the TUF library downloads. Its signatures are verified, but its content may be no valid trusted root."""
_LAST_GOOD: Final = "last_good.json"
"""A copy of the last `TARGET` with valid content."""
_LOG: Final = logging.getLogger("sigward.roots")


class StoredRoot(Struct, frozen=True):
    """A trusted root from disk. `confirmed` is the modification time of its file (POSIX seconds)."""

    root: TrustedRoot
    confirmed: float


def folder_of(base: Path, name: str) -> Path:
    """Return the directory for a mirror. Special characters in `name` are escaped."""
    return base / "".join(map(_escaped, name))


def _escaped(letter: str) -> str:
    return letter if letter.isalnum() or letter in "-_" else f"%{ord(letter):x}"


def save_last_good(folder: Path, raw: bytes) -> None:
    """Save a root as `_LAST_GOOD`. Call this after every fetch that returned a valid root.

    If the mirror later publishes an invalid root, the TUF library overwrites `TARGET` with it, but this copy survives. If
    the directory cannot be written, a warning is logged and nothing is saved.
    """
    temporary = folder / f"{_LAST_GOOD}.{os.getpid()}"  # several commands may share the directory
    try:
        folder.mkdir(parents=True, exist_ok=True)
        temporary.write_bytes(raw)
        temporary.replace(folder / _LAST_GOOD)
    except OSError as error:
        _LOG.warning("%s cannot be written: %s", folder / _LAST_GOOD, error.strerror)


def read_stored(folder: Path, name: str, limits: Limits) -> StoredRoot | None:
    """Return the root in `TARGET`, or else the root in `_LAST_GOOD`; None if neither file holds a valid root.

    The controller starts with this root, and then refreshes it. `confirmed` may be earlier than the last fetch, because the
    TUF library writes `TARGET` only when its content has changed.
    """
    return _read(folder / TARGET, name, limits) or _read(folder / _LAST_GOOD, name, limits)


def read_last_fetched(folder: Path, name: str, limits: Limits) -> StoredRoot | None:
    """Return the root in `_LAST_GOOD`; None if that file is missing or invalid.

    The command line decides by the age of this root whether to fetch it again. `confirmed` is the time of the last
    successful fetch, because every such fetch writes `_LAST_GOOD`.
    """
    return _read(folder / _LAST_GOOD, name, limits)


def _read(path: Path, name: str, limits: Limits) -> StoredRoot | None:
    try:
        with path.open("rb") as file:
            # One byte more than the limit lets `parse` notice that the file is too large.
            raw = file.read(limits.trusted_root_bytes + 1)
        return StoredRoot(parse(raw, name, limits), path.stat().st_mtime)
    except FileNotFoundError:
        return None
    except (OSError, Invalid) as error:
        _LOG.warning("%s of trusted root %s cannot be used: %s", path.name, name, error)
        return None


def latest_validity_start(root: TrustedRoot) -> float:
    """Return the latest time (POSIX seconds) at which a log or an authority of the root became valid.

    A trusted root has no version number. But later versions add logs and authorities and remove none, so this time tells
    which of two versions is newer.
    """
    groups = (root.logs, root.ct_logs, root.authorities, root.timestamp_authorities)
    windows = (member.window for group in groups for member in group)
    return max((window.start or 0.0 for window in windows), default=0.0)
