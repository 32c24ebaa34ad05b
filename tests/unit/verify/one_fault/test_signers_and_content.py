"""Who has signed, in which format, and about which image."""

import hashlib
import sys
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature

from controller.base.errors import Code
from controller.base.model.evidence import Evidence
from controller.base.model.reference import Digest
from controller.base.model.verified import NeedsStatus
from controller.base.structs import replace
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGN, COSIGN_SIGNATURE, SPDX
from controller.tools.demo.signing_keys import KeyType
from controller.verify import certificates, second_opinion, signed_content, signed_names
from controller.verify.authorities import identity
from controller.verify.authorities.identity import IdentityPattern, TrustedIdentity
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import notation
from tests.support.builders.evidence import IMAGE, LIMITS, MANIFEST, OTHER, attestation, keyed_verifier, signature, statement
from tests.support.scenes.company_pki import company_verifier, usual
from tests.support.scenes.one_fault import chain_of, outcome
from tests.support.signers import aws_signer as aws
from tests.support.signers import pki
from tests.support.signers.authorities import ISSUER, SUBJECT, CertifiedKey, Identity, b64
from tests.support.signers.keys import signing_key
from tests.support.signers.notation import envelope_evidence
from tests.support.signers.openpgp import claim_signature, openpgp_key
from tests.support.signers.sigstore import NOW, PrivateSigstore, bundle_evidence, signature_layer, trusted

SIGSTORE, KEY = PrivateSigstore(), signing_key()
_URI = x509.UniformResourceIdentifier
_VALID = Identity(claims={"sourceRepositoryRef": "refs/heads/main"})


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"issuer": None, "issuer_old": None}, Code.WRONG_ISSUER),
        ({"issuer": "", "issuer_old": ""}, Code.WRONG_ISSUER),
        ({"issuer_old": "https://other.example"}, Code.CERTIFICATE_INVALID),
        ({"subject": (_URI(SUBJECT), _URI("https://other.example"))}, Code.WRONG_SUBJECT),
        ({"subject": _URI("")}, Code.WRONG_SUBJECT),
    ],
)
def test_a_certificate_must_name_one_issuer_and_one_subject(changes: dict[str, Any], code: Code) -> None:
    for who, expected in ((_VALID, None), (replace(_VALID, **changes), code)):
        assert outcome(identity.read, certificates.parse(SIGSTORE.holder(who).der, "leaf", limit=4096)) is expected


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({}, None),
        ({"issuer": f"{ISSUER}/other", "issuer_old": None}, Code.WRONG_ISSUER),
        ({"subject": f"{SUBJECT}2"}, Code.WRONG_SUBJECT),
        ({"claims": {}}, Code.WRONG_CLAIM),
    ],
)
def test_each_part_of_an_identity_must_match(changes: dict[str, Any], code: Code | None) -> None:
    authority = SIGSTORE.authority(trusted(claim_patterns=(("sourceRepositoryRef", IdentityPattern("regex", ".*")),)))
    bundle = SIGSTORE.sign_statement(holder=SIGSTORE.holder(replace(_VALID, **changes)))
    assert outcome(authority.verify, bundle_evidence(bundle), IMAGE, NOW) is code


def test_an_empty_name_or_list_matches_nothing() -> None:
    assert not IdentityPattern("glob", "*").matches_in_any_case("")
    assert outcome(identity.check, [], identity.read(chain_of("signer").read), {}) is Code.WRONG_SUBJECT


def test_a_bundle_must_not_bring_a_root() -> None:
    evidence = bundle_evidence(SIGSTORE.sign_statement())
    for supplied, code in ((SIGSTORE.ca.intermediate, None), (SIGSTORE.ca.root, Code.ROOT_IN_CHAIN)):
        with_chain = replace(evidence, material=replace(evidence.material, chain=(supplied.der,)))
        assert outcome(SIGSTORE.authority().verify, with_chain, IMAGE, NOW) is code


def aws_result(evidence: Evidence, answer: bytes = b"{}") -> Code | None:
    stores = TrustAnchors(ca=(pki.root("AWS").read,), signing_authority=(pki.root("AWS").read,))
    authority = X509Authority("aws", stores, None, signing_profiles=[aws.PROFILE])
    try:
        return outcome(authority.verify, evidence, IMAGE, pki.NOW)
    except NeedsStatus as needs:
        return outcome(needs.resume, dict.fromkeys(needs.requests, answer))


@pytest.mark.parametrize(
    ("changes", "answer", "code"),
    [
        ({}, b"{}", None),
        ({}, b'{"revokedEntities": ["arn:job"]}', Code.REVOKED),
        ({}, b'{"revokedEntities": {}}', Code.REVOCATION_UNKNOWN),
        ({"headers": {notation.PLUGIN: "com.example.plugin"}}, b"{}", Code.WRONG_SUBJECT),
        ({"headers": {aws.JOB_HEADER: ""}}, b"{}", Code.MALFORMED),
        ({"headers": {aws.PROFILE_HEADER: aws.PROFILE}}, b"{}", Code.WRONG_SUBJECT),
        ({"scheme": notation.X509, "critical": [notation.SCHEME]}, b"{}", Code.WRONG_SUBJECT),
    ],
)
def test_a_signature_of_aws_signer(changes: dict[str, Any], answer: bytes, code: Code | None) -> None:
    assert aws_result(envelope_evidence(notation.JWS, aws.certificate(), aws.envelope_spec(**changes)), answer) is code


