"""Envelopes of the Notary Project (notation-go): every envelope has the expected result and reason."""

import json
from typing import Final

import pytest

from controller.base.errors import Code, Refused
from controller.base.model.evidence import Claim, Evidence, Format, Material, NotationEnvelope, Origin, Target
from controller.base.model.reference import Digest, Repository
from controller.base.model.verified import NeedsStatus, Verified
from controller.base.settings import Limits
from controller.verify import certificates
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_options import Level, Revocation
from controller.verify.authorities.x509_trust import TrustAnchors, read_store
from controller.verify.certificates import Certificate
from controller.verify.formats import cose, jws, notation
from controller.verify.pki import subject as certificate_subject
from tests.conformance.data import folder, needs_data

FOLDER: Final = folder("notation")
LIMITS: Final = Limits()
ORIGIN: Final = Origin(Repository("registry.example.com", "net-monitor"), Digest.of(b"manifest"), "referrer sha256:…")
NOW: Final = 1795000000.0  # 2026-11-18
REFUSED: Final = {
    "ca_expired_sig_env.json": Code.SIGNATURE_EXPIRED,
    "ca_invalid_sig_env.json": Code.MALFORMED,
    "ca_plugin_sig_env.json": Code.PLUGIN_REQUIRED,
}
OF_AUTHORITY: Final = frozenset({"sa_valid_sig_env.json"})
ENVELOPES: Final = sorted(path.name for path in FOLDER.glob("*") if path.suffix in {".json", ".sig"})

pytestmark = needs_data("notation")


def parse(name: str) -> notation.ParsedEnvelope:
    raw = (FOLDER / name).read_bytes()
    return jws.parse_envelope(raw, LIMITS) if raw.startswith(b"{") else cose.parse_envelope(raw, LIMITS)


def described(name: str) -> tuple[Digest, Target]:
    artifact = json.loads(parse(name if name not in REFUSED else "ca_valid_sig_env.json").payload)["targetArtifact"]
    return Digest.parse(artifact["digest"]), Target(artifact["mediaType"], artifact["size"])


def evidence(name: str, target: Target | None) -> Evidence:
    raw = (FOLDER / name).read_bytes()
    content = NotationEnvelope(notation.JWS if raw.startswith(b"{") else notation.COSE, raw, target)
    return Evidence.create(Format.NOTATION, ORIGIN, content, Material())


def store(file: str) -> tuple[Certificate, ...]:
    return read_store((FOLDER / file).read_bytes(), "stores.ca", LIMITS)


def anchors(name: str) -> tuple[Certificate, ...]:
    """The root certificate. The envelopes `*_env.json` share a root; the remaining envelopes contain their own."""
    if name.endswith("_env.json"):
        return store("NotationTestRoot.pem")
    return (certificates.parse(parse(name).chain[-1], "root", limit=LIMITS.certificate_bytes),)


def trusted(name: str) -> TrustAnchors:
    found = anchors(name)
    if name in OF_AUTHORITY:
        return TrustAnchors(signing_authority=found)
    return TrustAnchors(ca=found, tsa=store("globalsignRoot.cer") if "WithTimestamp" in name else ())


def authority(
    stores: TrustAnchors,
    identity: str = "C=US, ST=WA, O=Notary",
    *,
    level: Level = Level.STRICT,
    revocation: Revocation = Revocation.STRICT,
) -> X509Authority:
    return X509Authority("notary", stores, certificate_subject.parse_all([identity]), level=level, revocation=revocation)


def verify(name: str, verifier: X509Authority, now: float = NOW) -> Verified:
    digest, target = described(name)
    (fact,) = verifier.verify(evidence(name, target), digest, now)
    return fact


def test_the_data_has_all_envelopes() -> None:
    assert len(ENVELOPES) == 9


@pytest.mark.parametrize("name", [name for name in ENVELOPES if name not in REFUSED and "WithTimestamp" not in name])
def test_a_valid_envelope_is_verified(name: str) -> None:
    fact = verify(name, authority(trusted(name)))
    assert fact.claim is Claim.SIGNATURE
    assert fact.digest == described(name)[0]
    assert fact.warnings == ()
    assert fact.signer.id.startswith("x509:sha256:")


