"""Evidence without a registry, for tests of formats and verifiers."""

from collections.abc import Mapping
from typing import Any, Final

from controller.base.model.attachments import Attachment
from controller.base.model.evidence import Evidence, Origin
from controller.base.model.reference import Digest, Repository
from controller.base.settings import Limits
from controller.tools.demo import payloads
from controller.tools.demo.media_types import (
    COSIGN_SIGN,
    COSIGN_SIGNATURE,
    DSSE,
    SIGSTORE_BUNDLE,
    SIMPLE_SIGNING,
    STATEMENT_V1,
)
from controller.tools.demo.signing_keys import SigningKey
from controller.verify import keys
from controller.verify.authorities.public_keys import KeyedAuthority
from controller.verify.formats import read

MANIFEST: Final = b'{"schemaVersion":2,"mediaType":"application/vnd.oci.image.manifest.v1+json"}'
IMAGE: Final = Digest.of(MANIFEST)
OTHER: Final = Digest.of(b"another image")
LIMITS: Final = Limits()
ORIGIN: Final = Origin(
    Repository("registry.example.com", "shop/web"), Digest.of(b"evidence manifest"), "tag sha256-….sig, layer 1"
)


def attachment(
    media_type: str, payload: bytes, annotations: Mapping[str, str] | None = None, *, artifact_type: str = ""
) -> Attachment:
    return Attachment(ORIGIN, media_type, artifact_type, annotations or {}, payload)


def single_evidence(stored: Attachment) -> Evidence:
    (evidence,) = read(stored, LIMITS)
    return evidence


def signature(
    key: SigningKey, digest: Digest | str = IMAGE, *, payload: bytes | None = None, hints: Mapping[str, str] | None = None
) -> Evidence:
    """A `.sig` layer as cosign 2 stores it. `payload` replaces the claim for `digest`; `hints` are extra annotations."""
    content = payloads.claim(digest, "registry.example.com/shop/web") if payload is None else payload
    return single_evidence(
        attachment(SIMPLE_SIGNING, content, {COSIGN_SIGNATURE: payloads.signature(content, key), **(hints or {})})
    )


def statement(predicate_type: str, predicate: object = None, *digests: Digest, kind: str = STATEMENT_V1) -> bytes:
    about = [payloads.subject(digest) for digest in digests or (IMAGE,)]
    content = (bill(predicate_type) or {}) if predicate is None else predicate
    return payloads.statement(about, predicate_type, content, kind=kind)


def bill(predicate_type: str, **changes: Any) -> dict[str, Any]:
    """A minimal SBOM of a type with one package. `changes` are fields of the package. Other types give an empty SBOM."""
    if predicate_type.startswith("https://cyclonedx.org"):
        package = {"type": "library", "name": "express", "version": "4.21.2", "purl": "pkg:npm/express@4.21.2", **changes}
        return {"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [package]}
    if predicate_type.startswith("https://spdx.dev"):
        ref = {"referenceType": "purl", "referenceLocator": "pkg:npm/express@4.21.2"}
        package = {"SPDXID": "SPDXRef-1", "name": "express", "versionInfo": "4.21.2", "externalRefs": [ref], **changes}
        created = {"created": "2026-11-20T10:00:00Z", "creators": ["Tool: test"]}
        required = {"SPDXID": "SPDXRef-DOCUMENT", "name": "web", "documentNamespace": "https://example.com/1"}
        return {"spdxVersion": "SPDX-2.3", **required, "creationInfo": created, "packages": [package]}
    return {}


def attestation(content: bytes, *signers: SigningKey, **envelope: Any) -> Evidence:
    """An `.att` layer. `envelope` has arguments of `payloads.envelope`."""
    return single_evidence(attachment(DSSE, payloads.encode(payloads.envelope(content, *signers, **envelope))))


def bundle(content: bytes, key: SigningKey, *, hint: str | None = None, **material: Any) -> Evidence:
    """A Sigstore bundle of a statement, as cosign 3 stores it."""
    document = payloads.bundle(
        payloads.bundle_envelope(payloads.envelope(content, key)), key.hint if hint is None else hint, **material
    )
    return single_evidence(attachment(SIGSTORE_BUNDLE, document, artifact_type=SIGSTORE_BUNDLE))


def image_bundle(key: SigningKey, digest: Digest = IMAGE, **material: Any) -> Evidence:
    """An image signature by cosign 3."""
    return bundle(statement(COSIGN_SIGN, {}, digest), key, **material)


def named_key(key: SigningKey, name: str = "") -> keys.NamedKey:
    return keys.NamedKey(name, keys.parse(key.public_pem.encode()))


def keyed_verifier(*trusted: SigningKey, log_required: bool = False) -> KeyedAuthority:
    return KeyedAuthority("release", [named_key(key) for key in trusted], log_required=log_required)
