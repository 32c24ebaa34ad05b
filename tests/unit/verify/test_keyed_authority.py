"""An authority with public keys: accepted signatures, and the reasons for refusals."""

import pytest

from controller.base.errors import Code, DecidingClue, Invalid, Refused
from controller.base.model.evidence import Claim, Envelope, Evidence, Format
from controller.base.model.reference import Digest
from controller.base.model.validity import Window
from controller.base.model.verified import Verified
from controller.base.structs import replace
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGN, CYCLONEDX, SIGSTORE_BUNDLE, SPDX, STATEMENT_V01
from controller.tools.demo.signing_keys import KeyType, SigningKey
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.formats import with_image_manifest
from controller.verify.keys import NamedKey
from tests.support.builders.evidence import (
    IMAGE,
    MANIFEST,
    OTHER,
    attachment,
    attestation,
    image_bundle,
    keyed_verifier,
    named_key,
    signature,
    single_evidence,
    statement,
)
from tests.support.drivers.gates import START
from tests.support.signers import rekor
from tests.support.signers.keys import signing_key, with_cosign_defaults


def verified(keyed: KeyedAuthority, evidence: Evidence, subject: Digest = IMAGE) -> Verified:
    (fact,) = keyed.verify(evidence, subject, 0)
    return fact


def refusal(keyed: KeyedAuthority, evidence: Evidence, subject: Digest = IMAGE) -> Refused:
    with pytest.raises(Refused) as caught:
        keyed.verify(evidence, subject, 0)
    return caught.value


def test_signature_of_cosign_2() -> None:
    key = signing_key()
    evidence = signature(key, payload=payloads.claim(IMAGE, "anything", {"env": "prod", "count": 3}))
    fact = verified(keyed_verifier(key), evidence)
    assert fact.claim is Claim.SIGNATURE
    assert fact.digest == IMAGE
    assert fact.signer.id == f"key:sha256:{key.fingerprint}"
    assert fact.authority == "release"
    assert fact.evidence == evidence.id
    assert dict(fact.annotations) == {"env": "prod"}, "annotations are texts; others prove nothing"
    assert fact.predicate_type == ""


def test_a_signature_by_any_of_the_keys_passes() -> None:
    keys = [signing_key(str(number)) for number in range(15)]
    assert verified(keyed_verifier(*keys), signature(keys[14])).signer.id == f"key:sha256:{keys[14].fingerprint}"


def test_wrong_key_names_the_expected_key() -> None:
    keyed = keyed_verifier(signing_key("a"))
    reason = refusal(keyed, signature(signing_key("b"))).reason
    assert reason.code is Code.WRONG_KEY
    assert reason.expected == keyed.description == f"key {named_key(signing_key('a')).key.fingerprint}"


def test_signature_of_another_image() -> None:
    error = refusal(keyed_verifier(signing_key()), signature(signing_key(), OTHER))
    assert error.reason.code is Code.WRONG_DIGEST
    assert (error.reason.expected, error.reason.found) == (str(IMAGE), str(OTHER))
    assert error.predicate_type is None


def test_an_authority_without_keys_is_invalid() -> None:
    with pytest.raises(Invalid):
        KeyedAuthority("empty", [])


def test_attestation_with_its_predicate() -> None:
    key = signing_key()
    fact = verified(keyed_verifier(key), attestation(statement(SPDX, {"name": "bill"}, kind=STATEMENT_V01), key))
    assert fact.claim is Claim.ATTESTATION
    assert fact.predicate_type == SPDX
    assert fact.predicate == {"name": "bill"}


def test_attestation_about_another_image_is_refused_with_its_predicate_type() -> None:
    error = refusal(keyed_verifier(signing_key()), attestation(statement(SPDX, {}, OTHER), signing_key()))
    assert error.reason.code is Code.WRONG_DIGEST
    assert error.predicate_type == SPDX


def test_two_signers_of_one_envelope_are_two_facts() -> None:
    a, b, c = (signing_key(name) for name in "abc")
    evidence = attestation(statement(SPDX), a, b, c)
    facts = keyed_verifier(b, a).verify(evidence, IMAGE, 0)
    assert {fact.signer.id for fact in facts} == {f"key:sha256:{key.fingerprint}" for key in (a, b)}


