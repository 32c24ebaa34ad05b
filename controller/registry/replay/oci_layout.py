"""Reads images and signatures from a directory instead of a registry (image specification, "OCI Image Layout").

The content is not trusted: digests are checked, and documents are read strictly. The directory may
come from an untrusted archive. So only regular files are read, and no symbolic link below the root is followed.
"""

import asyncio
import errno
import os
import stat
from pathlib import Path
from typing import Final

from controller.base.errors import Code, Invalid, Refused, Undecided
from controller.base.model import media_types
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Descriptor, Manifest, SignatureStore
from controller.base.parsing import strict_json
from controller.base.settings import Limits
from controller.registry.manifests import fallback_tag, over_limit, read_listing, read_manifest

REF_NAME: Final = "org.opencontainers.image.ref.name"
"""The annotation in index.json with the tag of an entry, or with its whole reference if the layout holds several images."""
_CONTAINERD_NAME: Final = "io.containerd.image.name"
_VERSION: Final = "1.0.0"
_MAX_MARKER_BYTES: Final = 1024
"""The size limit for the file `oci-layout`, which marks a directory as a layout."""


class LayoutSource:
    """Implements the protocol `Source` for a directory with `oci-layout`, `index.json` and `blobs/`."""

    def __init__(self, root: Path, limits: Limits) -> None:
        """Check that `root` is a layout of a supported version.

        Raises:
            Invalid: `InvalidFile`.
        """
        if not hasattr(os, "O_DIRECTORY"):
            raise Invalid(Code.INVALID_FILE, f"reading {root} needs Linux or macOS; on Windows, run the command in WSL")
        self._root = root.absolute()
        self._limits = limits
        try:
            marker = self._read(("oci-layout",), _MAX_MARKER_BYTES, "limits.manifestBytes")
            document = strict_json.read_object(marker or b"", "oci-layout", limit=_MAX_MARKER_BYTES)
            version = strict_json.string_member(document, "imageLayoutVersion", "oci-layout")
        except (Refused, Undecided) as error:
            problem = str(error.reason) if (self._root / "oci-layout").exists() else "it has no file oci-layout"
            raise Invalid(Code.INVALID_FILE, f"{root} is not an OCI image layout: {problem}") from None
        if version != _VERSION:
            raise Invalid(
                Code.INVALID_FILE,
                f"{root} is an OCI image layout of an unsupported version",
                expected=f"version {_VERSION}",
                found=version,
            )

    @property
    def scope(self) -> str:
        """Identifies the directory. Only sources with equal scopes share cached answers."""
        return f"layout:{self._root}"

    def scope_of(self, repository: Repository) -> str:  # noqa: ARG002 - of `Source`
        """Return `scope`: a directory has no logins."""
        return self.scope

    async def resolve(self, reference: Reference) -> Manifest:
        """Return the manifest of an image."""
        name = reference.digest or reference.wanted_tag or ""
        manifest = await self.manifest(reference.repository, name)
        if manifest is None:
            raise Refused(Code.NOT_FOUND, f"{reference} is not in {self._root.name}")
        return manifest

    async def resolve_tag(self, reference: Reference) -> Manifest:
        """Return the manifest of a tag, exactly as `resolve` does."""
        return await self.resolve(reference)

    async def manifest(self, repository: Repository, name: Digest | str) -> Manifest | None:
        """Return the manifest with the digest or tag `name`, or None if it does not exist."""
        return await asyncio.to_thread(self._manifest, repository, name)

    async def blob(self, repository: Repository, descriptor: Descriptor, *, limit: int) -> bytes:
        """Return the content of a blob."""
        del repository  # all repositories of a layout share the directory `blobs/`
        return await asyncio.to_thread(self._blob, descriptor, limit)

    async def referrers(self, repository: Repository, digest: Digest) -> tuple[Descriptor, ...]:
        """List the manifests that refer to a digest.

        These are the entries of the index under the fallback tag `sha256-HEX`, and the entries of index.json that have the
        digest as their subject.
        """
        return await asyncio.to_thread(self._referrers, repository, digest)

    def signature_stores(self, repository: Repository) -> tuple[SignatureStore, ...]:
        """Return the stores with OpenPGP signatures for a repository: a layout has none."""
        del repository
        return ()

    def _manifest(self, repository: Repository, name: Digest | str) -> Manifest | None:
        if isinstance(name, Digest):
            raw = self._read_blob(name, self._limits.manifest_bytes, "limits.manifestBytes")
            return None if raw is None else read_manifest(raw, self._limits, expected=name)
        entry = self._find_tagged_entry(self._index(), repository, name)
        return None if entry is None else self._read_listed_manifest(entry)

    def _read_listed_manifest(self, entry: Descriptor) -> Manifest:
        """Read the manifest of an entry of index.json."""
        raw = self._read_blob(entry.digest, self._limits.manifest_bytes, "limits.manifestBytes")
        if raw is None:
            raise Refused(
                Code.NOT_FOUND, f"manifest {entry.digest.short} is listed in index.json, but its blob does not exist"
            )
        return read_manifest(raw, self._limits, content_type=entry.media_type, expected=entry.digest)

    def _blob(self, descriptor: Descriptor, limit: int) -> bytes:
        what = f"blob {descriptor.digest.short}"
        if descriptor.size > limit:
            raise over_limit(what, "the limit for its kind", limit, descriptor.size)
        raw = self._read_blob(descriptor.digest, descriptor.size, "the size in its descriptor")
        if raw is None:
            raise Refused(Code.NOT_FOUND, f"{what} is not in {self._root.name}")
        descriptor.digest.check(raw, what)
        return raw

    def _referrers(self, repository: Repository, digest: Digest) -> tuple[Descriptor, ...]:
        index = self._index()
        referrers: dict[Digest, Descriptor] = {}
        fallback = self._find_tagged_entry(index, repository, fallback_tag(digest))
        if fallback is not None:
            raw = self._read_blob(fallback.digest, self._limits.manifest_bytes, "limits.manifestBytes") or b""
            fallback.digest.check(raw, "fallback tag")
            referrers |= {entry.digest: entry for entry in read_listing(raw, self._limits)}
        for entry in index:
            # Read only image and artifact manifests, because only they can hold evidence. The indexes include the fallback
            # tags of other images, and a malformed one must not fail the search for this image.
            if entry.media_type in media_types.REFERRERS:
                manifest = self._read_listed_manifest(entry)
                if manifest.subject and manifest.subject.digest == digest:
                    referrers[entry.digest] = _as_referrer(manifest)
        return tuple(referrers.values())

    def _index(self) -> tuple[Descriptor, ...]:
        raw = self._read(("index.json",), self._limits.manifest_bytes, "limits.manifestBytes")
        if raw is None:
            raise Refused(Code.MALFORMED, f"{self._root.name} has no index.json")
        return read_listing(raw, self._limits, "index.json")

    def _find_tagged_entry(self, index: tuple[Descriptor, ...], repository: Repository, tag: str) -> Descriptor | None:
        """Find an entry by its whole reference, or else by its tag alone, as in a layout with a single repository."""
        reference = str(Reference(repository, tag))

        def has_reference(entry: Descriptor) -> bool:
            return reference in {entry.annotations.get(REF_NAME), entry.annotations.get(_CONTAINERD_NAME)}

        entries = [entry for entry in index if has_reference(entry)]
        entries = entries or [entry for entry in index if entry.annotations.get(REF_NAME) == tag]
        if len({entry.digest for entry in entries}) > 1:
            raise Refused(Code.AMBIGUOUS, f"index.json has two entries named {tag}", found=entries[1].digest.short)
        return entries[0] if entries else None

    def _read_blob(self, digest: Digest, limit: int, limit_name: str) -> bytes | None:
        # A `Digest` consists of a known algorithm and lower-case hex, so it cannot name a different directory.
        return self._read(("blobs", digest.algorithm, digest.hex), limit, limit_name)

    def _read(self, parts: tuple[str, ...], limit: int, limit_name: str) -> bytes | None:
        """Read a regular file below the root; None if it does not exist.

        Raises:
            Refused: It is a link or a device, or has more than `limit` bytes.
            Undecided: The file system reported an error.
        """
        what = "/".join(parts)
        try:
            raw = _read_below(self._root, parts, limit + 1)
        except FileNotFoundError:
            return None
        except OSError as error:
            if error.errno in {errno.ELOOP, errno.ENOTDIR}:
                raise Refused(
                    Code.MALFORMED, f"{what} is a symbolic link, or is below one", expected="a regular file"
                ) from None
            raise Undecided(
                Code.UNREACHABLE, f"{what} cannot be read", source=str(self._root), found=error.strerror or ""
            ) from None
        if len(raw) > limit:
            raise over_limit(what, limit_name, limit, "more")
        return raw


