"""Attacks 5 and 11: signed while a key, certificate, log or authority was not yet, or no longer, valid (CVE-2026-54787).

Every proven time must be within every validity period, including both ends. Without a proven time, the current time applies.
"""

import copy
import math
from collections.abc import Callable
from typing import Any, Final

import pytest

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Evidence
from controller.base.model.validity import Window
from controller.base.model.verified import EvidenceVerifier
from tests.support.builders.evidence import IMAGE
from tests.support.scenes.keyed_under_a_root import ROOT, keyed_bundle, refusal_reason, verifier_with_root
from tests.support.signers.authorities import CODE_SIGNING, T0, CertificateAuthority, SigstoreCertificateSpec, b64
from tests.support.signers.sigstore import NOW, PrivateSigstore, bundle_evidence, raw_signature, written

FIRST, LAST = T0 + 1, T0 + 61
"""The times of the log entry and of the timestamp."""
Span = tuple[float, float]


def twice_timed(by: PrivateSigstore, **holder: Any) -> Evidence:
    """A bundle with two proven times, a minute apart."""
    bundle = by.sign_statement(["dsse"], holder=by.holder(**holder))
    stamp = by.tsa.stamp(raw_signature(bundle["dsseEnvelope"]), LAST)
    bundle["verificationMaterial"]["timestampVerificationData"] = {"rfc3161Timestamps": [{"signedTimestamp": b64(stamp)}]}
    return bundle_evidence(bundle)


def of_member(name: str, span: Span) -> tuple[Evidence, EvidenceVerifier]:
    """A trusted root in which a chosen kind of member is valid only during `span`."""
    by = PrivateSigstore()
    document = copy.deepcopy(by.document())
    for entry in document[name]:
        (entry.get("publicKey") or entry)["validFor"] = {"start": written(span[0]), "end": written(span[1])}
    return twice_timed(by), by.authority(document=document)


def of_leaf(span: Span) -> tuple[Evidence, EvidenceVerifier]:
    by = PrivateSigstore()
    return twice_timed(by, start=span[0], end=span[1]), by.authority()


def of_intermediate(span: Span) -> tuple[Evidence, EvidenceVerifier]:
    by = PrivateSigstore()
    wanted = SigstoreCertificateSpec("brief intermediate", start=span[0], end=span[1], path_length=0, usages=(CODE_SIGNING,))
    by.ca = CertificateAuthority("brief", log=by.ct, intermediate=wanted)
    return twice_timed(by), by.authority()


def of_key(span: Span) -> tuple[Evidence, EvidenceVerifier]:
    bundle = keyed_bundle(stamp=LAST)
    return bundle_evidence(bundle), verifier_with_root(window=Window(*span))


WINDOWS: Final[dict[str, tuple[Callable[[Span], tuple[Evidence, EvidenceVerifier]], float]]] = {
    "log": (lambda span: of_member("tlogs", span), FIRST),
    "certificate log": (
        lambda span: of_member("ctlogs", span),
        T0,
    ),  # it signed the certificate's timestamp a second earlier
    "certificate authority": (lambda span: of_member("certificateAuthorities", span), FIRST),
    "timestamp authority": (lambda span: of_member("timestampAuthorities", span), FIRST),
    "signing certificate": (of_leaf, FIRST),
    "intermediate certificate": (of_intermediate, FIRST),
    "key": (of_key, FIRST),
}


@pytest.mark.parametrize("name", WINDOWS)
def test_every_proven_time_must_be_within_every_validity_period(name: str) -> None:
    made, first = WINDOWS[name]
    found, verifier = made((first, LAST))
    assert verifier.verify(found, IMAGE, NOW)[0].digest == IMAGE
    for span in ((first + 1, LAST), (first, LAST - 1), (LAST + 1, LAST + 9), (first - 9, first - 1)):
        found, verifier = made(span)
        with pytest.raises(Refused) as caught:
            verifier.verify(found, IMAGE, NOW)
        assert caught.value.reason.code is Code.OUTSIDE_VALIDITY, span


def test_a_signature_after_the_validity_period_of_the_key_is_rejected() -> None:
    window = Window(T0 - 100, T0 + 5)
    (fact,) = verifier_with_root(window=window).verify(bundle_evidence(keyed_bundle(logged=False, stamp=T0 + 5)), IMAGE, NOW)
    assert fact.valid_until == math.inf
    for moment in (T0 + 6, T0 - 101):
        reason = refusal_reason(verifier_with_root(window=window), bundle_evidence(keyed_bundle(logged=False, stamp=moment)))
        assert reason.code is Code.OUTSIDE_VALIDITY
        assert "key h1 SHA256:" in reason.message


def test_without_a_proven_time_the_current_time_counts() -> None:
    window = Window(T0 - 100, T0 + 5)
    for root in (ROOT, None):
        verifier = verifier_with_root(window=window, root=root)
        piece = bundle_evidence(keyed_bundle(logged=False))
        (fact,) = verifier.verify(piece, IMAGE, T0 + 5.0)
        assert fact.valid_until == T0 + 5
        assert refusal_reason(verifier, piece, T0 + 6.0).code is Code.OUTSIDE_VALIDITY


def test_a_time_from_an_untrusted_authority_does_not_count() -> None:
    other = PrivateSigstore("other")
    bundle = keyed_bundle(logged=False, stamp=T0)
    stamped = other.tsa.stamp(raw_signature(bundle["dsseEnvelope"]), T0)
    bundle["verificationMaterial"]["timestampVerificationData"] = {"rfc3161Timestamps": [{"signedTimestamp": b64(stamped)}]}
    assert (
        refusal_reason(verifier_with_root(window=Window(None, T0 + 5)), bundle_evidence(bundle)).code
        is Code.OUTSIDE_VALIDITY
    )


def test_removing_the_timestamp_does_not_help() -> None:
    """Without a timestamp, the current time applies, and the key's validity period is over."""
    window = Window(T0 - 100, T0 + 5)
    bundle = keyed_bundle(stamp=T0 + 6)
    assert refusal_reason(verifier_with_root(window=window), bundle_evidence(bundle)).code is Code.OUTSIDE_VALIDITY
    for name in ("timestampVerificationData", "tlogEntries"):
        del bundle["verificationMaterial"][name]
    assert refusal_reason(verifier_with_root(window=window), bundle_evidence(bundle)).code is Code.OUTSIDE_VALIDITY
