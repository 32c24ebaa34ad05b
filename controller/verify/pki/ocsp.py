"""OCSP responses (RFC 6960 sections 3.2 and 4.2.2).

The status "revoked" applies as soon as the issuer, or a responder of the issuer, has signed the response. Additional faults
of a response (its age, a weak hash, an unknown critical extension, an expired responder) only invalidate the status "good".

`revocation.py` sends the result of `build_request`, and passes the response to `check`. A response contains a *single
response* (`single`) per certificate. The response is signed by the CA itself, or by a *responder*: a certificate that the CA
has issued for this purpose, and that comes with the response.
"""

import hashlib
import math
from collections.abc import Iterator
from typing import Final

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from cryptography.x509 import ocsp
from cryptography.x509.oid import ExtendedKeyUsageOID, ExtensionOID
from msgspec import Struct

from controller.base.errors import Refused
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.verify.certificates import Certificate
from controller.verify.pki import chain as certificate_chain
from controller.verify.pki import response_signature
from controller.verify.pki.status_errors import PARSE_ERRORS, response_error, revoked_error

_ENUMERATED: Final = 0x0A  # a DER tag
_MAY_BE_CRITICAL: Final = frozenset({x509.OCSPNonce.oid, x509.InvalidityDate.oid, x509.CRLReason.oid})
"""Extensions that may be critical. A nonce is allowed but not compared, because the requests have none."""


class GoodResponse(Struct, frozen=True):
    """The certificate is good.

    Attributes:
        until: When the next response is due (POSIX seconds).
        responder: Set if the certificate of the responder must be checked for revocation before the response is trusted.
    """

    until: float
    responder: Certificate | None = None


class _SignatureCheck(Struct, frozen=True):
    """The result of verifying the signature of a response.

    Attributes:
        inconclusive: Why the response cannot show that a certificate is good; None if it can.
        responder: The responder that signed, if its certificate must be checked for revocation.
    """

    inconclusive: Refused | None = None
    responder: Certificate | None = None


class _ResponseFields(Struct, frozen=True):
    """The encoded fields of a response (section 4.2.1, BasicOCSPResponse)."""

    status: bytes
    response_type: bytes
    signed_data: bytes
    algorithm: der.Element
    signature_and_certificates: bytes


def build_request(certificate: Certificate, issuer: Certificate) -> bytes:
    """Return an OCSP request for the status of a certificate.

    SHA-1 only identifies the issuer here, and many responders support no other hash (RFC 5019 section 2.1.1). The
    request has no nonce, so that the response serves every image that was signed under the certificate.
    """
    builder = ocsp.OCSPRequestBuilder().add_certificate(certificate.parsed, issuer.parsed, hashes.SHA1())  # noqa: S303
    return builder.build().public_bytes(Encoding.DER)


def check(
    raw: bytes, certificate: Certificate, issuer: Certificate, now: float, limits: Limits, existed_by: float | None = None
) -> GoodResponse:
    """Check a response about `certificate` at `now`.

    `existed_by` (POSIX seconds) is a proven time at which the image's signature existed. A revocation with a later
    invalidity date is ignored (Notary Project, trust-store-trust-policy.md, "Revocation Checking with OCSP", 3.1).

    Raises:
        Refused: `CertificateRevoked`; `Malformed` for a response that is not DER; `RevocationUnknown` if the response is not
            by the issuer or its responder, does not know the certificate, or cannot show that the certificate is good.
    """
    try:
        response = _load(raw)
        if response.response_status is not ocsp.OCSPResponseStatus.SUCCESSFUL:
            raise response_error("is an error", response.response_status.name)
        singles = tuple(_select_singles(response, certificate, issuer))
        if not singles:
            raise response_error("is about another certificate", expected=certificate.subject)
        signature_check = _check_signature(response, raw, issuer, now, limits)
        # The order matters: a revocation is raised first, before any fault that only invalidates the status "good".
        for single in singles:
            _refuse_if_revoked(response, single, certificate, now, limits, existed_by)
        _check_good(response, singles, certificate, now, limits)
    except PARSE_ERRORS as error:
        raise response_error("cannot be read", str(error)) from None
    if signature_check.inconclusive:
        raise signature_check.inconclusive
    return GoodResponse(until=min(_next_update(single, limits) for single in singles), responder=signature_check.responder)


