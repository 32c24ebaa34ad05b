"""Where documents without a signature of their own are stored. A policy accepts them with the field `storedAs`.

Builders store SBOMs and provenance as plain files in a manifest. Such a document is trusted only if a trusted signer has
signed its `Holder`.
"""

from enum import StrEnum

from msgspec import Struct

from controller.base.model.reference import Digest, Repository


class StoredAs(StrEnum):
    """How a document is stored and signed."""

    # The usual case: the document is in an envelope with a signature of its own, and needs no holder.
    ATTESTATION = "Attestation"
    SIGNED_INDEX = "SignedIndex"
    SIGNED_MANIFEST = "SignedManifest"


class DocumentPlace(StrEnum):
    """The place of documents, together with the holder that must be signed. Places are fetched and cached separately."""

    # The document is in a manifest that the image's index lists, as BuildKit stores it. The index must be signed.
    SIGNED_INDEX = "attestation manifests of a signed index"
    # The same location, but the listed manifest must be signed itself.
    SIGNED_ENTRIES = "signed attestation manifests of an index"
    # The document is in a referrer of the image, as `oras attach` stores it. The referrer must be signed.
    SIGNED_REFERRERS = "signed referrers"

    @property
    def stored_as(self) -> StoredAs:
        """The value of `storedAs` with which a policy accepts documents in this place."""
        return StoredAs.SIGNED_INDEX if self is DocumentPlace.SIGNED_INDEX else StoredAs.SIGNED_MANIFEST

    @property
    def is_in_index(self) -> bool:
        """Whether the documents are a part of an index, and not attached to a digest later."""
        return self is not DocumentPlace.SIGNED_REFERRERS


class UnusedDocument(Struct, frozen=True):
    """A document that a registry lists, but that was not read. It only explains a refusal: no outcome depends on it.

    Attributes:
        place: Where it is stored.
        predicate_type: Its type according to unverified annotations and media types; empty if it is unknown.
        repository: The repository of its holder.
        holder: The index or manifest whose signature would cover it.
        is_unsigned: Whether signatures of the holder were searched, and none was found.
        unknown_type: The artifact type of a referrer, if Sigward does not know it as a type of evidence or document.
    """

    place: DocumentPlace
    predicate_type: str
    repository: Repository
    holder: Digest
    is_unsigned: bool = False
    unknown_type: str = ""
