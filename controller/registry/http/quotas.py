"""Save pulls at registries that announce a quota (ADR 0017).

Docker Hub counts each `GET` of a manifest, and no `HEAD` (https://docs.docker.com/docker-hub/usage/pulls/). So manifests are
cached, and a `HEAD` with the caller's own login shows whether the registry would send the same bytes again.
"""

import re
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Final

from cachetools import LRUCache

from controller.base.concurrency.cache import LruCache
from controller.base.model.reference import Digest, Repository
from controller.base.settings import CacheSettings
from controller.base.structs import replace
from controller.registry.http.calls import Response

ReportQuota = Callable[[str, str, str, int], None]
"""Receives the registry, whether a login was sent (`true`, `false`), `limit` or `remaining`, and the number."""

_NUMBER: Final = re.compile(r"([0-9]{1,12})\s*(?:[;,]|$)")
_CACHE_BYTES_DIVISOR: Final = 16
"""The cached manifests may use a sixteenth of `cache.bytes`."""


def quota_header(headers: Mapping[str, str], part: str) -> int | None:
    """Return the number in `RateLimit-<part>`, for example 76 of `76;w=21600`; None if it is missing or invalid."""
    match = _NUMBER.match(headers.get(f"RateLimit-{part}", ""))
    return int(match[1]) if match else None


class Quotas:
    """Knows the registries with a quota, and caches their manifests.

    Attributes:
        registries: The registries and mirrors that have announced a quota.
    """

    def __init__(self, cache: CacheSettings, report: ReportQuota) -> None:
        # Used as a set of limited size: the values are always True.
        self.registries: LRUCache[str, bool] = LRUCache(max(cache.entries, 1))
        self._manifests: LruCache[tuple[Repository, str], bytes] = LruCache(
            cache.entries, cache.bytes // _CACHE_BYTES_DIVISOR
        )
        self._report = report

    def record_quota(self, registry: str, response: Response) -> None:
        """Remember that the registry has a quota, and report the numbers in the headers of its response."""
        for part in ("limit", "remaining"):
            if (number := quota_header(response.headers, part)) is not None:
                self.registries[registry] = True
                self._report(registry, "true" if response.sent_as.login else "false", part, number)

    def cache_manifest(self, repository: Repository, manifest: bytes) -> None:
        """Cache a manifest under the digest that is computed from it."""
        # The content of a digest never changes, so the time of the entry (`since`) is not used.
        self._manifests.put((repository, str(Digest.of(manifest))), manifest, since=0, weight=len(manifest))

    def can_head_save_pull(self, repository: Repository, name: str) -> bool:
        """Return whether a `HEAD` might make the `GET` of a manifest unnecessary.

        `name` is a digest, or the tag of a signature or attestation, such as `sha256-<hex>.sig`.
        """
        is_digest = ":" in name
        if is_digest:
            return bool(self._manifests.get((repository, name)))
        return True  # the tag may be absent or name a cached manifest, which only the `HEAD` can show

    def complete_head_response(self, repository: Repository, head_response: Response) -> Response | None:
        """Return the response that a `GET` of the manifest would give; None if the `GET` is needed.

        If the `HEAD` announces the digest of a cached manifest, that manifest becomes the body of the response.
        """
        if head_response.status == HTTPStatus.OK:
            cached = self._manifests.get((repository, head_response.headers.get("Docker-Content-Digest", "")))
            return replace(head_response, body=cached.value) if cached else None
        # A final error, such as a 404 of the registry itself, would be the same for a `GET`.
        return head_response if head_response.is_final_for_head else None
