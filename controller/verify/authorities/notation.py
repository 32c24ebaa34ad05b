"""Notary Project signatures (notaryproject/specifications: signature-specification.md, trust-store-trust-policy.md).

`X509Authority` (`x509.py`) calls `verify`. The *level* of the authority (Strict, Permissive, Audit) decides which failed
checks refuse the signature; `warn_unless` turns the rest into warnings. A *store* is a list of trust anchors in the
policy: `ca`, `signingAuthority` or `tsa`. Titles in quotes are sections of the two specifications.
"""

import math
from typing import Final

from msgspec import Struct

from controller.base.errors import Code, DecidingClue, Refused, Undecided
from controller.base.model import validity
from controller.base.model.evidence import Claim, NotationEnvelope, Target
from controller.base.model.reference import Digest
from controller.base.model.validity import Period, Time
from controller.base.parsing.strict_json import json_type, object_member, read_object, string_map_member, string_member
from controller.base.settings import Limits
from controller.verify.authorities import aws_signer, notation_certificates
from controller.verify.authorities.x509_options import Level
from controller.verify.authorities.x509_trust import (
    TrustResult,
    X509Trust,
    earliest_expiry,
    list_subjects,
    untrusted_name,
    warn_unless,
)
from controller.verify.certificates import Certificate
from controller.verify.formats import cose, jws, notation, timestamp
from controller.verify.formats.notation import SIGNING_AUTHORITY, ParsedEnvelope
from controller.verify.keys import Message
from controller.verify.pki import chain as certificate_chain
from controller.verify.pki.chain import Chain, revocable_ids
from controller.verify.signed_content import SignedContent
from controller.verify.transparency import timestamp_authority

_PAYLOAD: Final = "Notary Project payload"
_NO_TSA_STORE: Final = "there is a timestamp, but the policy has no store tsa to verify it"


class _ProvenTime(Struct, frozen=True):
    """The proven signing time, if any, and the chain of the timestamp authority that proved it, if any.

    A timestamp yields two `times`: its time minus and plus its accuracy.
    """

    times: tuple[Time, ...] = ()
    tsa_chains: tuple[Chain, ...] = ()


def verify(envelope: NotationEnvelope, digest: Digest, now: float, trust: X509Trust) -> TrustResult:
    """Verify an envelope about the image `digest` at `now`, except for revocation.

    The order is that of the specification ("Signature Verification", "Steps"):

        1. Integrity     verify the signature and its chain; enforced by every level
        2. Content       compare the signed artifact with the image; enforced by every level
        3. Authenticity  find a trust anchor, and compare the signer's subject; enforced by Strict and Permissive
        4. Expiry        check that the signature has not expired; enforced by Strict
        5. Time          check that the certificates were valid when the signature was made; enforced by Strict

    Raises:
        Refused: A check failed that the level enforces.
        Undecided: The image manifest, with which the signed artifact is compared, could not be fetched.
    """
    is_strict = trust.level is Level.STRICT
    warnings: list[Refused] = []

    # 1. Integrity.
    if envelope.media_type == notation.JWS:
        parsed = jws.parse_envelope(envelope.raw, trust.limits)
    else:
        parsed = cose.parse_envelope(envelope.raw, trust.limits)
    plugin_headers = aws_signer.PLUGIN_HEADERS if trust.signing_profiles else frozenset()
    notation.check_headers(parsed.headers, plugin_headers)
    chain = _check_integrity(parsed, trust)
    # If the policy names signing profiles of AWS Signer, the signer is identified by its signing job, not by its subject.
    job = aws_signer.read_job(parsed.headers) if trust.signing_profiles else None

    # 2. Content.
    content = _read_payload(parsed.payload, digest, envelope.target, trust.limits)

    # 3. Authenticity. A certificate that the policy revokes is refused at every level.
    anchor: Certificate | None = None
    with warn_unless(trust.level is not Level.AUDIT, warnings):
        anchor = _find_anchor(parsed, chain, job, trust)
    trust.check_revoked(chain)

    # 4. Expiry. The signature is expired from the moment of its expiry time on ("Expiry").
    until = math.inf  # when the signature must be verified again
    with warn_unless(is_strict, warnings):
        expiry = parsed.headers.expiry
        if expiry is not None and now >= expiry:
            raise Refused(Code.SIGNATURE_EXPIRED, "the signature has expired", found=validity.format_time(expiry))
        until = math.inf if expiry is None else expiry

    # 5. Time. Without a proven time, the signature is valid only until a certificate expires.
    proven_time = _ProvenTime()
    with warn_unless(is_strict, warnings):
        proven_time = _check_time(parsed, chain, now, trust)
    if not proven_time.times:
        until = min(until, earliest_expiry(chain, now))
    # With `AfterCertExpiry`, a timestamp is verified only after the expiry, and is expected to pass then.
    outlasts_chain = proven_time.times or (parsed.timestamp and trust.stores.tsa) or not is_strict

    tsa_ids: frozenset[str] = frozenset()
    for tsa_chain in proven_time.tsa_chains:
        tsa_ids |= revocable_ids(tsa_chain)
    return TrustResult(
        chain=chain,
        anchor=anchor,
        content=content,
        signed_at=validity.earliest(proven_time.times),
        # The signature certainly existed at the timestamp's time plus its accuracy: the later of the two `times`.
        existed_by=max((time.seconds for time in proven_time.times), default=None),
        until=until,
        tsa_chains=proven_time.tsa_chains,
        depends_on=tsa_ids,
        warnings=warnings,
        signing_job=job,
        signer_expires=math.inf if outlasts_chain else earliest_expiry(chain, now),
        signature_expires=expiry if is_strict and expiry is not None else math.inf,
    )