def test_the_result_expires_when_another_signers_key_becomes_valid() -> None:
    """Otherwise a cached result would be missing the second signer after its key has become valid."""
    both = attestation(statement(COSIGN_SIGN, {}), signing_key("a"), signing_key("b"))
    later = replace(named_key(signing_key("b")), window=Window(START + 600, None))
    keyed = KeyedAuthority("release", [named_key(signing_key("a")), later])
    (fact,) = keyed.verify(both, IMAGE, START)
    assert fact.valid_until == START + 600
    assert len(keyed.verify(both, IMAGE, START + 600)) == 2


def test_sign_statement_is_a_signature_in_any_container() -> None:
    fact = verified(keyed_verifier(signing_key()), attestation(statement(COSIGN_SIGN), signing_key()))
    assert (fact.claim, fact.predicate_type, fact.predicate) == (Claim.SIGNATURE, COSIGN_SIGN, None)


def test_log_required_refuses_a_signature_without_a_log_entry() -> None:
    keyed = keyed_verifier(signing_key(), log_required=True)
    assert refusal(keyed, signature(signing_key())).reason.code is Code.LOG_REQUIRED
    assert refusal(keyed, signature(signing_key("other"))).reason.code is Code.WRONG_KEY


def test_fingerprint_depends_on_the_keys_and_options_alone() -> None:
    a, b = named_key(signing_key("a")), named_key(signing_key("b"))
    base = KeyedAuthority("x", [a, b]).fingerprint
    assert KeyedAuthority("y", [NamedKey("other", b.key), a, b]).fingerprint == base
    assert KeyedAuthority("x", [a]).fingerprint != base
    assert KeyedAuthority("x", [a, b], log_required=True).fingerprint != base


def test_description_shows_three_keys() -> None:
    keys = [NamedKey(f"h{number}", named_key(signing_key(str(number))).key) for number in range(5)]
    assert KeyedAuthority("x", keys).description.startswith(f"key h0 {keys[0].key.fingerprint}, h1 ")
    assert KeyedAuthority("x", keys).description.endswith(" or 2 more")


def message_evidence(key: SigningKey, manifest: bytes = MANIFEST, *, filled: bool = False) -> Evidence:
    raw = payloads.bundle(payloads.message_signature(manifest, key), key.hint)
    found = single_evidence(attachment(SIGSTORE_BUNDLE, raw))
    return with_image_manifest(found, MANIFEST) if filled else found


def test_image_signature_of_cosign_3() -> None:
    key = signing_key()
    fact = verified(keyed_verifier(signing_key("other"), key), image_bundle(key))
    assert (fact.claim, fact.predicate_type, fact.format) == (Claim.SIGNATURE, COSIGN_SIGN, Format.BUNDLE)
    assert fact.signer.id == f"key:sha256:{key.fingerprint}"


@pytest.mark.parametrize("hint", ["", "anything", "\u202e"])
def test_the_hint_does_not_affect_the_result(hint: str) -> None:
    key, other = signing_key(), signing_key("other")
    assert verified(keyed_verifier(other, key), image_bundle(key, hint=hint)).claim is Claim.SIGNATURE
    assert (
        verified(keyed_verifier(other, key), image_bundle(key, hint=other.hint)).signer.id == f"key:sha256:{key.fingerprint}"
    )


def test_refusal_of_an_untrusted_bundle_names_its_key_hint() -> None:
    foreign = signing_key("foreign")
    reason = refusal(keyed_verifier(signing_key()), image_bundle(foreign)).reason
    assert reason.code is Code.WRONG_KEY
    assert reason.found == f"key hint {named_key(foreign).key.fingerprint}"
    odd = refusal(keyed_verifier(signing_key()), image_bundle(foreign, hint="the vendor's\n" + "x" * 100)).reason
    assert odd.found == "key hint " + repr("the vendor's\n" + "x" * 47)


