"""A pull-through cache that treats referrers as Harbor 2.15.2 and Quay were observed to do."""

from controller.base.model.reference import Digest
from controller.tools.demo.store import Store, StoredManifest
from tests.support.servers.registry import FaultyRegistry


class ProxyCache(FaultyRegistry):
    """Serves the tags, manifests and blobs of `origin`, and keeps a copy of what is pulled by digest.

    It never asks the origin for referrers. It lists those of which it has a copy, also after the origin has deleted them.
    """

    def __init__(self, origin: Store) -> None:
        super().__init__()
        self._origin = origin

    def manifest(self, path: str, reference: str | Digest) -> StoredManifest | None:
        if own := super().manifest(path, reference):
            return own
        found = self._origin.manifest(path, reference)
        if found and isinstance(reference, Digest):
            self.put_manifest(path, found.content, media_type=found.media_type)
        return found

    def blob(self, path: str, digest: Digest) -> bytes | None:
        content = super().blob(path, digest) or self._origin.blob(path, digest)
        if content is not None:
            self.put_blob(path, content)
        return content

    def pull_referrers(self, path: str, subject: Digest) -> None:
        """Copy the referrers that the origin has at this moment, as any client does that pulls them through the cache."""
        for referrer in self._origin.referrers(path, subject):
            self.manifest(path, referrer.digest)