def _load(raw: bytes) -> ocsp.OCSPResponse:
    """Parse a response, also if its ECDSA algorithm has NULL parameters, which the library rejects.

    Such a response is encoded again without them. The signature does not cover this field, so it stays valid.
    """
    try:
        return ocsp.load_der_ocsp_response(raw)
    except ValueError:
        fields = _split_response(raw)
        algorithm = response_signature.without_null(fields.algorithm)
        basic_response = der.encode(der.SEQUENCE, fields.signed_data, algorithm, fields.signature_and_certificates)
        response_bytes = der.encode(der.SEQUENCE, fields.response_type, der.encode(der.OCTET_STRING, basic_response))
        response = der.encode(der.SEQUENCE, fields.status, der.encode(der.explicit(0), response_bytes))
        return ocsp.load_der_ocsp_response(response)


def _split_response(raw: bytes) -> _ResponseFields:
    """Read the fields without the library, which does not return the parameters of the algorithm."""
    response = der.read(raw, "OCSP response").inside()
    status = response.take(_ENUMERATED).raw
    response_bytes = response.take(der.explicit(0)).inside().take(der.SEQUENCE).inside()
    response_type = response_bytes.take(der.OBJECT_IDENTIFIER).raw
    basic_response = der.read(response_bytes.take(der.OCTET_STRING).content, "OCSP response").inside()
    signed_data = basic_response.take(der.SEQUENCE).raw
    algorithm = basic_response.take(der.SEQUENCE)
    signature_and_certificates = b""
    while basic_response.has_more:
        signature_and_certificates += basic_response.next().raw
    return _ResponseFields(status, response_type, signed_data, algorithm, signature_and_certificates)


def _select_singles(
    response: ocsp.OCSPResponse, certificate: Certificate, issuer: Certificate
) -> Iterator[ocsp.OCSPSingleResponse]:
    """Yield every single response about this certificate of this issuer (section 4.1.1, CertID)."""
    # The two certificates may encode the issuer's name differently, and the responder may have hashed either form.
    issuer_names = {certificate.parsed.issuer.public_bytes(), issuer.parsed.subject.public_bytes()}
    issuer_key = _read_key_bits(issuer.parsed)
    for single in response.responses:
        try:
            hash_name = single.hash_algorithm.name
        except UnsupportedAlgorithm:  # skip it: a later single response may be about the certificate
            continue
        if (
            hash_name in {"sha1", "sha256", "sha384", "sha512"}
            and single.serial_number == certificate.parsed.serial_number
            and single.issuer_name_hash in {hashlib.new(hash_name, name).digest() for name in issuer_names}
            and single.issuer_key_hash == hashlib.new(hash_name, issuer_key).digest()
        ):
            yield single


def _read_key_bits(certificate: x509.Certificate) -> bytes:
    """Return the key's BIT STRING without its first octet. CertID contains the hash of these bytes (section 4.1.1)."""
    spki = certificate.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    reader = der.read(spki, "public key").inside()
    reader.take(der.SEQUENCE)  # skip the algorithm
    return reader.take(der.BIT_STRING).content[1:]


