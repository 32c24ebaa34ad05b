"""Keep the blobs of registries in the user's cache folder, by their digests.

A *search* is one run of `sigward find`. It downloads documents such as SBOMs, which the next search probably needs again.

The cache only saves downloads. The registry is always asked which documents an image has, a file is used only if it has the
digest that the registry lists, and its signature is verified like that of a download. An unusable cache changes no result.
"""

import asyncio
import os
import stat
import tempfile
import threading
from contextlib import suppress
from pathlib import Path
from typing import Final

from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Descriptor, Manifest, SignatureStore, Source
from controller.output.notes import note

_ONLY_OWNER: Final = 0o700


class DocumentCache:
    """Files that are named after their digests, with at most `limit` bytes together. Threads may share it.

    If it is full, it deletes the files that were used longest ago, but none that this search has used. Searches read the
    documents in a similar order. If a search could delete its first files to store its last files, the next search would
    start with misses, and evict the last files before it reaches them.
    """

    def __init__(self, folder: Path, limit: int) -> None:
        """Open the folder, and shrink it to the limit.

        Raises:
            OSError: The folder cannot be used.
        """
        folder.mkdir(mode=_ONLY_OWNER, parents=True, exist_ok=True)
        status = folder.lstat()
        if not stat.S_ISDIR(status.st_mode) or (os.name == "posix" and status.st_uid != os.getuid()):
            raise PermissionError(f"{folder} is a link, or belongs to another user")
        folder.chmod(_ONLY_OWNER)
        self._folder = folder
        self._limit = limit
        self._lock = threading.Lock()
        self._unused = _sizes_by_age(folder)  # the files that this search has not read, and that may be deleted
        self._total = sum(self._unused.values())
        # The limit may be lower than in the last search. Making room for 0 further bytes shrinks the folder to it.
        self._make_room(0)

    def read(self, digest: Digest, limit: int) -> bytes | None:
        """Return the content with this digest, if the cache has it and it has at most `limit` bytes."""
        path = self._path(digest)
        try:
            with path.open("rb") as file:
                content = file.read(min(os.fstat(file.fileno()).st_size, limit))
            if Digest.of(content, digest.algorithm) != digest:
                return None
            # The modification time records the last use, by which later searches choose the files to delete.
            os.utime(path)
        except OSError:
            return None
        with self._lock:
            self._unused.pop(path, None)
        return content

    def write(self, digest: Digest, content: bytes) -> None:
        """Store the content if there is room for it."""
        path = self._path(digest)
        with self._lock, suppress(OSError):
            if path in self._unused:  # it exists, but `read` has not accepted it: it is damaged
                self._delete(path)
            if len(content) > self._limit or not self._make_room(len(content)):
                return
            # `mkstemp` creates a file that only its owner can read. It is renamed when it is complete, so that a search in
            # another process never sees half of it.
            descriptor, name = tempfile.mkstemp(dir=self._folder)
            try:
                with os.fdopen(descriptor, "wb") as file:
                    file.write(content)
                Path(name).replace(path)
            finally:
                Path(name).unlink(missing_ok=True)
            self._total += len(content)

    def _make_room(self, size: int) -> bool:
        """Delete unused files, the oldest first, until `size` further bytes fit. Return whether they do."""
        while self._unused and self._total + size > self._limit:
            self._delete(next(iter(self._unused)))
        return self._total + size <= self._limit

    def _delete(self, path: Path) -> None:
        path.unlink(missing_ok=True)
        self._total -= self._unused.pop(path)

    def _path(self, digest: Digest) -> Path:
        return self._folder / f"{digest.algorithm}-{digest.hex}"


def _sizes_by_age(folder: Path) -> dict[Path, int]:
    """Return the sizes of the files. The file that was used longest ago comes first."""
    files = []
    for path in folder.iterdir():
        with suppress(FileNotFoundError):  # another search has deleted it
            status = path.lstat()
            if stat.S_ISREG(status.st_mode):
                files.append((status.st_mtime, path, status.st_size))
    return {path: size for _, path, size in sorted(files)}


class CachingSource:
    """A `Source` that reads blobs from the cache. It passes the remaining requests on."""

    def __init__(self, source: Source, cache: DocumentCache) -> None:
        self._source = source
        self._cache = cache

    async def blob(self, repository: Repository, descriptor: Descriptor, *, limit: int) -> bytes:
        """Return a blob from the cache, or download and store it."""
        # The descriptor has the content inline, so there is no download to save.
        if descriptor.data is not None:
            return await self._source.blob(repository, descriptor, limit=limit)
        content = await asyncio.to_thread(self._cache.read, descriptor.digest, limit)
        if content is None:
            content = await self._source.blob(repository, descriptor, limit=limit)
            await asyncio.to_thread(self._cache.write, descriptor.digest, content)
        return content

    @property
    def scope(self) -> str:
        """Identifies the registries and their credentials."""
        return self._source.scope

    def scope_of(self, repository: Repository) -> str:
        """Return the scope that the wrapped source has for a repository."""
        return self._source.scope_of(repository)

    async def resolve(self, reference: Reference) -> Manifest:
        """Ask the registry for the manifest of an image."""
        return await self._source.resolve(reference)

    async def resolve_tag(self, reference: Reference) -> Manifest | Digest:
        """Ask the registry for the digest of a tag."""
        return await self._source.resolve_tag(reference)

    async def manifest(self, repository: Repository, name: Digest | str) -> Manifest | None:
        """Ask the registry for a manifest."""
        return await self._source.manifest(repository, name)

    async def referrers(self, repository: Repository, digest: Digest) -> tuple[Descriptor, ...]:
        """Ask the registry for the referrers of an image."""
        return await self._source.referrers(repository, digest)

    def signature_stores(self, repository: Repository) -> tuple[SignatureStore, ...]:
        """Return the stores of OpenPGP signatures."""
        return self._source.signature_stores(repository)


def with_cache(source: Source, limit: int) -> Source:
    """Return the source with a cache of `limit` bytes. If the folder cannot be used, say so and return the source."""
    try:
        configured = Path(os.environ.get("XDG_CACHE_HOME", ""))
        base = configured if configured.is_absolute() else Path.home() / ".cache"
        return CachingSource(source, DocumentCache(base / "sigward" / "documents", limit))
    except (OSError, RuntimeError) as error:  # `RuntimeError`: the user has no home folder
        note(f"documents are not cached: {error}")
        return source
