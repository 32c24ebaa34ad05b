"""An authority with OpenPGP keys: accepted signatures and reasons of refusals. The library uses the system clock."""

import json
import math
import sys
import time

import pytest
from pysequoia import Tsk

from controller.base.errors import Code, Invalid, Refused
from controller.base.model.attachments import EvidenceKind
from controller.base.model.evidence import Claim, Evidence, Format
from controller.base.model.reference import Digest, Reference
from controller.base.model.verified import Verified
from controller.base.settings import Limits
from controller.gate.decision.report import Verdict
from controller.policy.compile import compile_policy
from controller.verify.authorities.keyring import KeyRing
from controller.verify.authorities.openpgp import OpenPgpAuthority
from tests.support.builders import evidence as cosign
from tests.support.builders.evidence import IMAGE, LIMITS, OTHER
from tests.support.builders.policies import IMAGE_NAME, policy_document, reason_codes, spec, verdict, without
from tests.support.builders.policies import authority_for as key_authority
from tests.support.signers import keys
from tests.support.signers.openpgp import (
    NAME,
    armored,
    claim,
    claim_signature,
    compressed,
    gnupg,
    keyring_verifier,
    message_evidence,
    openpgp_key,
    revoked,
    ring,
    signed_message,
)

DAY = 86400


def verified(verifier: OpenPgpAuthority, piece: Evidence, subject: Digest = IMAGE, now: float | None = None) -> Verified:
    (fact,) = verifier.verify(piece, subject, time.time() if now is None else now)
    return fact


def code(verifier: OpenPgpAuthority, piece: Evidence, subject: Digest = IMAGE, now: float | None = None) -> Code:
    with pytest.raises(Refused) as caught:
        verifier.verify(piece, subject, time.time() if now is None else now)
    return caught.value.reason.code


def test_signature_is_a_fact_about_digest_and_name() -> None:
    signer = openpgp_key()
    fact = verified(keyring_verifier(signer), claim_signature(signer))
    assert (fact.digest, fact.claim, fact.format) == (IMAGE, Claim.SIGNATURE, Format.SIMPLE_SIGNING)
    assert fact.signed_name == Reference.parse(NAME)
    assert fact.signer.id == f"openpgp:{signer.extract_certificate().fingerprint}", "the primary's, not the subkey's"
    assert dict(fact.annotations) == {"creator": "podman 5"}
    assert fact.valid_until == math.inf


@pytest.mark.parametrize("version", [4, 6])
def test_a_signature_by_any_key_of_the_ring_suffices(version: int) -> None:
    signers = [openpgp_key(str(number), version=version) for number in range(5)]
    fact = verified(keyring_verifier(*signers), claim_signature(signers[3]))
    assert fact.signer.id == f"openpgp:{signers[3].extract_certificate().fingerprint}"


def test_the_refusal_of_a_wrong_key_names_the_expected_keys() -> None:
    verifier = keyring_verifier(openpgp_key("a"), openpgp_key("b"))
    with pytest.raises(Refused) as caught:
        verifier.verify(claim_signature(openpgp_key("untrusted")), IMAGE, time.time())
    reason = caught.value.reason
    assert reason.code is Code.WRONG_KEY
    assert reason.expected == verifier.description
    assert verifier.description.count("OpenPGP key") == 2