def _check_signature(
    response: ocsp.OCSPResponse, raw: bytes, issuer: Certificate, now: float, limits: Limits
) -> _SignatureCheck:
    """Verify that the issuer signed the response, or a responder that the issuer authorized (section 4.2.2.2).

    The response states its signer by key or by name. A responder may have the same name as the issuer, so several
    certificates may fit. The first certificate with a valid signature is the signer.
    """
    algorithm = _split_response(raw).algorithm
    embedded_certificates = response.certificates[: limits.certificates_per_chain]
    stated_responders = [certificate for certificate in embedded_certificates if _is_stated_signer(response, certificate)]
    refusals: list[Refused] = []

    # Try the issuer's key if the response names the issuer as its signer, or if there is no responder to try.
    if not stated_responders or _is_stated_signer(response, issuer.parsed):
        try:
            # `_verify_signature` returns None for a valid signature with a strong hash, which is conclusive.
            return _SignatureCheck(inconclusive=_verify_signature(response, algorithm, issuer))
        except InvalidSignature:
            pass
        except Refused as error:
            refusals.append(error.drop_frames())

    for stated_responder in stated_responders:
        try:
            responder = _read_responder(stated_responder, issuer, limits)
            weak_hash_fault = _verify_signature(response, algorithm, responder)
        except InvalidSignature:
            continue
        except Refused as error:
            refusals.append(error.drop_frames())
            continue
        if weak_hash_fault:
            return _SignatureCheck(inconclusive=weak_hash_fault)
        return _check_responder(responder, now)

    if refusals:
        raise refusals[0]
    raise response_error("is signed neither by the issuer nor by a responder of the issuer", expected=issuer.subject)


def _is_stated_signer(response: ocsp.OCSPResponse, certificate: x509.Certificate) -> bool:
    """Return whether the response names `certificate` as its signer, by key or by name (section 4.2.1, ResponderID)."""
    if response.responder_key_hash is None:
        return response.responder_name == certificate.subject
    try:
        key = _read_key_bits(certificate)
    except PARSE_ERRORS:  # skip an unreadable certificate: a later certificate of the response may be the signer
        return False
    return response.responder_key_hash == hashlib.sha1(key).digest()  # noqa: S324 - an identifier, not a proof


def _verify_signature(response: ocsp.OCSPResponse, algorithm: der.Element, signer: Certificate) -> Refused | None:
    """Raise `InvalidSignature` unless `signer` signed the response. Return a fault if the signature's hash is weak."""
    hash_algorithm = response_signature.verify(signer, algorithm, response.signature, response.tbs_response_bytes)
    if response_signature.is_weak(hash_algorithm):
        return response_error("is signed with SHA-1, which may only say that a certificate is revoked")
    return None


def _read_responder(parsed: x509.Certificate, issuer: Certificate, limits: Limits) -> Certificate:
    """Read the certificate of a responder, and check that the issuer authorized it to sign responses."""
    responder = certificate_chain.read(
        parsed.public_bytes(Encoding.DER), "certificate of the OCSP responder", (issuer,), limits
    )
    if not issuer.issued(responder):
        raise response_error("is signed by a responder of another issuer", responder.subject, expected=issuer.subject)
    if ExtendedKeyUsageOID.OCSP_SIGNING.dotted_string not in (responder.usages or ()):
        raise response_error("is signed by a certificate without the extended key usage OCSPSigning", responder.subject)
    return responder


def _check_responder(responder: Certificate, now: float) -> _SignatureCheck:
    """Check the validity and the critical extensions of a responder's certificate.

    Without id-pkix-ocsp-nocheck, the certificate must be checked for revocation, too (section 4.2.2.2.1).
    """
    if not responder.window.contains(now, now):
        fault = response_error("is signed by a certificate that is not valid now", responder.subject)
        return _SignatureCheck(inconclusive=fault)
    unknown_critical = [oid for oid in responder.unknown_critical if oid != ExtensionOID.OCSP_NO_CHECK.dotted_string]
    if unknown_critical:
        fault = response_error("is signed by a certificate with a critical extension that is not known", unknown_critical[0])
        return _SignatureCheck(inconclusive=fault)
    if responder.extension(x509.OCSPNoCheck) is not None:
        return _SignatureCheck()
    return _SignatureCheck(responder=responder)