def _check_integrity(parsed: ParsedEnvelope, trust: X509Trust) -> Chain:
    """Verify the signature with the first certificate, and the chain above it.

    The number of certificates was already limited when the envelope was parsed.
    """
    anchors = (*trust.stores.ca, *trust.stores.signing_authority)
    chain = _read_chain(parsed.chain, anchors, trust.limits)
    expected, stated = notation_certificates.algorithm(chain[0]), parsed.headers.algorithm
    if stated != expected:
        message = "the signature names a different algorithm from that of its certificate"
        raise Refused(Code.WRONG_ALGORITHM, message, expected=expected, found=stated[:40])
    notation_certificates.verify(chain[0], parsed.signature, parsed.signed)
    notation_certificates.check(chain, anchors)
    return chain


def _read_chain(encoded_chain: tuple[bytes, ...], anchors: Chain, limits: Limits) -> Chain:
    """Parse the certificates. A trust anchor is taken from `anchors`: it may be an old SHA-1 root, which `read` refuses."""
    anchors_by_der = {anchor.der: anchor for anchor in anchors}
    chain = []
    for number, der in enumerate(encoded_chain, 1):
        certificate = anchors_by_der.get(der)
        if certificate is None:
            certificate = certificate_chain.read(der, f"certificate {number} of the chain", anchors, limits)
        chain.append(certificate)
    return tuple(chain)


def _read_payload(payload: bytes, digest: Digest, target: Target | None, limits: Limits) -> SignedContent:
    """Check that media type, digest and size of the signed artifact match the image manifest ("Payload")."""
    if target is None:
        message = "the manifest that the signature describes could not be fetched"
        raise Undecided(Code.REGISTRY_ERROR, message, source=str(digest))
    document = read_object(payload, _PAYLOAD, limit=limits.signature_bytes)
    artifact = object_member(document, "targetArtifact", _PAYLOAD)
    what = f"{_PAYLOAD}.targetArtifact"
    size = artifact.get("size")
    if isinstance(size, bool) or not isinstance(size, int):
        raise Refused(Code.MALFORMED, f"{what}.size must be a number", found=json_type(size))
    found = (string_member(artifact, "mediaType", what), string_member(artifact, "digest", what), size)
    expected = (target.media_type, str(digest), target.size)
    if found != expected:
        expected_text, found_text = _describe_artifact(*expected), _describe_artifact(*found)
        raise Refused(Code.WRONG_DIGEST, "the signature is about another image", expected=expected_text, found=found_text)
    return SignedContent(Claim.SIGNATURE, annotations=dict(string_map_member(artifact, "annotations", what)))