class TestClaim:
    @pytest.mark.parametrize(
        ("content", "expected"),
        [
            (claim(OTHER), Code.WRONG_DIGEST),
            (claim("sha256:" + "A" * 64), Code.WRONG_DIGEST),
            (claim(type="cosign container image signature"), Code.WRONG_PAYLOAD_TYPE),
            (claim(name="registry.example.com/UPPER"), Code.MALFORMED),
            (claim(name=""), Code.MALFORMED),
            (claim(extra=1), Code.MALFORMED),
            (claim(image={"docker-manifest-digest": str(IMAGE), "also": 1}), Code.MALFORMED),
            (claim(identity={"docker-reference": NAME, "also": 1}), Code.MALFORMED),
            (claim(identity={}), Code.MALFORMED),
            (claim(identity=[NAME]), Code.MALFORMED),
            ({**claim(), "more": {}}, Code.MALFORMED),
            ({"critical": claim()["critical"]}, Code.MALFORMED),
            ({**claim(), "optional": None}, Code.MALFORMED),
            (b"{", Code.MALFORMED),
            (b"[]", Code.MALFORMED),
            (json.dumps(claim()).encode()[:-1] + b',"optional":{}}', Code.AMBIGUOUS),
        ],
    )
    def test_each_deviation_alone_is_refused(self, content: dict[str, object] | bytes, expected: Code) -> None:
        assert code(keyring_verifier(openpgp_key()), message_evidence(signed_message(content, openpgp_key()))) is expected

    def test_a_cosign_claim_signed_with_openpgp_is_refused(self) -> None:
        piece = message_evidence(signed_message({**claim(), "critical": {**claim()["critical"], "type": 7}}, openpgp_key()))
        assert code(keyring_verifier(openpgp_key()), piece) is Code.MALFORMED

    def test_other_formats_are_refused(self) -> None:
        assert code(keyring_verifier(openpgp_key()), cosign.signature(keys.signing_key())) is Code.WRONG_FORMAT
        with pytest.raises(Refused) as caught:
            cosign.keyed_verifier(keys.signing_key()).verify(claim_signature(openpgp_key()), IMAGE, time.time())
        assert caught.value.reason.code is Code.WRONG_FORMAT


class TestTime:
    def test_expired_key(self) -> None:
        signer = openpgp_key("brief", days=10)
        verifier, piece = keyring_verifier(signer), claim_signature(signer)
        fact = verified(verifier, piece)
        assert time.time() + 9 * DAY < fact.valid_until <= time.time() + 10 * DAY
        assert code(verifier, piece, now=fact.valid_until) is Code.OUTSIDE_VALIDITY
        assert verified(verifier, piece, now=fact.valid_until - 1).signed_name

    def test_signature_from_the_future(self) -> None:
        verifier, piece = keyring_verifier(openpgp_key()), claim_signature(openpgp_key())
        assert verified(verifier, piece, now=time.time() - LIMITS.clock_skew / 2).signed_name
        assert code(verifier, piece, now=time.time() - DAY) is Code.OUTSIDE_VALIDITY

    def test_revoked_key(self) -> None:
        signer = openpgp_key("left")
        piece = claim_signature(signer)
        assert verified(keyring_verifier(signer), piece).signed_name
        assert code(keyring_verifier(revoked(signer)), piece) is Code.REVOKED

    def test_a_revocation_in_either_copy_counts(self) -> None:
        signer = openpgp_key("left")
        for copies in ((signer, revoked(signer)), (revoked(signer), signer)):
            assert code(keyring_verifier(*copies), claim_signature(signer)) is Code.REVOKED
            assert keyring_verifier(*copies).description == keyring_verifier(signer).description

    def test_a_revoked_key_does_not_affect_other_keys(self) -> None:
        assert verified(
            keyring_verifier(revoked(openpgp_key("left")), openpgp_key()), claim_signature(openpgp_key())
        ).signed_name


class TestGnuPG:
    @pytest.mark.parametrize("name", ["zip", "piped", "zlib", "bzip2", "bare", "text", "rsa"])
    def test_signatures_by_gnupg_are_verified(self, name: str) -> None:
        fact = verified(keyring_verifier(gnupg("release.ring")), message_evidence(gnupg(f"{name}.sig")), now=_made())
        assert fact.signed_name == Reference.parse(NAME)
        assert (
            fact.signer.id == verified(keyring_verifier(gnupg("release.ring")), message_evidence(gnupg("zip.sig"))).signer.id
        )

    @pytest.mark.parametrize("name", ["armored", "clear", "detached", "unsigned", "two"])
    def test_only_a_message_with_a_single_signature_is_accepted(self, name: str) -> None:
        with pytest.raises(Refused) as caught:
            message_evidence(gnupg(f"{name}.sig"))
        assert caught.value.reason.code is Code.MALFORMED

    @pytest.mark.parametrize(
        ("name", "expected"),
        [("left", Code.REVOKED), ("rotated", Code.REVOKED), ("old", Code.OUTSIDE_VALIDITY)],
    )
    def test_revoked_and_expired_keys_are_refused(self, name: str, expected: Code) -> None:
        """A revoked key, a revoked subkey, and a key that signed in 2020 and expired in 2021."""
        assert code(keyring_verifier(gnupg(f"{name}.ring")), message_evidence(gnupg(f"{name}.sig"))) is expected

    def test_expired_signature(self) -> None:
        verifier, piece = keyring_verifier(gnupg("brief.ring")), message_evidence(gnupg("brief.sig"))
        assert verified(verifier, piece, now=_made() + 49 * 365 * DAY).signed_name == Reference.parse(NAME)
        assert code(verifier, piece, now=_made() + 51 * 365 * DAY) is Code.SIGNATURE_EXPIRED

    def test_a_sha1_signature_is_refused(self) -> None:
        assert code(keyring_verifier(gnupg("release.ring")), message_evidence(gnupg("sha1.sig"))) is Code.SIGNATURE_INVALID


