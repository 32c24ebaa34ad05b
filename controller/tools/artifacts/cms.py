"""CMS SignedData (RFC 5652 section 5), as in Authenticode, in git's X.509 signatures, and from `openssl cms -sign`.

`read` parses the signatures, and `CmsSignature.to_piece` checks that a signature is about the given content. The result
is a `Piece`: evidence that the authorities of a policy then verify. Nothing here verifies a signature or trusts a
certificate.
"""

import hashlib
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Reason, Refused
from controller.base.model.evidence import Material
from controller.base.parsing import der
from controller.base.parsing.der import Element
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.base.units import MIB
from controller.tools.artifacts import ber, gitsign, timestamps
from controller.tools.artifacts.content import Content
from controller.tools.artifacts.signed import Piece, wrap_signature
from controller.verify import certificates
from controller.verify.certificates import Certificate
from controller.verify.formats.timestamp import CONTENT_TYPE, HASHES, MESSAGE_DIGEST, SIGNED_DATA

DATA: Final = "1.2.840.113549.1.7.1"
"""The content type of arbitrary bytes (id-data)."""
_MAX_TEXT_BYTES: Final = 16 * MIB
"""A larger file is not read whole only to improve a message."""
_DOCUMENT_NAME: Final = "CMS signature"
_ENCODED_SIGNED_DATA: Final = bytes.fromhex("06092a864886f70d010702")
"""The object identifier of SignedData in DER."""
_TIMESTAMP_OIDS: Final = ("1.2.840.113549.1.9.16.2.14", "1.3.6.1.4.1.311.3.3.1")  # RFC 3161 appendix A; Authenticode
_COUNTERSIGNATURE_OID: Final = "1.2.840.113549.1.9.6"
# An extended key usage. Signatures by such a certificate expire with it, even if they have a timestamp.
_LIFETIME_SIGNING: Final = "1.3.6.1.4.1.311.10.3.13"
_MAX_ELEMENTS: Final = 32


