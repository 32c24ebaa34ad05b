"""CMS signatures, and Windows programs and installers with an Authenticode signature, built without other programs."""

import hashlib
import struct
from collections.abc import Callable, Mapping
from typing import Final

from controller.base.parsing import der
from controller.tools.artifacts import cms, msi
from controller.verify.formats.timestamp import CONTENT_TYPE, MESSAGE_DIGEST, SIGNED_DATA
from tests.support.signers.authorities import CertifiedKey
from tests.support.signers.timestamps import algorithm_identifier, attribute, integer, oid

UnsignedAttributes = Callable[[bytes], bytes]
"""Returns the encoded unsigned attributes for a signature."""

_SHA256: Final = algorithm_identifier("2.16.840.1.101.3.4.2.1")
_ECDSA_SHA256: Final = algorithm_identifier("1.2.840.10045.4.3.2")
_INDIRECT_DATA: Final = "1.3.6.1.4.1.311.2.1.4"
_PROGRAM: Final = "1.3.6.1.4.1.311.2.1.15"
_INSTALLER: Final = "1.3.6.1.4.1.311.2.1.30"

# Compound files ([MS-CFB] 2.1 and 2.6.1).
_SECTOR: Final = 512
_MINI_SECTOR: Final = 64
_FAT_SECTOR: Final = 0xFFFFFFFD
_END_OF_CHAIN: Final = 0xFFFFFFFE
_NONE: Final = 0xFFFFFFFF
_STREAM, _ROOT = 2, 5


def cms_signature(
    holder: CertifiedKey, content: bytes, unsigned: UnsignedAttributes, content_type: str = cms.DATA, embedded: bytes = b""
) -> bytes:
    """A SignedData with signed attributes (RFC 5652 section 5). It is detached unless `embedded` has an element."""
    digest = der.encode(der.OCTET_STRING, hashlib.sha256(content).digest())
    attributes = [attribute(CONTENT_TYPE, oid(content_type)), attribute(MESSAGE_DIGEST, digest)]
    signature = holder.key.sign(der.encode_set(attributes))
    signer_info = der.encode(
        der.SEQUENCE,
        integer(1),
        der.encode(der.SEQUENCE, holder.certificate.issuer.public_bytes(), integer(holder.certificate.serial_number)),
        _SHA256,
        der.encode_set(attributes, der.explicit(0)),
        _ECDSA_SHA256,
        der.encode(der.OCTET_STRING, signature),
        der.encode(der.explicit(1), unsigned(signature)),
    )
    signed_data = der.encode(
        der.SEQUENCE,
        integer(1),
        der.encode(der.SET, _SHA256),
        der.encode(der.SEQUENCE, oid(content_type), der.encode(der.explicit(0), embedded) if embedded else b""),
        der.encode(der.explicit(0), holder.der),
        der.encode(der.SET, signer_info),
    )
    return der.encode(der.SEQUENCE, oid(SIGNED_DATA), der.encode(der.explicit(0), signed_data))


def _authenticode(holder: CertifiedKey, kind: str, hashed: bytes, unsigned: UnsignedAttributes) -> bytes:
    digest_info = der.encode(der.SEQUENCE, _SHA256, der.encode(der.OCTET_STRING, hashlib.sha256(hashed).digest()))
    content = der.encode(der.SEQUENCE, oid(kind)) + digest_info
    return cms_signature(holder, content, unsigned, _INDIRECT_DATA, der.encode(der.SEQUENCE, content))


def signed_program(holder: CertifiedKey, unsigned: UnsignedAttributes) -> bytes:
    """A PE32+ file without sections."""
    checksum, table_pointer = 152, 232
    program = bytearray(_SECTOR)
    struct.pack_into("<2s58xI4s20xH", program, 0, b"MZ", 64, b"PE", 0x20B)
    hashed = program[:checksum] + program[checksum + 4 : table_pointer] + program[table_pointer + 8 :]
    signature = _padded(_authenticode(holder, _PROGRAM, bytes(hashed), unsigned), 8)
    table = struct.pack("<IHH", len(signature) + 8, 0x200, 2) + signature
    struct.pack_into("<II", program, table_pointer, len(program), len(table))
    return bytes(program) + table


def signed_installer(holder: CertifiedKey, unsigned: UnsignedAttributes) -> bytes:
    """An installer with a single stream besides its signature."""
    payload, class_id = b"original" * 10, bytes(16)
    signature = _authenticode(holder, _INSTALLER, payload + class_id, unsigned)
    return compound_file({"payload": payload, "\x05DigitalSignature": signature})


def compound_file(streams: Mapping[str, bytes]) -> bytes:
    """A compound file with up to three streams, each shorter than 4096 bytes. Shorter names must come first.

    Sector 0 has the allocation table, 1 the directory, 2 the table of the mini stream. The mini stream follows.
    """
    mini_stream, entries = b"", b""
    mini_table: list[int] = []
    for number, (name, content) in enumerate(streams.items(), start=1):
        sibling = number + 1 if number < len(streams) else _NONE
        entries += _directory_entry(name, _STREAM, sibling=sibling, child=_NONE, start=len(mini_table), size=len(content))
        mini_stream += _padded(content, _MINI_SECTOR)
        mini_table += [*range(len(mini_table) + 1, len(mini_stream) // _MINI_SECTOR), _END_OF_CHAIN]
    root = _directory_entry("Root Entry", _ROOT, sibling=_NONE, child=1, start=3, size=len(mini_stream))
    mini_stream = _padded(mini_stream, _SECTOR)
    table = [_FAT_SECTOR, _END_OF_CHAIN, _END_OF_CHAIN, *range(4, 3 + len(mini_stream) // _SECTOR), _END_OF_CHAIN]
    fields = struct.pack("<16x5H6x10I", 62, 3, 0xFFFE, 9, 6, 0, 1, 1, 0, 4096, 2, 1, _END_OF_CHAIN, 0, 0)
    header = (msi.MAGIC + fields).ljust(_SECTOR, b"\xff")
    return header + _table_sector(table) + _padded(root + entries, _SECTOR) + _table_sector(mini_table) + mini_stream


def _directory_entry(name: str, kind: int, *, sibling: int, child: int, start: int, size: int) -> bytes:
    encoded = f"{name}\0".encode("utf-16-le")
    return struct.pack("<64sHBB3I36xIQ", encoded, len(encoded), kind, 1, _NONE, sibling, child, start, size)


def _table_sector(table: list[int]) -> bytes:
    return struct.pack(f"<{len(table)}I", *table).ljust(_SECTOR, b"\xff")


def _padded(content: bytes, multiple: int) -> bytes:
    return content + bytes(-len(content) % multiple)
