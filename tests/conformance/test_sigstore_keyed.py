"""Sigstore's conformance bundles, verified with public keys.

A case with a managed key is verified with that key. The other cases contain certificates, which a key authority ignores. For
them the test trusts the public key of the leaf certificate. `test_sigstore.py` tests log entries, timestamps and
certificates.
"""

from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from controller.base.errors import Code, Reason, Refused
from controller.base.model.evidence import Claim, Evidence
from controller.base.model.reference import Digest
from controller.verify import keys
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.formats import read, with_image_manifest
from controller.verify.keys import NamedKey
from tests.conformance.data import folder, needs_data
from tests.support.builders.evidence import LIMITS, attachment

FOLDER = folder("sigstore")
CASES = sorted(path.parent for path in FOLDER.glob("*/bundle.sigstore.json"))
MANAGED = FOLDER / "managed-key-happy-path"
UNREADABLE = {
    "bundle-empty-certificate-chain_fail": (Code.MALFORMED, "x509CertificateChain is empty"),
    "bundle-invalid-base64-signature_fail": (Code.MALFORMED, "messageSignature.signature is not canonical base64"),
    "bundle-malformed-json_fail": (Code.MALFORMED, "is not JSON"),
    "bundle-unknown-version_fail": (Code.MALFORMED, "unknown version"),
}
BAD_SIGNATURE = {"dsse-invalid-sig_fail", "rekor2-dsse-invalid-sig_fail", "signature-mismatch_fail"}

pytestmark = needs_data("sigstore")


def artifact(case: Path) -> bytes:
    own = case / "artifact"
    return (own if own.exists() else FOLDER / "a.txt").read_bytes()


def evidence(case: Path) -> Evidence:
    raw = (case / "bundle.sigstore.json").read_bytes()
    (found,) = read(attachment("application/vnd.dev.sigstore.bundle.v0.3+json", raw), LIMITS)
    return found


def managed(*, log_required: bool = False) -> KeyedAuthority:
    return KeyedAuthority(
        "managed", [NamedKey("", keys.parse((MANAGED / "key.pub").read_bytes()))], log_required=log_required
    )


def leaf(case: Path, *, log_required: bool = False) -> KeyedAuthority:
    key = x509.load_der_x509_certificate(evidence(case).material.certificate).public_key()
    return KeyedAuthority(
        "leaf",
        [NamedKey("", keys.parse(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)))],
        log_required=log_required,
    )


def refusal(authority: KeyedAuthority, found: Evidence, subject: Digest) -> Reason:
    with pytest.raises(Refused) as caught:
        authority.verify(found, subject, 0)
    return caught.value.reason


def test_the_suite_has_cases() -> None:
    assert len(CASES) >= 50


def test_a_managed_key_verifies_its_bundle() -> None:
    content = artifact(MANAGED)
    for found in (evidence(MANAGED), with_image_manifest(evidence(MANAGED), content)):
        (fact,) = managed().verify(found, Digest.of(content), 0)
        assert (fact.claim, fact.digest) == (Claim.SIGNATURE, Digest.of(content))
        assert fact.signer.id == f"key:sha256:{keys.parse((MANAGED / 'key.pub').read_bytes()).spki_sha256}"


def test_a_bundle_of_another_artifact_is_refused() -> None:
    reason = refusal(managed(), evidence(MANAGED), Digest.of(b"another"))
    assert reason.code is Code.WRONG_DIGEST
    assert (reason.expected, reason.found) == (str(Digest.of(b"another")), str(Digest.of(artifact(MANAGED))))


def test_a_required_log_entry_needs_a_trusted_root() -> None:
    assert refusal(managed(log_required=True), evidence(MANAGED), Digest.of(artifact(MANAGED))).code is Code.LOG_REQUIRED


def test_another_managed_key_is_refused() -> None:
    """The signer's key is not among the trusted keys."""
    case = FOLDER / "managed-key-no-key_fail"
    reason = refusal(leaf(FOLDER / "happy-path-v0.3"), evidence(case), Digest.of(artifact(case)))
    assert reason.code is Code.WRONG_KEY
    assert reason.found.startswith("key SHA256:"), "the key in its log entry is shown"


def test_a_replaced_key_in_the_log_entry_is_never_trusted() -> None:
    """A key authority does not trust the key in the log entry, and the entry does not satisfy a required log."""
    case = FOLDER / "incorrect-public-key_fail"
    subject = Digest.of(artifact(case))
    assert refusal(managed(), evidence(case), subject).code is Code.WRONG_KEY
    assert refusal(leaf(case, log_required=True), evidence(case), subject).code is Code.LOG_REQUIRED


@pytest.mark.parametrize("case", CASES, ids=lambda path: path.name)
def test_every_case_is_refused_under_an_untrusted_key(case: Path) -> None:
    if case.name in UNREADABLE:
        code, message = UNREADABLE[case.name]
        with pytest.raises(Refused) as caught:
            evidence(case)
        assert caught.value.reason.code is code
        assert message in caught.value.reason.message
    elif not case.name.startswith("managed-key"):
        assert refusal(managed(), evidence(case), Digest.of(artifact(case))).code is Code.WRONG_KEY


@pytest.mark.parametrize(
    "case",
    [case for case in CASES if not case.name.startswith("managed") and not case.name.endswith("_fail")],
    ids=lambda p: p.name,
)
def test_the_exported_leaf_key_verifies_the_bundle(case: Path) -> None:
    content = artifact(case)
    (fact,) = leaf(case).verify(with_image_manifest(evidence(case), content), Digest.of(content), 0)
    assert fact.digest == Digest.of(content)
    assert fact.claim is (Claim.ATTESTATION if fact.predicate_type else Claim.SIGNATURE)


@pytest.mark.parametrize("name", sorted(BAD_SIGNATURE))
def test_an_invalid_signature_is_refused_under_the_leaf_key(name: str) -> None:
    case = FOLDER / name
    assert refusal(leaf(case), evidence(case), Digest.of(artifact(case))).code is Code.WRONG_KEY
