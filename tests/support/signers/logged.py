"""Signatures by a key or a company's certificate as cosign stores them, with log entry and timestamp."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from controller.tools.demo import payloads
from controller.tools.demo.images import Image
from controller.tools.demo.media_types import COSIGN_SIGN, COSIGN_SIGNATURE, DSSE, SIGSTORE_BUNDLE, SIMPLE_SIGNING, SPDX
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from tests.support.builders.evidence import statement
from tests.support.signers import rekor
from tests.support.signers.authorities import b64
from tests.support.signers.pki import Issued
from tests.support.signers.rekor import RekorV1
from tests.support.signers.sigstore import CERTIFICATE, CHAIN, ENTRY, STAMP, certificates, raw_signature
from tests.support.signers.timestamps import TimestampAuthority


@dataclass(frozen=True, slots=True)
class SigningParties:
    """The signer, the transparency log and the timestamp authority of a signature.

    `who` is a key or a company's certificate, whose chain is stored without the root. `log` records the signature at `time`,
    and `clock` timestamps it at that time. None omits the entry or the timestamp.
    """

    who: SigningKey | Issued
    time: float
    log: RekorV1 | None = None
    clock: TimestampAuthority | None = None

    @property
    def key(self) -> SigningKey:
        return SigningKey(self.who.key) if isinstance(self.who, Issued) else self.who

    @property
    def chain(self) -> tuple[Issued, ...]:
        return self.who.chain[:-1] if isinstance(self.who, Issued) else ()

    @property
    def verifier(self) -> bytes:
        return self.who.pem if isinstance(self.who, Issued) else self.who.public_pem.encode()


def _annotations(by: SigningParties, entry: Mapping[str, Any], stamped: bytes) -> dict[str, str]:
    found: dict[str, str] = {}
    if by.chain:
        pem = [one.pem.decode() for one in by.chain]
        found = {CERTIFICATE: pem[0], CHAIN: "".join(pem[1:])}
    if by.log:
        found[ENTRY] = by.log.annotation(entry, int(by.time))
    if by.clock:
        found[STAMP] = json.dumps({"SignedRFC3161Timestamp": b64(by.clock.stamp(stamped, by.time))})
    return found


def bundled(by: SigningParties, content: bytes) -> bytes:
    """A bundle of a statement, with log entry and timestamp according to `by`."""
    envelope = payloads.envelope(content, by.key)
    material: dict[str, Any] = {"publicKey": {"hint": by.key.hint}}
    if by.chain:
        material = {"x509CertificateChain": certificates(*(one.der for one in by.chain))}
    if by.log:
        material["tlogEntries"] = [by.log.entry(rekor.dsse(b"", envelope, by.verifier), int(by.time))]
    if by.clock:
        stamp = by.clock.stamp(raw_signature(envelope), by.time)
        material["timestampVerificationData"] = {"rfc3161Timestamps": [{"signedTimestamp": b64(stamp)}]}
    return payloads.encode(
        {"mediaType": SIGSTORE_BUNDLE, "verificationMaterial": material, **payloads.bundle_envelope(envelope)}
    )


def signature_tag(signer: Signer, image: Image, by: SigningParties) -> None:
    claim = payloads.claim(image.digest, str(image.repository))
    signature = by.key.sign(claim)
    entry = rekor.hashedrekord(claim, signature, by.verifier)
    hints = {COSIGN_SIGNATURE: b64(signature), **_annotations(by, entry, signature)}
    signer.append(image, "sig", SIMPLE_SIGNING, claim, hints)


def attach(signer: Signer, image: Image, by: SigningParties, content: bytes) -> None:
    """Attach a bundle with this statement."""
    signer.refer(image, SIGSTORE_BUNDLE, bundled(by, content), {})


def signature_bundle(signer: Signer, image: Image, by: SigningParties) -> None:
    signer.refer(image, SIGSTORE_BUNDLE, bundled(by, statement(COSIGN_SIGN, {}, image.digest)), {})


def attestation_tag(
    signer: Signer, image: Image, by: SigningParties, content: bytes = b"", cosigner: SigningKey | None = None
) -> None:
    """The timestamp covers all bytes of the stored envelope, not its signature."""
    content = content or statement(SPDX, {}, image.digest)
    envelope = payloads.envelope(content, by.key)
    if cosigner:
        envelope["signatures"] += payloads.envelope(content, cosigner)["signatures"]
    stored = payloads.encode(envelope)
    signer.append(image, "att", DSSE, stored, _annotations(by, rekor.dsse(stored, envelope, by.verifier), stored))


def attestation_tag_of_old(signer: Signer, image: Image, by: SigningParties) -> None:
    """With a log entry of kind intoto, as older cosign versions write it and `--rekor-entry-type intoto` does."""
    envelope = payloads.envelope(statement(SPDX, {}, image.digest), by.key)
    stored = payloads.encode(envelope)
    signer.append(image, "att", DSSE, stored, _annotations(by, rekor.intoto_1(stored, envelope, by.verifier), stored))


def attestation_bundle(signer: Signer, image: Image, by: SigningParties) -> None:
    signer.refer(image, SIGSTORE_BUNDLE, bundled(by, statement(SPDX, {}, image.digest)), {})


_SIGNED: Final = {"name": "proof", "signature": {}}
_ATTESTED: Final = {"name": "proof", "attestation": {"predicateType": SPDX}}

PLACES: Final[Mapping[str, tuple[Callable[[Signer, Image, SigningParties], None], dict[str, Any]]]] = {
    "signature in a tag": (signature_tag, _SIGNED),
    "signature in a bundle": (signature_bundle, _SIGNED),
    "attestation in a tag": (attestation_tag, _ATTESTED),
    "attestation in a tag, logged as intoto 0.0.1": (attestation_tag_of_old, _ATTESTED),
    "attestation in a bundle": (attestation_bundle, _ATTESTED),
}
"""The function that attaches each form, and the requirement that the form satisfies."""
