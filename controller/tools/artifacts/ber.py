"""Rewrite BER (ITU-T X.690 section 8) as DER, as far as lengths and octet strings differ.

Signing tools that stream their output write indefinite lengths, and split octet strings. The DER reader accepts neither.
Callers use only the rewritten bytes, both for parsing and for verifying. The order of the elements stays.
"""

from typing import Final

from controller.base.errors import Code, Refused
from controller.base.parsing import der

_CONSTRUCTED: Final = 0x20
_HIGH_TAG: Final = 0x1F
_INDEFINITE: Final = 0x80
_END_OF_CONTENTS: Final = b"\0\0"
_MIN_HEADER_SIZE: Final = 2  # a byte for the tag, and a byte for the length
_MAX_DEPTH: Final = 64  # the timestamp of a nested signature reaches about 35
_MAX_ELEMENTS: Final = 50_000  # a certificate has about 100


def split(data: bytes, document_name: str) -> tuple[bytes, bytes]:
    """Return the first element of `data` in DER, and the bytes after it. `document_name` is for messages.

    Raises:
        Refused: `Malformed` or `LimitExceeded`.
    """
    element, rest = _Rewriter(document_name).rewrite_element(memoryview(data), _MAX_DEPTH)
    return element, bytes(rest)


class _Rewriter:
    """Rewrites the elements of a document, and counts them."""

    def __init__(self, document_name: str) -> None:
        self._document_name = document_name
        self._element_count = 0

    def rewrite_element(self, data: memoryview, levels_left: int) -> tuple[bytes, memoryview]:
        """Return the first element in DER, and the bytes after it."""
        self._element_count += 1
        if self._element_count > _MAX_ELEMENTS or levels_left == 0:
            expected = f"at most {_MAX_ELEMENTS} elements in {_MAX_DEPTH} levels"
            raise Refused(Code.LIMIT_EXCEEDED, f"{self._document_name} has too many elements", expected=expected)
        tag, length, rest = self._read_header(data)

        # An indefinite length: the inner elements run until two zero bytes.
        if length is None:
            parts = []
            while bytes(rest[:2]) != _END_OF_CONTENTS:
                part, rest = self.rewrite_element(rest, levels_left - 1)
                parts.append(part)
            return self._join(tag, parts), rest[2:]

        content, rest = rest[:length], rest[length:]
        if not tag & _CONSTRUCTED:
            return der.encode(tag, bytes(content)), rest
        try:
            return self._join(tag, self._rewrite_all(content, levels_left - 1)), rest
        except Refused as error:
            if error.reason.code is not Code.MALFORMED:
                raise
            # The inside is not valid BER, so keep it as it is. It may belong to an unknown attribute that nobody reads;
            # if a reader does need it, that reader reports the fault.
            return der.encode(tag, bytes(content)), rest

    def _read_header(self, data: memoryview) -> tuple[int, int | None, memoryview]:
        """Return the tag, the length (None if it is indefinite), and the bytes after them."""
        # If the five low bits of the tag are all set, the tag continues in additional bytes.
        if len(data) < _MIN_HEADER_SIZE or (data[0] & _HIGH_TAG) == _HIGH_TAG:
            raise self._malformed("an element that is cut short or has a high tag number")
        tag, length = data[0], data[1]
        start = _MIN_HEADER_SIZE
        if length == _INDEFINITE:
            if not tag & _CONSTRUCTED:
                raise self._malformed("a primitive element without a length")
            return tag, None, data[start:]
        # The long form: the low seven bits tell how many bytes of length follow.
        if length > _INDEFINITE:
            start += length - _INDEFINITE
            length = int.from_bytes(data[_MIN_HEADER_SIZE:start], "big")
        if start + length > len(data):
            raise self._malformed("an element longer than its parent")
        return tag, length, data[start:]

    def _rewrite_all(self, content: memoryview, levels_left: int) -> list[bytes]:
        parts = []
        while content:
            part, content = self.rewrite_element(content, levels_left)
            parts.append(part)
        return parts

    def _join(self, tag: int, parts: list[bytes]) -> bytes:
        """Encode the parts as an element. The segments of an octet string are concatenated, as DER requires."""
        if tag != der.OCTET_STRING | _CONSTRUCTED:
            return der.encode(tag, *parts)
        segments = [der.read(part, self._document_name, der.OCTET_STRING).content for part in parts]
        return der.encode(der.OCTET_STRING, *segments)

    def _malformed(self, found: str) -> Refused:
        return Refused(Code.MALFORMED, f"{self._document_name} is not ASN.1", found=found)
