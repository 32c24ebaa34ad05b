"""Tests of paths that raise `OSError` if the result is unknown, such as in a directory that may not be read.

Since Python 3.14, the methods of `Path` return False then, so an unreadable file would look absent.
"""

import errno
import stat
from pathlib import Path


def exists(path: Path) -> bool:
    """Whether the path leads to anything."""
    return _mode(path) != 0


def is_file(path: Path) -> bool:
    """Whether the path leads to a regular file."""
    return stat.S_ISREG(_mode(path))


def _mode(path: Path) -> int:
    try:
        return path.stat().st_mode
    except ValueError:  # a null character
        return 0
    except OSError as error:
        if error.errno not in {errno.ENOENT, errno.ENOTDIR, errno.ELOOP}:
            raise
        return 0
