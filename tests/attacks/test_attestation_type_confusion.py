"""Attacks 36 and 1: an attestation counts as an image signature, or the reverse, or an attestation as a different type."""

import json
from typing import Any

import pytest

from controller.base.errors import Code
from controller.base.model.evidence import COSIGN_SIGN_PREDICATE
from controller.base.structs import replace
from controller.gate.decision.report import Verdict
from controller.policy.api.predicate_types import CYCLONEDX, SPDX
from tests.support.builders.evidence import attestation, bundle, image_bundle, signature, statement
from tests.support.builders.policies import policy_document, reason_codes, spec, verdict
from tests.support.signers.keys import signing_key

KEY = signing_key()
VULN = "https://cosign.sigstore.dev/attestation/vuln/v1"
SLSA = "https://slsa.dev/provenance/v1"


def requiring(**rule: Any) -> Any:
    return policy_document(spec(require=[{"name": "it", "onMissing": "Deny", **rule}]))


@pytest.mark.parametrize("kind", [SPDX, CYCLONEDX, VULN, SLSA, "https://example.com/review", f"{COSIGN_SIGN_PREDICATE}x"])
@pytest.mark.parametrize("stored", [attestation, bundle])
def test_no_attestation_is_an_image_signature(kind: str, stored: Any) -> None:
    report = verdict(policy_document(spec()), stored(statement(kind), KEY))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.WRONG_PREDICATE_TYPE}
    assert f"no signature, only attestations of type {kind}" in str(report.policies[0].requirements[0].reason)


@pytest.mark.parametrize("signed", [signature(KEY), image_bundle(KEY)])
@pytest.mark.parametrize("rule", [{"sbom": {}}, {"attestation": {"predicateType": "vuln"}}])
def test_no_image_signature_is_an_attestation(signed: Any, rule: dict[str, Any]) -> None:
    report = verdict(requiring(**rule), signed)
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.NO_EVIDENCE}


def test_a_policy_cannot_require_the_signature_predicate_as_an_attestation() -> None:
    report = verdict(requiring(attestation={"predicateType": COSIGN_SIGN_PREDICATE}), image_bundle(KEY))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.INVALID_POLICY}


@pytest.mark.parametrize(("found", "rule"), [(VULN, {"sbom": {}}), (SPDX, {"attestation": {"predicateType": "vuln"}})])
def test_an_attestation_of_another_type_does_not_meet_the_requirement(found: str, rule: dict[str, Any]) -> None:
    """CVE-2022-35929: the image has only a signed scan, and the policy requires SPDX."""
    report = verdict(requiring(**rule), attestation(statement(found), KEY), signature(KEY))
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.WRONG_PREDICATE_TYPE}
    assert f"found only {found}" in str(report.policies[0].requirements[0].reason)


def test_the_type_is_read_from_signed_bytes_and_not_from_annotations() -> None:
    lying = replace(attestation(statement(VULN), KEY), annotations={"predicateType": SPDX})
    report = verdict(requiring(sbom={}), lying)
    assert report.verdict is Verdict.DENY
    assert reason_codes(report) == {Code.WRONG_PREDICATE_TYPE}


@pytest.mark.parametrize("stored", [attestation, bundle])
@pytest.mark.parametrize("order", ["type first", "type last"])
def test_an_untrusted_attestation_alone_is_reported_as_a_missing_signature(stored: Any, order: str) -> None:
    """`oras attach` leaves out the annotation with the type. Only the payload states it, and the payload is not verified."""
    predicate = {"z": "x" * 10_000, "predicateType": COSIGN_SIGN_PREDICATE}
    document = json.loads(statement(SLSA, predicate))
    names = sorted(document) if order == "type last" else ["_type", "predicateType", "subject", "predicate"]
    raw = json.dumps({name: document[name] for name in names}).encode()
    found = stored(raw, signing_key("foreign"))
    assert reason_codes(verdict(policy_document(spec()), found)) == {Code.NO_EVIDENCE}
    assert reason_codes(verdict(policy_document(spec()), found, image_bundle(signing_key("foreign")))) == {Code.WRONG_KEY}
    assert reason_codes(verdict(requiring(provenance={"builders": ["https://**"]}), found)) == {Code.WRONG_KEY}


def test_the_type_in_an_unverified_payload_is_not_trusted() -> None:
    """The first type is that of a signature, but the signed bytes contain two types, and so none is valid."""
    twice = f'{{"predicateType":"{COSIGN_SIGN_PREDICATE}",'.encode() + statement(SPDX)[1:]
    report = verdict(policy_document(spec()), bundle(twice, KEY))
    assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.AMBIGUOUS})
