"""Signs as the Notary Project's `notation` does: with a code-signing certificate of a company's CA, as JWS or COSE.

notaryproject/specifications: signature-specification.md, signature-envelope-jws.md, signature-envelope-cose.md.
"""

import base64
import hashlib
import json
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.utils import decode_dss_signature
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtendedKeyUsageOID

from controller.base.model.validity import format_time
from controller.tools.demo import payloads
from controller.tools.demo.certificates import HOUR, CertificateAuthority, DemoExtension, parse_name
from controller.tools.demo.images import Image
from controller.tools.demo.media_types import COSIGN_CERTIFICATE, COSIGN_CHAIN, COSIGN_SIGNATURE, SIMPLE_SIGNING
from controller.tools.demo.signer import Signer
from controller.tools.demo.signing_keys import SigningKey
from controller.tools.demo.store import StoredManifest
from controller.verify.formats import cbor, notation

_THUMBPRINTS: Final = "io.cncf.notary.x509chain.thumbprint#S256"
_AGENT: Final = "io.cncf.notary.signingAgent"
_AGENT_NAME: Final = "sigward-demo/1"
_ES256: Final = -7
"""COSE's number for ECDSA with P-256 and SHA-256."""
_P256_NUMBER_BYTES: Final = 32
"""The length of the numbers r and s of an ECDSA signature."""
_ALG, _CRIT, _CTY, _X5CHAIN = 1, 2, 3, 33
"""Labels of COSE headers (RFC 9052, section 3.1; RFC 9360)."""
_EPOCH_TIME_TAG: Final = 1
"""The CBOR tag for a time in seconds (RFC 8949, section 3.4.2)."""
_SIGN1_TAG: Final = 18
"""The CBOR tag of a COSE_Sign1 message."""

ADDRESS: Final = "release@acme.example"
"""The subject alternative name of the certificate. cosign rejects certificates that have no such name."""