def _refuse_if_revoked(
    response: ocsp.OCSPResponse,
    single: ocsp.OCSPSingleResponse,
    certificate: Certificate,
    now: float,
    limits: Limits,
    existed_by: float | None,
) -> None:
    """Raise `CertificateRevoked` if the single response states a revocation that applies to the image's signature."""
    next_update = _next_update(single, limits)
    if single.certificate_status is not ocsp.OCSPCertStatus.REVOKED:
        return
    if existed_by is not None and existed_by < _read_invalidity_date(response):
        return  # the image was signed before the key was compromised
    stated_reason = _read_reason(single)
    is_on_hold = stated_reason is x509.ReasonFlags.certificate_hold
    # A hold is a revocation that may be withdrawn. If the response is outdated, that may have happened. The status does not
    # become "good" by this: `_check_good` then refuses the outdated response.
    if is_on_hold and now > next_update:
        return
    reason = stated_reason.value if stated_reason else "no reason given"
    details = f"since {single.revocation_time_utc}, {reason}"
    raise revoked_error(certificate, details, until=next_update if is_on_hold else math.inf)


def _next_update(single: ocsp.OCSPSingleResponse, limits: Limits) -> float:
    """Return when the next response is due.

    Without `nextUpdate`, newer information is available at any time (RFC 6960 section 4.2.2.1). `openssl ocsp` leaves it out
    by default. Such a response is valid for `limits.status_age` only.
    """
    if single.next_update_utc is None:
        return single.this_update_utc.timestamp() + limits.status_age
    return single.next_update_utc.timestamp()


def _read_invalidity_date(response: ocsp.OCSPResponse) -> float:
    """Return the invalidity date, from which on the key may be compromised.

    If no date can be read, the result is minus infinity, so that the revocation applies to every signature.

    The date is an extension of the single response (RFC 6960 section 4.4.5).
    """
    if not _has_only_one_single(response):
        return -math.inf
    try:
        dates = [
            extension.value for extension in response.single_extensions if isinstance(extension.value, x509.InvalidityDate)
        ]
    except PARSE_ERRORS:  # an unreadable date does not limit the revocation
        return -math.inf
    return dates[0].invalidity_date_utc.timestamp() if dates else -math.inf


def _has_only_one_single(response: ocsp.OCSPResponse) -> bool:
    """Return whether there is exactly one single response. Only then can the library read its extensions.

    That is the usual case, because a request names only one certificate.
    """
    return len(list(response.responses)) == 1


def _read_reason(single: ocsp.OCSPSingleResponse) -> x509.ReasonFlags | None:
    """Return the revocation reason; None also for reasons that RFC 5280 section 5.3.1 does not define.

    The certificate is revoked in any case.
    """
    try:
        return single.revocation_reason
    except ValueError:
        return None


def _check_good(
    response: ocsp.OCSPResponse,
    singles: tuple[ocsp.OCSPSingleResponse, ...],
    certificate: Certificate,
    now: float,
    limits: Limits,
) -> None:
    """Check that the response is current, has no unknown critical extension, and knows the certificate."""
    for single in singles:
        if single.certificate_status is ocsp.OCSPCertStatus.UNKNOWN:
            raise response_error("does not know the certificate", certificate.subject)
        valid_from = single.this_update_utc.timestamp() - limits.clock_skew
        if not valid_from <= now <= _next_update(single, limits):
            until = single.next_update_utc or f"{limits.status_age:g} s later (limits.statusAge)"
            raise response_error("is not valid at this time", f"from {single.this_update_utc} to {until}")
    extensions = list(response.extensions)
    if _has_only_one_single(response):
        extensions.extend(response.single_extensions)
    for extension in extensions:
        if extension.critical and extension.oid not in _MAY_BE_CRITICAL:
            raise response_error("has a critical extension that is not known", extension.oid.dotted_string)
