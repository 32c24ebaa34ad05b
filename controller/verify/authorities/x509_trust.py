"""The configuration of an X.509 authority, and the result of its checks. Notary Project and cosign signatures share both.

`x509.py` builds an `X509Trust` from an authority with certificates. `notation.py` and `cosign_x509.py` verify a signature
against the `X509Trust`, and return a `TrustResult`. A *store* is a list of trust anchors. The *level* (Strict, Permissive,
Audit) decides which failed checks refuse a signature, and which only cause a warning.
"""

import math
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from msgspec import Struct, field

from controller.base.errors import Clue, Code, Invalid, Refused
from controller.base.model.validity import ALWAYS
from controller.base.settings import Limits
from controller.base.settings.policy_limits import STORE_BYTES
from controller.verify import certificates
from controller.verify.authorities.aws_signer import SigningJob
from controller.verify.authorities.x509_options import Level, Revocation, VerifyTimestamp
from controller.verify.certificates import Certificate
from controller.verify.pki.chain import Chain
from controller.verify.pki.subject import RequiredSubject
from controller.verify.roots import RootAuthority, TrustedRoot
from controller.verify.signed_content import SignedContent

_BEGIN: Final = b"-----BEGIN "
_END: Final = b"-----END CERTIFICATE-----"
_MAX_STORE_CERTIFICATES: Final = 64
_MAX_SUBJECTS_IN_MESSAGE: Final = 2


class TrustAnchors(Struct, frozen=True):
    """Trust anchors for signers (`ca`), signing authorities (`notary.x509.signingAuthority`) and timestamps (`tsa`)."""

    ca: tuple[Certificate, ...] = ()
    signing_authority: tuple[Certificate, ...] = ()
    tsa: tuple[Certificate, ...] = ()


class X509Trust(Struct, frozen=True):
    """Everything that an X.509 authority trusts.

    Attributes:
        stores: The trust anchors.
        identities: The trusted subjects; None trusts every certificate under the anchors.
        level: Which checks are enforced.
        revocation: How revocation is checked; None leaves it to the level.
        root: The logs and timestamp authorities for cosign signatures.
        revoked: SHA-256 (hex) of revoked certificates or keys.
        limits: Bounds for the evidence.
        verify_timestamp: When a Notary Project signature needs a timestamp.
        signing_profiles: The trusted profiles of AWS Signer. If there are any, only signatures of AWS Signer count.
    """

    stores: TrustAnchors
    identities: tuple[RequiredSubject, ...] | None
    level: Level
    revocation: Revocation | None
    root: TrustedRoot
    revoked: frozenset[str]
    limits: Limits
    verify_timestamp: VerifyTimestamp = VerifyTimestamp.ALWAYS
    signing_profiles: tuple[str, ...] = ()

    def needs_timestamp(self, chain: Chain, now: float) -> bool:
        """Return whether a Notary Project signature under `chain` needs a timestamp.

        Without a store `tsa`, it needs none. Otherwise `Always` demands a timestamp, and `AfterCertExpiry` demands it once a
        certificate of the chain has expired. notation-go does the same (`verifyTimestamp`).
        """
        if not self.stores.tsa:
            return False
        expired = any(certificate.window.end is not None and certificate.window.end < now for certificate in chain)
        return expired or self.verify_timestamp is VerifyTimestamp.ALWAYS

    @property
    def notation_timestamps(self) -> TrustedRoot:
        """The timestamp authorities for Notary Project signatures.

        They come from store `tsa` alone (trust-store-trust-policy.md, "Trust Store").
        """
        return logs_and_timestamps(self.stores, root=None)

    def check_identity(self, leaf: Certificate) -> None:
        """Check that a certificate has a trusted subject.

        Raises:
            Refused: `WrongSubject`.
        """
        if self.identities is None:
            return
        for identity in self.identities:
            if identity.matches(leaf):
                return
        expected = " or ".join(identity.text for identity in self.identities[:_MAX_SUBJECTS_IN_MESSAGE])
        error = Refused(Code.WRONG_SUBJECT, "signed by a different identity", expected=expected, found=leaf.subject[:200])
        raise error.noting(Clue.CERTIFIED_SIGNER, error.reason.found)

    def check_revoked(self, chain: Chain) -> None:
        """Check that the policy revokes no certificate or key of `chain`.

        Raises:
            Refused: `Revoked`.
        """
        for certificate in chain:
            if certificate.sha256 in self.revoked or certificate.key.spki_sha256 in self.revoked:
                message = "the policy revokes a certificate of the chain"
                raise Refused(Code.REVOKED, message, found=certificate.subject[:200])


