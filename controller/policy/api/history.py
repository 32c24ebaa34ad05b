"""SignerHistory: the signers and images that the operator has seen in a namespace. No verdict depends on it.

These pydantic models describe the resource's `spec`, which the operator writes and uses to report a change of signers.
"""

from typing import Final

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field
from pydantic.alias_generators import to_camel

NAME: Final = "sigward"
"""The name of the object in each namespace."""


class Record(BaseModel):
    """Part of a history. Unknown fields are ignored, so that an earlier release can read it."""

    model_config = ConfigDict(alias_generator=to_camel, validate_by_name=True, serialize_by_alias=True)


class SeenSigner(Record):
    """A signer of running images."""

    signer: str = Field(description="The signer, as in `knownSigners` of a policy.")
    issuer: str = Field(default="", description="Issuer of a keyless signer.")
    label: str = Field(description="Short name for people.")
    builder: str = Field(default="", description="Builder of its last image, if a policy requires provenance.")
    first_seen: AwareDatetime = Field(description="Time at which its first image ran.")
    last_seen: AwareDatetime = Field(description="Time at which its last image ran, to within 12 hours.")

    @property
    def key(self) -> tuple[str, str]:
        """The pair that identifies a signer."""
        return self.signer, self.issuer


class SeenImage(Record):
    """An image that ran."""

    digest: str = Field(description="Digest of the image.")
    date: AwareDatetime = Field(description="Earliest proven signing time, or else the time at which it first ran.")
    last_seen: AwareDatetime = Field(description="Time at which it last ran, to within 12 hours.")


class RepositoryHistory(Record):
    """The history of an image repository."""

    repository: str = Field(description="Registry and path.")
    signers: list[SeenSigner] = Field(min_length=1, description="Signers, in the order of their first image.")
    images: list[SeenImage] = Field(min_length=1, description="Recent images, in the order of their start.")


class HistorySpec(Record):
    """The history of a namespace. The operator writes it."""

    repositories: list[RepositoryHistory] = Field(description="Repositories of images that passed a cluster policy.")