def _as_referrer(manifest: Manifest) -> Descriptor:
    """Return the descriptor that the referrers API would list (distribution specification, "Listing Referrers")."""
    return Descriptor(
        media_type=manifest.media_type,
        digest=manifest.digest,
        size=len(manifest.raw),
        artifact_type=manifest.artifact_type or (manifest.config.media_type if manifest.config else ""),
        annotations=manifest.annotations,
    )


def _read_below(root: Path, parts: tuple[str, ...], count: int) -> bytes:
    """Read at most `count` bytes of the regular file with the path `parts` below `root`."""
    handle = _open_below(root, parts)
    try:
        if not stat.S_ISREG(os.fstat(handle).st_mode):
            raise Refused(Code.MALFORMED, f"{'/'.join(parts)} is not a regular file")
        with open(handle, "rb", closefd=False) as file:
            return file.read(count)
    finally:
        os.close(handle)


def _open_below(root: Path, parts: tuple[str, ...]) -> int:
    """Open a file one directory at a time, so that no link below `root` is followed, even if the path changes meanwhile."""
    *folders, name = parts
    folder_handle = os.open(root, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        for folder in folders:
            child_handle = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC, dir_fd=folder_handle)
            os.close(folder_handle)
            folder_handle = child_handle
        # Without O_NONBLOCK, opening a named pipe would wait for its writer.
        return os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC, dir_fd=folder_handle)
    finally:
        os.close(folder_handle)
