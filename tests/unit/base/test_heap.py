"""The tuning of the allocator must never fail the parsing of a long payload."""

import ctypes
from collections.abc import Iterator

import pytest

from controller.base.concurrency import heap


@pytest.fixture
def _forgets_the_library() -> Iterator[None]:
    heap._glibc.cache_clear()
    heap.keep_freed_memory.cache_clear()
    yield
    heap._glibc.cache_clear()
    heap.keep_freed_memory.cache_clear()


@pytest.mark.usefixtures("_forgets_the_library")
async def test_a_c_library_without_the_functions_of_glibc_is_left_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    """Alpine's musl can be opened as `libc.so.6`, and has no `mallopt`."""
    monkeypatch.setattr(ctypes, "CDLL", lambda _name: object())
    trimmer = heap.HeapTrimmer()
    trimmer.note_long_payload()
    trimmer.close()
    assert heap._glibc() is None
