"""The setting `limits`: a bound for every count, size and time that an image, a registry or a tenant controls.

Times are in seconds and sizes in bytes, unless the description gives another unit. The descriptions become the tables in
docs/reference/limits.md, and a part of the chart's schema. They name the bounded quantity. Input above a limit is
rejected, unless the description states another effect.
"""

from typing import Final, Self

from pydantic import model_validator
from pydantic.alias_generators import to_camel

from controller.base.settings.cluster_limits import ClusterLimits
from controller.base.settings.evidence_limits import EvidenceLimits
from controller.base.settings.policy_limits import PolicyLimits
from controller.base.settings.request_limits import RequestLimits

MAY_BE_ZERO: Final = frozenset({"retries", "redirects", "retry_after_longest"})
"""The limits that may be 0, as in "no retries"."""
_IMAGES_AT_ONCE: Final = 4


class Limits(ClusterLimits, PolicyLimits, EvidenceLimits, RequestLimits):  # pydantic lists the fields of the last base first
    """Bounds for requests, evidence, policies and the cluster."""

    @model_validator(mode="after")
    def _check_positive(self) -> Self:
        """Reject 0 for counts and sizes: it would block all work, or mean "no limit" to a library.

        Raises:
            ValueError: Names the limit.
        """
        for name, info in type(self).model_fields.items():
            value = getattr(self, name)
            minimum = 0 if name in MAY_BE_ZERO else 1
            if info.annotation is int and value < minimum:
                raise ValueError(f"{to_camel(name)} must be at least {minimum}, found {value}")
        return self

    @model_validator(mode="after")
    def _follow_attestation_bytes(self) -> Self:
        """Raise the sizes that an attestation must also fit into, unless they are set. No default is lowered."""
        is_payload_set = "payload_bytes_in_flight" in self.model_fields_set
        if "evidence_bytes_per_image" not in self.model_fields_set:
            needed = self.attestation_bytes
            if is_payload_set:  # it bounds the memory, so it stays valid and keeps its effect
                needed = min(needed, self.payload_bytes_in_flight // _IMAGES_AT_ONCE)
            self._raise_to("evidence_bytes_per_image", needed)
        if not is_payload_set:
            self._raise_to("payload_bytes_in_flight", _IMAGES_AT_ONCE * self.evidence_bytes_per_image)
        return self

    def _raise_to(self, name: str, minimum: int) -> None:
        object.__setattr__(self, name, max(getattr(self, name), minimum))  # the model is frozen

    @model_validator(mode="after")
    def _check_payload_bytes(self) -> Self:
        """Leave space for several images with the largest possible evidence at the same time.

        Raises:
            ValueError: Names the two sizes.
        """
        minimum = _IMAGES_AT_ONCE * self.evidence_bytes_per_image
        if self.payload_bytes_in_flight < minimum:
            expected = f"payloadBytesInFlight must be at least {_IMAGES_AT_ONCE} times evidenceBytesPerImage, {minimum}"
            raise ValueError(f"{expected}, found {self.payload_bytes_in_flight}")
        return self

    @model_validator(mode="after")
    def _check_lease_times(self) -> Self:
        """Ensure that an operator that lost the Lease stops before another operator can start.

        Raises:
            ValueError: Names the three times.
        """
        if not self.lease_retry < self.lease_renew_deadline < self.lease_duration:
            found = f"{self.lease_retry:g}s, {self.lease_renew_deadline:g}s, {self.lease_duration:g}s"
            raise ValueError(f"leaseRetry must be below leaseRenewDeadline, and that below leaseDuration, found {found}")
        return self
