"""Authenticode signatures of PE files (.exe, .dll) and of installers (.msi).

https://learn.microsoft.com/windows/win32/debug/pe-format, and "Windows Authenticode Portable Executable Signature Format".

The signature is inside the file: a CMS signature over a structure (SpcIndirectDataContent) with the hash of the rest of the
file. This module checks the hash, and returns the signatures as `Piece`s: unverified evidence for a policy.
"""

import hashlib
from collections.abc import Callable
from functools import cache
from typing import Final

from controller.base.errors import Code, Refused
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.tools.artifacts import ber, cms, msi
from controller.tools.artifacts.content import Content
from controller.tools.artifacts.signed import MAX_SIGNATURES, Piece, no_signature_error

_DOCUMENT_NAME: Final = "Authenticode signature"
_INDIRECT_DATA_OID: Final = "1.3.6.1.4.1.311.2.1.4"  # the type of the signed content
_NESTED_SIGNATURES_OID: Final = "1.3.6.1.4.1.311.2.4.1"  # an unsigned attribute
# The kinds of file that a signature can be for.
_PROGRAM_OIDS: Final = ("1.3.6.1.4.1.311.2.1.15", "1.3.6.1.4.1.311.2.1.21")  # old versions of pesign wrote the second
_INSTALLER_OIDS: Final = ("1.3.6.1.4.1.311.2.1.30",)
# A PE file keeps its signatures in the certificate table, and the optional header has a pointer to this table. The offset
# of the pointer depends on the header's magic number: 0x10B for PE32, and 0x20B for PE32+.
_TABLE_POINTER_OFFSETS: Final = {0x10B: 128, 0x20B: 144}
# Each signature in that table has a header of 8 bytes: its length, and then one of these values, which mean revision 2.0 or
# 1.0 and WIN_CERT_TYPE_PKCS_SIGNED_DATA.
_REVISION_AND_TYPE: Final = (b"\0\2\2\0", b"\0\1\2\0")
_ENTRY_HEADER_SIZE: Final = 8
_ALIGNMENT: Final = 8


def read(content: bytes, limits: Limits) -> list[Piece]:
    """Return the outer and nested signatures that contain the hash of the file. Signatures with SHA-1 are left out."""
    file_kinds: tuple[str, ...]
    if content.startswith(msi.MAGIC):
        signature_stream, hash_file = msi.read(content)
        entries = [signature_stream]
        file_kinds = _INSTALLER_OIDS
    else:
        entries, hash_file = _read_pe(content)
        file_kinds = _PROGRAM_OIDS
    hash_file = cache(hash_file)  # there may be many signatures
    signatures = [signature for entry in entries for signature in _parse_signatures(entry)]
    return cms.usable_pieces(signatures, lambda signature: _to_piece(signature, file_kinds, hash_file, limits))


def _read_pe(content: bytes) -> tuple[list[bytes], Callable[[str], bytes]]:
    """Return the entries of the certificate table (the signatures), and a function that hashes the file.

    The hash leaves out the three parts that signing changes: the checksum, the pointer to the table, and the table.
    """

    def read_number(offset: int, size: int) -> int:
        return int.from_bytes(content[offset : offset + size], "little")

    pe_header = read_number(0x3C, size=4)  # the MS-DOS stub has the offset of the PE header here
    optional_header = pe_header + 24  # after the PE signature (4 bytes) and the COFF header (20)
    magic = read_number(optional_header, size=2)
    if content[:2] != b"MZ" or content[pe_header : pe_header + 4] != b"PE\0\0" or magic not in _TABLE_POINTER_OFFSETS:
        raise Refused(Code.WRONG_FORMAT, "not a Windows executable", expected="a PE file (.exe, .dll) or an .msi")

    checksum_start = optional_header + 64
    checksum_end = checksum_start + 4
    pointer_start = optional_header + _TABLE_POINTER_OFFSETS[magic]
    pointer_end = pointer_start + 8
    table_start = read_number(pointer_start, size=4)
    table_size = read_number(pointer_start + 4, size=4)
    if not table_size:
        raise no_signature_error("the executable")
    if table_start < pointer_end or table_start + table_size != len(content):
        raise Refused(Code.MALFORMED, "the signature is not at the end of the file")

    hashed_bytes = b"".join(
        (content[:checksum_start], content[checksum_end:pointer_start], memoryview(content)[pointer_end:table_start])
    )

    def hash_file(algorithm: str) -> bytes:
        return hashlib.new(algorithm, hashed_bytes).digest()

    return _table_entries(content[table_start:]), hash_file


