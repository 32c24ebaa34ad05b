"""The next step of the rotation of the webhook's certificate and its CA, calculated from the objects in the cluster.

Nothing here does I/O. The order of the steps matters. An API server accepts a serving certificate only if `caBundle`
contains its CA, and it sees a new `caBundle` with a short delay:

    1. Create a CA, and store it with the earlier CAs           CreateCa
    2. Write all trusted CAs into `caBundle`                    WriteCaBundle
    3. Read `caBundle` back, and wait until all API servers
       have seen it                                             Wait
    4. Sign a new serving certificate with the new CA           IssueCertificate
    5. Remove the old CA, long after the last replica has
       stopped serving its certificate                          StoreCas, WriteCaBundle

A CA signs a single certificate. Until then, its key exists only in the memory of the process that created it. So an attacker
who can read Secrets finds no key with which to impersonate the webhook after the serving certificate has expired (ADR 0018).
"""

from collections.abc import Iterable, Sequence
from typing import Final

from msgspec import Struct

from controller.base.net.self_signed import KeyPair
from controller.base.net.webhook_ca import Issued, read_bundle, read_pair
from controller.base.settings.operator import CertificateSettings

_RENEW_AFTER: Final = 2 / 3
"""The part of its lifetime after which a certificate is renewed."""
_SHORT_PROPAGATION: Final = 5.0
"""Seconds for step 3 in an emergency: the stored certificate is unusable, but replicas may still serve an older one."""
_TRUSTED_CAS: Final = 4
"""Maximum number of trusted CAs. If an error creates one after the other, `caBundle` does not grow without end."""


class StoredCertificates(Struct, frozen=True):
    """The certificates in the cluster, all in PEM.

    Attributes:
        ca: The newest CA from its Secret; empty if there is none.
        ca_key: Its private key, if this process created it; otherwise empty.
        trusted: All trusted CAs, the newest first.
        serving: The certificate and key that replicas serve; None if there are none.
        ca_bundles: The `caBundle` of all webhooks in both configurations.
        last_signer: The fingerprint of the CA that signed last, as stored with the newest CA; empty if unknown.
    """

    ca: bytes
    ca_key: bytes
    trusted: bytes
    serving: KeyPair | None
    ca_bundles: tuple[bytes, ...]
    last_signer: str = ""


class CreateCa(Struct, frozen=True):
    """Create a CA, and store it before the CAs in `trusted`, together with `last_signer`."""

    trusted: tuple[Issued, ...]
    reason: str
    last_signer: str = ""


class StoreCas(Struct, frozen=True):
    """Store exactly these trusted CAs, together with `last_signer`."""

    trusted: tuple[Issued, ...]
    last_signer: str = ""


class WriteCaBundle(Struct, frozen=True):
    """Write these CAs into every `caBundle`."""

    trusted: tuple[Issued, ...]


class IssueCertificate(Struct, frozen=True):
    """Sign a new serving certificate with the newest CA, and store it."""

    reason: str


class Wait(Struct, frozen=True):
    """Wait for `seconds`, or until an object changes."""

    seconds: float


Step = CreateCa | StoreCas | WriteCaBundle | IssueCertificate | Wait


def next_step(
    stored: StoredCertificates, names: Sequence[str], settings: CertificateSettings, now: float, seconds_trusted: float
) -> Step:
    """Return the next step.

    Args:
        stored: The certificates in the cluster.
        names: The DNS names that the serving certificate needs.
        settings: Lifetimes and waiting times.
        now: POSIX seconds.
        seconds_trusted: For how long every `caBundle` has contained the newest CA; negative if any does not.
    """
    newest_ca = first_certificate(stored.ca)
    unexpired_cas = tuple(issuer for issuer in read_bundle(stored.trusted) if issuer.expires > now)
    serving = read_pair(stored.serving.certificate, stored.serving.key) if stored.serving else None
    # If the serving Secret was deleted, replicas still serve its certificate from memory. The stored fingerprint then tells
    # which CA signed it.
    last_signer = _find_signer(serving, unexpired_cas) or stored.last_signer

    # Step 1, if there is no CA.
    if newest_ca is None:
        return CreateCa(_limit_older_cas(unexpired_cas, last_signer), "no CA was stored", last_signer)

    # Step 1, if a new certificate is needed and the newest CA cannot sign it: its key is lost, or it is not valid.
    other_cas = tuple(issuer for issuer in unexpired_cas if issuer.sha256 != newest_ca.sha256)
    renewal_reason = _why_unusable(serving, unexpired_cas, names, now) or _why_outdated(serving, newest_ca, now)
    if renewal_reason and not (_has_ca_key(stored) and newest_ca.valid_from <= now < newest_ca.expires):
        # If a different CA signed last, the newest CA lost its key before it signed anything, and need not stay trusted.
        newest_is_unused = bool(last_signer) and last_signer != newest_ca.sha256
        needed_cas = other_cas if newest_is_unused else unexpired_cas
        return CreateCa(_limit_older_cas(needed_cas, last_signer), renewal_reason, last_signer)

    # Steps 2 and 5: the old CAs stay trusted until the newest CA's certificate is `overlap` seconds old. By then, every
    # replica serves it. A changed list of CAs is stored first, and a later call writes it into `caBundle`.
    is_rotated = serving is not None and serving.signed_by(newest_ca) and now - serving.valid_from > settings.overlap
    older_cas = () if is_rotated else _limit_older_cas(other_cas, last_signer)
    trusted = (newest_ca, *older_cas)
    if _fingerprints(trusted) != _fingerprints(unexpired_cas) or last_signer != stored.last_signer:
        return StoreCas(trusted, last_signer)
    if any(_fingerprints(read_bundle(bundle)) != _fingerprints(trusted) for bundle in stored.ca_bundles):
        return WriteCaBundle(trusted)

    if not renewal_reason:
        # Nothing to do. The extra second makes sure that the time has passed when we wake up.
        return Wait(max(_next_due(trusted, serving, settings.overlap) - now, 0.0) + 1.0)

    # Steps 3 and 4: wait until every `caBundle` has contained the newest CA for `propagation` seconds, then sign.
    is_serving_usable = not _why_unusable(serving, trusted, names, now)
    if is_serving_usable:
        seconds_left = settings.propagation - seconds_trusted
    elif older_cas:  # replicas may still serve a certificate of an older CA, or admission is failing: wait only briefly
        seconds_left = min(_SHORT_PROPAGATION, settings.propagation) - seconds_trusted
    else:  # as in a first installation: there is no working certificate that could be replaced too early
        seconds_left = 0.0
    return IssueCertificate(renewal_reason) if seconds_left <= 0 else Wait(seconds_left)


