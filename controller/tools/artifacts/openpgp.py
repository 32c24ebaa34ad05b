"""Detached OpenPGP signatures (RFC 9580 section 10.4) and clear-signed messages (section 7).

The verifier of images knows only OpenPGP messages that contain their content. So a signature is joined with the content
into such a message, and returned as a `Piece`: unverified evidence for the authorities of a policy.
"""

import re
from typing import Final

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Evidence, Format, Material, OpenPgpMessage
from controller.base.model.reference import Digest
from controller.base.parsing.strict_json import decode64
from controller.tools.artifacts.signed import ORIGIN, Piece
from controller.verify.formats import simple_signing

BEGIN: Final = b"-----BEGIN PGP SIGNATURE-----"
CLEAR_SIGNED: Final = b"-----BEGIN PGP SIGNED MESSAGE-----"
_ARMOR: Final = re.compile(rb"\n(?:\w+: [^\n]*\n)*\n([A-Za-z0-9+/\n]+={0,2})\n(?:=\S{4}\n)?-----END PGP SIGNATURE-----\s*")
"""An armored signature after its first line: headers, an empty line, base64 (the group), an optional checksum, the end."""
_CLEAR_SIGNED_HEADER: Final = re.compile(CLEAR_SIGNED + rb"\n(?:Hash: [\w, -]+\n)*\n")
"""The start of a clear-signed message: the first line, any `Hash:` headers, and an empty line."""


def detached(content: bytes, signatures: bytes) -> list[Piece]:
    """Read signatures over `content`, binary or armored."""
    if signatures.lstrip().startswith(BEGIN):
        # There may be several armored blocks. Decode each, and join their packets.
        _leading_space, *blocks = signatures.replace(b"\r\n", b"\n").split(BEGIN)
        signatures = b"".join(_decode_armor(block) for block in blocks)
    return [
        Piece(Evidence.create(Format.SIMPLE_SIGNING, ORIGIN, OpenPgpMessage(message), Material()), Digest.of(content))
        for message in simple_signing.attach(signatures, content)
    ]


def clear_signed(document: bytes) -> tuple[bytes, list[Piece]]:
    """Return the signed text and its signatures. Unsigned text around them is refused, as it could mislead a reader."""
    document = document.replace(b"\r\n", b"\n")
    header = _CLEAR_SIGNED_HEADER.match(document)
    if not header:
        raise _not_clear_signed_error()
    dash_escaped_text, signature_begin, signature_rest = document[header.end() :].partition(b"\n" + BEGIN)
    if not signature_begin or b"\r" in dash_escaped_text:
        raise _not_clear_signed_error()
    # The signed form of the text: without dash escapes and trailing white space, and with CRLF between the lines.
    text = b"\r\n".join(line.removeprefix(b"- ").rstrip(b" \t") for line in dash_escaped_text.split(b"\n"))
    return text, detached(text, BEGIN + signature_rest)


def _not_clear_signed_error() -> Refused:
    return Refused(Code.MALFORMED, "not a clear-signed OpenPGP message", expected="a message as gpg --clearsign writes it")


def _decode_armor(block: bytes) -> bytes:
    armor = _ARMOR.fullmatch(block)
    if not armor:
        raise Refused(Code.MALFORMED, "the OpenPGP signature is damaged, or other text follows it")
    return decode64(armor[1].replace(b"\n", b"").decode(), "OpenPGP signature")
