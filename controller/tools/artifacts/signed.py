"""An artifact (a file, a package or a Git object) with its unverified signatures.

The reader of each format, such as `ssh` or `cms`, returns a `Piece` per signature. `evaluation` then verifies the
pieces with the same authorities that verify images.
"""

from typing import Final

from msgspec import Struct

from controller.base.errors import Code, Reason, Refused
from controller.base.model.evidence import Evidence, Format, Material, MessageSignature, Origin
from controller.base.model.reference import Digest, Repository
from controller.tools.artifacts.content import Content

ORIGIN: Final = Origin(Repository("localhost", "artifact"), Digest.of(b""), "file")
"""Evidence must name the place in a registry that it came from. Files have none, and all use this placeholder."""
MAX_SIGNATURES: Final = 64


class Piece(Struct, frozen=True):
    """An unverified signature or attestation of an artifact.

    Attributes:
        evidence: The unverified signature.
        subject: The digest for which the evidence must be verified. It is the digest of the artifact, or of signed bytes
            that contain the artifact's hash, such as a list of checksums.
        is_ssh: Whether it is an SSH signature. The reader has then checked its namespace (its purpose, such as `git`).
        hints: Remarks of the reader, such as "a timestamp is not accepted". If the verification fails with the code of a
            hint, the text of the hint is added to the error message.
    """

    evidence: Evidence
    subject: Digest
    is_ssh: bool = False
    hints: tuple[Reason, ...] = ()


class SignedArtifact(Struct, frozen=True):
    """The digests of an artifact (SHA-256 first), and its evidence."""

    digests: tuple[Digest, ...]
    pieces: tuple[Piece, ...]


def wrap_signature(
    message: Content, signature: bytes, material: Material | None = None, *, by_file_tool: bool = False
) -> Piece:
    """Wrap a raw signature over `message` as evidence for the authorities of keys, identities and certificates.

    `by_file_tool` marks a signature by a general tool such as openssl. The verifier then accepts more hashes for ECDSA, and
    timestamps in BER.
    """
    # Only a Sigstore bundle states an algorithm and a digest.
    content = message.added_to(MessageSignature(algorithm="", digest=b"", signature=signature, by_file_tool=by_file_tool))
    evidence = Evidence.create(Format.COSIGN_SIGNATURE, ORIGIN, content, material or Material())
    return Piece(evidence, subject=message.digests[0])


def with_content(evidence: Evidence, content: Content) -> Evidence:
    """Return the evidence of a bundle with what a plain signature needs of the signed file. An attestation needs nothing."""
    if not isinstance(evidence.content, MessageSignature):
        return evidence
    signature = content.added_to(evidence.content)
    return Evidence.create(
        evidence.format, evidence.origin, signature, evidence.material, evidence.annotations, evidence.claimed_type
    )


def no_signature_error(artifact_name: str) -> Refused:
    """Return the error for a missing signature."""
    return Refused(Code.NO_EVIDENCE, f"{artifact_name} has no signature")