class CmsSignature(Struct, frozen=True):
    """The unverified signature of a single signer.

    Attributes:
        embedded_content: The signed content; None if it is detached.
        certificates: The certificates of all signers, and of their CAs.
        signer_id: The issuer and serial number, or the key identifier, of the signing certificate.
        hash_algorithm: The algorithm with which the content was hashed.
        attributes: The signed attributes; None if the signature is over the content itself.
        signature: The signature.
        unsigned_attributes: The values of the unsigned attributes, by object identifier.
    """

    embedded_content: Element | None
    certificates: tuple[Element, ...]
    signer_id: Element
    hash_algorithm: Element
    attributes: Element | None
    signature: bytes
    unsigned_attributes: Mapping[str, tuple[Element, ...]]

    def to_piece(self, content: Content, content_type: str, limits: Limits) -> Piece:
        """Check that the signed bytes are about `content` of this type, and return the signature over them."""
        message = self._signed_bytes(content, content_type)
        certificate = self._find_signing_certificate(limits)
        tokens, timestamp_problems = self._read_timestamps(certificate, limits)
        # gitsign can store the signature's Rekor entry in an unsigned attribute.
        log_entries = self.unsigned_attributes.get(gitsign.LOG_ENTRY, ())
        material = Material(
            certificate=certificate.der,
            chain=tuple(element.raw for element in self.certificates if element.raw != certificate.der),
            log_entries=tuple(
                gitsign.log_entry(entry.content, message.read(), self.signature, certificate) for entry in log_entries
            ),
            timestamps=tuple(tokens),
        )
        # If the verification fails for lack of a proven time, the message tells why a timestamp was not used.
        time_codes = (Code.OUTSIDE_VALIDITY, Code.TIME_NOT_PROVEN)
        hints = tuple(Reason(code, problem) for problem in timestamp_problems for code in time_codes)
        # `by_file_tool`: a general tool such as openssl signed. The verifier then accepts more hashes for ECDSA, and
        # timestamps in BER.
        piece = wrap_signature(message, self.signature, material, by_file_tool=True)
        return replace(piece, hints=hints)

    def _signed_bytes(self, content: Content, content_type: str) -> Content:
        """Return the signed attributes, which must name the content and its type, or else the content (section 5.4)."""
        algorithm = hash_name(self.hash_algorithm)
        if self.attributes is None and content_type == DATA:  # section 5.3 allows this for no other type
            # If a signature has attributes, the key signs their encoding and not the file. An attacker could remove the
            # attributes from such a signature, and offer their encoding as a "signed" file. That would verify.
            if _is_signed_attributes(content.read()):
                raise Refused(Code.WRONG_PAYLOAD_TYPE, "the content is the signed attributes of another signature")
            return content
        attributes = _parse_attributes(self.attributes)
        signed_types = [value.oid() for value in attributes.get(CONTENT_TYPE, ())]
        if self.attributes is None or signed_types != [content_type]:
            raise Refused(Code.WRONG_PAYLOAD_TYPE, "the signature is for another type of content", expected=content_type)

        signed_hashes = [value.content for value in attributes.get(MESSAGE_DIGEST, ())]
        if signed_hashes == [content.hash(algorithm)]:
            # The attributes are stored under the tag [0], but signed with the tag SET.
            return Content.of(der.encode(der.SET, self.attributes.content))
        # The hash is wrong. For a better message, test for a common cause: without `-binary`, openssl converts the line
        # ends.
        text = content.read() if content.size <= _MAX_TEXT_BYTES else b""
        content_with_crlf = text.replace(b"\r\n", b"\n").replace(b"\n", b"\r\n")
        if text and signed_hashes == [hashlib.new(algorithm, content_with_crlf).digest()]:
            message = "the signature is over this content with CRLF as line ends"
            raise Refused(Code.WRONG_DIGEST, message, expected="a signature of the exact bytes: openssl cms -sign -binary")
        raise Refused(Code.WRONG_DIGEST, "the signature is over other content")

    def _find_signing_certificate(self, limits: Limits) -> Certificate:
        """Return the certificate that the signature names as its signer's (section 5.3)."""
        parse = partial(certificates.parse, what="the signing certificate", limit=limits.certificate_bytes)
        for candidate in self.certificates:
            if self.signer_id.tag == der.SEQUENCE:  # issuer and serial number; otherwise it is a key identifier
                if _issuer_and_serial(candidate) == self.signer_id.content:
                    return parse(candidate.raw)
                continue
            # The key identifier can be compared only after parsing. Skip a certificate that we refuse to parse: it may be
            # that of an old CA, and not the signer's.
            with suppress(Refused):
                certificate = parse(candidate.raw)
                if certificate.key_identifier == self.signer_id.content:
                    return certificate
        raise Refused(Code.NO_CERTIFICATE, "the signature does not contain a usable certificate of its signer")

    def _read_timestamps(self, certificate: Certificate, limits: Limits) -> tuple[list[bytes], list[str]]:
        """Return the timestamps that may prove a time, and the problems of the unusable timestamps.

        No signature covers a timestamp, so it can be removed. The certificates must then be valid at the current time.
        """
        if _LIFETIME_SIGNING in (certificate.usages or ()):
            return [], ["the certificate is for lifetime signing, so no timestamp extends it"]
        tokens, problems = [], []
        if _COUNTERSIGNATURE_OID in self.unsigned_attributes:
            problems.append("a countersignature (signtool /t) proves no time, only an RFC 3161 timestamp does")
        for oid in _TIMESTAMP_OIDS:
            for token in self.unsigned_attributes.get(oid, ()):
                try:
                    tokens.append(timestamps.usable_token(token, limits))
                except Refused as error:
                    problems.append(f"a timestamp is not accepted: {error}")
        return tokens, problems


def is_signed_data(raw: bytes) -> bool:
    """Whether the bytes begin like a ContentInfo with SignedData."""
    # The object identifier follows the header of the SEQUENCE, which has 2 to 6 bytes.
    after_header = raw[2 : 6 + len(_ENCODED_SIGNED_DATA)]
    return raw.startswith(bytes([der.SEQUENCE])) and _ENCODED_SIGNED_DATA in after_header


def detached(content: Content, raw: bytes, limits: Limits) -> list[Piece]:
    """Read the signatures over `content` from a ContentInfo."""
    return usable_pieces(read(raw), lambda signature: signature.to_piece(content, DATA, limits))


def usable_pieces(signatures: Iterable[CmsSignature], to_piece: Callable[[CmsSignature], Piece]) -> list[Piece]:
    """Convert the signatures with `to_piece`, and skip refused signatures. If all are refused, raise the last refusal."""
    pieces, refusals = [], []
    for signature in signatures:
        try:
            pieces.append(to_piece(signature))
        except Refused as error:
            refusals.append(error)
    if not pieces:
        raise refusals[-1]
    if not refusals:
        return pieces
    # The skipped signature may be by the trusted signer. If the remaining signatures later fail as untrusted, a hint adds
    # the reason for the skipping to the error message.
    text = f"another signature is not accepted: {refusals[-1].reason.message}"
    untrusted_codes = (Code.CERTIFICATE_UNTRUSTED, Code.ROOT_IN_CHAIN, Code.WRONG_SUBJECT, Code.WRONG_KEY)
    hints = tuple(Reason(code, text) for code in untrusted_codes)
    return [replace(piece, hints=piece.hints + hints) for piece in pieces]