@pytest.mark.parametrize("name", ["ca_valid_sig_env.json", "cose_signature.sig", "jws_signature.sig"])
def test_a_tsa_store_requires_a_timestamp(name: str) -> None:
    stores = TrustAnchors(ca=anchors(name), tsa=store("globalsignRoot.cer"))
    with pytest.raises(Refused) as caught:
        verify(name, authority(stores))
    assert caught.value.reason.code is Code.TIME_NOT_PROVEN


@pytest.mark.parametrize("name", ["jwsWithTimestamp.sig", "coseWithTimestamp.sig"])
class TestTimestamped:
    def test_a_valid_envelope_is_verified(self, name: str) -> None:
        fact = verify(name, authority(trusted(name), revocation=Revocation.SKIP))
        assert fact.valid_until == float("inf"), "a proven time holds after the certificate has expired"

    def test_a_timestamp_keeps_the_signature_valid_after_the_certificate_expired(self, name: str) -> None:
        later = 2100000000.0  # 2036; the certificate expired in 2033
        assert verify(name, authority(trusted(name), revocation=Revocation.SKIP), later).claim is Claim.SIGNATURE
        with pytest.raises(Refused) as caught:
            verify(name, authority(TrustAnchors(ca=anchors(name)), revocation=Revocation.SKIP), later)
        assert caught.value.reason.code is Code.OUTSIDE_VALIDITY

    def test_the_revocation_of_the_timestamp_authority_is_checked(self, name: str) -> None:
        with pytest.raises(NeedsStatus) as caught:
            verify(name, authority(trusted(name)))
        assert [question.url for question in caught.value.requests] == [
            "http://ocsp2.globalsign.com/rootr6",
            "http://ocsp.globalsign.com/ca/gstsacasha384g4",
        ], "root first"

    def test_an_untrusted_timestamp_authority_is_refused(self, name: str) -> None:
        stores = TrustAnchors(ca=anchors(name), tsa=store("NotationTestRoot.pem"))
        with pytest.raises(Refused) as caught:
            verify(name, authority(stores))
        assert caught.value.reason.code is Code.TIMESTAMP_UNTRUSTED


@pytest.mark.parametrize("name", sorted(REFUSED))
def test_an_invalid_envelope_is_refused(name: str) -> None:
    with pytest.raises(Refused) as caught:
        verify(name, authority(trusted(name)))
    assert caught.value.reason.code is REFUSED[name]


def test_an_expired_signature_was_valid_before_its_expiry() -> None:
    before = 1659100000.0  # 2022-07-29
    fact = verify("ca_expired_sig_env.json", authority(trusted("ca_expired_sig_env.json")), before)
    assert fact.valid_until == 1659139140.0


@pytest.mark.parametrize("name", [name for name in ENVELOPES if name not in REFUSED])
def test_a_certificate_in_the_wrong_store_is_untrusted(name: str) -> None:
    found = trusted(name)
    swapped = TrustAnchors(ca=found.signing_authority, signing_authority=found.ca)
    with pytest.raises(Refused) as caught:
        verify(name, authority(swapped))
    assert caught.value.reason.code is Code.CERTIFICATE_UNTRUSTED


@pytest.mark.parametrize("name", [name for name in ENVELOPES if name not in REFUSED])
def test_an_untrusted_identity_is_refused(name: str) -> None:
    with pytest.raises(Refused) as caught:
        verify(name, authority(trusted(name), "C=US, ST=WA, O=Notary, CN=somebody"))
    assert caught.value.reason.code is Code.WRONG_SUBJECT


@pytest.mark.parametrize("name", [name for name in ENVELOPES if name not in REFUSED])
def test_a_signature_of_another_manifest_is_refused(name: str) -> None:
    digest, target = described(name)
    verifier = authority(trusted(name))
    others = (
        (Digest.of(b"another"), target),
        (digest, Target(target.media_type, target.size + 1)),
        (digest, Target("application/vnd.oci.image.index.v1+json", target.size)),
    )
    for subject_digest, manifest in others:
        with pytest.raises(Refused) as caught:
            verifier.verify(evidence(name, manifest), subject_digest, NOW)
        assert caught.value.reason.code is Code.WRONG_DIGEST


def test_level_audit_warns_where_level_strict_refuses() -> None:
    fact = verify("ca_expired_sig_env.json", authority(TrustAnchors(ca=store("globalsignRoot.cer")), level=Level.AUDIT))
    assert [reason.code for reason in fact.warnings] == [Code.CERTIFICATE_UNTRUSTED, Code.SIGNATURE_EXPIRED]
    assert fact.signer.id == "x509:unauthenticated"
