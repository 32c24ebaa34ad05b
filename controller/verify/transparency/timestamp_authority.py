"""Check that a trusted timestamp authority signed a timestamp (RFC 3161; RFC 5652 section 5.6; RFC 5816).

`formats/timestamp.py` has parsed the token. `check` compares it with the timestamped data, finds the certificate that the
token names as its signer under a timestamp authority of the trusted root, and verifies signature and chain.

"Authority" means a timestamp authority, except in `Certificate.is_authority`, which says that a certificate is a CA. The
`chain` of an authority starts with its lowest certificate: the signing certificate, or a CA if the root lists only CAs.
"""

import hashlib
from collections.abc import Iterator
from typing import Final

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, padding, rsa
from msgspec import Struct

from controller.base.errors import Code, Refused
from controller.base.model import validity
from controller.base.model.validity import Period, Time
from controller.base.settings import Limits
from controller.verify.certificates import TIME_STAMPING, Certificate
from controller.verify.formats.timestamp import TimestampToken
from controller.verify.keys import Message
from controller.verify.keys.work import spend_work
from controller.verify.pki import chain as certificate_chain
from controller.verify.pki.chain import Chain, Supplied
from controller.verify.roots import RootAuthority, TrustedRoot

_HASHES: Final = {"sha256": hashes.SHA256(), "sha384": hashes.SHA384(), "sha512": hashes.SHA512()}
_ECDSA: Final = {"1.2.840.10045.4.3.2": "sha256", "1.2.840.10045.4.3.3": "sha384", "1.2.840.10045.4.3.4": "sha512"}
_RSA_WITH_HASH: Final = {
    "1.2.840.113549.1.1.11": "sha256",
    "1.2.840.113549.1.1.12": "sha384",
    "1.2.840.113549.1.1.13": "sha512",
}
_RSA_WITHOUT_HASH: Final = "1.2.840.113549.1.1.1"  # RFC 3370 section 3.2: the digest algorithm determines the hash
_ED25519: Final = "1.3.101.112"


class VerifiedTimestamp(Struct, frozen=True):
    """A valid timestamp.

    Attributes:
        time: The time that the timestamp states.
        latest: The stated time plus the stated inaccuracy (POSIX seconds). The signature existed then for certain.
        period: The validity period of the authority.
        chain: The certificate chain of the authority, which can be checked for revocation.
    """

    time: Time
    latest: float
    period: Period
    chain: Chain


def check(stamp: TimestampToken, message: Message, root: TrustedRoot, limits: Limits) -> VerifiedTimestamp:
    """Check a timestamp over `message`.

    Raises:
        Refused: `TimestampUntrusted` if the timestamp names a signer that is not an authority of `root`; `TimestampInvalid`,
            `CertificateInvalid`; `OutsideValidity` if the authority was not valid at the stated time.
    """
    # The imprint is the hash of the data that was timestamped.
    if message.digest(stamp.imprint.algorithm) != stamp.imprint.value:
        raise _invalid("is for another signature")
    # The authority signs a set of attributes. One of them is the hash of the content, which has the time and the imprint.
    if hashlib.new(stamp.digest_algorithm, stamp.content).digest() != stamp.content_digest:
        raise _invalid("has content that its signature does not cover (RFC 5652 section 5.6)")
    if stamp.accuracy > limits.timestamp_accuracy:
        raise _invalid("is too inaccurate", f"at most {limits.timestamp_accuracy:g} s", f"{stamp.accuracy:g} s")
    # The certificates inside the timestamp are needed only if the root lists a CA instead of the signing certificate.
    supplied = Supplied()
    if any(authority.chain[0].is_authority for authority in root.timestamp_authorities):
        trusted = [certificate for authority in root.timestamp_authorities for certificate in authority.chain]
        supplied = certificate_chain.read_usable(stamp.certificates, "in the timestamp", trusted, limits)
    refusals: list[Refused] = []
    for authority, chain in _find_signers(stamp, supplied.certificates, root, limits):
        try:
            return _check_signer(stamp, authority, chain)
        except Refused as error:  # the root may list the same certificate in two authorities with different periods
            refusals.append(error)
    if refusals:
        raise refusals[0]
    signer = f"a signer with certificate number {stamp.signer.serial:x}"[:80]
    if stamp.signer.key_identifier:
        signer = f"a signer with key identifier {stamp.signer.key_identifier.hex()[:40]}"
    raise Refused(
        Code.TIMESTAMP_UNTRUSTED,
        f"the timestamp is not signed by an authority of {root.title}",
        expected=", ".join(tsa.chain[0].subject for tsa in root.timestamp_authorities[:2]) or "no authority at all",
        found=signer + supplied.note,
    )