class Notary:
    """Signs images with a certificate.

    Args:
        subject: The subject of the certificate, as in policies: `C=DE, ST=Berlin, O=Acme, CN=release`.
        clock: Returns the signing time for envelopes.
        authority: The CA that issues the certificate; by default a new CA.
    """

    def __init__(
        self,
        subject: str,
        clock: Callable[[], datetime] = lambda: datetime.now(UTC),
        authority: CertificateAuthority | None = None,
    ) -> None:
        self._clock = clock
        now = clock()
        self._authority = authority or CertificateAuthority.create("C=DE, ST=Berlin, O=Acme, CN=Acme Root", now)
        self._key = SigningKey.generate()
        purpose = DemoExtension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.CODE_SIGNING]), critical=False)
        address = DemoExtension(x509.SubjectAlternativeName([x509.RFC822Name(ADDRESS)]), critical=False)
        self._certificate = self._authority.issue(
            parse_name(subject), self._key, start=now - HOUR, end=now + 24 * HOUR, extensions=[purpose, address]
        )

    @property
    def root_pem(self) -> str:
        """The root certificate of the CA."""
        return self._authority.certificate.public_bytes(Encoding.PEM).decode()

    def sign(
        self, signer: Signer, image: Image, form: str = notation.JWS, *, valid: timedelta | None = None
    ) -> StoredManifest:
        """Sign an image.

        Args:
            signer: Writes to the image's registry.
            image: The image.
            form: The media type of the envelope: `notation.JWS` or `notation.COSE`.
            valid: The time until the signature expires; by default it does not expire.
        """
        target = image.descriptor()
        content = payloads.encode({"targetArtifact": {key: target[key] for key in ("mediaType", "digest", "size")}})
        now = self._clock()
        expires = None if valid is None else now + valid
        envelope = self._jws(content, now, expires) if form == notation.JWS else self._cose(content, now, expires)
        thumbprints = json.dumps([hashlib.sha256(raw).hexdigest() for raw in self._der_chain])
        annotations = {_THUMBPRINTS: thumbprints}
        return signer.refer(image, notation.ARTIFACT, envelope, annotations, layer_type=form, config_type=notation.ARTIFACT)

    def cosign(self, signer: Signer, image: Image) -> StoredManifest:
        """Sign an image in cosign's format, as `cosign sign --certificate --certificate-chain` does."""
        content = payloads.claim(image.digest, str(image.repository))
        leaf, root = (certificate.public_bytes(Encoding.PEM).decode() for certificate in self._certificates)
        annotations = {
            COSIGN_SIGNATURE: payloads.signature(content, self._key),
            COSIGN_CERTIFICATE: leaf,
            COSIGN_CHAIN: root,
        }
        return signer.append(image, "sig", SIMPLE_SIGNING, content, annotations)

    @property
    def _certificates(self) -> tuple[x509.Certificate, x509.Certificate]:
        return self._certificate, self._authority.certificate

    @property
    def _der_chain(self) -> tuple[bytes, bytes]:
        leaf, root = (certificate.public_bytes(Encoding.DER) for certificate in self._certificates)
        return leaf, root

    def _jws(self, content: bytes, now: datetime, expires: datetime | None) -> bytes:
        """Return the envelope as a JWS in the flattened JSON form (RFC 7515, section 7.2.2)."""
        headers: dict[str, Any] = {"alg": "ES256", "cty": notation.PAYLOAD, notation.SCHEME: notation.X509}
        headers[notation.SIGNING_TIME] = format_time(now.timestamp())
        if expires is not None:
            headers[notation.EXPIRY] = format_time(expires.timestamp())
        headers["crit"] = [header for header in (notation.SCHEME, notation.EXPIRY) if header in headers]
        protected, payload = _base64url(payloads.encode(headers)), _base64url(content)
        chain = [base64.b64encode(raw).decode() for raw in self._der_chain]
        return payloads.encode(
            {
                "payload": payload,
                "protected": protected,
                "header": {"x5c": chain, _AGENT: _AGENT_NAME},
                "signature": _base64url(self._sign_es256(f"{protected}.{payload}".encode())),
            }
        )

    def _cose(self, content: bytes, now: datetime, expires: datetime | None) -> bytes:
        """Return the envelope as a COSE_Sign1 message (RFC 9052, section 4.2)."""
        critical = [notation.SCHEME]
        if expires is not None:
            critical.append(notation.EXPIRY)
        headers = [
            (cbor.encode_integer(_ALG), cbor.encode_integer(_ES256)),
            (cbor.encode_integer(_CRIT), cbor.encode_array(*map(cbor.encode_text, critical))),
            (cbor.encode_integer(_CTY), cbor.encode_text(notation.PAYLOAD)),
            (cbor.encode_text(notation.SCHEME), cbor.encode_text(notation.X509)),
            (cbor.encode_text(notation.SIGNING_TIME), _cbor_time(now)),
        ]
        if expires is not None:
            headers.append((cbor.encode_text(notation.EXPIRY), _cbor_time(expires)))
        protected = cbor.encode_map(*headers)
        unprotected = cbor.encode_map(
            (cbor.encode_integer(_X5CHAIN), cbor.encode_array(*map(cbor.encode_bytes, self._der_chain))),
            (cbor.encode_text(_AGENT), cbor.encode_text(_AGENT_NAME)),
        )
        to_be_signed = cbor.encode_array(  # the Sig_structure of RFC 9052, section 4.4
            cbor.encode_text("Signature1"),
            cbor.encode_bytes(protected),
            cbor.encode_bytes(b""),  # external data, which notation does not use
            cbor.encode_bytes(content),
        )
        signature = self._sign_es256(to_be_signed)
        message = (cbor.encode_bytes(protected), unprotected, cbor.encode_bytes(content), cbor.encode_bytes(signature))
        return cbor.encode_tag(_SIGN1_TAG, cbor.encode_array(*message))

    def _sign_es256(self, signed: bytes) -> bytes:
        """Return an ES256 signature: the concatenated numbers r and s (RFC 7518, section 3.4), not in ASN.1."""
        return b"".join(
            number.to_bytes(_P256_NUMBER_BYTES, "big") for number in decode_dss_signature(self._key.sign(signed))
        )


def _cbor_time(time: datetime) -> bytes:
    return cbor.encode_tag(_EPOCH_TIME_TAG, cbor.encode_integer(int(time.timestamp())))


def _base64url(raw: bytes) -> str:
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")
