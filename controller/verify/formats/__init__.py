"""Parse the attachments of an image into `Evidence`, one module per format. Nothing is verified here.

`read` chooses the module by the media type. `cosign` is a good first module to read.

An *attachment* is a blob that the registry stores for an image, with its media type and annotations. *Evidence* is the
signature or attestation in it.
"""

from typing import Final

from controller.base.model import media_types
from controller.base.model.attachments import Attachment
from controller.base.model.evidence import Evidence, MessageSignature, NotationEnvelope, Target
from controller.base.settings import Limits
from controller.base.structs import replace
from controller.verify.formats import bundle, cosign, dsse, notation, simple_signing

__all__ = ["needs_image_manifest", "read", "with_image_manifest"]

_ENVELOPE_MEMBER: Final = b'"payloadType"'


def read(attachment: Attachment, limits: Limits) -> tuple[Evidence, ...]:  # noqa: PLR0911 - one return per format
    """Parse an attachment by the media type of its layer; bundles are also recognized by the type of their manifest.

    Returns:
        The evidence, or nothing if the attachment has another type (an SBOM, an unsigned statement).

    Raises:
        Refused: `Malformed`, `Ambiguous` or `LimitExceeded` if the content does not have the form of its media type.
    """
    media_type, artifact_type = attachment.media_type, attachment.artifact_type
    if media_type == cosign.SIMPLE_SIGNING:
        return (cosign.signature(attachment, limits),)
    if media_type == dsse.MEDIA_TYPE:
        return (cosign.attestation(attachment, limits),)
    if media_types.IN_TOTO_NAMED.fullmatch(media_type):
        # An in-toto type with `+dsse` is a signed envelope. With `+json` it usually is an unsigned statement, such as
        # BuildKit's. But some tools use `+json` for a signed envelope, which is recognized by its field `payloadType`.
        is_envelope = media_type.endswith("+dsse") or _ENVELOPE_MEMBER in attachment.payload
        return (cosign.attestation(attachment, limits),) if is_envelope else ()
    if media_type in {notation.JWS, notation.COSE} and artifact_type == notation.ARTIFACT:
        return (notation.signature(attachment, limits),)
    if media_type == media_types.OPENPGP_MESSAGE:
        return (simple_signing.read(attachment, limits),)
    if media_type.startswith(bundle.MEDIA_TYPE_PREFIX) or artifact_type.startswith(bundle.MEDIA_TYPE_PREFIX):
        return (bundle.parse(attachment, limits),)
    return ()


def needs_image_manifest(evidence: Evidence) -> bool:
    """Whether verification needs the image's manifest, and not only its digest."""
    return isinstance(evidence.content, MessageSignature | NotationEnvelope)


def with_image_manifest(evidence: Evidence, manifest: bytes, media_type: str = "") -> Evidence:
    """Return the evidence with the image's manifest, if `needs_image_manifest`; other evidence is returned unchanged.

    The evidence gets a new `id`, because the result of its verification depends on the manifest.

    Args:
        evidence: The evidence.
        manifest: The bytes of the image's manifest.
        media_type: The manifest's media type. A Notary Project signature covers it and cannot be verified without it.
    """
    content: MessageSignature | NotationEnvelope
    match evidence.content:
        case MessageSignature():
            content = replace(evidence.content, artifact=manifest)
        case NotationEnvelope():
            content = replace(evidence.content, target=Target(media_type, len(manifest)))
        case _:
            return evidence
    return Evidence.create(evidence.format, evidence.origin, content, evidence.material, evidence.annotations)
