"""Bundles of Sigstore's public conformance suite: every bundle has the expected result and the reason from its README."""

import json
from pathlib import Path

import pytest

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Claim
from controller.base.model.reference import Digest
from controller.base.model.verified import Agreement, Opinion
from tests.conformance.data import needs_data
from tests.conformance.scenes.sigstore import (
    CASES,
    FOLDER,
    IDENTITY,
    ISSUER,
    read,
    verify,
)
from tests.support.drivers.commandline import run

pytestmark = needs_data("sigstore")

REASONS = {
    "bundle-empty-certificate-chain_fail": Code.MALFORMED,
    "bundle-invalid-base64-signature_fail": Code.MALFORMED,
    "bundle-malformed-json_fail": Code.MALFORMED,
    "bundle-negative-log-index_fail": Code.MALFORMED,
    "bundle-unknown-version_fail": Code.MALFORMED,
    "bundle-with-root-cert_fail": Code.ROOT_IN_CHAIN,
    "checkpoint-wrong-roothash_fail": Code.CHECKPOINT_INVALID,
    "dsse-invalid-sig_fail": Code.SIGNATURE_INVALID,
    "dsse-mismatch-envelope_fail": Code.LOG_ENTRY_MISMATCH,
    "inclusion-proof-corrupted-hash_fail": Code.LOG_PROOF_INVALID,
    "incorrect-public-key_fail": Code.LOG_ENTRY_MISMATCH,
    "integrated-time-in-future_fail": Code.OUTSIDE_VALIDITY,
    "intoto-expired-certificate_fail": Code.OUTSIDE_VALIDITY,
    "intoto-log-entry-mismatch_fail": Code.LOG_ENTRY_MISMATCH,
    "intoto-missing-inclusion-proof_fail": Code.LOG_PROOF_MISSING,
    "intoto-set-outside-signing-cert-validity_fail": Code.OUTSIDE_VALIDITY,
    "invalid-checkpoint-signature_fail": Code.CHECKPOINT_INVALID,
    "invalid-inclusion-proof_fail": Code.LOG_PROOF_INVALID,
    "managed-key-no-key_fail": Code.NO_CERTIFICATE,
    "rekor2-checkpoint-missing-log-signature_fail": Code.CHECKPOINT_INVALID,
    "rekor2-checkpoint-missing-origin_fail": Code.CHECKPOINT_INVALID,
    "rekor2-checkpoint-missing-root-hash_fail": Code.CHECKPOINT_INVALID,
    "rekor2-checkpoint-no-matching-signature_fail": Code.CHECKPOINT_INVALID,
    "rekor2-dsse-invalid-sig_fail": Code.SIGNATURE_INVALID,
    "rekor2-dsse-mismatch-sig_fail": Code.LOG_ENTRY_MISMATCH,
    "rekor2-no-inclusion-proof_fail": Code.LOG_PROOF_MISSING,
    "rekor2-no-timestamp_fail": Code.TIME_NOT_PROVEN,
    "rekor2-timestamp-outside-tsa-cert-validity_fail": Code.OUTSIDE_VALIDITY,
    "rekor2-timestamp-untrusted-tsa-with-embedded-cert_fail": Code.TIMESTAMP_UNTRUSTED,
    "rekor2-timestamp-untrusted-tsa-without-embedded-cert_fail": Code.TIMESTAMP_UNTRUSTED,
    "rekor2-timestamp-with-incorrect-time_fail": Code.OUTSIDE_VALIDITY,
    "set-invalid-signature_fail": Code.SET_INVALID,
    "signature-mismatch_fail": Code.SIGNATURE_INVALID,
    "wrong-hashedrekord-artifact_fail": Code.LOG_ENTRY_MISMATCH,
    "wrong-hashedrekord-entry_fail": Code.LOG_ENTRY_MISMATCH,
}
"""The reason code for the fault that the README of each case describes."""

MESSAGES = {
    "checkpoint-wrong-roothash_fail": "a different tree from that of the inclusion proof",
    "incorrect-public-key_fail": "another certificate",
    "intoto-expired-certificate_fail": "validity of certificate",
    "intoto-log-entry-mismatch_fail": "a signature that is not from a DSSE envelope",
    "intoto-set-outside-signing-cert-validity_fail": "validity of certificate",
    "integrated-time-in-future_fail": "validity of certificate",
    "invalid-checkpoint-signature_fail": "an invalid signature of the log",
    "rekor2-checkpoint-missing-log-signature_fail": "no signature lines",
    "rekor2-checkpoint-no-matching-signature_fail": "no signature of the log",
    "rekor2-dsse-mismatch-sig_fail": "another signature",
    "rekor2-timestamp-outside-tsa-cert-validity_fail": "timestamp by",
    "rekor2-timestamp-with-incorrect-time_fail": "validity of certificate (no name)",
}
"""Text that the reason must also contain, for codes that cover several faults."""


