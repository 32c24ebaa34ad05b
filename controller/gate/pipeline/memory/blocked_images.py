"""The images that their registries have blocked. A block is valid until the registry serves the image again.

A registry *blocks* an image if it refuses to serve it by a rule of its own, for example because of vulnerabilities.
`digests.py` records the blocks and looks them up.

If we forgot a block, a later outage could get the image admitted, by earlier evidence or by `onUnavailable: Warn`. We would
also miss the block for a Pod that names the digest: for such a Pod only the evidence is requested, and not the manifest.
"""

from collections.abc import Hashable

from cachetools import LRUCache

from controller.base.errors import Reason, Refused
from controller.base.model.reference import Reference
from controller.base.model.source import Source


class BlockedImages:
    """Remembers blocks by credentials, repository, and digest or tag."""

    def __init__(self, entries: int) -> None:
        self._reasons: LRUCache[Hashable, Reason] = LRUCache(max(entries, 1))

    def __len__(self) -> int:
        return len(self._reasons)

    def add(self, source: Source, reference: Reference, block: Refused) -> None:
        """Remember that the registry has blocked the image."""
        self._reasons[_key(source, reference)] = block.reason

    def remove(self, source: Source, reference: Reference) -> None:
        """Forget the block, because the registry has given another response."""
        self._reasons.pop(_key(source, reference), None)

    def find(self, source: Source, reference: Reference) -> Refused | None:
        """Return the block if it was the registry's last response about the image."""
        if not self._reasons:  # the usual case, which needs no key
            return None
        reason = self._reasons.get(_key(source, reference))
        return Refused(reason.code, reason.message, found=reason.found) if reason else None


def _key(source: Source, reference: Reference) -> Hashable:
    return source.scope_of(reference.repository), reference.repository, reference.digest or reference.wanted_tag
