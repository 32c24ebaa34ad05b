"""Name the stored answers that a replica would need to repeat an evaluation during an outage (ADR 0023). No I/O.

Only the operator does this. The result decides what the Secrets keep if they are full, and changes no verdict.
"""

import copy
from collections.abc import Callable, Collection
from typing import Final

from controller.base.errors import Code, Reason
from controller.base.model.attachments import Gap
from controller.base.model.evidence import COSIGN_SIGN_PREDICATE
from controller.base.model.reference import Digest
from controller.base.model.source import Descriptor
from controller.base.structs import replace
from controller.gate.decision.report import PolicyResult
from controller.gate.pipeline.loop.needs import Known
from controller.gate.pipeline.loop.views import View
from controller.gate.pipeline.memory.resolved import Resolved
from controller.policy.compile.effect import Effect
from controller.registry.replay.answer_format import blob_key
from controller.registry.replay.shared_answers import ObservedSource

_SIGNATURE_TYPES: Final = ("", COSIGN_SIGN_PREDICATE)
_NOT_STORED: Final = Gap("the Secrets", Reason(Code.REGISTRY_ERROR, "not stored"), is_final=False)


def image_keys(source: ObservedSource, known: Known, view: View, *, uses_manifest: bool) -> set[bytes]:
    """Return the keys of the tag, and of the manifests and configurations that a view has read."""
    reference, image = known.reference, view.manifest
    repository = reference.repository
    keys = set() if reference.digest else {source.manifest_key(repository, reference.wanted_tag or "")}
    if not (uses_manifest and image.is_read):
        return keys
    manifests = [image, *(each.manifest for each in view.platforms if isinstance(each.manifest, Resolved))]
    for manifest in manifests:
        keys.add(source.manifest_key(repository, manifest.digest))
        if manifest.config and manifest.digest in view.configs:
            keys.add(blob_key(repository, Descriptor("", manifest.config, manifest.config_size)))
    # The remaining children are nested indexes, and artifacts with the configurations that show them to be no images.
    platforms = {digest for _, digest in image.platforms}
    for digest in set(image.children).difference(image.attestation_manifests, (each.digest for each in manifests)):
        key = source.manifest_key(repository, digest)
        if (view.platforms or digest not in platforms) and source.writer and (stored := source.writer.find(key)):
            keys.update(filter(source.writer.find, stored.needs) if digest in platforms else [key])
    return keys


def evidence_keys(view: View, left_out: Collection[Digest] = ()) -> set[bytes]:
    """Return the keys of the answers behind the evidence of a view, without the content that has one of these digests."""
    lookups = {id(keys): keys for evidence in view.evidence.values() for keys in evidence.stored_keys}
    return {key for keys in lookups.values() for key, digest in keys.items() if digest not in left_out}


def dispensable_content(view: View, decide: Callable[[View], PolicyResult]) -> set[Digest]:
    """Return the manifests and blobs of the attestations without which a policy would still not deny.

    A listing holds the signature beside an SBOM that only another policy reads. The policy's own decision tells what it can
    do without: first all attestations, and then all but the types of the requirements that have denied.
    """
    types = set(_SIGNATURE_TYPES)
    while True:
        reduced, left_out = _with_only(types, view)
        if not left_out or (result := decide(reduced)).effect is not Effect.DENY:
            return left_out
        missed = {name for each in result.requirements if each.effect is Effect.DENY for name in each.demand.predicate_types}
        if missed <= types:
            return set()
        types |= missed


def _with_only(types: Collection[str], view: View) -> tuple[View, set[Digest]]:
    """Return the view that a replica has if only the pieces of these predicate types are stored, and the rest's digests."""
    reduced, left_out, kept = copy.copy(view), set[Digest](), set[Digest]()
    reduced.evidence = dict(view.evidence)
    for location, evidence in view.evidence.items():
        pieces = {piece.id: piece for piece in evidence.pieces if piece.claimed_type in types}
        unused = [content for content in evidence.parsed if pieces.keys().isdisjoint(content.piece_ids)]
        # A used layer may share its manifest or blob with an unused one.
        kept.update(each for content in evidence.parsed if pieces.keys() & content.piece_ids for each in content.digests)
        if unused:
            left_out.update(digest for content in unused for digest in content.digests)
            reduced.evidence[location] = replace(evidence, pieces=tuple(pieces.values()), gaps=(*evidence.gaps, _NOT_STORED))
    return reduced, left_out - kept