def _find_signers(
    stamp: TimestampToken, supplied: Chain, root: TrustedRoot, limits: Limits
) -> Iterator[tuple[RootAuthority, Chain]]:
    """Yield the chains of the trusted certificates that the timestamp names as its signer.

    If the trusted root lists the signing certificate, only that certificate is used: an attacker chooses the certificates
    inside the timestamp (CVE-2026-33753). If the trusted root lists only CAs, a certificate inside the timestamp may chain
    to them.
    """
    stated_signers = tuple(certificate for certificate in supplied if is_stated_signer(stamp, certificate))
    for authority in root.timestamp_authorities:
        lowest_certificate = authority.chain[0]
        lists_only_cas = lowest_certificate.is_authority
        if lists_only_cas:
            for chain in certificate_chain.find(stated_signers, authority, supplied, limit=limits.certificates_per_chain):
                yield authority, chain
        elif is_stated_signer(stamp, lowest_certificate):
            yield authority, authority.chain


def is_stated_signer(stamp: TimestampToken, certificate: Certificate) -> bool:
    """Return whether the timestamp names `certificate` as its signer (RFC 5652 section 5.3)."""
    signer_id, parsed = stamp.signer, certificate.parsed
    if signer_id.key_identifier:
        return signer_id.key_identifier == certificate.key_identifier
    return signer_id.issuer == parsed.issuer.public_bytes() and signer_id.serial == parsed.serial_number


def _check_signer(stamp: TimestampToken, authority: RootAuthority, chain: Chain) -> VerifiedTimestamp:
    """Check that the first certificate of `chain` signed the timestamp, and was allowed to at the stated time."""
    signer = chain[0]
    for stated_hash in stamp.certificate_hashes:  # SHA-1 is allowed: it only identifies a certificate that is trusted anyway
        if hashlib.new(stated_hash.algorithm, signer.der).digest() != stated_hash.value:
            raise _invalid("names another signing certificate (RFC 5035 section 5.4)", signer.subject)
    # DER sorts the signed attributes. If the token was parsed leniently, the signature may cover their stored order instead.
    encodings = {stamp.signed}
    if stamp.signed_as_stored:
        encodings.add(stamp.signed_as_stored)
    if not any(_has_valid_signature(stamp, signed, signer) for signed in encodings):
        raise _invalid("is not signed by the authority", signer.subject)
    if signer.usages != frozenset({TIME_STAMPING}):
        raise Refused(
            Code.CERTIFICATE_INVALID,
            "the certificate of the timestamp authority is not for timestamps alone (RFC 3161 section 2.3)",
            found=", ".join(sorted(signer.usages or ())),
        )
    if not signer.usages_critical:
        message = "the certificate of the timestamp authority does not mark its purpose as critical (RFC 3161 section 2.3)"
        raise Refused(Code.CERTIFICATE_INVALID, message, found=signer.subject)
    certificate_chain.check(chain, TIME_STAMPING, "a timestamp authority")
    time = Time(stamp.time, f"timestamp by {authority.uri or signer.subject}"[:120])
    period = Period(authority.window, f"timestamp authority {authority.uri or signer.subject}")
    certificate_periods = [Period(certificate.window, f"certificate {certificate.subject}") for certificate in chain]
    validity.check((time,), (period, *certificate_periods))
    return VerifiedTimestamp(time=time, latest=stamp.time + stamp.accuracy, period=period, chain=chain)


def _has_valid_signature(stamp: TimestampToken, signed: bytes, certificate: Certificate) -> bool:
    """Return whether `certificate` signed the signed attributes (RFC 5652 section 5.4) with the stated algorithm.

    RSASSA-PSS is not supported: its parameters are not signed, but would determine how the signature is verified.
    """
    algorithm, key = stamp.signature_algorithm, certificate.parsed.public_key()
    rsa_hashes = {**_RSA_WITH_HASH, _RSA_WITHOUT_HASH: stamp.digest_algorithm}
    spend_work(certificate.key.cost)  # raises `Refused` if the evidence has needed too many signature verifications
    try:
        match key:
            case ec.EllipticCurvePublicKey() if algorithm in _ECDSA:
                key.verify(stamp.signature, signed, ec.ECDSA(_HASHES[_ECDSA[algorithm]]))
            case rsa.RSAPublicKey() if algorithm in rsa_hashes:
                key.verify(stamp.signature, signed, padding.PKCS1v15(), _HASHES[rsa_hashes[algorithm]])
            case ed25519.Ed25519PublicKey() if algorithm == _ED25519:
                key.verify(stamp.signature, signed)
            case _:
                return False
    except (InvalidSignature, UnsupportedAlgorithm, ValueError):
        return False
    return True


def _invalid(why: str, expected: str = "", found: str = "") -> Refused:
    return Refused(Code.TIMESTAMP_INVALID, f"timestamp {why}", expected=expected, found=found)