def test_an_authority_for_certificates_refuses_other_formats() -> None:
    assert aws_result(usual(aws.certificate())) is Code.WRONG_FORMAT
    assert outcome(company_verifier().verify, claim_signature(openpgp_key()), IMAGE, pki.NOW) is Code.WRONG_FORMAT


def test_the_signatures_of_two_faulty_key_services_are_invalid_and_not_by_an_unknown_key() -> None:
    claim = payloads.claim(IMAGE, "registry.example.com/shop/web")
    vault, azure = signing_key(kind=KeyType.ED25519), signing_key(kind=KeyType.RSA2048)
    halves = encode_dss_signature(*divmod(int.from_bytes(azure.sign(claim)), 2**1024))
    for key, signed in ((vault, vault.sign(hashlib.sha256(claim).digest())), (azure, halves)):
        evidence = signature_layer(claim, {COSIGN_SIGNATURE: b64(signed)})
        assert outcome(keyed_verifier(key).verify, evidence, IMAGE, NOW) is Code.SIGNATURE_INVALID


@pytest.mark.parametrize(
    ("predicate_type", "about", "code"),
    [(SPDX, IMAGE, None), (SPDX, OTHER, Code.MALFORMED), (COSIGN_SIGN, IMAGE, Code.MALFORMED), ("", IMAGE, Code.MALFORMED)],
)
def test_only_a_malformed_attestation_of_this_image_is_kept(predicate_type: str, about: Digest, code: Code | None) -> None:
    content = attestation(statement(predicate_type, {}, about, kind="unknown"), KEY).content
    assert outcome(signed_content.read, content, IMAGE, LIMITS) is code


def test_the_signature_of_another_image_is_not_kept_as_a_failed_attestation() -> None:
    assert outcome(signed_content.read_for_signer, signature(KEY, OTHER).content, IMAGE, LIMITS) is Code.WRONG_DIGEST


def test_an_ambiguous_name_is_not_signed() -> None:
    name = {"docker-reference": "registry.example.com/shop/web"}
    assert signed_names.repositories_in_cosign_payload({"identity": name})
    assert not signed_names.repositories_in_cosign_payload({"identity": {**name, "Docker-Reference": "other.example/web"}})


@pytest.mark.parametrize(("form", "algorithm"), [("statement", "sha256"), ("message", "sha256"), ("message", "sha512")])
def test_the_second_opinion_verifies_the_evidence_itself(form: str, algorithm: str) -> None:
    sign = SIGSTORE.sign_statement if form == "statement" else SIGSTORE.sign_message
    digest = Digest.parse(f"{algorithm}:{hashlib.new(algorithm, MANIFEST).hexdigest()}")
    valid = bundle_evidence(sign(), MANIFEST)
    forged = bundle_evidence(sign(holder=CertifiedKey(SIGSTORE.holder().certificate, KEY)), MANIFEST)
    facts = SIGSTORE.authority().verify(valid, digest, NOW)
    found = [outcome(second_opinion.add, evidence, facts, required=True) for evidence in (valid, forged)]
    assert found == [None, Code.OPINION_DISAGREES]


def test_the_second_opinion_needs_its_library(monkeypatch: pytest.MonkeyPatch) -> None:
    second_opinion.check_installed()
    monkeypatch.setitem(sys.modules, "sigstore", None)
    assert outcome(second_opinion.check_installed) is Code.NOT_INSTALLED


def test_an_identity_that_matches_any_subject_warns() -> None:
    anybody = TrustedIdentity(IdentityPattern("exact", ISSUER), IdentityPattern("regex", ".*"), insecure_any_subject=True)
    for who, codes in ((trusted(), []), (anybody, [Code.ANY_SUBJECT])):
        (fact,) = SIGSTORE.authority(who).verify(bundle_evidence(SIGSTORE.sign_statement()), IMAGE, NOW)
        assert [warning.code for warning in fact.warnings] == codes


@pytest.mark.parametrize(
    ("claims", "patterns", "names_every_user"),
    [
        ({}, (), True),
        ({"sourceRepositoryURI": "https://github.com/acme/shop"}, (), False),
        ({}, (("sourceRepositoryURI", IdentityPattern("glob", "https://github.com/acme/*")),), False),
    ],
)
def test_the_warning_of_any_subject_considers_the_claims(
    claims: dict[str, str], patterns: tuple[tuple[str, IdentityPattern], ...], *, names_every_user: bool
) -> None:
    issuer, subject = IdentityPattern("exact", ISSUER), IdentityPattern("regex", ".*")
    authority = SIGSTORE.authority(TrustedIdentity(issuer, subject, claims, patterns, insecure_any_subject=True))
    holder = SIGSTORE.holder(Identity(claims={"sourceRepositoryURI": "https://github.com/acme/shop"}))
    (fact,) = authority.verify(bundle_evidence(SIGSTORE.sign_statement(holder=holder)), IMAGE, NOW)
    assert ["every user" in warning.message for warning in fact.warnings] == [names_every_user]
