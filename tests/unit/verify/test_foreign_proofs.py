"""A proof that names no listed log or timestamp authority counts as absent, whatever its form (ADR 0009)."""

import json
from collections.abc import Callable
from functools import partial
from typing import Any, Final

import pytest

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Evidence
from controller.base.parsing import der
from controller.base.settings import Limits
from controller.messages.kinds import Kind, kind_of_failure
from controller.verify.authorities.keyless import KeylessAuthority
from controller.verify.formats import log_entry
from controller.verify.transparency import log
from tests.support.builders.der_edits import extended, replaced
from tests.support.builders.evidence import IMAGE, LIMITS, MANIFEST
from tests.support.builders.mutations import changed, leaves
from tests.support.scenes.one_fault import AUTHORITIES, Signing, chain_of, outcome
from tests.support.signers.algorithms import SIGNER_INFO, TST_INFO
from tests.support.signers.authorities import b64
from tests.support.signers.sigstore import (
    ENTRY,
    NOW,
    PrivateSigstore,
    bundle_evidence,
    from_base64,
    signature_layer,
    trusted,
)
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec, algorithm_identifier

OWN, FOREIGN = PrivateSigstore(), PrivateSigstore("foreign")
SHA1: Final = algorithm_identifier("1.3.14.3.2.26")
Stamping = Callable[[TimestampAuthority, bytes], bytes]
HABITS: Final[dict[str, Stamping]] = {
    "accuracy of 120 s": lambda tsa, signature: tsa.token(signature, stamp_spec=TimestampSpec(accuracy=120)),
    "signed with SHA-1": lambda tsa, signature: replaced(tsa.token(signature), (*SIGNER_INFO, 2), SHA1),
}
FAULTS: Final[dict[str, Stamping]] = HABITS | {
    "fraction with a zero": lambda tsa, signature: tsa.token(signature, stamp_spec=TimestampSpec(fraction=".120")),
    "of other data": lambda tsa, _: tsa.token(b"other"),
    "other content": lambda tsa, signature: tsa.token(signature, stamp_spec=TimestampSpec(kind="1.2.3")),
    "additional field": lambda tsa, signature: extended(tsa.token(signature), TST_INFO),
    "trailing bytes": lambda tsa, signature: tsa.token(signature) + b"\0",
}
NAMELESS: Final[dict[str, Stamping]] = {
    "not ASN.1": lambda *_: b"timestamp",
    "not granted": lambda *_: der.encode(der.SEQUENCE, der.encode(der.SEQUENCE, der.encode(der.INTEGER, b"\2"))),
}


def verify(evidence: Evidence, limits: Limits = LIMITS) -> None:
    assert KeylessAuthority("ci", OWN.root(), [trusted()], limits=limits).verify(evidence, IMAGE, NOW)


def stamped(kind: str, stamping: Stamping, tsa: TimestampAuthority) -> Evidence:
    """Return a bundle with this timestamp. An entry of Rekor 1 also proves the time, and one of Rekor 2 does not."""
    bundle = OWN.sign_message([kind])
    token = stamping(tsa, from_base64(bundle["messageSignature"]["signature"]))
    bundle["verificationMaterial"]["timestampVerificationData"] = {"rfc3161Timestamps": [{"signedTimestamp": b64(token)}]}
    return bundle_evidence(bundle, MANIFEST)


@pytest.mark.parametrize("fault", FAULTS | NAMELESS)
def test_a_strangers_timestamp_neither_refuses_nor_proves_a_time(fault: str) -> None:
    stamping = (FAULTS | NAMELESS)[fault]
    verify(stamped("hashedrekord", stamping, FOREIGN.tsa))
    with pytest.raises(Refused) as refusal:
        verify(stamped("hashedrekord 2", stamping, FOREIGN.tsa))
    assert kind_of_failure(refusal.value.reason, "signature") is not Kind.SUSPECT_SIGNATURE


@pytest.mark.parametrize("fault", FAULTS)
def test_the_same_timestamp_of_a_listed_authority_refuses(fault: str) -> None:
    assert outcome(verify, stamped("hashedrekord", FAULTS[fault], OWN.tsa)) in {Code.TIMESTAMP_INVALID, Code.MALFORMED}


@pytest.mark.parametrize("habit", HABITS)
def test_a_habit_of_a_listed_authority_is_not_called_a_forgery(habit: str) -> None:
    with pytest.raises(Refused) as refusal:
        verify(stamped("hashedrekord", HABITS[habit], OWN.tsa))
    assert kind_of_failure(refusal.value.reason, "signature") is Kind.WRONG_SETUP