def _find_signer(serving: Issued | None, cas: Iterable[Issued]) -> str | None:
    """Return the fingerprint of the CA that signed the serving certificate, if it is among `cas`."""
    if serving is None:
        return None
    for ca in cas:
        if serving.signed_by(ca):
            return ca.sha256
    return None


def _limit_older_cas(older_cas: tuple[Issued, ...], last_signer: str) -> tuple[Issued, ...]:
    """Return so few of `older_cas` (sorted newest first) that an additional CA fits within `_TRUSTED_CAS`."""
    limit = _TRUSTED_CAS - 1
    if last_signer not in _fingerprints(older_cas):
        # The limit is only reached if an error creates CAs repeatedly. These recent CAs have signed nothing, so the served
        # certificate probably comes from an old CA: keep the oldest.
        return older_cas[-limit:]
    # Keep the last signer, because replicas serve its certificate, and fill up with the newest CAs.
    other_fingerprints = [ca.sha256 for ca in older_cas if ca.sha256 != last_signer]
    fingerprints_to_keep = {last_signer, *other_fingerprints[: limit - 1]}
    return tuple(ca for ca in older_cas if ca.sha256 in fingerprints_to_keep)


def _why_unusable(serving: Issued | None, trusted: tuple[Issued, ...], names: Sequence[str], now: float) -> str:
    """Return why API servers do not accept the stored certificate; empty if they do."""
    if serving is None:
        return "no usable certificate was stored"
    if now >= serving.expires:
        return "the last certificate has expired"
    if now < serving.valid_from:  # it was issued while a clock was ahead
        return "the last certificate is not valid yet"
    if not any(serving.signed_by(ca) and ca.valid_from <= now for ca in trusted):
        return "no trusted CA signed the last certificate"
    missing = [name for name in names if name not in serving.names]
    return f"the last certificate is not valid for {missing[0]}" if missing else ""


def _why_outdated(serving: Issued | None, newest_ca: Issued, now: float) -> str:
    """Return why a usable certificate is due for renewal; empty if it is not."""
    if serving is None:
        return ""
    if now >= renewal_time(serving):
        return "two thirds of the last certificate's lifetime are over"
    if not serving.signed_by(newest_ca):
        return "there is a newer CA"
    return ""


def _has_ca_key(stored: StoredCertificates) -> bool:
    """Return whether `ca_key` is the private key of the newest CA."""
    return read_pair(stored.ca, stored.ca_key) is not None


def _next_due(trusted: tuple[Issued, ...], serving: Issued | None, overlap: float) -> float:
    """Return when the first CA expires, the certificate is to be renewed, or the old CAs can be removed (POSIX seconds)."""
    times = [ca.expires for ca in trusted]
    if serving is not None:
        times.append(renewal_time(serving))
        if len(trusted) > 1:
            times.append(serving.valid_from + overlap)
    return min(times)


def first_certificate(bundle: bytes) -> Issued | None:
    """Return the first certificate of a PEM bundle; None if it has none."""
    return next(iter(read_bundle(bundle)), None)


def contains(bundle: bytes, ca: bytes) -> bool:
    """Return whether a `caBundle` contains a CA."""
    wanted = read_bundle(ca)
    return bool(wanted) and wanted[0].sha256 in _fingerprints(read_bundle(bundle))


def pem(certificates: Iterable[Issued]) -> bytes:
    """Return the certificates as in a `caBundle`."""
    return b"".join(certificate.pem for certificate in certificates)


def renewal_time(certificate: Issued) -> float:
    """Return when a certificate is due for renewal (POSIX seconds)."""
    return certificate.valid_from + (certificate.expires - certificate.valid_from) * _RENEW_AFTER


def _fingerprints(certificates: Iterable[Issued]) -> tuple[str, ...]:
    return tuple(certificate.sha256 for certificate in certificates)
