"""Keep the manifests and configurations that the operator uses in its Secrets (ADR 0023).

Memory keeps them without a time limit, so an evaluation causes no answer that the operator could store. But the Secrets drop
them after `cache.maxStale`, unless a younger answer needs them. So the image's own manifest is read again from time to time.
That keeps all that it lists, and costs one request. Only after a long pause or outage is the rest read again, too.
"""

from collections.abc import Awaitable, Callable, Hashable
from typing import Final

from controller.base.concurrency.cache import LruCache, gather
from controller.base.errors import Refused, Undecided
from controller.base.settings import CacheSettings
from controller.base.units import KIB
from controller.gate.pipeline.needs import ConfigNeed, Content, ContentNeed, Known, ManifestNeed, PlatformNeed

_RENEWAL_SHARE: Final = 1 / 4
"""The image's manifest is read again after this share of `cache.maxStale`."""
_PAUSE_SHARE: Final = 1 / 2
"""After this share of `cache.maxStale` without a recent manifest, the Secrets may have dropped the image."""

ReadSince = Callable[[ContentNeed, float], Awaitable[Content]]
"""Answers a need from the registry, unless memory has an answer from this time (POSIX seconds) or later."""


class StoredContents:
    """Knows for each image since when the Secrets have kept all that was read of it."""

    def __init__(self, settings: CacheSettings) -> None:
        self._settings = settings
        self._kept_since: LruCache[Hashable, float] = LruCache(settings.entries, settings.entries * KIB)

    async def renew(self, scope: str, known: Known, read: ReadSince) -> None:
        """Read again what a finished evaluation has used, if the Secrets may lose it. A failure changes no verdict."""
        used = [
            need
            for need, content in known.contents.items()
            if isinstance(need, ManifestNeed | PlatformNeed | ConfigNeed)
            and not need.stored
            and not isinstance(content, Refused | Undecided)
        ]
        if not used or known.resolved.stale:
            return
        now, max_stale = known.now, self._settings.max_stale
        recently = now - max_stale * _RENEWAL_SHARE
        if isinstance(await read(ManifestNeed(), recently), Refused | Undecided):
            return
        key = (scope, known.reference.repository, known.resolved.digest)
        entry = self._kept_since.get(key)
        kept_since = entry.value if entry and entry.is_fresh(now, max_stale * _PAUSE_SHARE) else recently
        self._kept_since.put(key, kept_since, now)
        await gather(read(need, kept_since) for need in used)