def _table_entries(table: bytes) -> list[bytes]:
    """Return the content of every WIN_CERTIFICATE, with its padding. A program for Secure Boot has an entry per CA."""
    entries: list[bytes] = []
    start = 0
    while start < len(table):
        if len(entries) == MAX_SIGNATURES:
            raise Refused(Code.LIMIT_EXCEEDED, "too many signatures", expected=f"at most {MAX_SIGNATURES}")
        length = int.from_bytes(table[start : start + 4], "little")
        is_signature = table[start + 4 : start + _ENTRY_HEADER_SIZE] in _REVISION_AND_TYPE
        if not is_signature or not _ENTRY_HEADER_SIZE < length <= len(table) - start:
            message = "the certificate table has data that is not an Authenticode signature"
            raise Refused(Code.MALFORMED, message, found=f"entry {len(entries) + 1}")
        padding = -length % _ALIGNMENT  # up to the next multiple of 8
        end = start + length + padding
        entries.append(table[start + _ENTRY_HEADER_SIZE : end])
        start = end
    return entries


def _parse_signatures(entry: bytes) -> list[cms.CmsSignature]:
    """Return the outer and the nested signatures of an entry. Any additional data refuses the whole file (CVE-2013-3900)."""
    raw, padding = ber.split(entry, _DOCUMENT_NAME)
    if padding.strip(b"\0"):
        raise Refused(Code.MALFORMED, "unsigned data follows the signature", found=f"{len(padding)} bytes")
    outer, *further_signers = cms.read(raw)
    if further_signers or not _embedded_bytes(outer).startswith(bytes([der.SEQUENCE])):
        message = f"a CMS signature in the file is no {_DOCUMENT_NAME}"
        raise Refused(Code.MALFORMED, message, expected="one signer of a file hash")
    signatures = [outer]
    for nested in outer.unsigned_attributes.get(_NESTED_SIGNATURES_OID, ()):
        signatures += cms.read(nested.raw)
    return signatures


def _embedded_bytes(signature: cms.CmsSignature) -> bytes:
    """Return the signed content inside a signature; empty for a detached signature."""
    element = signature.embedded_content
    return element.content if element else b""


def _to_piece(
    signature: cms.CmsSignature, file_kinds: tuple[str, ...], hash_file: Callable[[str], bytes], limits: Limits
) -> Piece:
    """Check that a signature is for this kind of file and has the file's hash, and return it as evidence."""
    # SpcIndirectDataContent is SEQUENCE { SEQUENCE { kind of file, ... }, SEQUENCE { hash algorithm, hash of the file } }.
    indirect_data = der.read(_embedded_bytes(signature), _DOCUMENT_NAME)
    fields = indirect_data.inside()
    file_kind = fields.take(der.SEQUENCE).inside().take(der.OBJECT_IDENTIFIER).oid()
    if file_kind not in file_kinds:
        raise Refused(Code.WRONG_PAYLOAD_TYPE, "the signature is for another kind of file")
    digest_info = fields.take(der.SEQUENCE).inside()
    actual_hash = hash_file(cms.hash_name(digest_info.take(der.SEQUENCE)))
    signed_hash = digest_info.take(der.OCTET_STRING).content
    if signed_hash != actual_hash:
        message = "the file changed after signing"
        raise Refused(Code.WRONG_DIGEST, message, expected=signed_hash[:64].hex(), found=actual_hash.hex())
    return signature.to_piece(Content.of(indirect_data.content), _INDIRECT_DATA_OID, limits)
