"""Find policies in subdirectories of `--policy`. Like `kubectl apply -f`, Sigward skips them, so it warns."""

import contextlib
import os
import re
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Final

from controller.base import file_status
from controller.base.units import MIB
from controller.base.wording import first_few
from controller.policy.api.field_types import GROUP
from controller.policy.api.files import SUFFIXES

_MAX_ENTRIES: Final = 10_000
"""Limits the search, because the directory may be a whole repository."""
_MAX_LISTED_FILES: Final = 8
_POLICY_KIND: Final = re.compile(rb"""kind["']?\s*:\s*["']?(Cluster)?TrustPolicy""")


def find_unread(paths: Sequence[Path]) -> list[Path]:
    """Return the policy files below `paths` that are not read: neither the file nor its own directory is in `paths`."""
    given_paths = set(map(os.path.realpath, paths))
    unread = []
    for file in islice(_walk_breadth_first(paths), _MAX_ENTRIES):
        if file.suffix.lower() not in SUFFIXES:
            continue
        is_read = os.path.realpath(file) in given_paths or os.path.realpath(file.parent) in given_paths
        if not is_read and _has_policy(file):
            unread.append(file)
    return unread


def describe_unread(files: Sequence[Path]) -> str:
    """Return a warning that names the files."""
    return f"policies in subdirectories do not apply: {first_few(files, _MAX_LISTED_FILES)}"


def _walk_breadth_first(paths: Sequence[Path]) -> Iterator[Path]:
    """Yield the non-hidden files and directories. Links are followed: a mounted ConfigMap links its subdirectories."""
    queue = deque(paths)
    seen: set[Path] = set()
    while queue:
        path = queue.popleft()
        with contextlib.suppress(OSError):  # a subdirectory must not make the command fail
            if path.is_dir() and (real := path.resolve()) not in seen:
                seen.add(real)
                entries = sorted(entry for entry in path.iterdir() if not entry.name.startswith("."))
                queue += entries
                yield from entries


def _has_policy(file: Path) -> bool:
    """Whether a file seems to hold a policy. Its text is searched and not parsed, so a syntax error does not hide it."""
    with contextlib.suppress(OSError):
        if file_status.is_file(file):
            with file.open("rb") as stream:
                # Removing the zero bytes finds the text in a UTF-16 file, too.
                raw = stream.read(MIB).replace(b"\0", b"")
            return f"{GROUP}/v1".encode() in raw and _POLICY_KIND.search(raw) is not None
    return False
