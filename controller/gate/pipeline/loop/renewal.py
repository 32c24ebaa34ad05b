"""Renew the manifests and configurations in the operator's Secrets (ADR 0023).

Memory keeps them without a time limit, so an evaluation causes no answer that the operator could store. But the Secrets drop
them after `cache.maxStale`, unless a younger answer refers to them. So the image's own manifest is read again from time to
time. Its stored answer refers to the platform manifests and their configurations, so the Secrets keep them too. They are
read again only if the Secrets lack them.
"""

from collections.abc import Awaitable, Callable
from typing import Final

from controller.base.concurrency.cache import gather
from controller.base.errors import Refused, Undecided
from controller.base.model.source import Descriptor
from controller.gate.pipeline.loop.needs import ConfigNeed, Content, ContentNeed, Known, ManifestNeed, PlatformNeed
from controller.registry.replay.shared_answers import ObservedSource

_RENEWAL_SHARE: Final = 1 / 4
"""A manifest or configuration is read again only after this share of `cache.maxStale`, even if the Secrets lack it."""

ReadSince = Callable[[ContentNeed, float], Awaitable[Content]]
"""Answers a need from the registry, unless memory has an answer from this time (POSIX seconds) or later."""


async def renew_stored_contents(source: ObservedSource, known: Known, read: ReadSince) -> None:
    """Renew the manifests and configurations of a finished evaluation. A failure does not change its report."""
    used = [
        need
        for need, content in known.contents.items()
        if isinstance(need, ManifestNeed | PlatformNeed | ConfigNeed)
        and not need.stored
        and not isinstance(content, Refused | Undecided)
    ]
    if not used or known.resolved.stale:
        return
    recently = known.now - known.settings.cache.max_stale * _RENEWAL_SHARE
    if not isinstance(await read(ManifestNeed(), recently), Refused | Undecided):
        await gather(read(need, recently) for need in used if _is_lost(need, source, known))


def _is_lost(need: ContentNeed, source: ObservedSource, known: Known) -> bool:
    repository = known.reference.repository
    if isinstance(need, PlatformNeed):
        return not source.stores_manifest(repository, need.digest)
    if isinstance(need, ConfigNeed) and need.manifest.config:
        return not source.stores_blob(repository, Descriptor("", need.manifest.config, need.manifest.config_size))
    return False
