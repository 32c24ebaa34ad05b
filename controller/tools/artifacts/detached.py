"""Signatures in files of their own: recognize the format, and call its reader."""

import base64
import binascii
import json
import re
from contextlib import suppress
from typing import Final, NamedTuple

from controller.base.errors import Code, Refused
from controller.base.parsing.text_files import as_utf8
from controller.base.settings import Limits
from controller.tools.artifacts import cms, json_signatures, openpgp, ssh
from controller.tools.artifacts.content import Content
from controller.tools.artifacts.signed import MAX_SIGNATURES, Piece, wrap_signature

_CMS_ARMOR: Final = re.compile(rb"-----BEGIN (CMS|PKCS7|SIGNED MESSAGE)-----(?P<body>[A-Za-z0-9+/=\s]+)-----END \1-----")
_CONTROL_CHARACTER: Final = re.compile(r"[\x00-\x08\x0e-\x1f]")
_HEXADECIMAL: Final = re.compile(rb"(?:.*\)= )?[0-9a-fA-F]{128,}")
"""A signature in hexadecimal digits. `openssl dgst -hex` writes a prefix such as `SHA2-256(file)= ` before them."""
_SUPPORTED_FORMATS: Final = (
    "a signature in raw bytes or base64, a bundle, a DSSE envelope, or a detached OpenPGP, SSH or CMS signature"
)


class _UnsupportedForm(NamedTuple):
    """A kind of file that users mistake for a supported signature. `found` and `expected` go into the error message."""

    prefix: bytes
    found: str
    expected: str


_UNSUPPORTED_FORMS: Final = (
    _UnsupportedForm(
        prefix=openpgp.CLEAR_SIGNED,
        found="a clear-signed message",
        expected="for a list of checksums, this file as both checksums and signature",
    ),
    _UnsupportedForm(
        prefix=b"-----BEGIN PGP MESSAGE",
        found="an OpenPGP message with its own content",
        expected="a signature by gpg --detach-sign",
    ),
    _UnsupportedForm(
        prefix=b"-----BEGIN CERTIFICATE",
        found="a certificate",
        expected="a signature; a keyless one in a bundle, which has its log entry",
    ),
    _UnsupportedForm(
        prefix=b"MIME-Version:",
        found="an S/MIME message",
        expected="CMS as DER or PEM: openssl cms -cmsout -outform DER converts it",
    ),
    _UnsupportedForm(prefix=b"untrusted comment:", found="a signature of minisign or signify", expected=_SUPPORTED_FORMATS),
)


def read(content: Content, signature: bytes, limits: Limits) -> list[Piece]:
    """Read the signatures over `content` from a file in any of the formats. A `Piece` is an unverified signature.

    Raises:
        Refused: `WrongFormat` for a document in another format; the errors of the readers.
    """
    decoded = _decode(signature)
    if cms.is_signed_data(decoded):
        return cms.detached(content, decoded, limits)
    text = _as_text(decoded)
    # Binary data: OpenPGP packets, or else a raw signature, as from `openssl dgst -sign` or `cosign sign-blob`.
    if not text:
        if is_binary_openpgp(signature):
            return openpgp.detached(content.read(), signature)
        # `by_file_tool` lets the verifier accept the additional hash algorithms that tools such as openssl use with ECDSA.
        return [wrap_signature(content, decoded, by_file_tool=True)]

    if text.startswith(b"{"):
        documents = split_bundles(text).values()
        if len(documents) > MAX_SIGNATURES:
            raise Refused(Code.LIMIT_EXCEEDED, "too many signatures", expected=f"at most {MAX_SIGNATURES}")
        return [json_signatures.read(content, document, limits) for document in documents]
    if text.startswith(ssh.BEGIN):
        return [ssh.read(content, text, namespace="file")]
    if text.startswith(openpgp.BEGIN):
        return openpgp.detached(content.read(), text)
    raise _unsupported_form_error(text)


def is_plain(signature: bytes) -> bool:
    """Whether a file may be a bare signature (raw bytes or base64), and so is neither CMS nor a text format."""
    decoded = _decode(signature)
    return not cms.is_signed_data(decoded) and not _as_text(decoded)


def is_binary_openpgp(signature: bytes) -> bool:
    """Whether a file consists of OpenPGP signature packets."""
    try:
        # Only the packets are parsed here, so any content will do.
        return bool(openpgp.detached(b"", signature))
    except Refused:
        return False


def split_bundles(raw: bytes) -> dict[int, bytes]:
    """Return the bundles of a JSON Lines file by line number, from 1. For a single document, return `{0: raw}`."""
    lines = {number: line for number, line in enumerate(raw.splitlines(), start=1) if line.strip()}
    if len(lines) > 1:
        # It is JSON Lines if the first line is a document by itself. In an indented document, that line is only `{`.
        with suppress(ValueError, RecursionError):
            first_line = lines[min(lines)]
            json.loads(first_line)
            return lines
    return {0: raw}


def _decode(signature: bytes) -> bytes:
    """Remove base64, or the PEM armor of CMS. A file with neither is returned unchanged."""
    text = as_utf8(signature).strip()
    # Hexadecimal digits are valid base64 too, and would be decoded to nonsense. Keep them, so that the error can name them.
    if _HEXADECIMAL.fullmatch(text):
        return signature
    if armor := _CMS_ARMOR.fullmatch(text):
        text = armor["body"]
    try:
        return base64.b64decode(b"".join(text.split()), validate=True)
    except binascii.Error:
        return signature


def _as_text(data: bytes) -> bytes:
    """Return a text in UTF-8 without the space around it; empty for binary data, such as a raw signature."""
    text = as_utf8(data).strip()
    if text.startswith(b"-----BEGIN"):  # a comment in the armor may have any encoding
        return text
    try:
        decoded = text.decode()
    except UnicodeDecodeError:
        return b""
    # A raw signature may by chance begin like a UTF-16 byte order mark, and `as_utf8` then turns it into valid text. Such
    # text hardly ever starts with eight ASCII characters.
    if not decoded[:8].isascii():
        return b""
    if _CONTROL_CHARACTER.search(decoded):
        return b""
    return text


def _unsupported_form_error(text: bytes) -> Refused:
    found = f"a string that begins with {text[:40].decode(errors='replace')!r}"
    expected = _SUPPORTED_FORMATS
    if _HEXADECIMAL.fullmatch(text):
        found = "hexadecimal digits"
    for form in _UNSUPPORTED_FORMS:
        if text.startswith(form.prefix):
            found, expected = form.found, form.expected
    return Refused(Code.WRONG_FORMAT, "the signature has a form that Sigward does not read", expected=expected, found=found)