def test_the_suite_is_complete() -> None:
    assert len(CASES) == 50
    assert {case.name for case in CASES if case.name.endswith("_fail")} == set(REASONS)


@pytest.mark.parametrize("case", [case for case in CASES if not case.name.endswith("_fail")], ids=lambda case: case.name)
def test_a_valid_bundle_is_verified(case: Path) -> None:
    (verified,) = verify(case)
    artifact = case / "artifact"
    assert verified.digest == Digest.of((artifact if artifact.exists() else FOLDER / "a.txt").read_bytes())
    keyed = (case / "key.pub").exists()
    assert verified.signer.id.startswith("key:sha256:" if keyed else "keyless:sha256:")
    assert keyed or verified.signer.name == f"{IDENTITY} (issuer {ISSUER})"
    assert verified.claim is (Claim.ATTESTATION if verified.predicate_type else Claim.SIGNATURE)


def test_the_second_opinion_confirms_the_valid_bundles_whose_form_it_supports() -> None:
    valid = [case for case in CASES if not case.name.endswith("_fail") and not (case / "key.pub").exists()]
    opinions = {case.name: verify(case, with_second_opinion=True)[0].second_opinion for case in valid}
    unconfirmed = {name: opinion for name, opinion in opinions.items() if opinion != Opinion(Agreement.AGREED)}
    assert unconfirmed == {"intoto-with-custom-trust-root": Opinion(Agreement.UNCHECKED, "a log entry of kind intoto 0.0.2")}


@pytest.mark.parametrize("case", [case for case in CASES if case.name.endswith("_fail")], ids=lambda case: case.name)
def test_an_invalid_bundle_is_refused_for_the_documented_reason(case: Path) -> None:
    with pytest.raises(Refused) as caught:
        verify(case)
    assert caught.value.reason.code is REASONS[case.name], caught.value
    assert MESSAGES.get(case.name, "") in f"{caught.value}"


@pytest.mark.parametrize("missing", [("validFor",), ("validFor", "start")], ids=".".join)
def test_a_log_without_a_start_of_validity_makes_the_trusted_root_invalid(missing: tuple[str, ...], tmp_path: Path) -> None:
    """The suite has no bundle for a missing start, so the test removes it from the case with an inclusive end."""
    case = FOLDER / "trust-root-tlog-validity-end-inclusive"
    document = json.loads((case / "trusted_root.json").read_bytes())
    for log in document["tlogs"]:
        holder = log["publicKey"] if len(missing) == 1 else log["publicKey"]["validFor"]
        del holder[missing[-1]]
    root = tmp_path / "trusted_root.json"
    root.write_text(json.dumps(document), encoding="utf-8")
    signer_options = ("--certificate-identity", IDENTITY, "--certificate-oidc-issuer", ISSUER)
    bundle = ("--bundle", case / "bundle.sigstore.json")
    assert (
        run("verify-bundle", *bundle, *signer_options, "--trusted-root", case / "trusted_root.json", FOLDER / "a.txt").code
        == 0
    )
    ran = run("verify-bundle", *bundle, *signer_options, "--trusted-root", root, FOLDER / "a.txt")
    assert ran.code == 2
    assert "tlogs[0].publicKey.validFor.start is missing" in ran.err


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_verify_bundle_gives_the_same_result(case: Path) -> None:
    """`sigward verify-bundle` follows the suite's command-line protocol: the exit status is the result."""
    key, root = case / "key.pub", case / "trusted_root.json"
    issuer, identity = read(case, "issuer", ISSUER), read(case, "identity", IDENTITY)
    signer_options = (
        ("--key", key) if key.exists() else ("--certificate-identity", identity, "--certificate-oidc-issuer", issuer)
    )
    more = ("--trusted-root", root) if root.exists() else ()
    artifact = case / "artifact" if (case / "artifact").exists() else FOLDER / "a.txt"
    for signed in (artifact, Digest.of(artifact.read_bytes())):
        ran = run("verify-bundle", "--bundle", case / "bundle.sigstore.json", *signer_options, *more, "-o", "json", signed)
        document = ran.document
        if case.name.endswith("_fail"):
            assert (ran.code, document["reason"]["code"]) == (1, REASONS[case.name])
        else:
            assert (ran.code, document["reason"]) == (0, None)
