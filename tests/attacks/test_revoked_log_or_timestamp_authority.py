"""Attacks 11 and 25: a revoked log, timestamp authority or certificate log still proves a signature's time or signer.

A revoked key counts for nothing, not even as proof that a signature was in a log or when it was made. Its holder could
otherwise sign today with an expired certificate, or with a key after its validity period.
"""

import hashlib
import json
from typing import Any, Final

import pytest

from controller.base.errors import Code
from controller.base.model.evidence import Evidence
from controller.gate.decision.report import Verdict
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGNATURE, SIMPLE_SIGNING
from tests.support.builders.evidence import IMAGE, attachment, single_evidence
from tests.support.builders.policies import policy_document, reason_codes, spec, trust_root, verdict, without
from tests.support.scenes import company_pki as company
from tests.support.signers import notation, rekor, sigstore
from tests.support.signers.authorities import ISSUER, SUBJECT, b64
from tests.support.signers.keys import signing_key
from tests.support.signers.notation import FORMATS, EnvelopeSpec
from tests.support.signers.pki import NOW, root
from tests.support.signers.pki import signer as issued
from tests.support.signers.sigstore import ENTRY, STAMP, PrivateSigstore
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

SIGSTORE, KEY = PrivateSigstore("private"), signing_key()
ROOT: Final = trust_root("private", SIGSTORE.document())
CLOCK: Final = TimestampAuthority("clock")
CI: Final = {
    "name": "ci",
    "keyless": {"trustRoot": "private", "identities": [{"issuer": {"exact": ISSUER}, "subject": {"exact": SUBJECT}}]},
}
RELEASE: Final = {"name": "release", "keys": [{"pem": KEY.public_pem}], "trustRoot": "private"}
PKI: Final = {
    "name": "pki",
    "x509": {
        "stores": {"ca": {"pem": root().pem.decode()}, "tsa": {"pem": CLOCK.root.pem.decode()}},
        "identities": ["C=DE, ST=Berlin, O=Acme"],
        "revocation": "Skip",
    },
}


def by_key() -> Evidence:
    claim = payloads.claim(IMAGE, "registry.example.com/shop/web")
    signature = KEY.sign(claim)
    hints = {
        COSIGN_SIGNATURE: b64(signature),
        ENTRY: SIGSTORE.rekor1.annotation(rekor.hashedrekord(claim, signature, KEY.public_pem.encode())),
        STAMP: json.dumps({"SignedRFC3161Timestamp": b64(SIGSTORE.tsa.stamp(signature))}),
    }
    return single_evidence(attachment(SIMPLE_SIGNING, claim, hints))


def stamped(raw: bytes) -> bytes:
    return CLOCK.token(raw, NOW - 60, TimestampSpec(embedded=(CLOCK.signer.der,)))


def by_company() -> Evidence:
    by = issued()
    claim = payloads.claim(IMAGE, "registry.example.com/shop/web")
    signature = company.signing_key_of(by).sign(claim)
    hints = {STAMP: json.dumps({"SignedRFC3161Timestamp": b64(stamped(signature))})}
    return single_evidence(
        attachment(SIMPLE_SIGNING, claim, {COSIGN_SIGNATURE: b64(signature), **company.beside(by, *by.chain[1:]), **hints})
    )


SIGNED: Final[dict[str, tuple[dict[str, Any], Evidence]]] = {
    "keyless, Rekor 1": (CI, sigstore.bundle_evidence(SIGSTORE.sign_statement(["dsse"], stamps=1))),
    "keyless, Rekor 2": (CI, sigstore.bundle_evidence(SIGSTORE.sign_statement(["dsse 2"], stamps=1))),
    "key": (RELEASE, by_key()),
    "company": (PKI, by_company()),
    **{form: (PKI, notation.envelope_evidence(form, issued(), EnvelopeSpec(stamp=stamped))) for form in FORMATS},
}


def revoking(**revoked: list[str]) -> Any:
    """A policy that only revokes."""
    return policy_document(without(spec(mode="Audit", revoked=revoked), "authorities"), "revocations")


def clock_of(name: str) -> TimestampAuthority:
    return CLOCK if SIGNED[name][0] is PKI else SIGSTORE.tsa


@pytest.mark.parametrize("name", SIGNED)
@pytest.mark.parametrize("which", ["signer", "root"])
def test_a_revoked_timestamp_authority_is_not_trusted(name: str, which: str) -> None:
    authority, evidence = SIGNED[name]
    trusting = policy_document(spec(authority))
    assert verdict([trusting, ROOT], evidence).verdict is Verdict.ALLOW
    holder = getattr(clock_of(name), which)
    for revoked in (
        {"keys": [holder.key.fingerprint]},
        {"certificates": [hashlib.sha256(holder.der).hexdigest()]},
    ):
        report = verdict([trusting, revoking(**revoked), ROOT], evidence)
        assert (report.verdict, Code.REVOKED in reason_codes(report)) == (Verdict.DENY, True)


@pytest.mark.parametrize(
    ("name", "key"),
    [
        ("keyless, Rekor 1", SIGSTORE.rekor1.key),
        ("keyless, Rekor 2", SIGSTORE.rekor2.key),
        ("key", SIGSTORE.rekor1.key),
        ("keyless, Rekor 1", SIGSTORE.ct.key),
    ],
    ids=["Rekor 1", "Rekor 2", "by key", "certificate log"],
)
def test_a_revoked_log_is_not_trusted(name: str, key: Any) -> None:
    authority, evidence = SIGNED[name]
    report = verdict([policy_document(spec(authority)), revoking(keys=[key.fingerprint]), ROOT], evidence)
    assert (report.verdict, Code.REVOKED in reason_codes(report)) == (Verdict.DENY, True)


def test_revoking_an_unused_log_changes_nothing() -> None:
    authority, evidence = SIGNED["keyless, Rekor 1"]
    report = verdict([policy_document(spec(authority)), revoking(keys=[SIGSTORE.rekor2.key.fingerprint]), ROOT], evidence)
    assert report.verdict is Verdict.ALLOW
