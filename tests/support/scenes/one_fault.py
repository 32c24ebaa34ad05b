"""A valid signature with a timestamp, for each kind of authority. A test changes one thing in it."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

from cryptography import x509

from controller.base.errors import Code, SigwardError
from controller.base.model.evidence import Evidence
from controller.base.model.validity import ALWAYS, Window
from controller.base.model.verified import NeedsStatus
from controller.tools.demo import payloads
from controller.tools.demo.media_types import COSIGN_SIGN, COSIGN_SIGNATURE, SIGSTORE_BUNDLE
from controller.tools.demo.signing_keys import SigningKey
from controller.verify.authorities.keyless import KeylessAuthority
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.authorities.x509 import X509Authority
from controller.verify.authorities.x509_trust import TrustAnchors
from controller.verify.formats import notation
from controller.verify.keys import NamedKey
from controller.verify.roots import RootAuthority, TrustedRoot
from tests.support.builders.evidence import IMAGE, MANIFEST, statement
from tests.support.scenes.company_pki import beside
from tests.support.scenes.revocation import resumed
from tests.support.signers import pki
from tests.support.signers.authorities import TIME_STAMPING, CertifiedKey, Identity, b64
from tests.support.signers.notation import EnvelopeSpec, envelope_evidence
from tests.support.signers.sigstore import STAMP, bundle_evidence, certificates, signature_layer, trusted
from tests.support.signers.timestamps import TimestampAuthority, TimestampSpec

Changes = Mapping[str, Any]
_FULCIO_EXTENSIONS: Final = (*Identity().extensions(), (x509.SubjectAlternativeName(Identity().alternatives()), False))
_LEAVES: Final[Mapping[str, Changes]] = {
    "signer": {"extensions": _FULCIO_EXTENSIONS},
    "tsa": {"purposes": (TIME_STAMPING,), "purposes_critical": True},
}


def outcome(function: Callable[..., object], *arguments: Any, **options: Any) -> Code | None:
    """Return the reason code with which a call refuses its input; None if it accepts the input."""
    try:
        function(*arguments, **options)
    except SigwardError as error:
        return error.reason.code
    return None


def chain_of(role: str, **changes: Changes) -> pki.Issued:
    """Return the leaf of a `signer` or `tsa`. `leaf`, `ca` and `root` change the `CertificateSpec` of these certificates."""
    root = pki.issue(pki.ca_spec(f"C=DE, O=Acme, CN={role} root", **changes.get("root", {})))
    ca = pki.issue(pki.ca_spec(f"C=DE, O=Acme, CN={role} CA", **changes.get("ca", {})), root)
    return pki.signer(role, issuer=ca, **{**_LEAVES[role], **changes.get("leaf", {})})


@dataclass(frozen=True, slots=True)
class Signing:
    """What the signer sends, and what the policy trusts. The roots of `signer` and `tsa` are trusted."""

    signer: pki.Issued = field(default_factory=lambda: chain_of("signer"))
    tsa: pki.Issued = field(default_factory=lambda: chain_of("tsa"))
    time: float = pki.NOW - pki.DAY
    variant: Changes = field(default_factory=dict)
    """The hash and padding of the signer, as arguments of `SigningKey`."""
    spoil: Callable[[bytes], bytes] = bytes
    """Changes the signature before it gets its timestamp."""
    change_token: Callable[[bytes], bytes] = bytes
    revoked: frozenset[str] = frozenset()
    responses: Mapping[str, bytes] = field(default_factory=dict)
    window: Window = ALWAYS
    """When the key, or the CA in the trusted root, may be used."""
    tsa_window: Window = ALWAYS

    def token(self, signature: bytes) -> bytes:
        signer = CertifiedKey(self.tsa.parsed, SigningKey(self.tsa.key))
        spec = TimestampSpec(signer=signer, embedded=[each.der for each in self.tsa.chain[:-1]])
        return self.change_token(_TSA.token(signature, self.time, spec))

    def trusted_root(self) -> TrustedRoot:
        ca = RootAuthority("ca", (self.signer.chain[-1].read,), self.window)
        tsa = RootAuthority("tsa", (self.tsa.chain[-1].read,), self.tsa_window)
        return TrustedRoot("private", (), (), (ca,), (tsa,), fingerprint="")

    def sign(self, message: bytes) -> bytes:
        return self.spoil(SigningKey(self.signer.key, **self.variant).sign(message))


_TSA: Final = TimestampAuthority()


def in_layer(signing: Signing) -> Evidence:
    claim = payloads.claim(IMAGE, "registry.example.com/shop/web")
    signature = signing.sign(claim)
    stamp = json.dumps({"SignedRFC3161Timestamp": b64(signing.token(signature))})
    return signature_layer(claim, {COSIGN_SIGNATURE: b64(signature), STAMP: stamp, **beside(*signing.signer.chain[:-1])})


def in_envelope(signing: Signing) -> Evidence:
    payload, payload_type = statement(COSIGN_SIGN), "application/vnd.in-toto+json"
    signature = signing.sign(payloads.pre_authentication_encoding(payload_type, payload))
    envelope = {"payload": b64(payload), "payloadType": payload_type, "signatures": [{"sig": b64(signature)}]}
    return _bundle(signing, signature, dsseEnvelope=envelope)


def over_manifest(signing: Signing) -> Evidence:
    signature = signing.sign(MANIFEST)
    return _bundle(signing, signature, messageSignature={"signature": b64(signature)})


def _bundle(signing: Signing, signature: bytes, **content: object) -> Evidence:
    material = {
        "x509CertificateChain": certificates(*(each.der for each in signing.signer.chain[:-1])),
        "timestampVerificationData": {"rfc3161Timestamps": [{"signedTimestamp": b64(signing.token(signature))}]},
    }
    return bundle_evidence({"mediaType": SIGSTORE_BUNDLE, "verificationMaterial": material, **content}, MANIFEST)


def by_key(signing: Signing, form: Callable[[Signing], Evidence] = in_layer) -> None:
    key = NamedKey("", signing.signer.read.key, signing.window)
    assert KeyedAuthority("key", [key], root=signing.trusted_root()).verify(form(signing), IMAGE, pki.NOW)


def by_identity(signing: Signing, form: Callable[[Signing], Evidence] = in_layer) -> None:
    authority = KeylessAuthority("ci", signing.trusted_root(), [trusted()], log_required=False, revoked=signing.revoked)
    assert authority.verify(form(signing), IMAGE, pki.NOW)


def by_certificate(signing: Signing, form: Callable[[Signing], Evidence] = in_layer) -> None:
    anchors = (signing.signer.chain[-1].read,)
    stores = TrustAnchors(ca=anchors, signing_authority=anchors, tsa=(signing.tsa.chain[-1].read,))
    try:
        facts = X509Authority("pki", stores, None, revoked=signing.revoked).verify(form(signing), IMAGE, pki.NOW)
    except NeedsStatus as needs:
        facts = resumed(needs, signing.responses)
    assert facts


def by_notation(signing: Signing, form: str = notation.JWS, scheme: str = notation.X509) -> None:
    spec = EnvelopeSpec(scheme=scheme, time=signing.time, stamp=signing.token, spoil=signing.spoil)
    by_certificate(signing, lambda _: envelope_evidence(form, signing.signer, spec))


AUTHORITIES: Final[Mapping[str, Callable[[Signing], None]]] = {
    "key": by_key,
    "keyless": by_identity,
    "x509": by_certificate,
    "notation": by_notation,
    "signing authority": partial(by_notation, form=notation.COSE, scheme=notation.SIGNING_AUTHORITY),
}
WITH_CHAIN: Final = ("keyless", "x509", "notation", "signing authority")
WITH_TIMESTAMP: Final = ("key", "keyless", "x509", "notation")