def test_altered_content_with_the_hint_of_a_trusted_key() -> None:
    key = signing_key()
    evidence = image_bundle(key)
    assert isinstance(evidence.content, Envelope)
    altered = replace(evidence, content=replace(evidence.content, payload=evidence.content.payload + b" "))
    reason = refusal(keyed_verifier(key), altered).reason
    assert reason.code is Code.SIGNATURE_INVALID
    assert named_key(key).key.fingerprint in reason.message
    by_keyid = attestation(statement(SPDX), signing_key("other"), key_ids=[key.fingerprint])
    assert refusal(keyed_verifier(key), by_keyid).reason.code is Code.SIGNATURE_INVALID


def test_refusal_names_the_key_in_the_log_entry() -> None:
    foreign = signing_key("foreign")
    pem, log = foreign.public_pem.encode(), rekor.RekorV1("rekor.example.com")
    envelope = payloads.envelope(statement(SPDX), foreign)
    told = f"key {named_key(foreign).key.fingerprint}, according to its log entry"
    bodies = [
        rekor.hashedrekord(b"message", b"signature", pem),
        rekor.dsse(b"stored", envelope, pem),
        rekor.intoto(envelope, pem),
        rekor.intoto_1(b"stored", envelope, pem),
    ]
    for body in bodies:
        evidence = image_bundle(foreign, tlogEntries=[log.entry(body)])
        assert refusal(keyed_verifier(signing_key()), evidence).reason.found == told
    tag_style = log.annotation(bodies[0])
    evidence = signature(foreign, hints={"dev.sigstore.cosign/bundle": tag_style})
    reason = refusal(keyed_verifier(signing_key()), evidence).reason
    assert (reason.found, reason.value_of(DecidingClue.LOGGED_KEY)) == (told, named_key(foreign).key.spki_sha256)


@pytest.mark.parametrize(
    "entry", ["", "null", "[]", '{"Payload":7}', '{"Payload":{"body":7}}', '{"Payload":{"body":"e30="}}']
)
def test_log_entry_without_a_key(entry: str) -> None:
    evidence = signature(signing_key("foreign"), hints={"dev.sigstore.cosign/bundle": entry})
    assert refusal(keyed_verifier(signing_key()), evidence).reason.code is Code.WRONG_KEY


def test_refusal_mentions_a_certificate_beside_the_signature() -> None:
    evidence = signature(signing_key("foreign"), hints={"dev.sigstore.cosign/certificate": "anything"})
    assert refusal(keyed_verifier(signing_key()), evidence).reason.found == "a signature with a certificate"


@pytest.mark.parametrize("kind", [KeyType.P256, KeyType.P384, KeyType.RSA2048])
def test_message_signature_over_the_manifest(kind: KeyType) -> None:
    key = signing_key(kind=kind)
    for filled in (False, True):
        fact = verified(keyed_verifier(key), message_evidence(key, filled=filled))
        assert (fact.claim, fact.predicate_type) == (Claim.SIGNATURE, "")


@pytest.mark.parametrize("kind", [KeyType.ED25519, KeyType.ML_DSA_44, KeyType.P384])
def test_message_signature_that_needs_the_manifests_bytes(kind: KeyType) -> None:
    key = with_cosign_defaults(signing_key(kind=kind))
    assert verified(keyed_verifier(key), message_evidence(key, filled=True)).claim is Claim.SIGNATURE
    assert refusal(keyed_verifier(key), message_evidence(key)).reason.code is Code.SIGNATURE_INVALID


def test_message_signature_over_another_manifest() -> None:
    key = signing_key()
    reason = refusal(keyed_verifier(key), message_evidence(key, b"another image")).reason
    assert (reason.code, reason.expected, reason.found) == (Code.WRONG_DIGEST, str(IMAGE), str(OTHER))
    foreign = refusal(keyed_verifier(key), message_evidence(signing_key("foreign"), b"another image")).reason
    assert foreign.code is Code.WRONG_KEY


def test_format_without_public_keys_is_refused() -> None:
    evidence = replace(signature(signing_key()), format=Format.SIMPLE_SIGNING)
    assert refusal(keyed_verifier(signing_key()), evidence).reason.code is Code.WRONG_FORMAT


def test_the_predicate_type_is_reported_unchanged() -> None:
    fact = verified(keyed_verifier(signing_key()), attestation(statement(CYCLONEDX), signing_key()))
    assert fact.predicate_type == CYCLONEDX