@pytest.mark.parametrize("authority", ["key", "keyless", "x509", "notation"])
def test_every_kind_of_authority_treats_it_as_absent(authority: str) -> None:
    """The certificates are still valid, so only a Notary Project signature needs its timestamp."""
    token = TimestampAuthority("foreign").token(b"other", stamp_spec=TimestampSpec(accuracy=120))
    signing = Signing(tsa=chain_of("tsa"), change_token=lambda _: token)
    assert outcome(AUTHORITIES[authority], signing) is (Code.TIMESTAMP_UNTRUSTED if authority == "notation" else None)


@pytest.mark.parametrize(
    ("limits", "embedded"), [(Limits(timestamp_bytes=100), 0), (Limits(certificates_per_chain=3), 4)], ids=["size", "count"]
)
def test_limits_apply_to_a_strangers_timestamp(limits: Limits, embedded: int) -> None:
    spec = TimestampSpec(embedded=[FOREIGN.tsa.signer.der] * embedded)
    evidence = stamped("hashedrekord", lambda tsa, signature: tsa.token(signature, stamp_spec=spec), FOREIGN.tsa)
    assert (outcome(verify, evidence), outcome(verify, evidence, limits)) == (None, Code.LIMIT_EXCEEDED)


def with_entries(bundle: dict[str, Any], *entries: Any) -> Evidence:
    return bundle_evidence(changed(bundle, ("verificationMaterial", "tlogEntries"), lambda _: list(entries)), MANIFEST)


def damaged(entry: dict[str, Any], *, except_in: str) -> list[dict[str, Any]]:
    """Return a copy for each value, in which this value is unreadable."""
    return [changed(entry, path, lambda _: [True]) for path in leaves(entry) if except_in not in path]


def test_only_an_entry_of_a_listed_log_must_be_valid() -> None:
    bundle = OWN.sign_message()
    (good,), (other,) = (each["verificationMaterial"]["tlogEntries"] for each in (bundle, OWN.sign_message(content=b"x")))
    (foreign,) = FOREIGN.sign_message(content=b"x")["verificationMaterial"]["tlogEntries"]
    for entry in (foreign, *damaged(foreign, except_in="")):
        verify(with_entries(bundle, entry, good))
        assert outcome(verify, with_entries(bundle, entry)) in {Code.LOG_UNTRUSTED, Code.MALFORMED}
    assert outcome(verify, with_entries(bundle, other, good)) is Code.LOG_ENTRY_MISMATCH
    for entry in damaged(good, except_in="logId"):
        assert outcome(verify, with_entries(bundle, entry, good)) is Code.MALFORMED


def test_the_check_of_an_entry_accepts_no_unlisted_log() -> None:
    (foreign,) = FOREIGN.sign_message()["verificationMaterial"]["tlogEntries"]
    check = partial(outcome, log.check, log_entry.from_bundle(foreign, LIMITS), limits=LIMITS, proof_required=True)
    assert [check(root=each.root()) for each in (FOREIGN, OWN)] == [None, Code.LOG_UNTRUSTED]


def test_limits_apply_to_a_strangers_entry() -> None:
    bundle = OWN.sign_message()
    (foreign,) = FOREIGN.sign_message()["verificationMaterial"]["tlogEntries"]
    long = changed(foreign, ("inclusionProof", "checkpoint", "envelope"), lambda _: "x" * (LIMITS.checkpoint_bytes + 1))
    assert outcome(verify, with_entries(bundle, long, *bundle["verificationMaterial"]["tlogEntries"])) is Code.LIMIT_EXCEEDED


def test_the_same_holds_for_the_entry_of_a_signature_in_a_tag() -> None:
    claim, annotations = OWN.sign_layer()
    check = partial(outcome, OWN.authority(log_required=False).verify, digest=IMAGE, now=NOW)
    own, foreign = (json.loads(each[ENTRY]) for each in (annotations, FOREIGN.sign_layer()[1]))
    for entries, code in ((damaged(own, except_in="logID"), Code.MALFORMED), (damaged(foreign, except_in=""), None)):
        assert {check(signature_layer(claim, annotations | {ENTRY: json.dumps(each)})) for each in entries} == {code}
    assert check(signature_layer(claim, annotations | {ENTRY: "not JSON"})) is None