def _describe_artifact(media_type: str, digest: str, size: int) -> str:
    return f"{digest[:140]}, {media_type[:80]}, {size} bytes"


def _find_anchor(parsed: ParsedEnvelope, chain: Chain, job: aws_signer.SigningJob | None, trust: X509Trust) -> Certificate:
    """Return the trust anchor nearest to the root, and check the signer's subject or signing profile.

    The signing scheme determines the store (signing-scheme.md).
    """
    store_name, store = "ca", trust.stores.ca
    if parsed.headers.scheme == SIGNING_AUTHORITY:
        store_name, store = "signingAuthority", trust.stores.signing_authority
    anchor = next((certificate for certificate in reversed(chain) if certificate in store), None)
    if anchor is None:
        raise Refused(
            Code.CERTIFICATE_UNTRUSTED,
            f"the certificate does not chain to a CA in store {store_name}",
            expected=list_subjects(store),
            found=untrusted_name(chain[-1].subject, store),
        )
    if job is None:
        trust.check_identity(chain[0])
    else:
        aws_signer.check_profile(job, trust.signing_profiles)
    return anchor


def _check_time(parsed: ParsedEnvelope, chain: Chain, now: float, trust: X509Trust) -> _ProvenTime:
    """Check that the whole chain was valid at every proven time, or is valid now if the signature needs no timestamp."""
    # Under the scheme `signingAuthority`, the signer is a service that is trusted to state the time in a signed header.
    # Only this scheme has an `authentic_time`.
    if parsed.headers.authentic_time is not None:
        proven_time = _ProvenTime(times=(Time(parsed.headers.authentic_time, "the signing authority"),))
    elif trust.needs_timestamp(chain, now):
        try:
            proven_time = _verify_timestamp(parsed, trust)
        except Refused as error:
            error.noting(DecidingClue.NO_PROVEN_TIME)
            raise
    else:
        proven_time = _ProvenTime()
    validity.check_future(proven_time.times, now, trust.limits.clock_skew)

    times_to_check = proven_time.times
    if not times_to_check:
        # No time is proven, so the certificates must be valid now. `why_unproven` goes into the error if they are not.
        # An expired certificate with a timestamp gets here only without a store `tsa`: with it, the timestamp is verified.
        why_unproven = _NO_TSA_STORE if parsed.timestamp else ""
        times_to_check = (validity.unproven(now, why_unproven),)
    periods = (Period(certificate.window, f"certificate {certificate.subject}") for certificate in chain)
    validity.check(times_to_check, periods)
    return proven_time


def _verify_timestamp(parsed: ParsedEnvelope, trust: X509Trust) -> _ProvenTime:
    """Verify the timestamp over the signature ("Validate Authentic Timestamp")."""
    # The policy needs a timestamp here. If a missing timestamp were tolerated, the thief of a key would leave it out.
    if not parsed.timestamp:
        raise Refused(Code.TIME_NOT_PROVEN, "the signature has no timestamp", expected="one by an authority of store tsa")
    signers = timestamp_authority.find_signers(parsed.timestamp, trust.notation_timestamps, trust.limits)
    token = timestamp.read(parsed.timestamp, trust.limits)
    verified = timestamp_authority.check(token, Message(parsed.signature), signers, trust.limits)
    notation_certificates.check_tsa(verified.chain)
    # The true time is within `accuracy` of the stated time, so the certificates must be valid at both bounds.
    earliest, latest = token.time - token.accuracy, token.time + token.accuracy
    bounds = (earliest,) if earliest == latest else (earliest, latest)
    return _ProvenTime(times=tuple(Time(bound, verified.time.source) for bound in bounds), tsa_chains=(verified.chain,))
