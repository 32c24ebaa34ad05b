"""Cosign signatures under a company's PKI: the signature comes with a certificate, and the policy has the trust anchor.

The checks are as in `cosign verify --certificate-chain/--ca-roots`: the certificate must allow code signing, and chain
to an anchor. A root certificate that comes with the signature is not trusted: trust anchors come from the verifier (RFC 5280
section 6.1.1 (d)).

`X509Authority` (`x509.py`) calls `verify`. A *proven time* is a signing time that a trusted log or timestamp authority has
signed. Store `ca` is the policy's list of trust anchors. The *level* (Strict, Permissive, Audit) decides whether some failed
checks are only warnings.
"""

import math
from collections.abc import Iterable

from controller.base.errors import Code, Refused, merge_refusals
from controller.base.model import validity
from controller.base.model.evidence import Envelope, Evidence, MessageSignature, SimpleSigning
from controller.base.model.reference import Digest
from controller.base.model.validity import ALWAYS, Period
from controller.verify import signed_content
from controller.verify.authorities.x509_options import Level
from controller.verify.authorities.x509_trust import (
    TrustResult,
    X509Trust,
    earliest_expiry,
    list_subjects,
    untrusted_name,
    warn_unless,
)
from controller.verify.certificates import CODE_SIGNING, Certificate
from controller.verify.pki import chain as certificate_chain
from controller.verify.pki.chain import Chain, Supplied
from controller.verify.roots import RootAuthority
from controller.verify.transparency import proofs
from controller.verify.transparency.log import VerifiedSignature
from controller.verify.transparency.proofs import Proofs


def verify(evidence: Evidence, digest: Digest, now: float, trust: X509Trust, *, log_required: bool) -> TrustResult:
    """Verify a signature or an attestation about the image `digest` at `now`. The caller checks OCSP and CRLs afterwards.

        1. Certificate  read the signing certificate (`leaf`), and additional certificates that come with it (`supplied`)
        2. Signature    verify the signature with the key of the certificate
        3. Chain        find chains to an anchor of store `ca` that allow code signing, and that the policy does not revoke
        4. Identity     compare the subject of the certificate
        5. Proofs       verify log entries and timestamps; enforced at level Strict, and at every level with `log_required`
        6. Validity     check that a chain was valid at every proven time; only level Strict enforces this
        7. Content      parse the signed bytes, and check that they name the image

    Raises:
        Refused: A check failed that the level enforces.
    """
    limits, is_strict = trust.limits, trust.level is Level.STRICT
    warnings: list[Refused] = []

    # 1. Certificate.
    leaf, supplied = certificate_chain.read_supplied(
        evidence.material, trust.stores.ca, limits, expected="a certificate beside the signature"
    )

    # 2. Signature.
    signature = _verify_signature(evidence, digest, leaf)

    # 3. Chain.
    chains = _filter_allowed_chains(_find_chains(leaf, supplied, trust), trust)

    # 4. Identity.
    trust.check_identity(leaf)

    # 5. Proofs. Unless its first argument is true, `warn_unless` catches a refusal and appends it to `warnings`.
    verified_proofs = Proofs()  # nothing is proven if the check fails with only a warning
    with warn_unless(is_strict or log_required, warnings):
        verified_proofs = proofs.check(evidence.material, signature, trust.root, log_required=log_required, limits=limits)
        validity.check_future(verified_proofs.times, now, limits.clock_skew)

    # 6. Validity.
    chain = chains[0]  # the fallback if no chain is valid and the level only warns about that
    with warn_unless(is_strict, warnings):
        chain = _find_valid_chain(chains, verified_proofs, now)

    # A proven time never changes. Without one, the result holds only until a certificate expires.
    until = math.inf if verified_proofs.times else earliest_expiry(chain, now)
    # Another chain may last longer, such as one with the renewal of a CA certificate.
    signer_expires = max(earliest_expiry(each, -math.inf) for each in chains) if is_strict and until < math.inf else math.inf

    # 7. Content.
    return TrustResult(
        chain=chain,
        anchor=chain[-1],
        content=signed_content.read_for_signer(evidence.content, digest, limits),
        signed_at=validity.earliest(verified_proofs.times),
        existed_by=verified_proofs.existed_by,
        until=until,
        tsa_chains=verified_proofs.tsa_chains,
        depends_on=verified_proofs.depends_on,
        warnings=warnings,
        note=verified_proofs.note(until),
        signer_expires=signer_expires,
    )


