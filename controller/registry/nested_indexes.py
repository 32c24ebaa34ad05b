"""Read the indexes inside an index (image specification, "Image Index": implementations should support them).

A container runtime may pick its image from any level. So the check for revoked digests must see all levels, and so must
a policy with `platforms: Each`, which verifies the image of every platform.
"""

import asyncio

from controller.base.errors import Code, Refused
from controller.base.model import media_types
from controller.base.model.reference import Digest, Reference, Repository
from controller.base.model.source import Manifest, Source
from controller.base.settings import Limits
from controller.registry.manifests import over_limit


async def nested_indexes(source: Source, repository: Repository, index: Manifest, limits: Limits) -> list[Manifest]:
    """Return the indexes below `index` on all levels, each once.

    Raises:
        Refused: `LimitExceeded`; `Ambiguous` if an image is listed as an index; as `Source.resolve`.
        Undecided: For the reasons that `Source.resolve` lists.
    """
    nested: dict[Digest, Manifest] = {}
    level = [index]
    while level:
        listed_indexes: list[Digest] = []
        for parent in level:
            listed_indexes += (entry.digest for entry in parent.manifests if entry.media_type in media_types.INDEXES)
        new_digests = [digest for digest in dict.fromkeys(listed_indexes) if digest not in nested]
        if len(nested) + len(new_digests) > limits.nested_indexes:
            raise over_limit("the index", "limits.nestedIndexes", limits.nested_indexes, "more")
        references = [Reference(repository, tag=None, digest=digest) for digest in new_digests]
        level = await asyncio.gather(*(source.resolve(reference) for reference in references))
        for manifest in level:
            if not manifest.is_index:
                raise Refused(Code.AMBIGUOUS, "the index lists an image as an index", found=str(manifest.digest))
            nested[manifest.digest] = manifest
    entry_count = sum(len(any_index.manifests) for any_index in (index, *nested.values()))
    if entry_count > limits.manifest_layers:
        raise over_limit("the index with its nested indexes", "limits.manifestLayers", limits.manifest_layers, entry_count)
    return list(nested.values())
