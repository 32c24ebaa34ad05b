"""Compiled AdvisoryFeeds, as requirements and snapshots hold them. `feeds.py` builds these values."""

import math
from collections.abc import Hashable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import msgspec
from msgspec import Struct

from controller.base.errors import Reason
from controller.base.model.reference import Reference

if TYPE_CHECKING:
    from controller.policy.advisories.feed import Feed


@dataclass(frozen=True)
class LoadedFeed:
    """The file of a feed, after its signature was verified. Two are equal if they have the same digest.

    Attributes:
        digest: The digest of its manifest.
        content: Its entries.
    """

    digest: str
    content: "Feed" = field(compare=False, repr=False)


class CompiledFeed(Struct, frozen=True):
    """An AdvisoryFeed, with the file that is in use.

    Attributes:
        name: The name of the resource.
        invalid_reason: Set if the resource is invalid or does not exist. The other fields then have their defaults.
        image: The name of the feed in a registry.
        source: A hash of `image` and `authority` as written. The newest build time counts only for the same source.
        trust: The fingerprint of the compiled authority. It also changes with a key in a Secret or KMS, and with a root.
        max_age: Seconds from the build time after which the file is stale.
        denies_if_stale: Whether `onStale` is `Deny`.
        ignored: The end of each entry of `ignore` (POSIX seconds), by its identifier in lower case.
        loaded: The file; None if none was fetched.
        fetch_failure: Why no file was fetched; None if one was, or if there was no attempt.
    """

    name: str
    invalid_reason: Reason | None = None
    image: Reference | None = None
    source: str = ""
    trust: str = ""
    max_age: float = 0.0
    denies_if_stale: bool = False
    ignored: Mapping[str, float] = msgspec.field(default_factory=dict)
    loaded: LoadedFeed | None = None
    fetch_failure: Reason | None = None

    @property
    def stale_from(self) -> float:
        """The time from which the feed is stale (POSIX seconds). Without a file it has always been stale."""
        return self.loaded.content.built_at + self.max_age if self.loaded else -math.inf

    def is_stale(self, now: float) -> bool:
        """Whether the file is older than `maxAge`, or none was fetched."""
        return now >= self.stale_from

    @property
    def version(self) -> Hashable:
        """A value that changes with every field, for the cache of compiled policies."""
        return tuple(
            frozenset(value.items()) if isinstance(value, Mapping) else value for value in msgspec.structs.astuple(self)
        )