class TrustResult(Struct):
    """The result of all checks except revocation.

    Attributes:
        chain: The signer's chain.
        anchor: The trust anchor; None if the chain is not trusted and the level only warns about that.
        content: The parsed signed content.
        signed_at: The earliest of the times in the signature's timestamps and log entries (POSIX seconds); None if none.
        existed_by: A time at which the signature existed for certain (POSIX seconds); None without proof. It can be later
            than `signed_at`, because timestamps are inaccurate. A CA's revocation with a later invalidity date is ignored.
        until: When the signature must be verified again (POSIX seconds).
        tsa_chains: The chains of the timestamp authorities that proved a time.
        depends_on: The IDs of the keys and certificates of the logs and timestamp authorities. Policies can revoke them.
        warnings: The failed checks that the level does not enforce.
        signing_job: The job of AWS Signer, if the authority names signing profiles.
        note: A remark about the proofs of the signature.
        signer_expires: When the expiry of a certificate will refuse the signature (POSIX seconds).
        signature_expires: When the expiry that the signature states will refuse it.
    """

    chain: Chain
    anchor: Certificate | None
    content: SignedContent
    signed_at: float | None
    existed_by: float | None
    until: float
    tsa_chains: tuple[Chain, ...] = ()
    depends_on: frozenset[str] = frozenset()
    warnings: list[Refused] = field(default_factory=list)
    signing_job: SigningJob | None = None
    note: str = ""
    signer_expires: float = math.inf
    signature_expires: float = math.inf


@contextmanager
def warn_unless(enforced: bool, warnings: list[Refused]) -> Iterator[None]:  # noqa: FBT001 - reads as a sentence
    """Add a refusal to `warnings` instead of raising it, unless the check is enforced."""
    try:
        yield
    except Refused as error:
        if enforced:
            raise
        warnings.append(error.drop_frames())


def logs_and_timestamps(stores: TrustAnchors, root: TrustedRoot | None) -> TrustedRoot:
    """Return a trusted root with the store `tsa`, and with the logs and timestamp authorities of `root`."""
    # Timestamps are verified against a Sigstore trusted root, so the anchors are wrapped as its timestamp authorities.
    store_authorities = tuple(RootAuthority(uri="", chain=(anchor,), window=ALWAYS) for anchor in stores.tsa)
    if root is None:
        return TrustedRoot(
            name="", logs=(), ct_logs=(), authorities=(), timestamp_authorities=store_authorities, fingerprint=""
        )
    return TrustedRoot(
        name=root.name,
        logs=root.logs,
        ct_logs=(),
        authorities=(),
        timestamp_authorities=(*store_authorities, *root.timestamp_authorities),
        fingerprint=root.fingerprint,
    )


def read_store(raw: bytes, field: str, limits: Limits) -> tuple[Certificate, ...]:
    """Read the certificates of a trust store: a single certificate in DER, or a series of PEM blocks.

    Raises:
        Invalid: `InvalidPolicy` with the path `field`.
    """
    if len(raw) > STORE_BYTES:
        raise Invalid(Code.INVALID_POLICY, "the store is too long", field=field, expected=f"at most {STORE_BYTES} bytes")
    if _BEGIN in raw:  # noqa: SIM108 - names the two encodings
        blocks = [_without_text_after(_BEGIN + part) for part in raw.split(_BEGIN)[1:]]
    else:  # a single certificate in DER
        blocks = [raw]
    if len(blocks) > _MAX_STORE_CERTIFICATES:
        expected = f"at most {_MAX_STORE_CERTIFICATES} certificates"
        raise Invalid(Code.INVALID_POLICY, "the store has too many certificates", field=field, expected=expected)
    try:
        anchors = [
            certificates.parse(block, f"certificate {number} of the store", limit=limits.certificate_bytes, is_anchor=True)
            for number, block in enumerate(blocks, 1)
        ]
    except Refused as error:
        raise Invalid(
            Code.INVALID_POLICY, error.reason.message, field=field, expected="certificates", found=error.reason.found
        ) from None
    return tuple(dict.fromkeys(anchors))


def _without_text_after(block: bytes) -> bytes:
    """Drop the text after a PEM certificate. CA bundles have comments there, such as the name of the next certificate.

    `block` reaches from a `-----BEGIN ` up to the next. Text that may be a damaged certificate is kept, so that the parser
    rejects the block, and no certificate is skipped silently.
    """
    certificate, end, rest = block.partition(_END)
    has_damaged_begin_line = b"-----" in rest  # dashes that `read_store` did not recognize as the start of a block
    # Comments are whole lines. Text after the last newline is directly before the next BEGIN, or the file was cut off there.
    last_line = rest.rpartition(b"\n")[2]
    if has_damaged_begin_line or last_line.strip():
        return block
    return certificate + end


def earliest_expiry(chain: Chain, now: float) -> float:
    """Return the next time at which a certificate of `chain` expires (POSIX seconds).

    Certificates that have already expired are skipped: a level that only warns has accepted them.
    """
    ends = (certificate.window.end for certificate in chain if certificate.window.end is not None)
    return min((end for end in ends if end >= now), default=math.inf)


def list_subjects(anchors: tuple[Certificate, ...]) -> str:
    """Return the subjects of trust anchors for messages."""
    return " or ".join(anchor.subject[:100] for anchor in anchors[:_MAX_SUBJECTS_IN_MESSAGE]) or "no certificate at all"


def untrusted_name(name: str, anchors: Iterable[Certificate]) -> str:
    """Return the name of an untrusted CA for messages, with a note if a trust anchor has the same name."""
    has_namesake = any(anchor.subject == name for anchor in anchors)
    return f"{name[:170]}, another CA of the same name" if has_namesake else name[:200]