def _made() -> float:
    """When GnuPG wrote its files, give or take an hour."""
    return 1_795_390_000.0


class TestCompression:
    @pytest.mark.parametrize("algorithm", [0, 1, 2, 3])
    def test_each_algorithm(self, algorithm: int) -> None:
        assert verified(
            keyring_verifier(openpgp_key()), message_evidence(compressed(signed_message(claim(), openpgp_key()), algorithm))
        ).signed_name

    def test_twice_is_refused(self) -> None:
        with pytest.raises(Refused) as caught:
            message_evidence(compressed(compressed(signed_message(claim(), openpgp_key()))))
        assert caught.value.reason.code is Code.MALFORMED

    @pytest.mark.parametrize("tail", [b"x", b"\x00" * 9])
    def test_trailing_bytes_are_refused(self, tail: bytes) -> None:
        with pytest.raises(Refused) as caught:
            message_evidence(compressed(signed_message(claim(), openpgp_key())) + tail)
        assert caught.value.reason.code is Code.MALFORMED


class TestKeyRing:
    @pytest.mark.parametrize(
        "data",
        [
            b"",
            b"not a key",
            b"-----BEGIN PGP PUBLIC KEY BLOCK-----\n\nAAAA\n-----END PGP PUBLIC KEY BLOCK-----\n",
            bytes(openpgp_key()),
            str(openpgp_key()).encode(),
            bytes(openpgp_key().extract_certificate())[:-10],
            signed_message(claim(), openpgp_key()),
        ],
        ids=["empty", "text", "no packets", "private", "private armored", "cut", "message"],
    )
    def test_only_a_ring_of_public_keys_is_valid(self, data: bytes) -> None:
        with pytest.raises(Invalid) as caught:
            KeyRing.parse(data, "spec.authorities[0].openpgp.keyring.armored", LIMITS)
        assert caught.value.reason.code is Code.INVALID_KEY
        assert caught.value.field.startswith("spec.authorities[0].openpgp")

    def test_armor_in_one_block_and_in_many(self) -> None:
        several = "\n".join(str(openpgp_key(name).extract_certificate()) for name in "ab").encode()
        assert len(KeyRing.parse(several, "f", LIMITS).certificates) == 2
        assert (
            KeyRing.parse(several, "f", LIMITS).fingerprint
            == KeyRing.parse(ring(openpgp_key("b"), openpgp_key("a")), "f", LIMITS).fingerprint
        )

    def test_the_fingerprint_changes_with_the_keys(self) -> None:
        rings = [
            ring(openpgp_key("a")),
            ring(openpgp_key("b")),
            ring(openpgp_key("a"), openpgp_key("b")),
            revoked(openpgp_key("a")),
        ]
        assert len({keyring_verifier(one).fingerprint for one in rings}) == len(rings)

    @pytest.mark.parametrize("limits", [Limits(keyring_keys=1), Limits(keyring_bytes=100)])
    def test_limits(self, limits: Limits) -> None:
        with pytest.raises(Invalid) as caught:
            KeyRing.parse(ring(openpgp_key("a"), openpgp_key("b")), "f", limits)
        assert caught.value.reason.code is Code.INVALID_KEY

    def test_without_the_library_the_error_names_the_package(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setitem(sys.modules, "pysequoia", None)
        with pytest.raises(Invalid) as caught:
            KeyRing.parse(ring(_fresh()), "spec.authorities[0].openpgp", LIMITS)
        assert caught.value.reason.code is Code.NOT_INSTALLED
        assert "sigward[openpgp]" in caught.value.reason.expected


def _fresh() -> Tsk:
    return openpgp_key("release")


class TestPolicy:
    def written(self, **fields: object) -> dict[str, object]:
        return {"name": "vendor", "openpgp": {"keyring": {"armored": armored(openpgp_key())}}, **fields}

    @pytest.mark.parametrize("kind", ["attestation", "sbom"])
    def test_a_requirement_that_openpgp_cannot_meet_is_invalid(self, kind: str) -> None:
        rule = {"of": ["vendor"], **({"predicateType": "vuln"} if kind == "attestation" else {})}
        error = refused(spec(self.written(), require=[{"name": "a", kind: rule}]))
        assert (error.field, error.reason.code) == (f"spec.require[0].{kind}.of[0]", Code.INVALID_POLICY)

    def test_a_required_transparency_log_is_invalid(self) -> None:
        error = refused(spec(self.written(transparencyLog="Required")))
        assert (error.field, error.reason.code) == ("spec.authorities[0].transparencyLog", Code.INVALID_POLICY)

    def test_a_bad_key_ring_is_named(self) -> None:
        error = refused(spec({"name": "vendor", "openpgp": {"keyring": {"armored": "x"}}}))
        assert (error.field, error.reason.code) == ("spec.authorities[0].openpgp.keyring.armored", Code.INVALID_KEY)

    def test_a_key_revoked_by_another_policy_is_refused(self) -> None:
        signed_by = openpgp_key().extract_certificate().fingerprint
        trusting = policy_document(spec(self.written()))
        piece = claim_signature(openpgp_key(), name=f"{IMAGE_NAME}:latest")
        assert verdict(trusting, piece).verdict is Verdict.ALLOW
        revoking = policy_document(without(spec(revoked={"keys": [f"openpgp:{signed_by}"]}), "authorities"), "revoking")
        report = verdict([trusting, revoking], piece)
        assert (report.verdict, reason_codes(report)) == (Verdict.DENY, {Code.REVOKED})
        another = policy_document(without(spec(revoked={"keys": [f"openpgp:{'0' * 40}"]}), "authorities"), "revoking")
        assert verdict([trusting, another], piece).verdict is Verdict.ALLOW

    @pytest.mark.parametrize(
        "mark", ["openpgp:" + "G" * 40, "openpgp:" + "AAAA " * 9, "openpgp:" + "0" * 16, "OPENPGP:" + "0" * 40, "0" * 40]
    )
    def test_revoked_keys_are_named_in_full(self, mark: str) -> None:
        assert refused(spec(revoked={"keys": [mark]})).field == "spec.revoked.keys[0]"

    def test_only_usable_kinds_of_evidence_are_fetched(self) -> None:
        one = compile_policy(policy_document(spec(self.written())), LIMITS)
        assert one.evidence_kinds == {EvidenceKind.SIMPLE_SIGNING}
        signature = {"name": "a", "signature": {"of": ["vendor", "release"]}}
        two = compile_policy(policy_document(spec(self.written(), key_authority(), require=[signature])), LIMITS)
        assert two.evidence_kinds == {EvidenceKind.SIMPLE_SIGNING, EvidenceKind.SIGNATURES}
        bill = {"name": "b", "sbom": {"of": ["release"]}}
        both = compile_policy(policy_document(spec(self.written(), key_authority(), require=[bill])), LIMITS)
        assert both.evidence_kinds == {EvidenceKind.ATTESTATIONS}

    def test_without_the_library_the_policy_is_broken_and_refuses(self, monkeypatch: pytest.MonkeyPatch) -> None:
        written = spec(self.written())
        monkeypatch.setitem(sys.modules, "pysequoia", None)
        assert refused(written).reason.code is Code.NOT_INSTALLED
        report = verdict(policy_document(written), claim_signature(openpgp_key()))
        assert report.verdict is Verdict.DENY
        assert reason_codes(report) == {Code.NOT_INSTALLED}


def refused(written: dict[str, object]) -> Invalid:
    with pytest.raises(Invalid) as caught:
        compile_policy(policy_document(written), LIMITS)
    return caught.value