def _verify_signature(evidence: Evidence, digest: Digest, leaf: Certificate) -> VerifiedSignature:
    """Return the first signature that the certificate's key verifies. A DSSE envelope may have several signatures."""
    content = evidence.content
    message = signed_content.signed_message(content, digest)
    match content:
        case Envelope(signatures=entries):
            signatures = [entry.signature for entry in entries]
        case SimpleSigning(signature=signature) | MessageSignature(signature=signature):
            signatures = [signature]
        case _:
            signatures = []
    valid_signatures = [signature for signature in signatures if leaf.key.verifies(signature, message)]
    if not valid_signatures:
        reason = "the signature is not by the key of its certificate, or is over other content"
        raise Refused(Code.SIGNATURE_INVALID, reason, found=f"certificate of {leaf.subject[:120]}")
    return VerifiedSignature(content, message, valid_signatures[0], leaf.key, leaf)


def _find_chains(leaf: Certificate, supplied: Supplied, trust: X509Trust) -> tuple[Chain, ...]:
    """Return the chains to anchors of store `ca`, at least one. Supplied certificates may only be intermediates."""
    anchors = trust.stores.ca
    if leaf in anchors:
        return ((leaf,),)
    limit = trust.limits.certificates_per_chain
    chains: list[Chain] = []
    for anchor in anchors:
        # `find` expects a CA of a Sigstore trusted root, so the anchor is wrapped as such a CA.
        authority = RootAuthority(uri="", chain=(anchor,), window=ALWAYS)
        chains.extend(certificate_chain.find((leaf,), authority, supplied.certificates, limit=limit))
    if chains:
        return tuple(chains)
    expected, issuer = list_subjects(anchors), f"issuer {untrusted_name(leaf.issuer, anchors)}{supplied.note}"
    if any(certificate.self_issued for certificate in (leaf, *supplied.certificates)):
        message = "the signature brings its own root certificate, which is not in store ca"
        raise Refused(Code.ROOT_IN_CHAIN, message, expected=expected, found=issuer)
    message = "the certificate does not chain to a CA in store ca"
    raise Refused(Code.CERTIFICATE_UNTRUSTED, message, expected=expected, found=issuer)


def _filter_allowed_chains(chains: Iterable[Chain], trust: X509Trust) -> tuple[Chain, ...]:
    """Return the chains that allow code signing and that the policy does not revoke. Refuse if no chain is left."""
    allowed: list[Chain] = []
    refusal: Refused | None = None
    for chain in chains:
        try:
            # `checks_revocation` permits a critical extension CRLDistributionPoints, because `X509Authority` reads it later.
            # `purpose_optional` permits a certificate without extended key usages.
            certificate_chain.check(
                chain, CODE_SIGNING, "a signing certificate", checks_revocation=True, purpose_optional=True
            )
            trust.check_revoked(chain)
        except Refused as error:
            refusal = merge_refusals(refusal, error)
        else:
            allowed.append(chain)
    if refusal and not allowed:
        raise refusal
    return tuple(allowed)


def _find_valid_chain(chains: Iterable[Chain], verified_proofs: Proofs, now: float) -> Chain:
    """Return the first chain that was valid at every proven time. Without a proven time, the chain must be valid now.

    There may be several chains, because a signature may come with both an expired CA certificate and its renewal.
    """
    refusal: Refused | None = None
    for chain in chains:
        periods = (Period(certificate.window, f"certificate {certificate.subject}") for certificate in chain)
        try:
            validity.check(verified_proofs.times_or_now(now), periods)
        except Refused as error:
            refusal = merge_refusals(refusal, error)
        else:
            return chain
    raise refusal or proofs.not_proven()  # `refusal` is None only without chains, and the caller passes at least one
