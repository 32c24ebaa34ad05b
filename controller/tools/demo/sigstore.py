"""A minimal Sigstore instance: a CA for identities, and a transparency log.

It has no certificate transparency log and no timestamp authority, and its trusted root lists none. The signed entry
timestamp of the log proves the signing time (rekor, openapi.yaml, `SignedEntryTimestamp`).
"""

import base64
import hashlib
import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID
from msgspec import Struct

from controller.base.model.validity import format_time
from controller.base.parsing import der
from controller.tools.demo import payloads
from controller.tools.demo.certificates import HOUR, CertificateAuthority, DemoExtension
from controller.tools.demo.images import Image
from controller.tools.demo.media_types import COSIGN_CERTIFICATE, COSIGN_CHAIN, COSIGN_SIGNATURE, SIMPLE_SIGNING
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey

_ISSUER_OID: Final = x509.ObjectIdentifier("1.3.6.1.4.1.57264.1.8")
_OLD_ISSUER_OID: Final = x509.ObjectIdentifier("1.3.6.1.4.1.57264.1.1")
"""Fulcio writes the OIDC issuer into both extensions (fulcio, docs/oid-info.md): as a DER string into `_ISSUER_OID`, and as
plain bytes into `_OLD_ISSUER_OID`, which cosign reads."""
_LOG_URL: Final = "https://rekor.example.com"
_LIFETIME: Final = timedelta(minutes=10)
"""The lifetime of a certificate, which is used for a single signature."""


class DemoIdentity(Struct, frozen=True):
    """The identity of a signer, and the issuer that confirms it."""

    subject: str
    issuer: str


class Sigstore:
    """A Sigstore instance with its own keys."""

    def __init__(self, clock: Callable[[], datetime] = lambda: datetime.now(UTC)) -> None:
        """Create an instance. `clock` returns the time for certificates and log entries."""
        self._clock = clock
        self._log_key = SigningKey.generate()
        self._authority = CertificateAuthority.create("CN=demo authority", clock())

    def trusted_root(self) -> dict[str, Any]:
        """Return the trusted root in the format of `trusted_root.json` (sigstore_trustroot.proto)."""
        validity = {"start": format_time((self._clock() - HOUR).timestamp())}
        key = {
            "rawBytes": _base64(self._log_key.public_der),
            "keyDetails": "PKIX_ECDSA_P256_SHA_256",
            "validFor": validity,
        }
        chain = {"certificates": [{"rawBytes": _base64(self._authority.certificate.public_bytes(Encoding.DER))}]}
        return {
            "mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
            "tlogs": [
                {
                    "baseUrl": _LOG_URL,
                    "hashAlgorithm": "SHA2_256",
                    "publicKey": key,
                    "logId": {"keyId": _base64(self._log_id)},
                }
            ],
            "certificateAuthorities": [{"uri": "https://fulcio.example.com", "certChain": chain, "validFor": validity}],
        }

    def sign(self, signer: Signer, image: Image, identity: DemoIdentity) -> None:
        """Sign an image as `cosign sign` (version 2) does without a key: with a certificate for `identity`."""
        key = SigningKey.generate()
        claim = payloads.claim(image.digest, str(image.repository))
        signature = key.sign(claim)
        certificate = self._issue_certificate(identity, key).public_bytes(Encoding.PEM)
        annotations = {
            COSIGN_SIGNATURE: _base64(signature),
            COSIGN_CERTIFICATE: certificate.decode(),
            COSIGN_CHAIN: self._authority.certificate.public_bytes(Encoding.PEM).decode(),
            "dev.sigstore.cosign/bundle": self._log_entry(claim, signature, certificate),
        }
        signer.append(image, "sig", SIMPLE_SIGNING, claim, annotations)

    @property
    def _log_id(self) -> bytes:
        return hashlib.sha256(self._log_key.public_der).digest()

    def _log_entry(self, message: bytes, signature: bytes, certificate: bytes) -> str:
        """Return a hashedrekord entry of Rekor 1 with its signed entry timestamp."""
        entry_body = {
            "apiVersion": "0.0.1",
            "kind": "hashedrekord",
            "spec": {
                "data": {"hash": {"algorithm": "sha256", "value": hashlib.sha256(message).hexdigest()}},
                "signature": {"content": _base64(signature), "publicKey": {"content": _base64(certificate)}},
            },
        }
        payload = {
            "body": _base64(_canonical(entry_body)),
            "integratedTime": int(self._clock().timestamp()),
            "logIndex": 1,
            "logID": self._log_id.hex(),
        }
        return json.dumps({"SignedEntryTimestamp": _base64(self._log_key.sign(_canonical(payload))), "Payload": payload})

    def _issue_certificate(self, identity: DemoIdentity, key: SigningKey) -> x509.Certificate:
        now = self._clock()
        alternative_name = x509.SubjectAlternativeName([x509.UniformResourceIdentifier(identity.subject)])
        issuer = x509.UnrecognizedExtension(_ISSUER_OID, der.encode(der.UTF8_STRING, identity.issuer.encode()))
        old_issuer = x509.UnrecognizedExtension(_OLD_ISSUER_OID, identity.issuer.encode())
        purpose = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CODE_SIGNING])
        extensions = [
            DemoExtension(purpose, critical=False),
            # As with Fulcio, the subject is empty. RFC 5280 then requires the alternative name to be critical.
            DemoExtension(alternative_name, critical=True),
            DemoExtension(issuer, critical=False),
            DemoExtension(old_issuer, critical=False),
        ]
        return self._authority.issue(x509.Name([]), key, now - timedelta(seconds=1), now + _LIFETIME, extensions)


def _canonical(document: object) -> bytes:
    """Return canonical JSON (RFC 8785). This is correct for integers, and for ASCII text without escapes."""
    return json.dumps(document, sort_keys=True, separators=(",", ":")).encode()


def _base64(raw: bytes) -> str:
    return base64.b64encode(raw).decode()