def read(raw: bytes) -> list[CmsSignature]:
    """Parse a ContentInfo in BER; return a signature per signer. The list is never empty."""
    definite, rest = ber.split(raw, _DOCUMENT_NAME)
    # `rest` is appended so that `der.read` refuses any data after the element.
    outer = der.read(definite + rest, _DOCUMENT_NAME).inside()
    if outer.take(der.OBJECT_IDENTIFIER).oid() != SIGNED_DATA:
        raise Refused(Code.MALFORMED, f"{_DOCUMENT_NAME} is not SignedData")
    data = der.read(outer.take(der.explicit(0)).content, _DOCUMENT_NAME).inside()
    outer.end()
    data.take(der.INTEGER)  # version
    data.take(der.SET)  # digestAlgorithms
    encapsulated = data.take(der.SEQUENCE).inside()
    encapsulated.take(der.OBJECT_IDENTIFIER)  # the content type; it is read from the signed attributes instead
    content = encapsulated.take_optional(der.explicit(0))
    certificate_set = data.take_optional(der.explicit(0))
    data.take_optional(der.explicit(1))  # crls
    signers = data.take(der.SET).inside().all(der.SEQUENCE, limit=_MAX_ELEMENTS)
    data.end()
    if not signers:
        raise Refused(Code.MALFORMED, f"{_DOCUMENT_NAME} has no signer", found="only certificates")
    # X.509 certificates are SEQUENCEs. Other kinds, such as attribute certificates, are skipped.
    x509_certificates = tuple(element for element in _inner_elements(certificate_set) if element.tag == der.SEQUENCE)
    return [_parse_signer_info(signer, content, x509_certificates) for signer in signers]


def _parse_signer_info(
    signer_info: Element, content: Element | None, x509_certificates: tuple[Element, ...]
) -> CmsSignature:
    """Parse a SignerInfo (section 5.3). The content and the certificates come from the enclosing SignedData."""
    fields = signer_info.inside()
    fields.take(der.INTEGER)  # version
    signer_id = fields.take(der.SEQUENCE, der.implicit(0))
    hash_algorithm = fields.take(der.SEQUENCE)
    signed_attributes = fields.take_optional(der.explicit(0))
    fields.take(der.SEQUENCE)  # signatureAlgorithm; the key determines it instead
    signature = fields.take(der.OCTET_STRING).content
    unsigned_attributes = fields.take_optional(der.explicit(1))
    fields.end()
    return CmsSignature(
        embedded_content=content,
        certificates=x509_certificates,
        signer_id=signer_id,
        hash_algorithm=hash_algorithm,
        attributes=signed_attributes,
        signature=signature,
        unsigned_attributes=_parse_attributes(unsigned_attributes),
    )


def hash_name(algorithm: Element) -> str:
    """Return the hash of an AlgorithmIdentifier. SHA-1 and MD5 are refused."""
    oid = algorithm.inside().take(der.OBJECT_IDENTIFIER).oid()
    if oid not in HASHES:
        message = "the signature uses a weak or unknown hash, such as SHA-1"
        raise Refused(Code.WRONG_ALGORITHM, message, expected=", ".join(HASHES.values()), found=oid)
    return HASHES[oid]


def _inner_elements(parent: Element | None) -> tuple[Element, ...]:
    """Return the elements inside `parent`; none if it is absent. More than `_MAX_ELEMENTS` are refused."""
    reader = der.Reader(parent.content if parent else b"", _DOCUMENT_NAME)
    elements: list[Element] = []
    while reader.has_more and len(elements) < _MAX_ELEMENTS:
        elements.append(reader.next())
    reader.end()  # refuses any additional element
    return tuple(elements)


def _parse_attributes(parent: Element | None) -> dict[str, tuple[Element, ...]]:
    """Return the values of a set of attributes, by their object identifier."""
    attributes: dict[str, tuple[Element, ...]] = {}
    for attribute in _inner_elements(parent):
        reader = attribute.inside()
        name = reader.take(der.OBJECT_IDENTIFIER).oid()
        attributes[name] = attributes.get(name, ()) + _inner_elements(reader.take(der.SET))
    return attributes


def _is_signed_attributes(content: bytes) -> bool:
    try:
        return MESSAGE_DIGEST in _parse_attributes(der.read(content, _DOCUMENT_NAME, der.SET))
    except Refused:
        return False


def _issuer_and_serial(certificate: Element) -> bytes:
    """Return the content of the IssuerAndSerialNumber by which a signature would name this certificate."""
    fields = certificate.inside().take(der.SEQUENCE).inside()
    fields.take_optional(der.explicit(0))  # version
    serial = fields.take(der.INTEGER)
    fields.next()  # signature algorithm
    issuer = fields.take(der.SEQUENCE)
    return issuer.raw + serial.raw
