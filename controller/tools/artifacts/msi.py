"""The signature and the Authenticode hash of a Windows installer, which is a compound file ([MS-CFB]).

Microsoft does not specify this hash. The interop suite compares it with that of osslsigncode.

A compound file is a small file system: *storages* are its directories, and *streams* its files. Their data lies in sectors.
An allocation table (FAT) chains the sectors of a stream, and DIFAT sectors list the sectors of this table. The signature
is a stream. The hash covers the contents of the remaining streams, and optionally their metadata.
"""

import hashlib
import io
import re
import struct
import uuid
from collections.abc import Callable, Iterator
from typing import Any, Final

from controller.base.errors import Code, Invalid, Refused
from controller.tools.artifacts.signed import no_signature_error

MAGIC: Final = bytes.fromhex("d0cf11e0a1b11ae1")
_SIGNATURE_STREAM: Final = "\x05DigitalSignature"
_METADATA_HASH_STREAM: Final = "\x05MsiDigitalSignatureEx"  # if it exists, names, sizes and times are signed, too
_STREAM_TYPE: Final = 2  # the type of a directory entry
# A DIFAT sector lists 127 FAT sectors, and each of them describes 128 sectors. This is for the smallest sectors, 512 bytes.
_BYTES_PER_DIFAT_SECTOR: Final = 127 * 128 * 512
_ZIP_END: Final = b"PK\x05\x06"  # starts the record that ends every ZIP archive
_ZIP_END_LENGTH: Final = 22
_ZIP_SEARCH_LENGTH: Final = _ZIP_END_LENGTH + 0xFFFF  # a comment of up to 65,535 bytes may follow that record
_MAX_ZIP_ENDS: Final = 64  # each is searched in all streams


def read(content: bytes) -> tuple[bytes, Callable[[str], bytes]]:
    """Return the signature, and a function that hashes the installer with the named algorithm."""
    try:
        import olefile  # noqa: PLC0415 - an extra
    except ImportError:
        message = "installers need the library olefile, which is not installed"
        raise Invalid(Code.NOT_INSTALLED, message, expected="the extra sigward[msi]") from None
    # Bytes 72 to 75 of the header are the number of DIFAT sectors ([MS-CFB] 2.2). The library reads that many even if they
    # form a loop, so refuse a number that the size of the file cannot justify.
    if int.from_bytes(content[72:76], "little") > 1 + len(content) // _BYTES_PER_DIFAT_SECTOR:
        raise Refused(Code.MALFORMED, "the allocation table of the installer is too long for the file")
    try:
        with olefile.OleFileIO(io.BytesIO(content), raise_defects=olefile.DEFECT_INCORRECT) as file:
            if not file.exists(_SIGNATURE_STREAM):
                raise no_signature_error("the installer")
            _check_layout(file, content)
            signature = file.openstream(_SIGNATURE_STREAM).read()
            stored_metadata_hash = None
            if file.exists(_METADATA_HASH_STREAM):
                stored_metadata_hash = file.openstream(_METADATA_HASH_STREAM).read()
            streams = b"".join(_hashed_content(file, file.root, path=[]))
            metadata = b"".join(_hashed_metadata(file.root, is_root=True))
    except (OSError, ValueError, IndexError, struct.error, RecursionError) as error:
        raise Refused(Code.MALFORMED, "the installer cannot be read", found=str(error)[:100]) from None
    _check_no_unsigned_archive(content, streams)

    def hash_file(algorithm: str) -> bytes:
        if stored_metadata_hash is None:
            return hashlib.new(algorithm, streams).digest()
        if stored_metadata_hash != hashlib.new(algorithm, metadata).digest():
            raise Refused(Code.WRONG_DIGEST, "names, sizes or times in the installer changed after signing")
        return hashlib.new(algorithm, stored_metadata_hash + streams).digest()

    return signature, hash_file


def _check_layout(file: Any, content: bytes) -> None:
    """Refuse an installer with data after its last used sector, or whose streams exceed its size."""
    import olefile  # noqa: PLC0415 - an extra

    # The hash does not cover data after the last used sector. Only whole sectors of zeros may follow it.
    last_sector = max(index for index, next_sector in enumerate(file.fat) if next_sector != olefile.FREESECT)
    sector_count = last_sector + 1
    end_of_sectors = (1 + sector_count) * file.sectorsize  # the header has the size of a sector, and lies before sector 0
    has_partial_sector = len(content) % file.sectorsize != 0
    if has_partial_sector or content[end_of_sectors:].strip(b"\0"):
        raise Refused(Code.MALFORMED, "unsigned data follows the installer")
    # Streams that share sectors could make a small file take a lot of memory.
    if sum(entry.size for entry in file.direntries if entry and entry.entry_type == _STREAM_TYPE) > len(content):
        raise Refused(Code.MALFORMED, "the streams of the installer are longer than the file")


def _check_no_unsigned_archive(content: bytes, signed_streams: bytes) -> None:
    """Refuse an installer that ends in a ZIP archive outside its streams. It would run as a signed JAR (CVE-2020-1464).

    The allocation table is not signed, so such an archive may lie in sectors that are marked as used.
    """
    tail = content[-_ZIP_SEARCH_LENGTH:]
    records = {tail[match.start() : match.start() + _ZIP_END_LENGTH] for match in re.finditer(_ZIP_END, tail)}
    if len(records) > _MAX_ZIP_ENDS or any(record not in signed_streams for record in records):
        raise Refused(Code.MALFORMED, "the installer ends in a ZIP archive that is not signed")


def _hashed_children(storage: Any, *, is_root: bool) -> list[Any]:
    """Return the entries of a storage in the order in which they are hashed, without the two streams of the signature."""
    skipped_names = {_SIGNATURE_STREAM, _METADATA_HASH_STREAM} if is_root else set()
    children = [entry for entry in storage.kids if entry.name not in skipped_names]
    return sorted(children, key=lambda entry: entry.name_utf16)


def _hashed_content(file: Any, storage: Any, path: list[str]) -> Iterator[bytes]:
    """Yield the hashed content of a storage: its streams and inner storages, and then its class ID."""
    for entry in _hashed_children(storage, is_root=not path):
        if entry.entry_type == _STREAM_TYPE:
            yield file.openstream([*path, entry.name]).read()
        else:
            yield from _hashed_content(file, entry, [*path, entry.name])
    yield _class_id(storage)


def _hashed_metadata(entry: Any, *, is_root: bool = False) -> Iterator[bytes]:
    """Yield the hashed metadata of an entry and all entries below it: name, size or class ID, flags, and times."""
    fields = struct.pack("<I", entry.size) if entry.entry_type == _STREAM_TYPE else _class_id(entry)
    fields += struct.pack("<I", entry.dwUserFlags)
    if is_root:  # the name and the times of the root are not hashed
        yield fields
    else:
        yield entry.name_utf16 + fields + struct.pack("<QQ", entry.createTime, entry.modifyTime)
    for child in _hashed_children(entry, is_root=is_root):
        yield from _hashed_metadata(child)


def _class_id(entry: Any) -> bytes:
    return uuid.UUID(entry.clsid).bytes_le if entry.clsid else bytes(16)
